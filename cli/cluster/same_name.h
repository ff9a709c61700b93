/* cli/cluster/same_name.h: the first step of `paxfs member replace NAME NAME`. Two
 * members cannot share a name, so the old one is removed before the new one is invited. */
#ifndef CLI_CLUSTER_SAME_NAME_H
#define CLI_CLUSTER_SAME_NAME_H

#include <stdbool.h>

struct invited_role {
    bool is_learner, is_arbiter, is_light;
};

/* Removes the unreachable member @name, unless only its invitation exists, and reports its role.
 * Returns 0, or -1 after printing an error. */
int same_name_free(const char *state_dir, const char *name, struct invited_role *role);
/* Prints how to complete the replacement after a failure. */
void same_name_advise(const char *name, const struct invited_role *role);

#endif
