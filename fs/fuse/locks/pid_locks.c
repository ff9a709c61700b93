#include "fs/fuse/locks/pid_locks.h"

#include <errno.h>
#include <stdlib.h>

#include "base/assert.h"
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

/* ---- the thread ---- */

/* The children of a killed PostgreSQL server can continue to write. */
static bool is_in_use(const struct frontend *f, const struct locked_key *lock)
{
    return process_is_running(lock->owner) || (kind_of(lock) == PID_FILE_POSTGRESQL &&
                                               process_is_backend_in(f->device_minor, lock->ino));
}

/* A process whose host has lost a volume cannot write, and must not block its successor. */
static bool must_yield(struct frontend *f, const struct locked_key *lock)
{
    struct store_reader *reader;
    bool is_excluded = false;
    if (store_look(f->config.store, &reader) == 0) {
        is_excluded = exclusive_excludes(f, reader, lock->ino);
        store_look_end(reader);
    }
    return is_excluded || (kind_of(lock) == PID_FILE_BADGER &&
                           caller_lacks_flock(process_id(lock->owner), lock->ino));
}

static void examine(struct frontend *f, const struct pid_task *task)
{
    struct locked_key *locks;
    size_t count = locked_list_pid_locks(f->locked, task->dir, &locks);
    for (size_t i = 0; i < count; i++) {
        if (!is_in_use(f, &locks[i]) || (task->dir && must_yield(f, &locks[i])))
            locks_drop(f, locks[i].ino, locks[i].handle);
    }
    free(locks);
    if (task->dir)
        locks_confirm(f, task->dir, task->slot);
    else
        atomic_store(&f->pid_locks.is_polling, false);
}

static void *run_tasks(void *context)
{
    struct frontend *f = context;
    for (struct queue_item *item; (item = queue_take_one_wait(&f->pid_locks.tasks));) {
        struct pid_task *task = container_of(item, struct pid_task, item);
        if (task->change)
            task->change->u.change.begin(task->change);
        else if (!atomic_load(&f->stopping))
            examine(f, task);
        free(task);
    }
    frontend_thread_ends(f);
    return NULL;
}

int pid_locks_start(struct frontend *f)
{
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
    struct locked_key *locks;
    uint64_t handle = 0;
    size_t count = locked_list_pid_locks(f->locked, dir, &locks);
    for (size_t i = 0; i < count; i++) {
        if (process_has_thread(locks[i].owner, thread))
            handle = locks[i].handle;
    }
    free(locks);
    return handle;
}

/* The lock ends after a failed removal too. A fence would otherwise last until the process exits.
 */
void pid_locks_on_result(const struct call *change)
{
    if (change->u.change.pid_lock)
        locks_drop(change->frontend, change->u.change.parent, change->u.change.pid_lock);
}
