#include "fs/mirror/execute.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "fs/mirror/steps.h"

/* Each copy waits for the disks of a majority, and concurrent ones share that wait. Restoring 300
 * small files on a busy machine with two cores is 1.6 times as fast as with one thread. */
enum { THREADS_MAX = 16, CHANGES_PER_THREAD = 8 };

struct executor;
typedef void phase_step(struct executor *x, struct mirror_entry *e);

struct execution {
    int rc; /* guarded by the plan's lock */
    _Atomic bool is_stopped;
    /* The current phase. */
    phase_step *step;
    const struct mirror_tree *tree;
    _Atomic size_t next;
};

/* One thread. */
struct executor {
    struct execution *all;
    struct mirror_worker worker;
    pthread_t thread;
};

static bool concerns_one_file(int error)
{
    static const int errors[] = {EAGAIN, EEXIST, ENOENT, ENOTEMPTY, ENOTDIR, EISDIR, EBUSY,
                                 EMLINK, EDQUOT, EROFS,  ETXTBSY,   EACCES,  EPERM};
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++)
        if (errors[i] == error)
            return true;
    return false;
}

static bool has_source(struct mirror_worker *w)
{
    int fd = mirror_cursor_open(&w->source, w->plan->source.entries[0], O_RDONLY | O_DIRECTORY);
    return fd >= 0 && close(fd) == 0;
}

/* Handles the result @rc of a step. Returns true if it succeeded. */
static bool check(struct executor *x, const char *verb, struct mirror_entry *e, int rc)
{
    struct mirror_plan *p = x->worker.plan;
    if (rc == 0)
        return true;
    if (rc == -ESTALE || rc == -ENOENT)
        rc = has_source(&x->worker) ? -EAGAIN : -ESTALE;
    pthread_mutex_lock(&p->lock);
    if (!x->all->is_stopped)
        p->on_error(p->context, verb, e, -rc);
    x->all->rc = x->all->rc ? x->all->rc : rc;
    if (!concerns_one_file(-rc))
        x->all->is_stopped = true;
    pthread_mutex_unlock(&p->lock);
    e->has_failed = true;
    return false;
}

/* ---- running a phase ---- */

/* The steps for such an entry change no other entry's state, except for atomic flags. */
static bool is_independent(const struct mirror_entry *e)
{
    return !mirror_entry_is_dir(e) && e->file->name_count == 1;
}

static void *run_independent(void *executor)
{
    struct executor *x = executor;
    struct execution *all = x->all;
    for (size_t i; !all->is_stopped && (i = all->next++) < all->tree->count;)
        if (is_independent(all->tree->entries[i]) && !all->tree->entries[i]->has_failed)
            all->step(x, all->tree->entries[i]);
    mirror_worker_close(&x->worker);
    return NULL;
}

static void run_in_parallel(struct executor *x, const struct mirror_tree *tree, phase_step *step)
{
    struct mirror_plan *p = x->worker.plan;
    struct executor others[THREADS_MAX - 1];
    size_t count = 0;
    x->all->step = step;
    x->all->tree = tree;
    x->all->next = 0;
    for (; count < THREADS_MAX - 1 && count < p->total.changes / CHANGES_PER_THREAD; count++) {
        others[count] = (struct executor){.all = x->all, .worker = mirror_worker_of(p)};
        if (pthread_create(&others[count].thread, NULL, run_independent, &others[count]) != 0)
            break;
    }
    run_independent(x);
    while (count > 0)
        pthread_join(others[--count].thread, NULL);
}

/* Runs @step for the source's entries, parents first. */
static void run_phase(struct executor *x, phase_step *step, bool is_parallel)
{
    const struct mirror_tree *source = &x->worker.plan->source;
    for (size_t i = 0; !x->all->is_stopped && i < source->count; i++) {
        struct mirror_entry *e = source->entries[i];
        if (e->parent && e->parent->has_failed)
            e->has_failed = true;
        if (!e->has_failed && !(is_parallel && is_independent(e)))
            step(x, e);
    }
    if (is_parallel)
        run_in_parallel(x, source, step);
}

/* ---- the phases ---- */

static void remove_one(struct executor *x, struct mirror_entry *old)
{
    if (!old->partner && !old->is_replaced &&
        (old->has_failed || !check(x, "remove", old, mirror_step_remove(&x->worker, old))))
        old->parent->has_failed = true;
}

/* Children first. A directory that contains a moved entry can be removed only after the move. */
static void remove_unpaired(struct executor *x, bool contains_move)
{
    const struct mirror_tree *target = &x->worker.plan->target;
    if (!contains_move)
        run_in_parallel(x, target, remove_one);
    for (size_t i = target->count; !x->all->is_stopped && i-- > 1;) {
        struct mirror_entry *old = target->entries[i];
        if (!is_independent(old) && old->contains_move == contains_move)
            remove_one(x, old);
    }
}

