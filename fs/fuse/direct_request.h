/* fs/fuse/direct_request.h: passes the requests of direct descriptors to fs/fuse/system/io_uring.h,
 * on a kernel that needs it. Any thread that serves a request. */
#ifndef FS_FUSE_DIRECT_REQUEST_H
#define FS_FUSE_DIRECT_REQUEST_H

#include "fs/fuse/read_op.h"

/* Fails a READ or WRITE whose offset may be wrong. False: the request has no reply yet. */
[[nodiscard]] bool direct_request_refuse(fuse_req_t fuse, uint64_t ino,
                                         const struct fuse_file_info *file, off_t offset,
                                         size_t size);
/* Call before the reply to the READ @op through @handle, from a file of @file_size bytes. */
void direct_request_on_read(const struct read_op *op, uint64_t handle, uint64_t file_size);

#endif
