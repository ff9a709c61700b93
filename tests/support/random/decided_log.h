/* tests/support/random/decided_log.h: the decided slots of a cluster, and the state after each.
 *
 * Each appended command is applied to a reference store that never crashes. A test can then apply
 * the slots to other stores, in any batches and any number of times, and compare their digests. */
#ifndef TESTS_SUPPORT_RANDOM_DECIDED_LOG_H
#define TESTS_SUPPORT_RANDOM_DECIDED_LOG_H

#include "tests/support/store_fixture.h"

enum { DECIDED_SLOTS_MAX = 1000, DECIDED_FOUNDERS = 3 };

struct decided_slot {
    struct command command; /* for the time store_fixture_time() of the slot */
    enum fs_op op;          /* 0 in a no-op */
    bool has_succeeded;
    bool has_stored; /* it has changed more than the outcomes in its author's session */
    /* The state after the slot. */
    uint64_t digest[2];
    uint32_t level;
    unsigned contents; /* see store_contents() */
};

struct decided_log {
    struct store_fixture reference;
    uint64_t last;
    struct decided_slot slots[DECIDED_SLOTS_MAX + 1]; /* slot 0 has only the initial state */
    void (*on_slot)(struct decided_log *log);         /* called after each slot; may be NULL */
};

/* An empty log of a cluster with the members 1..DECIDED_FOUNDERS. */
void decided_log_init(struct decided_log *log);
void decided_log_deinit(struct decided_log *log);

/* Appends @c as the next command of @node, whose session must be open unless @c opens it. */
struct fs_outcome decided_log_append(struct decided_log *log, uint64_t node,
                                     const struct fs_command *c);

static inline uint32_t decided_log_level(const struct decided_log *log)
{
    return log->slots[log->last].level;
}

#endif
