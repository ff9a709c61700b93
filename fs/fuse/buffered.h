/* fs/fuse/buffered.h: the mount's part in buffered writes (docs/internals/buffered-writes.md).
 * It marks the writes that the node may buffer, and makes a close wait for them. Worker threads. */
#ifndef FS_FUSE_BUFFERED_H
#define FS_FUSE_BUFFERED_H

#include "fs/fuse/frontend_call.h"

/* Returns the role of @command, a change through a descriptor with @flags or through a path. */
struct request_stream buffered_classify(fuse_req_t fuse, const struct fs_command *command,
                                        int flags);
/* This host has truncated @ino to 0 bytes. Any thread. */
void buffered_on_emptied(struct frontend *f, uint64_t ino);
/* Serves a FLUSH that releases no lock. */
void buffered_on_flush(fuse_req_t fuse, uint64_t ino, uint64_t handle);

#endif
