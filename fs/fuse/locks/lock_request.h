/* fs/fuse/locks/lock_request.h: translates the kernel's fcntl lock requests. Worker threads. */
#ifndef FS_FUSE_LOCKS_LOCK_REQUEST_H
#define FS_FUSE_LOCKS_LOCK_REQUEST_H

#include <fcntl.h>

#include "fs/fuse/frontend_internal.h"

struct fs_lock lock_request_of(const struct frontend *f, const struct fuse_file_info *file,
                               const struct flock *range);
/* The request is for an OFD lock. */
bool lock_request_is_of_open_file(fuse_req_t fuse, const struct fs_lock *lock);

#endif
