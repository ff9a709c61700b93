/* fs/fuse/locks/fencing_internal.h: shared by the files that implement fencing.h.
 *
 * A function whose name ends in _locked requires the lock of struct fence_state. */
#ifndef FS_FUSE_LOCKS_FENCING_INTERNAL_H
#define FS_FUSE_LOCKS_FENCING_INTERNAL_H

#include "fs/fuse/locks/fencing.h"

/* ---- fencing_view.c ---- */

struct fences fencing_own_fences(const struct frontend *f, const struct membership *m);
/* Updates the fields of f->fencing that are copied from the membership. */
struct fence_state *fencing_follow_membership(struct frontend *f);
void fencing_follow_membership_locked(struct frontend *f);
/* Also updates the session's epoch and the revoked locks. */
void fencing_follow_store_locked(struct frontend *f);
/* Returns the number of a call that came no earlier than the release of the last revoked lock of
 * the fence @service, or UINT64_MAX if the program may still rely on one of them. */
uint64_t fencing_closed_by_locked(struct frontend *f, uint16_t service);
/* The descriptor @handle of @ino may be older than the loss of a lock on that file. */
bool fencing_precedes_loss(const struct frontend *f, uint64_t ino, uint64_t handle);
/* A bar has refused a change of @ino. */
void fencing_on_barred(struct frontend *f, uint64_t ino);

/* ---- fencing_ended.c ---- */

bool fencing_may_have_ended_locks(const struct frontend *f);
/* Does nothing while a round is running. */
void fencing_begin_round(struct frontend *f);
void fencing_tick_ended(struct frontend *f);

/* ---- fencing_calls.c ---- */

/* Submits the held calls that need not wait any longer. */
void fencing_release_held(struct frontend *f);

#endif
