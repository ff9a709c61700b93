/* tests/differential/stale_rule.h: decides whether the ESTALE of a concurrent step is the kernel's.
 *
 * A local disk never returns ESTALE. Here the kernel does when it cannot lock the old parent of a
 * directory that another host has moved (fs/fuse/ops/node_ids.h), and it repeats a system call only
 * once. Such a failure is accepted if a repetition of the step succeeds. Any other ESTALE is a
 * fault of paxfs.
 *
 * Times are counts of the steps that all processes have begun, so the rule does not depend on the
 * speed of the machine. Pure. */
#ifndef DIFFERENTIAL_STALE_RULE_H
#define DIFFERENTIAL_STALE_RULE_H

#include <stddef.h>

#include "tests/differential/step.h"

enum {
    STALE_ATTEMPTS_MAX = 4,
    STALE_DIRECTORIES_MAX = 64,
    /* The kernel moves its dentry only at the first use of the new path. A host uses a given path
     * of two names about once in 300 steps. */
    STALE_RECENT_STEPS = 2000,
};

enum { SOURCE, TARGET };

struct period {
    uint64_t began, ended;
};

/* A successful rename of a directory to a different parent. */
struct move {
    uint8_t host;
    struct period period;
    char paths[2][PATH_SIZE_MAX]; /* by SOURCE and TARGET */
    uint64_t inos[2];             /* of the directories at those paths afterwards; 0: none */
};

/* A step whose first attempt has failed with ESTALE. */
struct stale_step {
    uint8_t host;
    const char *paths[2]; /* NULL: the step has no such path */
    /* The inode numbers of the directories on those paths, also behind symbolic links. */
    uint64_t directories[STALE_DIRECTORIES_MAX];
    uint32_t directory_count;
    struct period failures[STALE_ATTEMPTS_MAX]; /* the attempts that failed with ESTALE */
    uint32_t failure_count;
};

enum stale_verdict {
    STALE_ACCEPTED,
    STALE_UNEXPLAINED, /* no move explains the first failure */
    STALE_PERSISTENT,  /* a repetition failed without a further move, or all attempts failed */
};

/* Returns false if the two paths of a rename are known to have the same parent. */
bool stale_rule_changes_parent(const char *source, const char *target);
/* Each failure needs a move of its own among @moves, which are in the order of their ends. */
enum stale_verdict stale_rule_apply(const struct stale_step *s, const struct move *moves,
                                    size_t count);

#endif
