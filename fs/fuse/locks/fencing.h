/* fs/fuse/locks/fencing.h: the mount's part in fencing (docs/internals/locks.md).
 *
 * Only the replicated state refuses a change (fs/apply/apply_fence.h), so an outdated view on this
 * host cannot let one pass. The mount has two jobs.
 *
 * It names the caller's service in each change while this host has a fence. A change that was
 * submitted without it returns FS_NEEDS_SERVICE, and is then submitted again.
 *
 * It ends a fence once the service has unlocked or closed its revoked locks. Before that, the
 * kernel must write back all modified pages, and all earlier calls must end, so that the fence
 * refuses them. A call that began after the release is held until the fence has ended: it may
 * belong to the service's next instance, which must not fail.
 *
 * No close is reported for the locks of an earlier mount, so the mount searches for their
 * descriptors. A refused call fails only after a search that began later. Otherwise it is submitted
 * again, so a service that has been restarted sees no error. */
#ifndef FS_FUSE_LOCKS_FENCING_H
#define FS_FUSE_LOCKS_FENCING_H

#include "fs/fuse/frontend_call.h"

/* Called before the workers start, and once `stopping` is set. */
void fencing_begin(struct frontend *f);
void fencing_stop(struct frontend *f);
void fencing_deinit(struct fence_state *s);
/* Loop thread, about ten times a second. Returns true if `paxfs fence` has just stopped the mount.
 */
bool fencing_tick(struct frontend *f);
/* Whether `paxfs fence` applies to this mount, even if no tick has stopped it yet. */
bool fencing_is_mount_fenced(struct frontend *f);

/* Returns the last epoch whose locks have ended. */
uint64_t fencing_freed_epoch(struct frontend *f);
/* Returns the epoch to which a change under a lock of @lock_epoch must be bound, or 0. */
uint64_t fencing_bind(struct frontend *f, uint64_t lock_epoch);
/* Records the caller's service and the scope of its fence in the lock request @c. Worker threads.
 */
void fencing_name_owner(struct call *c);
/* Returns the service of a change by @thread through @handle, which may be 0. Worker threads. */
uint16_t fencing_service_of(const struct frontend *f, pid_t thread, uint64_t handle);

/* Submits a change or a lock request, whose `fence` is filled in. */
void fencing_submit(struct call *c);
/* To be called first when the node has ended @c. Returns true if @c was submitted again.
 * Otherwise it may have replaced @outcome. */
bool fencing_on_result(struct call *c, int error, const struct fs_outcome **outcome);
/* A worker is about to serve a FLUSH by @owner or, if that is 0, the RELEASE of @handle. */
void fencing_on_close(struct frontend *f, uint64_t ino, uint64_t owner, uint64_t handle);
/* A lock on @ino is about to end. The calls up to @number began while it was held. */
void fencing_on_lock_closed(struct frontend *f, uint64_t ino, uint64_t number);
/* An unlock or a close has been applied, and may have released a revoked lock. Any thread. */
void fencing_on_unlocked(struct frontend *f);
/* A lock on @ino has been revoked. With 0, the store may have any revoked locks. */
void fencing_on_revoked(struct frontend *f, uint64_t ino);

/* ---- ended mounts; any thread ---- */

/* The store may have further locks of an ended mount. */
void fencing_on_mount_ended(struct frontend *f);
/* @l is a lock on @ino that this host has lost with an earlier mount, and has not released. */
bool fencing_is_of_ended_mount(struct frontend *f, uint64_t ino, const struct lock *l);
/* Returns a process that still has the file of such a lock open, and sets @ino; or returns 0. */
pid_t fencing_find_holder(struct frontend *f, uint64_t *ino);

#endif