/* The parent of @e already has its final place, so no directory moves into itself. */
static void move(struct executor *x, struct mirror_entry *e)
{
    if (!e->contains_move || (e->partner && !e->is_moved))
        return;
    int rc = 0;
    if (e->occupant && !e->occupant->has_left)
        rc = mirror_step_set_aside(&x->worker, e->occupant);
    if (rc == 0)
        rc = e->is_moved ? mirror_step_move(&x->worker, e) : mirror_step_create(&x->worker, e);
    if (rc == -EXDEV || rc == -EDQUOT) {
        x->all->rc = -EXDEV;
        x->all->is_stopped = true;
    } else {
        check(x, "move back", e, rc);
    }
}

static void copy_attributes(struct executor *x, struct mirror_entry *e)
{
    if (check(x, "set the attributes of", e, mirror_step_copy_attributes(&x->worker, e)))
        e->file->has_other_data = e->file->has_other_attributes = false;
}

/* A directory gets its permissions back before the files that they protect. A file that does not
 * grow is completed immediately; if that fails, modify() tries again. */
static void release(struct executor *x, struct mirror_entry *e)
{
    const struct mirror_file *f = e->file;
    if (mirror_entry_is_dir(e) && f->has_other_attributes)
        copy_attributes(x, e);
    if (!e->partner || !f->has_other_data ||
        !check(x, "write", e, mirror_step_release_data(&x->worker, e)))
        return;
    if (f->bytes <= f->partner->bytes && mirror_step_copy_data(&x->worker, e) == 0)
        copy_attributes(x, e);
}

static int replace(struct executor *x, struct mirror_entry *e)
{
    struct mirror_entry *old = e->occupant;
    int rc = old && old->is_replaced && !old->has_left ? mirror_step_remove(&x->worker, old) : 0;
    return rc < 0 ? rc : mirror_step_create(&x->worker, e);
}

/* A quota that is exceeded may have room only after this phase, so create() tries again. */
static void replace_larger(struct executor *x, struct mirror_entry *e)
{
    if (!e->occupant || !e->occupant->is_replaced || e->occupant->file->bytes <= e->file->bytes)
        return;
    int rc = replace(x, e);
    check(x, "replace", e, rc == -EDQUOT ? 0 : rc);
}

static void modify(struct executor *x, struct mirror_entry *e)
{
    const struct mirror_file *f = e->file;
    if (!e->partner || (!f->has_other_data && !f->has_other_attributes))
        return;
    if (!f->has_other_data || check(x, "write", e, mirror_step_copy_data(&x->worker, e)))
        copy_attributes(x, e);
}

static void create(struct executor *x, struct mirror_entry *e)
{
    if (!e->partner)
        check(x, e->file->partner ? "link" : "create", e, replace(x, e));
}

/* ---- the end ---- */

static void finish_directories(struct executor *x)
{
    for (size_t i = x->worker.plan->source.count;
         !x->all->is_stopped && i-- > (size_t)x->worker.plan->skips_root;) {
        struct mirror_entry *e = x->worker.plan->source.entries[i];
        if (mirror_entry_is_dir(e) && !e->has_failed && e->partner->is_touched)
            copy_attributes(x, e);
    }
}

static void run_phases(struct executor *x)
{
    remove_unpaired(x, false);
    run_phase(x, move, false);
    remove_unpaired(x, true);
    run_phase(x, release, true);
    run_phase(x, replace_larger, true);
    run_phase(x, modify, true);
    run_phase(x, create, true);
    finish_directories(x);
}

int mirror_execute(struct mirror_plan *p)
{
    struct execution all = {.rc = 0};
    struct executor x = {.all = &all, .worker = mirror_worker_of(p)};
    struct mirror_entry *root = p->target.entries[0];
    pthread_mutex_init(&p->lock, NULL);
    int fd = mirror_cursor_open(&x.worker.target, root, O_RDONLY | O_DIRECTORY);
    if (check(&x, "open", root, fd < 0 ? fd : 0)) {
        if (check(&x, "read the source of", root, has_source(&x.worker) ? 0 : -ESTALE))
            run_phases(&x);
        if (!all.is_stopped) /* paxfs may not receive syncfs(), but any fsync() has that effect */
            check(&x, "sync", root, syncfs(fd) < 0 || fsync(fd) < 0 ? -errno : 0);
        close(fd);
    }
    mirror_worker_close(&x.worker);
    pthread_mutex_destroy(&p->lock);
    return all.rc;
}
