#include "fs/fuse/ops/early.h"

#include <sys/stat.h>

#include "fs/fuse/buffered.h"
#include "fs/fuse/locks/database_guard.h"
#include "fs/fuse/locks/fencing.h"
#include "fs/fuse/settle.h"
#include "fs/fuse/sqlite/format.h"
#include "fs/store/read/lock_query.h"

/* ---- early changes ---- */

/* A commit of SQLite must be on a majority when it returns, even without an fsync. */
static bool is_relaxed(struct frontend *f, const struct fs_command *command)
{
    if (command->op == FS_WRITE)
        return !database_guard_may_be_wal(f, command->ino);
    return fs_command_can_be_late(command) &&
           open_files_have(f->open_files, command->ino, USE_WRITE);
}

/* The previous daemon may have queued a resent change without its service. */
void early_classify(fuse_req_t fuse, const struct fs_command *command, int flags,
                    struct request_early *early)
{
    struct frontend *f = fuse_req_userdata(fuse);
    bool is_buffered = buffered_admit(fuse, command, flags);
    bool may_be_early = is_buffered || (f->config.is_relaxed && is_relaxed(f, command));
    if (!may_be_early || worker_self()->asked.is_repeat)
        return;
    early->role = EARLY_ALLOWED;
    early->is_buffered = is_buffered;
    early->ino = command->ino;
    early->service = fencing_service_of(f, fuse_req_ctx(fuse)->pid, early->handle);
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
