#include "fs/fuse/locks/pid_files.h"

#include <errno.h>
#include <string.h>

#include "base/hash.h"
#include "fs/fuse/locks/fencing.h"
#include "fs/fuse/locks/frontend_lock.h"
#include "fs/fuse/held_changes.h"
#include "fs/fuse/locks/pid_locks.h"
#include "fs/fuse/system/caller.h"
#include "fs/fuse/system/process.h"
#include "fs/store/read/lock_query.h"

enum { PID_DIGITS_MAX = 7 };

static const char *const names[PID_FILE_KINDS] = {
    [PID_FILE_POSTGRESQL] = "postmaster.pid",
    [PID_FILE_BADGER] = "LOCK",
};

/* ---- recognizing the files ---- */

/* These return PID_FILE_KINDS for any other file. */
static enum pid_file_kind kind_of_name(const char *name)
{
    enum pid_file_kind kind = 0;
    while (kind < PID_FILE_KINDS && strcmp(name, names[kind]) != 0)
        kind++;
    return kind;
}

/* Sets @dir to 0 if the store cannot name the file: it is deleted, or has links elsewhere. */
static enum pid_file_kind kind_of_file(uint64_t ino, uint64_t *dir)
{
    struct look *look = &worker_self()->look;
    struct fs_attr attr;
    *dir = 0;
    if (look_begin(look) < 0)
        return PID_FILE_KINDS;
    if (store_getattr(look->both, ino, &attr) == 0 && attr.nlink > 0)
        (void)store_parent(look->both, ino, dir);
    enum pid_file_kind kind = *dir ? 0 : PID_FILE_KINDS;
    while (kind < PID_FILE_KINDS &&
           (store_lookup(look->both, *dir, names[kind], strlen(names[kind]), &attr) < 0 ||
            attr.ino != ino))
        kind++;
    look_end(look);
    return kind;
}

/* Uses the name by which @thread has opened the file that it writes. Sets @dir only if the thread
 * has that directory open, as BadgerDB does. */
static enum pid_file_kind kind_of_descriptor(pid_t thread, uint64_t *dir)
{
    char path[PATH_MAX];
    char *slash = caller_written_path(thread, path) ? strrchr(path, '/') : NULL;
    if (!slash)
        return PID_FILE_KINDS;
    char *suffix = strstr(slash, " (deleted)");
    if (suffix)
        *suffix = '\0';
    *slash = '\0';
    enum pid_file_kind kind = kind_of_name(slash + 1);
    *dir = kind == PID_FILE_BADGER ? caller_open_ino(thread, path) : 0;
    return kind;
}

/* Returns the number that @write puts into the first line of its file, or 0. PostgreSQL negates its
 * process ID in single-user mode. */
static pid_t pid_written_by(const struct fs_command *write)
{
    const char *text = write->data;
    size_t first = write->data_size > 0 && text[0] == '-', end = first;
    pid_t pid = 0;
    if (write->offset != 0)
        return 0;
    while (end < write->data_size && end - first < PID_DIGITS_MAX && text[end] >= '0' &&
           text[end] <= '9')
        pid = pid * 10 + (text[end++] - '0');
    return end < write->data_size && text[end] == '\n' ? pid : 0;
}

/* ---- taking and probing the lock ---- */

static struct fs_lock request_of(const struct call *c)
{
    return (struct fs_lock){.id = c->request.call,
                            .end = LOCK_END_MAX,
                            .pid = (uint32_t)c->caller,
                            .flags = FS_LOCK_EXCLUSIVE | FS_LOCK_OPEN_FILE | FS_LOCK_TRY};
}

/* Another server has taken the new file for a stale one, and is starting too. */
static bool refuse_if_deleted(struct call *c)
{
    struct fs_attr attr = look_attr(&worker_self()->look, c->u.change.ino, NULL, 0);
    bool is_deleted = attr.ino != 0 && attr.nlink == 0 && attr.size == 0;
    if (is_deleted)
        call_discard(c, EBUSY);
    return is_deleted;
}

static void probe(struct call *c, uint64_t dir)
{
    struct fs_lock request = request_of(c);
    request.flags |= FS_LOCK_PROBE;
    locks_ask_before(c, dir, &request, pid_locks_on_verdict);
}

