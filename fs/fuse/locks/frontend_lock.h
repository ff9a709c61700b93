/* fs/fuse/locks/frontend_lock.h: flock, fcntl and OFD locks (fs/lock_table.h): asked for in the log,
 * answered when they are granted, which may be many slots later. */
#ifndef FS_FRONTEND_LOCK_H
#define FS_FRONTEND_LOCK_H

#include "fs/fuse/frontend_call.h"

/* Asks for @lock on @ino for the caller of @change, which has not begun to wait, and passes the
 * errno or 0 to @on_verdict. Waits for a silent owner to lose its lock. Worker threads. */
void locks_ask_before(struct call *change, uint64_t ino, const struct fs_lock *lock,
                      verdict_fn *on_verdict);
/* Ends the locks of @handle, which no descriptor has. */
void locks_drop(struct frontend *f, uint64_t ino, uint64_t handle);
/* Reports that this host's locks on @ino are still held, once all closes before @slot are known. */
void locks_confirm(struct frontend *f, uint64_t ino, uint64_t slot);

/* Take FS_LOCK_* and FS_LOCKS_LOST of this host, in slot order. Store thread. */
void locks_on_change(struct frontend *f, const struct fs_change *change);
/* Slots were skipped: ask again for all that is queued, under the old ids. */
void locks_on_installed(struct frontend *f);
/* Ends the instances of databases whose locks the store has as lost (fs/fuse/locks/lost_databases.h).
 * After a takeover, call it before the first request. */
void locks_follow_losses(struct frontend *f);
/* Cancel waits for locks that a signal interrupted. A caller that lives on gets EINTR, or the lock
 * if that came first: the log decides. About ten times a second. */
void locks_interrupt(struct frontend *f);
/* Give back what a former daemon asked for, and whose callers have gone: nobody would ever unlock
 * it. Once the store knows of all that. May read long. */
void locks_settle(struct frontend *f);
/* Only the part of that for revoked and broken locks. For a new mount, once its store is current. */
void locks_end_dead(struct frontend *f);
/* Gives up every lock that is still held through this frontend. Its owner is fenced. */
void locks_end(struct frontend *f);

#endif
