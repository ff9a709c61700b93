#include "fs/fuse/buffered.h"

#include <elf.h>
#include <fcntl.h>
#include <string.h>

#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/system/caller.h"

/* ---- core dumps ----
 *
 * The kernel writes a dump one page at a time, but its process is dead, and the parent is notified
 * only after the close. Every mount therefore treats it as the option `buffered` would. */

/* The kernel opens a core file with O_NOFOLLOW, and writes the ELF header first. */
static bool begins_core(const struct fs_command *write, int flags, pid_t thread)
{
    return write->offset == 0 && (flags & O_NOFOLLOW) && write->data_size >= EI_NIDENT &&
           memcmp(write->data, ELFMAG, SELFMAG) == 0 && caller_dumps_core(thread);
}

static bool is_core(struct frontend *f, uint64_t handle)
{
    for (size_t i = 0; f->config.cores && handle != 0 && i < KEPT_CORES_MAX; i++)
        if (atomic_load(&f->config.cores[i]) == handle)
            return true;
    return false;
}

static void replace_core(struct frontend *f, uint64_t handle, uint64_t new_handle)
{
    for (size_t i = 0; f->config.cores && i < KEPT_CORES_MAX; i++)
        if (atomic_compare_exchange_strong(&f->config.cores[i], &(uint64_t){handle}, new_handle))
            return;
}

/* ---- writes ---- */

static bool has_option(const struct frontend *f)
{
    return f->config.is_buffered && !f->config.is_relaxed;
}

bool buffered_admit(fuse_req_t fuse, const struct fs_command *command, int flags)
{
    struct frontend *f = fuse_req_userdata(fuse);
    if (command->op != FS_WRITE)
        return false;
    if (begins_core(command, flags, fuse_req_ctx(fuse)->pid) && !is_core(f, command->through))
        replace_core(f, 0, command->through);
    bool only_writes = (flags & (O_ACCMODE | O_APPEND | O_DIRECT)) == O_WRONLY;
    return (has_option(f) && only_writes) || is_core(f, command->through);
}

/* ---- closing ---- */

static void on_flushed(struct request *request, int error, const struct fs_outcome *outcome)
{
    call_complete(container_of(request, struct call, request), error < 0 ? EIO : outcome->error);
}

/* Closing a read-only descriptor is no change. If it waited, a download would slow every reader on
 * this host, and an outage would block those of .paxfs. */
static bool must_wait(struct frontend *f, uint64_t handle)
{
    return handle_is_writable(handle) && (has_option(f) || is_core(f, handle)) &&
           calls_are_unconfirmed(f, calls_last_returned(f));
}

void buffered_on_flush(fuse_req_t fuse, uint64_t ino, uint64_t handle)
{
    struct frontend *f = fuse_req_userdata(fuse);
    if (!must_wait(f, handle)) { /* its changes may have been lost just now */
        fuse_reply_err(fuse, stopped_is(f) ? EIO : call_descriptor_error(f, ino, handle));
        return;
    }
    struct call *c = call_new(f, fuse, 0);
    if (!c)
        return;
    c->is_sync = c->is_close = true;
    c->u.read = (struct read_op){.what = "close", .ino = ino};
    c->request.complete = on_flushed;
    c->request.early = call_descriptor(ino, handle);
    c->request.early.role = EARLY_CLOSE;
    if (call_wait(c))
        f->config.backend.sync(f->config.backend.context, &c->request);
}

void buffered_on_release(struct frontend *f, uint64_t handle)
{
    if (is_core(f, handle))
        replace_core(f, handle, 0);
}
