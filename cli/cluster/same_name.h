/* cli/cluster/same_name.h: prepares `paxfs member replace NAME NAME`. Two members cannot share a
 * name, so the invitation also removes the old member. */
#ifndef CLI_CLUSTER_SAME_NAME_H
#define CLI_CLUSTER_SAME_NAME_H

#include <stdint.h>

struct invited_role {
    bool is_learner, is_arbiter, is_light;
    uint64_t absent; /* the node ID that the invitation must remove; 0: none */
};

/* Checks that @name is an unreachable member or is invited, and reports its role. Returns 0, or -1
 * after printing an error. */
int same_name_prepare(const char *state_dir, const char *name, struct invited_role *role);

#endif
