/* fs/apply/apply_fence.h: the end of sessions, and the fences that follow from it
 * (docs/internals/locks.md).
 *
 * A host that was paused or partitioned can return after another host has taken over its service.
 * The old instance then continues to write, usually to other files than the one that it locked.
 *
 * The locks of an expired session therefore become silent instead of free.
 * The slot that grants a conflicting lock revokes the silent one, fences the owner's service, and
 * revokes that service's other locks. Every replica refuses the service's changes from that slot
 * on, until the owner's host reports that the locks are unlocked or closed. No clock is involved.
 *
 * A revoked lock also fences its own file. Until it is released, its service cannot change the
 * file. Afterwards the service cannot remove or replace the file while another host holds a lock on
 * it, because many programs remove their lock file when they stop.
 *
 * The locks of a mount that ends, or that `paxfs fence` stops, are revoked without a conflict
 * (fs/lost_locks.h).
 *
 * The functions return as those of fs/apply/apply.h. */
#ifndef FS_APPLY_APPLY_FENCE_H
#define FS_APPLY_APPLY_FENCE_H

#include "fs/apply/apply.h"

/* Checks a command against the fences of its author. Returns 0, EIO, FS_NEEDS_SERVICE, or ERESTART
 * in the write buffer. */
int apply_check_fences(const struct apply *a);
/* At the end of a slot: revokes the other locks of the services that it has fenced. */
int apply_extend_fences(struct apply *a);

int apply_session_expire(struct apply *a);
/* The author's session has begun @epoch. @was_expired and @is_new_life describe the previous one.
 */
int apply_session_reopened(struct apply *a, uint64_t epoch, bool was_expired, bool is_new_life);
/* The member @node has been removed or replaced. */
int apply_member_left(struct apply *a, uint64_t node);
/* The host that was @former has rejoined as @node. */
int apply_member_rejoined(struct apply *a, uint64_t former, uint64_t node);

int apply_fence(struct apply *a);
int apply_unfence(struct apply *a);
int apply_fence_end(struct apply *a);
int apply_mounted(struct apply *a);
int apply_set_lock_timeout(struct apply *a);

#endif
