#include "fs/fuse/locks/pid_locks.h"

#include <errno.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/log.h"
#include "fs/fuse/locks/exclusive.h"
#include "fs/fuse/locks/frontend_lock.h"
#include "fs/fuse/system/caller.h"
#include "fs/fuse/system/process.h"

/* Begins `change` or, if that is NULL, examines the locks on `dir`. */
struct pid_task {
    struct queue_item item;
    struct call *change;
    uint64_t dir;  /* 0: all directories */
    uint64_t slot; /* of the request that has met the lock */
};

uint64_t pid_lock_handle(uint64_t unique, enum pid_file_kind kind)
{
    return (unique << 1 | HANDLE_PID_LOCK) + kind;
}

static enum pid_file_kind kind_of(const struct locked_key *lock)
{
    return (enum pid_file_kind)(lock->handle & 1);
}

/* ---- marks ---- */

/* The handle of a mark follows from its owner, whereas that of a lock is a hash. */
static struct locked_key mark_of(const struct locked_key *lock)
{
    return (struct locked_key){lock->ino, lock->owner, pid_lock_handle(lock->owner, kind_of(lock))};
}

static bool is_mark(const struct locked_key *entry)
{
    return entry->handle == mark_of(entry).handle;
}

/* With @dir 0, this covers all directories. */
static bool has_mark(struct frontend *f, uint64_t dir)
{
    struct locked_key *entries;
    bool is_found = false;
    size_t count = locked_list_pid_locks(f->locked, dir, &entries);
    for (size_t i = 0; i < count; i++)
        is_found |= is_mark(&entries[i]);
    free(entries);
    return is_found;
}

/* If the table is full, the database keeps its lock. */
static void add_mark(struct frontend *f, const struct locked_key *lock)
{
    const struct locked_key mark = mark_of(lock);
    if (locked_has(f->locked, mark) || locked_ask(f->locked, mark) < 0)
        return;
    locked_answer(f->locked, mark, UINT64_MAX); /* it outlasts every session */
    atomic_store(&f->pid_locks.may_have_marks, true);
    f->pid_locks.marked_ns = clock_now_ns();
    log_event(LOG_WARN,
              "event=pid_lock_lost ino=%lu pid=%d what_to_do=\"stop this database; it can no "
              "longer change its files\"",
              lock->ino, (int)process_id(lock->owner));
}

/* A file with names in several directories counts too, as does one that cannot be read. */
static bool may_be_below(uint64_t dir, uint64_t ino)
{
    struct look *look = &worker_self()->look;
    if (ino == 0)
        return false;
    int rc = look_begin(look);
    if (rc < 0)
        return true;
    for (uint64_t child = 0; rc == 0 && ino != dir && ino != child;) { /* the root is its parent */
        child = ino;
        rc = store_parent(look->both, child, &ino);
    }
    look_end(look);
    return rc < 0 || ino == dir;
}

/* A change without a caller belongs to the service that has opened its file. */
static bool may_be_of_service(const struct call *c, uint64_t process)
{
    return c->fence.service == SERVICE_ANY ||
           fence_covers(service_of_thread(process_id(process)).number, c->fence.service);
}

/* PostgreSQL can have its log and tablespaces anywhere. BadgerDB is a library, whose program may
 * have unrelated files. */
static bool mark_covers(const struct locked_key *mark, const struct call *c)
{
    bool has_caller = c->caller && !c->fence.is_writeback;
    if (has_caller && kind_of(mark) == PID_FILE_POSTGRESQL)
        return process_is_ancestor(mark->owner, c->caller) ||
               process_is_backend(c->caller, c->frontend->device_minor, mark->ino);
    if (!may_be_below(mark->ino, c->u.change.ino) && !may_be_below(mark->ino, c->u.change.parent) &&
        !may_be_below(mark->ino, c->u.change.new_parent))
        return false;
    return has_caller ? process_is_ancestor(mark->owner, c->caller)
                      : may_be_of_service(c, mark->owner);
}

int pid_locks_refusal(const struct call *change)
{
    struct frontend *f = change->frontend;
    struct locked_key *entries;
    int error = 0;
    if (!atomic_load(&f->pid_locks.may_have_marks))
        return 0;
    size_t count = locked_list_pid_locks(f->locked, 0, &entries);
    for (size_t i = 0; i < count && !error; i++) {
        if (is_mark(&entries[i]) && mark_covers(&entries[i], change))
            error = exclusive_refuses(f, entries[i].ino) ? EROFS : EIO;
    }
    free(entries);
    return error;
}

/* ---- the thread ---- */

/* The children of a killed PostgreSQL server can continue to write. A mark must also refuse the
 * pages that the kernel writes back during the exit. */
static bool is_in_use(const struct frontend *f, const struct locked_key *entry)
{
    if (is_mark(entry) ? !process_has_exited(entry->owner) : process_is_running(entry->owner))
        return true;
    return kind_of(entry) == PID_FILE_POSTGRESQL &&
           process_is_backend_in(f->device_minor, entry->ino);
}

static bool is_closed(const struct locked_key *lock)
{
    return kind_of(lock) == PID_FILE_BADGER &&
           caller_lacks_flock(process_id(lock->owner), lock->ino);
}

static bool is_excluded(struct frontend *f, uint64_t dir)
{
    struct store_reader *reader;
    if (store_look(f->config.store, &reader) < 0)
        return false;
    bool excludes = exclusive_excludes(f, reader, dir);
    store_look_end(reader);
    return excludes;
}

/* Such a change could be delayed until the host has regained access. */
static bool has_change_before_mark(struct frontend *f)
{
    LOCK_UNTIL_RETURN(&f->calls);
    for (const struct call *c = f->calls.waiting; c; c = c->next) {
        if (c->fence.applies && !c->is_lock && !atomic_load(&c->is_applied) &&
            c->since_ns <= f->pid_locks.marked_ns)
            return true;
    }
    return false;
}

