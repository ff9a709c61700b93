/* fs/fuse/locks/lock_yield.h: lets a waiting exclusive lock request go before later shared ones.
 *
 * Apply grants every request that conflicts with no held lock. A shared lock lasts at least a round
 * trip, so busy readers never leave the gap that a writer needs. The mount therefore delays a
 * shared request until the writer has its lock, or until the first tick after the current round
 * (fs/lock_fairness.h). A delay needs no agreement among the hosts, and an outdated view of the
 * locks affects only its length.
 *
 * All functions are thread-safe. The caller must hold a reference to the frontend. */
#ifndef FS_FUSE_LOCKS_LOCK_YIELD_H
#define FS_FUSE_LOCKS_LOCK_YIELD_H

#include "fs/fuse/frontend_call.h"

/* Passes the encoded lock request of @c to fencing_submit(), now or after the delay. */
void lock_yield_submit(struct call *c, struct look *look);
/* The request @id of @node waits no longer. */
void lock_yield_end(struct frontend *f, uint64_t node, uint64_t id);
/* Ends the delays that are over or have no caller, and all delays during a pause or stop. */
void lock_yield_tick(struct frontend *f);

#endif
