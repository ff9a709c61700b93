/* tests/support/random/episodes.h: fixed sequences of commands that succeed in any history.
 *
 * Random commands rarely meet the conditions of an operation such as FS_FENCE_END or FS_QUOTA_BAR.
 * An episode creates these conditions, in a new directory of its own. Each of its commands must
 * succeed and store a record. Add a new operation to an episode, or crash_node_crash fails. */
#ifndef TESTS_SUPPORT_RANDOM_EPISODES_H
#define TESTS_SUPPORT_RANDOM_EPISODES_H

#include "base/prng.h"
#include "tests/support/random/decided_log.h"

/* The sessions of all founders must be open. Node 1 is never expired, fenced or barred. */
struct episodes {
    struct decided_log *log;
    struct prng prng;
    /* Called before each command, to append other commands of node 1. These must not change quotas,
     * or use an inode number from `dir` on. */
    void (*interleave)(void *context);
    /* Called after each episode. The cluster then has no claims, and no quota is being scanned. */
    void (*after_episode)(void *context);
    void *context;
    uint64_t dir; /* the directory of the running episode; 0: there is none */
};

/* Adds a fourth voter. This must come first. */
void episodes_add_voter(struct episodes *e);
/* Runs each episode that the cluster's feature level permits, in a random order. */
void episodes_run_all(struct episodes *e);
/* The fourth voter rejoins, and replaces its former self. This must come last, and at least WINDOW
 * slots after episodes_add_voter(). */
void episodes_replace_voter(struct episodes *e);

#endif
