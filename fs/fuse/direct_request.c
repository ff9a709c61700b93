#include "fs/fuse/direct_request.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>

static bool is_guarded(const struct frontend *f, const struct direct_io *io)
{
    return f->kernel.guards_uring ||
           (f->kernel.guards_o_direct && io->is_read && io->flags & O_DIRECT);
}

bool direct_request_refuse(fuse_req_t fuse, uint64_t ino, const struct fuse_file_info *file,
                           off_t offset, size_t size)
{
    struct frontend *f = fuse_req_userdata(fuse);
    struct direct_io io = {.handle = file->fh,
                           .ino = ino,
                           .offset = (uint64_t)offset,
                           .size = size,
                           .thread = fuse_req_ctx(fuse)->pid,
                           .flags = file->flags,
                           .is_read = worker_self()->opcode == FUSE_READ};
    enum uring_verdict verdict =
        is_guarded(f, &io) ? uring_check(&f->uring_guard, &io) : URING_PROCEED;
    if (verdict != URING_PROCEED)
        fuse_reply_err(fuse, verdict == URING_AT_END ? EINTR : EOPNOTSUPP);
    return verdict != URING_PROCEED;
}

void direct_request_on_read(const struct read_op *op, uint64_t handle, uint64_t file_size)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    struct direct_io io = {.handle = handle,
                           .offset = op->offset,
                           .size = op->size,
                           .thread = fuse_req_ctx(op->fuse)->pid,
                           .flags = op->open_flags,
                           .is_read = true};
    if (file_size < op->offset + op->size && is_guarded(f, &io))
        uring_on_short_read(&f->uring_guard, &io,
                            file_size > op->offset ? file_size - op->offset : 0);
}
