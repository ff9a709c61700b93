/* fs/fuse/sqlite/frames.h: sends the frames of a transaction to the cluster as one write.
 *
 * SQLite ignores the frames after the last commit frame, so only the write that completes a commit
 * frame must wait for a majority. It also returns the error of the earlier ones, because no later
 * call could fail the commit. See docs/internals/sqlite.md.
 *
 * Measured gain: commits of 20 indexed rows are 5 times as fast. */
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
/* @owner is about to give up the write lock on @shm, if it has that lock. @may_commit: SQLite may
 * not know that, as when its program closes another descriptor of @shm. */
void sqlite_frames_end(struct frontend *f, uint64_t shm, uint64_t owner, bool may_commit);
/* Discards the unsent frames of @handle. */
void sqlite_frames_on_release(struct frontend *f, uint64_t ino, uint64_t handle);

/* This host has lost the database of @wal. Ends its transaction, and cancels a send. */
void sqlite_frames_discard(struct frontend *f, uint64_t wal);

/* Must see every change @c before its @command is encoded. Returns true if it has taken @c. */
bool sqlite_frames_collect(struct call *c, const struct fs_command *command);
/* @c is an encoded change or an fsync, and has begun to wait. Returns true if it must follow
 * collected frames. This module then passes it to the node, or fails it. */
bool sqlite_frames_delay(struct call *c);
/* Like read_op_serve(), but first sends the reader's own frames that could affect the result. */
void sqlite_frames_serve(const struct read_op *op);

#endif
