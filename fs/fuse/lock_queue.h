/* fs/fuse/lock_queue.h: submits the lock commands of each file in turn.
 *
 * A lock command takes time in proportion to the file's locks, and all commands of a host share one
 * queue. Thousands of commands for one file, as when a process with that many waiters is killed,
 * would delay every other file for many seconds. Each file therefore has only a few commands in the
 * node at a time, and the others wait here, in order.
 *
 * A request whose caller has gone can still be granted. The unlocks of that file wait until it has
 * ended, so that no lock appears after the close that should have freed it.
 *
 * All functions are thread-safe. The caller must hold a reference to the frontend. */
#ifndef FS_FUSE_LOCK_QUEUE_H
#define FS_FUSE_LOCK_QUEUE_H

#include "fs/fuse/frontend_internal.h"

/* The completion of @r must call lock_queue_done(). */
void lock_queue_submit(struct frontend *f, uint64_t ino, struct request *r, bool is_unlock);
void lock_queue_done(struct frontend *f, uint64_t ino);

/* The unlocks of @ino wait between these two calls. */
void lock_queue_hold(struct frontend *f, uint64_t ino);
void lock_queue_release(struct frontend *f, uint64_t ino);
bool lock_queue_holds_unlocks(struct frontend *f, uint64_t ino);

/* Returns true if a further command for @ino may have to wait behind many others. */
bool lock_queue_is_long(struct frontend *f, uint64_t ino);

#endif
