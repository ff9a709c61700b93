/* fs/fuse/locks/frontend_closes.h: when all that was closed on this host up to a moment has reached the
 * node.
 *
 * The kernel tells of the last close of a file (RELEASE) in the background: the request stands in
 * the device's queue when close() returns, and somebody on another host may ask for the lock before
 * a worker has read it. So that host's try is answered only once this one says that the lock
 * stands. To know, it asks the kernel to queue a request behind all others. Once a worker has read
 * that, the workers have all earlier ones; once each has come back for its next, those are with the
 * node. */
#ifndef FS_FRONTEND_CLOSES_H
#define FS_FRONTEND_CLOSES_H

#include "fs/fuse/frontend_internal.h"

void closes_deinit(struct closes *c);

typedef void closes_told_fn(struct frontend *f, uint64_t ino, uint64_t slot);
/* Call @told(@f, @ino, @slot) once all closes until now have reached the node, from any thread.
 * Never, where memory is short or the mount ends. Does not wait. */
void closes_await(struct frontend *f, uint64_t ino, uint64_t slot, closes_told_fn *told);
/* Like closes_await(), but runs no callback in this thread. Returns true if the wait makes progress
 * only with the next closes_tick(). */
bool closes_enqueue(struct frontend *f, uint64_t ino, uint64_t slot, closes_told_fn *told);
/* A worker is about to read the next request. */
void closes_pass(struct worker *w);
/* Wake whoever is waited for once more. */
void closes_tick(struct frontend *f);

#endif