/* A process whose host has lost a volume cannot write, and must not block its successor. Returns
 * true if a later tick will end @lock. */
static bool examine_lock(struct frontend *f, const struct locked_key *lock, bool is_doubted)
{
    if (is_in_use(f, lock) && !(is_doubted && is_closed(lock))) {
        if (is_doubted && is_excluded(f, lock->ino))
            add_mark(f, lock);
        if (!locked_has(f->locked, mark_of(lock)))
            return false;
        if (has_change_before_mark(f))
            return true;
    }
    locks_drop(f, lock->ino, lock->handle);
    return false;
}

static void examine(struct frontend *f, const struct pid_task *task)
{
    struct locked_key *entries;
    bool is_ending = false;
    size_t count = locked_list_pid_locks(f->locked, task->dir, &entries);
    for (size_t i = 0; i < count; i++) {
        if (!is_mark(&entries[i]))
            is_ending |= examine_lock(f, &entries[i], task->dir != 0);
    }
    free(entries);
    if (!task->dir)
        atomic_store(&f->pid_locks.is_polling, false);
    else if (!is_ending)
        locks_confirm(f, task->dir, task->slot);
}

static void end_unused_marks(struct frontend *f)
{
    struct locked_key *entries;
    size_t count = locked_list_pid_locks(f->locked, 0, &entries);
    for (size_t i = 0; i < count; i++) {
        if (is_mark(&entries[i]) && !is_in_use(f, &entries[i]))
            (void)locked_drop(f->locked, entries[i].ino, entries[i].handle);
    }
    free(entries);
    atomic_store(&f->pid_locks.may_have_marks, has_mark(f, 0));
}

/* On its own host, a mark excludes a second instance as the lock did, because the children and
 * pages of the two could not be distinguished. Returns true if @thread's new lock was dropped. */
static bool drop_beside_mark(struct frontend *f, pid_t thread)
{
    struct locked_key *entries;
    bool is_dropped = false;
    size_t count = locked_list_pid_locks(f->locked, 0, &entries);
    for (size_t i = 0; i < count; i++) {
        const struct locked_key *e = &entries[i];
        if (has_mark(f, e->ino) && !locked_has(f->locked, mark_of(e)) &&
            process_has_thread(e->owner, thread)) {
            locks_drop(f, e->ino, e->handle);
            is_dropped = true;
        }
    }
    free(entries);
    return is_dropped;
}

static void begin_change(struct frontend *f, struct call *change)
{
    if (change->op == FS_WRITE && drop_beside_mark(f, change->caller))
        call_discard(change, EBUSY);
    else
        change->u.change.begin(change);
}

static void *run_tasks(void *context)
{
    struct frontend *f = context;
    for (struct queue_item *item; (item = queue_take_one_wait(&f->pid_locks.tasks));) {
        struct pid_task *task = container_of(item, struct pid_task, item);
        end_unused_marks(f);
        if (task->change)
            begin_change(f, task->change);
        else if (!atomic_load(&f->stopping))
            examine(f, task);
        free(task);
    }
    frontend_thread_ends(f);
    return NULL;
}

int pid_locks_start(struct frontend *f)
{
    atomic_store(&f->pid_locks.may_have_marks, has_mark(f, 0));
    return frontend_thread_start(f, run_tasks);
}

/* Returns false if the mount is ending. */
static bool add_task(struct frontend *f, struct pid_task what)
{
    struct pid_task *task = malloc(sizeof *task);
    ASSERT(task);
    *task = what;
    if (queue_push(&f->pid_locks.tasks, &task->item, 0) == 0)
        return true;
    free(task);
    return false;
}

/* ---- events ---- */

void pid_locks_tick(struct frontend *f)
{
    if (locked_has_pid_lock(f->locked, 0) && !atomic_exchange(&f->pid_locks.is_polling, true))
        (void)add_task(f, (struct pid_task){.dir = 0});
}

bool pid_locks_on_doubt(struct frontend *f, const struct fs_change *doubt)
{
    return doubt->node == f->config.node_id && locked_has_pid_lock(f->locked, doubt->ino) &&
           add_task(f, (struct pid_task){.dir = doubt->ino, .slot = doubt->slot});
}

void pid_locks_on_verdict(struct call *change, int error)
{
    change->request.skips_room_wait = true;
    if (error == 0 && !change->op) /* only a probe */
        error = ESRCH;
    if (error == 0 && add_task(change->frontend, (struct pid_task){.change = change}))
        return;
    pid_locks_on_result(change);
    call_discard(change, error == EAGAIN ? EBUSY : error ? error : EIO);
}

uint64_t pid_locks_find(struct frontend *f, uint64_t dir, pid_t thread)
{
    struct locked_key *entries;
    uint64_t owner = 0;
    size_t count = locked_list_pid_locks(f->locked, dir, &entries);
    for (size_t i = 0; i < count; i++) {
        if (process_has_thread(entries[i].owner, thread))
            owner = entries[i].owner;
    }
    free(entries);
    return owner;
}

/* The lock ends after a failed removal too. A fence would otherwise last until the process exits.
 */
void pid_locks_on_result(const struct call *change)
{
    struct frontend *f = change->frontend;
    struct locked_key *entries;
    if (!change->u.change.pid_lock)
        return;
    size_t count = locked_list_pid_locks(f->locked, change->u.change.parent, &entries);
    for (size_t i = 0; i < count; i++) {
        if (entries[i].owner == change->u.change.pid_lock)
            locks_drop(f, entries[i].ino, entries[i].handle);
    }
    free(entries);
}
