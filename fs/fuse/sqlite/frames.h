/* fs/fuse/sqlite/frames.h: sends the frames of a transaction to the cluster as one write.
 *
 * SQLite ignores the frames after the last commit frame, so their writes can return from a buffer.
 * Two rules make that safe:
 *
 * 1. While the writer holds its locks, no returned write is discarded. The rest of the buffer is
 *    sent before any of these locks is released. This rule needs no knowledge of the writes.
 * 2. A write that may complete a commit frame waits for a majority, and returns the error of the
 *    earlier ones, because SQLite ignores the error of an unlock.
 *
 * See docs/internals/locks.md. Measured gain: commits of 20 indexed rows are 5 times as fast. */
#ifndef FS_FUSE_SQLITE_FRAMES_H
#define FS_FUSE_SQLITE_FRAMES_H

#include "fs/fuse/frontend_call.h"

/* Returns NULL without memory. @on_unlocked is called when the frames that an ended transaction has
 * left no longer delay locks. */
struct sqlite_frames *sqlite_frames_new(const struct frontend_config *config,
                                        void (*on_unlocked)(struct frontend *f));
void sqlite_frames_free(struct sqlite_frames *s);
/* Continues the sends of the previous daemon. Call it before any resent request is served. */
void sqlite_frames_resume(struct frontend *f);
/* Discards all buffers, because the locks of their transactions end with the mount. */
void sqlite_frames_stop(struct frontend *f);

/* @lock of @service has just become the write lock of the file @wal. */
void sqlite_frames_begin(struct frontend *f, struct locked_key lock, uint16_t service,
                         uint64_t wal);
/* The next three functions send the remaining frames, and delay unlocks and new transaction locks
 * until that has ended (unlocks_hold()).
 *
 * @owner is about to unlock the write lock on @shm, if it has that lock. Returns true if the reply
 * must wait. */
bool sqlite_frames_end(struct frontend *f, uint64_t shm, uint64_t owner);
/* @owner is about to give up its locks on @ino, possibly without SQLite's knowledge, as when its
 * program closes another descriptor of that file. */
void sqlite_frames_on_close(struct frontend *f, uint64_t ino, uint64_t owner);
/* The last descriptor with @handle is closed. */
void sqlite_frames_on_release(struct frontend *f, uint64_t ino, uint64_t handle);

/* This host has lost the database of @wal. Ends its transaction, and cancels a send. */
void sqlite_frames_discard(struct frontend *f, uint64_t wal);

/* Must see every change @c before its @command is encoded. Returns true if it has taken @c. */
bool sqlite_frames_collect(struct call *c, const struct fs_command *command);
/* @c is an encoded change or an fsync, and has begun to wait. Returns true if it must follow
 * collected frames. This module then passes it to the node, or fails it. */
bool sqlite_frames_delay(struct call *c);
/* Like read_op_serve(), but first sends the frames that could affect the result. */
void sqlite_frames_serve(const struct read_op *op);

#endif