void pid_files_probe(fuse_req_t fuse, uint64_t dir)
{
    struct frontend *f = fuse_req_userdata(fuse);
    if (!S_ISDIR(look_attr(&worker_self()->look, dir, NULL, 0).mode)) {
        fuse_reply_err(fuse, ENODATA);
        return;
    }
    struct call *c = call_new(f, fuse, 0);
    if (!c)
        return;
    c->request.call = c->fence.number = call_number(f);
    probe(c, dir);
}

/* A program that copies the file writes another process's ID, and takes no lock. LevelDB and others
 * use the name LOCK too, but do not lock the directory. */
static bool guard_write(struct call *c, const struct fs_command *write)
{
    uint64_t dir = 0;
    pid_t pid = pid_written_by(write);
    enum pid_file_kind kind = pid ? kind_of_file(write->ino, &dir) : PID_FILE_KINDS;
    if (pid && !dir)
        kind = kind_of_descriptor(c->caller, &dir);
    uint64_t process = kind < PID_FILE_KINDS ? process_with_pid(c->caller, pid) : 0;
    if (!process || locked_has_owner(c->frontend->locked, dir, process) ||
        (kind == PID_FILE_BADGER && !caller_has_flock(c->caller, dir)))
        return false;
    if (!dir)
        return refuse_if_deleted(c);
    struct fs_lock lock = request_of(c);
    lock.owner = process;
    lock.pid = (uint32_t)process_id(process);
    /* A call that is resent after a takeover must ask for the same lock. */
    lock.handle = pid_lock_handle(XXH3_64bits_withSeed(&lock.id, sizeof lock.id, process), kind);
    locks_ask_before(c, dir, &lock, pid_locks_on_verdict);
    return true;
}

/* The store may be outdated. That can only let a removal pass, after which the write is refused. */
static bool guard_removal(struct call *c, uint64_t dir)
{
    const struct frontend_config *config = &c->frontend->config;
    struct store_reader *reader = worker_self()->look.store;
    struct lock holder = {.node = 0};
    if (store_read_begin(reader) < 0)
        return false;
    (void)store_lock_first(reader, dir, 0, &holder);
    store_read_end(reader);
    /* On the owner's host, only a second server is stopped, as one in another container. */
    if (holder.node == 0 || (holder.node == config->node_id &&
                             (c->u.change.pid_lock || !process_is_postgresql(c->caller))))
        return false;
    probe(c, dir);
    return true;
}

/* A server whose write was refused removes its empty file, which would prevent all later starts. */
static bool guard_name(struct call *c, uint64_t dir, const char *name)
{
    return kind_of_name(name) < PID_FILE_KINDS &&
           look_attr(&worker_self()->look, dir, name, strlen(name)).size > 0 &&
           guard_removal(c, dir);
}

static bool guard_truncation(struct call *c, uint64_t ino)
{
    uint64_t dir;
    return kind_of_file(ino, &dir) < PID_FILE_KINDS && guard_removal(c, dir);
}

/* The previous daemon has checked the lock, and has submitted the change. */
static bool is_inherited(const struct call *c)
{
    const struct frontend_backend *backend = &c->frontend->config.backend;
    return c->u.change.is_resent && (backend->has_heir(backend->context, c->request.call) ||
                                     held_outcome(c->frontend, c->request.call));
}

int pid_files_admit(struct call *c, const struct fs_command *command)
{
    if (command->op == FS_UNLINK && kind_of_name(command->name) < PID_FILE_KINDS)
        c->u.change.pid_lock = pid_locks_find(c->frontend, command->parent, c->caller);
    int error = is_inherited(c) ? 0 : pid_locks_refusal(c);
    if (error)
        pid_locks_on_result(c);
    return error;
}

bool pid_files_guard(struct call *c, const struct fs_command *command)
{
    if (is_inherited(c))
        return false;
    if (command->op == FS_WRITE)
        return guard_write(c, command);
    if (command->op == FS_SETATTR)
        return (command->set & FS_SET_SIZE) && guard_truncation(c, command->ino);
    if (command->op == FS_RENAME && guard_name(c, command->new_parent, command->new_name))
        return true;
    return (command->op == FS_UNLINK || command->op == FS_RENAME) &&
           guard_name(c, command->parent, command->name);
}
