#include "fs/fuse/buffered.h"

#include <elf.h>
#include <fcntl.h>
#include <string.h>

#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/system/caller.h"

/* The kernel opens a core file with O_NOFOLLOW, and writes the ELF header first. */
static bool begins_core(const struct fs_command *write, int flags, pid_t thread)
{
    return write->offset == 0 && (flags & O_NOFOLLOW) && write->data_size >= EI_NIDENT &&
           memcmp(write->data, ELFMAG, SELFMAG) == 0 && caller_dumps_core(thread);
}

struct request_stream buffered_classify(fuse_req_t fuse, const struct fs_command *command,
                                        int flags)
{
    struct frontend *f = fuse_req_userdata(fuse);
    pid_t thread = fuse_req_ctx(fuse)->pid;
    const struct request_stream descriptor = call_descriptor(command->ino, command->through);
    if (command->op != FS_WRITE)
        return descriptor;
    if (begins_core(command, flags, thread) ||
        (f->config.resumes && streams_is_core(f->config.streams, command->through)))
        stream_files_on_core(&f->stream_files, command->ino, command->through);
    struct request_stream stream =
        stream_files_on_write(&f->stream_files, command, flags, thread, clock_now_ns());
    stream.ino = descriptor.ino;
    return stream;
}

void buffered_on_emptied(struct frontend *f, uint64_t ino)
{
    stream_files_on_emptied(&f->stream_files, ino);
    (void)streams_acknowledge(f->config.streams, ino, UINT64_MAX);
}

static void on_flushed(struct request *request, int error, const struct fs_outcome *outcome)
{
    call_complete(container_of(request, struct call, request), error < 0 ? EIO : outcome->error);
}

/* Closing a read-only descriptor is no change. If it waited, a download would slow every reader on
 * this host, and an outage would block those of .paxfs. */
static bool must_wait(const struct frontend *f, uint64_t handle)
{
    struct streams *s = f->config.streams;
    return (handle_is_writable(handle) && f->config.is_buffered && !streams_are_empty(s)) ||
           streams_is_core(s, handle);
}

void buffered_on_flush(fuse_req_t fuse, uint64_t ino, uint64_t handle)
{
    struct frontend *f = fuse_req_userdata(fuse);
    if (!must_wait(f, handle)) {
        fuse_reply_err(fuse, call_descriptor_error(f, ino, handle));
        return;
    }
    struct call *c = call_new(f, fuse, 0);
    if (!c)
        return;
    c->is_sync = c->is_close = true;
    c->u.read = (struct read_op){.what = "close", .ino = ino};
    c->request.complete = on_flushed;
    c->request.stream = call_descriptor(ino, handle);
    c->request.stream.role = STREAM_FLUSH;
    if (call_wait(c))
        f->config.backend.sync(f->config.backend.context, &c->request);
}
