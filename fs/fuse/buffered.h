/* fs/fuse/buffered.h: the writes that may return early because their close waits for them: those
 * of the mount option `buffered`, and of core dumps. Worker threads. */
#ifndef FS_FUSE_BUFFERED_H
#define FS_FUSE_BUFFERED_H

#include "fs/fuse/frontend_call.h"

/* Returns true if @command, through a descriptor with @flags, is such a write. */
bool buffered_admit(fuse_req_t fuse, const struct fs_command *command, int flags);
/* Serves a FLUSH that releases no lock. */
void buffered_on_flush(fuse_req_t fuse, uint64_t ino, uint64_t handle);
void buffered_on_release(struct frontend *f, uint64_t handle);

#endif
