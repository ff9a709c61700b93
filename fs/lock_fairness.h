/* fs/lock_fairness.h: decides whether a shared lock request should let a waiting writer go first.
 * Pure. The result only delays the request (fs/fuse/locks/lock_yield.h); apply does not use it. */
#ifndef FS_LOCK_FAIRNESS_H
#define FS_LOCK_FAIRNESS_H

#include "base/clock.h"
#include "fs/lock_table.h"

/* A writer's wait is divided into rounds, and all hosts delay a request until the end of the
 * current one. With a separate period for each request, the readers would drift apart and always
 * overlap.
 *
 * A round lasts as long as all earlier ones together, within these limits, so that it eventually
 * outlasts the readers' locks. For a non-blocking request, every round has the shortest length.
 *
 * No request yields to a writer that a lock of the round's length blocks: the writer would wait on
 * a local filesystem too, and the lock's owner may be waiting for the new request. */
#define LOCK_ROUND_NS_MIN (500 * NS_PER_MS)
#define LOCK_ROUND_NS_MAX (8 * LOCK_ROUND_NS_MIN)

struct lock_yield {
    uint64_t node, id; /* of the writer's request; node 0: there is none */
    uint64_t delay_ns; /* the rest of the round */
    uint64_t end_ns;   /* the time of the log at which the round ends */
};

/* Finds the waiting writer that a grant of the shared request @asked would delay. The `time_ns` of
 * @asked is the current time of the log. */
struct lock_yield lock_table_yield(const struct lock_table *t, const struct lock *asked);

#endif
