/* cli/cluster/same_name.h: prepares `paxfs member replace NAME NAME`. Two members cannot share a
 * name, so the old one is removed. From LEVEL_CONDITIONS on, the invitation itself does that. */
#ifndef CLI_CLUSTER_SAME_NAME_H
#define CLI_CLUSTER_SAME_NAME_H

#include <stdint.h>

struct invited_role {
    bool is_learner, is_arbiter, is_light;
    bool is_one_step; /* the cluster has LEVEL_CONDITIONS */
    uint64_t absent;  /* the node ID that the invitation must remove; 0: none */
};

/* Checks that @name is an unreachable member or is invited, and reports its role. Below
 * LEVEL_CONDITIONS, removes the member. Returns 0, or -1 after printing an error. */
int same_name_prepare(const char *state_dir, const char *name, struct invited_role *role);
/* Prints how to complete the replacement after a failure. */
void same_name_advise(const char *name, const struct invited_role *role);

#endif
