#include "fs/fuse/ops/early.h"

#include <elf.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/locks/database_guard.h"
#include "fs/fuse/locks/fencing.h"
#include "fs/fuse/settle.h"
#include "fs/fuse/sqlite/format.h"
#include "fs/fuse/system/caller.h"
#include "fs/store/read/lock_query.h"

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

/* ---- early changes ---- */

/* A commit of SQLite must be on a majority when it returns, even without an fsync. */
static bool is_relaxed(struct frontend *f, const struct fs_command *command)
{
    if (command->op == FS_WRITE)
        return !database_guard_may_be_wal(f, command->ino);
    return fs_command_can_be_late(command) &&
           open_files_have(f->open_files, command->ino, USE_WRITE);
}

static bool is_buffered(struct frontend *f, const struct fs_command *command, int flags)
{
    bool only_writes = (flags & (O_ACCMODE | O_APPEND | O_DIRECT)) == O_WRONLY;
    return command->op == FS_WRITE &&
           ((f->config.is_buffered && only_writes) || is_core(f, command->through));
}

/* The previous daemon may have queued a resent change without its service. */
void early_classify(fuse_req_t fuse, const struct fs_command *command, int flags,
                    struct request_early *early)
{
    struct frontend *f = fuse_req_userdata(fuse);
    pid_t thread = fuse_req_ctx(fuse)->pid;
    if (command->op == FS_WRITE && begins_core(command, flags, thread) &&
        !is_core(f, command->through))
        replace_core(f, 0, command->through);
    bool may_be_early =
        f->config.is_relaxed ? is_relaxed(f, command) : is_buffered(f, command, flags);
    if (!may_be_early || worker_self()->asked.is_repeat)
        return;
    early->role = EARLY_ALLOWED;
    early->is_buffered = !f->config.is_relaxed || is_core(f, command->through);
    early->ino = command->ino;
    early->service = fencing_service_of(f, thread, early->handle);
}

void early_note_name(struct frontend *f, const struct fs_command *command)
{
    if (!f->config.is_relaxed)
        return;
    if (command->op == FS_LINK) {
        database_guard_on_entry(f, command->parent, command->name, command->ino);
    } else if (command->op == FS_RENAME && sqlite_is_wal_name(command->new_name)) {
        struct look *look = &worker_self()->look;
        uint64_t ino = look_attr(look, command->parent, command->name, command->name_size).ino;
        if (ino)
            database_guard_on_entry(f, command->new_parent, command->new_name, ino);
    }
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
    bool has_option = f->config.is_buffered && !f->config.is_relaxed;
    return handle_is_writable(handle) && (has_option || is_core(f, handle)) &&
           calls_are_unconfirmed(f, calls_last_returned(f));
}

void early_on_flush(fuse_req_t fuse, uint64_t ino, uint64_t handle)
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

void early_on_release(struct frontend *f, uint64_t ino, uint64_t handle)
{
    if (is_core(f, handle))
        replace_core(f, handle, 0);
    if (refusals_exist(f->config.refusals) && !open_files_are_incomplete(f->open_files) &&
        !open_files_have(f->open_files, ino, USE_WRITE))
        refusals_on_file_closed(f->config.refusals, ino);
}

/* ---- refused changes ---- */

/* The kernel may have cached the refused data. */
struct refused_descriptors frontend_on_refused(struct frontend *f, uint64_t ino)
{
    settle_soon(f, ino);
    uint64_t last_handle = atomic_load(f->handles);
    bool may_be_open =
        open_files_have(f->open_files, ino, USE_WRITE) || open_files_are_incomplete(f->open_files);
    return (struct refused_descriptors){.last_handle = last_handle, .has_writable = may_be_open};
}

struct main_locks {
    uint64_t node;
    bool are_held;
};

static void note_lock(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    struct main_locks *found = context;
    (void)ino;
    found->are_held |= is_held && l->node == found->node && !(l->as.flags & FS_LOCK_BROKEN) &&
                       sqlite_is_main_lock(&l->as);
}

bool frontend_has_database(struct frontend *f, uint64_t ino)
{
    struct main_locks found = {.node = f->config.node_id};
    struct store_reader *reader;
    if (store_look(f->config.store, &reader) < 0)
        return true;
    int rc = store_file_locks(reader, ino, note_lock, &found);
    store_look_end(reader);
    return rc < 0 || found.are_held;
}
