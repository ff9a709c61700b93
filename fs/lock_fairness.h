/* fs/lock_fairness.h: decides whether a shared lock request should let a waiting writer go first.
 * Pure. The result only delays the request (fs/fuse/ops/lock_yield.h); apply does not use it. */
#ifndef FS_LOCK_FAIRNESS_H
#define FS_LOCK_FAIRNESS_H

#include "base/clock.h"
#include "fs/lock_table.h"

/* The longest delay. No request yields to a writer that a lock of this age blocks: the writer would
 * wait on a local filesystem too, and the lock's owner may be waiting for the new request. */
#define LOCK_YIELD_NS (500 * NS_PER_MS)

struct lock_yield {
    uint64_t node, id; /* of the writer's request; node 0: there is none */
};

/* Finds the waiting writer that a grant of the shared request @asked would delay. The `time_ns` of
 * @asked is the current time of the log. */
struct lock_yield lock_table_yield(const struct lock_table *t, const struct lock *asked);

#endif
