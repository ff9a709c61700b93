#include "fs/mirror/execute.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/fsuid.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/privileges.h"
#include "fs/mirror/lost_files.h"
#include "fs/mirror/steps.h"

/* Each copy waits for the disks of a majority, and concurrent ones share that wait. Restoring 300
 * small files on a busy machine with two cores is 1.6 times as fast as with one thread. */
enum { THREADS_MAX = 16, CHANGES_PER_THREAD = 8 };

struct executor;
typedef void phase_step(struct executor *x, struct mirror_entry *e);

struct execution {
    int rc; /* guarded by the plan's lock */
    _Atomic bool is_stopped;
    size_t original_count; /* of the target's entries */
    /* The current phase. */
    enum mirror_pass pass;
    bool is_parallel;
    _Atomic bool lacks_room; /* for several temporary files, so one thread continues */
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
                                 EMLINK, EDQUOT, EROFS,  ETXTBSY,   EACCES,  EPERM,  EBADMSG};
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
    if (x->all->is_parallel && (rc == -EDQUOT || rc == -ENOSPC)) {
        x->all->lacks_room = true;
        return false;
    }
    if (rc == -ESTALE || rc == -ENOENT)
        rc = has_source(&x->worker) ? -EAGAIN : -ESTALE;
    /* During an outage, the source cannot be opened either. */
    const bool has_lost_chunk = rc == -EIO && has_source(&x->worker);
    pthread_mutex_lock(&p->lock);
    if (!x->all->is_stopped)
        p->on_error(p->context, verb, e, -rc);
    if (x->all->rc == 0 || x->all->rc == -EMLINK || (x->all->rc == -EBADMSG && rc != -EMLINK))
        x->all->rc = rc;
    if (!concerns_one_file(-rc) && !has_lost_chunk)
        x->all->is_stopped = true;
    pthread_mutex_unlock(&p->lock);
    e->has_failed = rc != -EMLINK;
    return !e->has_failed;
}

/* ---- running a phase ---- */

/* The steps for such an entry change no state that another entry's steps use, except for atomic
 * flags. */
static bool is_independent(const struct mirror_entry *e)
{
    return !mirror_entry_is_dir(e) && e->file->name_count == 1 &&
           !(e->occupant && mirror_entry_is_dir(e->occupant));
}

static void *run_independent(void *executor)
{
    struct executor *x = executor;
    struct execution *all = x->all;
    for (size_t i; !all->is_stopped && !all->lacks_room && (i = all->next++) < all->tree->count;)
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
    x->all->lacks_room = false;
    x->all->is_parallel = true;
    for (; count < THREADS_MAX - 1 && count < p->total.changes / CHANGES_PER_THREAD; count++) {
        others[count] = (struct executor){.all = x->all, .worker = mirror_worker_of(p)};
        if (pthread_create(&others[count].thread, NULL, run_independent, &others[count]) != 0)
            break;
    }
    run_independent(x);
    while (count > 0)
        pthread_join(others[--count].thread, NULL);
    x->all->is_parallel = false;
}

/* Runs @step for the source's entries, parents first. */
static void run_in_order(struct executor *x, phase_step *step)
{
    const struct mirror_tree *source = &x->worker.plan->source;
    for (size_t i = 0; !x->all->is_stopped && i < source->count; i++) {
        struct mirror_entry *e = source->entries[i];
        if (e->parent && e->parent->has_failed)
            e->has_failed = true;
        if (!e->has_failed)
            step(x, e);
    }
}

/* ---- checking the source ---- */

/* Returns the part of the source's @f that will take the place of other data, or of none. */
static struct mirror_range range_to_restore(const struct mirror_file *f)
{
    bool is_whole = !f->partner;
    for (const struct mirror_entry *e = f->names; e; e = e->next_name)
        is_whole |= e->occupant && e->occupant != e->partner;
    if (is_whole)
        return (struct mirror_range){.end = f->size};
    return f->has_other_data ? mirror_ranges_span(&f->ranges) : (struct mirror_range){};
}

static void check_data(struct executor *x, struct mirror_entry *e)
{
    int rc = 0;
    if (e->file->data == MIRROR_UNCHECKED)
        rc = mirror_check_file(&x->worker.source, e, range_to_restore(e->file));
    check(x, "restore", e, e->file->data == MIRROR_LOST ? -EBADMSG : rc);
}

static void check_all_data(struct executor *x)
{
    if (!x->worker.plan->checks_data)
        return;
    run_in_parallel(x, &x->worker.plan->source, check_data);
    run_in_order(x, check_data);
}

/* ---- removing ---- */

/* A directory stays as it is if the file that would replace it is lost. */
static bool is_below_lost(const struct mirror_entry *old)
{
    while ((old = old->parent))
        if (old->successor && old->successor->file->data == MIRROR_LOST && !old->partner)
            return true;
    return false;
}

static void remove_one(struct executor *x, struct mirror_entry *old)
{
    if (old->is_gone)
        return;
    if (old->partner || old->has_failed || old->file->must_stay || is_below_lost(old) ||
        !check(x, "remove", old, mirror_step_remove(&x->worker, old)))
        old->parent->has_failed = true;
}

static void remove_unless_kept(struct executor *x, struct mirror_entry *old)
{
    if (!old->is_kept)
        remove_one(x, old);
}

/* Children first. */
static void remove_added(struct executor *x)
{
    const struct mirror_tree *target = &x->worker.plan->target;
    run_in_parallel(x, target, remove_unless_kept);
    for (size_t i = target->count; !x->all->is_stopped && i-- > 1;)
        remove_unless_kept(x, target->entries[i]);
}

static bool awaits_successor(const struct mirror_entry *old)
{
    while (old->is_covered && !old->successor)
        old = old->parent;
    return old->successor && !old->has_left;
}

/* Covered entries come first, because an exchange may have put them into any other directory. */
static void remove_kept(struct executor *x, bool is_covered)
{
    for (size_t i = x->all->original_count; !x->all->is_stopped && i-- > 1;) {
        struct mirror_entry *old = x->worker.plan->target.entries[i];
        if (old->is_covered == is_covered && !awaits_successor(old))
            remove_one(x, old);
    }
}

/* Removes the new files that an error has left under their temporary names. */
static void remove_staged(struct executor *x)
{
    const struct mirror_tree *target = &x->worker.plan->target;
    for (size_t i = x->all->original_count; i < target->count; i++)
        if (target->entries[i]->partner->is_moved)
            (void)mirror_step_remove(&x->worker, target->entries[i]);
}

/* ---- restoring one entry ---- */

static bool create(struct executor *x, struct mirror_entry *e)
{
    const char *verb = e->file->partner ? "link" : "create";
    return e->partner || check(x, verb, e, mirror_step_create(&x->worker, e));
}

static void move(struct executor *x, struct mirror_entry *e)
{
    if (!e->is_moved)
        return;
    if (e->is_incomplete || (e->occupant && e->occupant->file->must_stay))
        e->has_failed = true; /* the cause has been reported */
    else
        check(x, e->occupant ? "replace" : "move back", e, mirror_step_move(&x->worker, e));
}

static bool copy_attributes(struct executor *x, struct mirror_entry *e)
{
    if (!check(x, "set the attributes of", e, mirror_step_copy_attributes(&x->worker, e)))
        return false;
    e->file->has_other_data = e->file->has_other_attributes = false;
    return true;
}

/* Restores the data and attributes of an existing file, before it gets any other name. */
static bool modify(struct executor *x, const struct mirror_file *f)
{
    struct mirror_entry *e = f->names;
    if (!f->has_other_data && !f->has_other_attributes)
        return true;
    while (!e->partner)
        e = e->next_name;
    if (f->has_other_data && !check(x, "write", e, mirror_step_copy_data(&x->worker, e)))
        return false;
    return copy_attributes(x, e);
}

/* Gives @e a partner that is complete, but may still have another name. */
static bool prepare(struct executor *x, struct mirror_entry *e)
{
    if (!modify(x, e->file)) {
        if (!x->all->is_parallel)
            e->has_failed = true;
        return false;
    }
    if (e->is_linked) {
        e->partner->partner = NULL;
        e->partner = NULL;
        e->is_linked = e->is_moved = false;
    }
    return create(x, e);
}

/* ---- the phases ---- */

/* A directory gets its permissions back before the files that they protect. */
static void prepare_directory(struct executor *x, struct mirror_entry *e)
{
    bool is_new = !e->partner;
    if (mirror_entry_is_dir(e) && prepare(x, e) && is_new)
        move(x, e);
}

/* A renamed file gets its previous name, or a temporary one, before any file is overwritten. */
static void secure_moved(struct executor *x, struct mirror_entry *e)
{
    if (mirror_entry_is_dir(e) || !mirror_plan_find_moved(x->worker.plan, e))
        return;
    if (prepare(x, e) && !e->occupant)
        move(x, e);
}

static void keep_unsecured(const struct mirror_plan *p)
{
    for (size_t i = 1; i < p->source.count; i++) {
        const struct mirror_entry *e = p->source.entries[i];
        struct mirror_file *moved = e->has_failed ? mirror_plan_find_moved(p, e) : NULL;
        if (moved)
            moved->must_stay = true;
    }
}

/* Has no effect on a file that is already restored. */
static void restore_file(struct executor *x, struct mirror_entry *e)
{
    if (!mirror_entry_is_dir(e) && mirror_plan_pass(e) <= x->all->pass && prepare(x, e))
        move(x, e);
}

/* Children first, so that a directory is complete when it replaces another one. */
static void move_directories(struct executor *x)
{
    for (size_t i = x->worker.plan->source.count; !x->all->is_stopped && i-- > 1;) {
        struct mirror_entry *e = x->worker.plan->source.entries[i];
        if (mirror_entry_is_dir(e) && !e->has_failed)
            move(x, e);
        e->parent->is_incomplete |=
            (e->has_failed && e->file->data != MIRROR_LOST) || e->is_incomplete;
    }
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
    check_all_data(x);
    if (x->worker.plan->checks_data && x->worker.plan->on_progress)
        x->worker.plan->on_progress(x->worker.plan->context); /* the check can take long */
    remove_added(x);
    run_in_order(x, prepare_directory);
    run_in_order(x, secure_moved);
    keep_unsecured(x->worker.plan);
    for (x->all->pass = 0; x->all->pass < MIRROR_PASSES; x->all->pass++) {
        if (!x->worker.plan->is_sequential)
            run_in_parallel(x, &x->worker.plan->source, restore_file);
        run_in_order(x, restore_file);
    }
    move_directories(x);
    remove_staged(x);
    remove_kept(x, true);
    remove_kept(x, false);
    finish_directories(x);
}

/* Lets this thread, and those that it starts, exceed quotas. Returns the previous fsgid. */
static gid_t exceed_quotas(void)
{
    return (gid_t)setfsgid(FS_GID_RESTORE);
}

/* setfsgid() reports no error, and has no effect if the user namespace does not map the group. */
bool mirror_may_exceed_quotas(void)
{
    bool has_group = (gid_t)setfsgid(exceed_quotas()) == FS_GID_RESTORE;
    return has_group && privileges_raise(0) & PRIVILEGE(CAP_SYS_ADMIN);
}

int mirror_execute(struct mirror_plan *p)
{
    struct execution all = {.original_count = p->target.count};
    struct executor x = {.all = &all, .worker = mirror_worker_of(p)};
    struct mirror_entry *root = p->target.entries[0];
    gid_t gid = p->fits_quotas ? exceed_quotas() : 0;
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
    if (p->fits_quotas)
        (void)setfsgid(gid);
    return all.rc;
}

int mirror_check_data(struct mirror_plan *p)
{
    struct execution all = {};
    struct executor x = {.all = &all, .worker = mirror_worker_of(p)};
    pthread_mutex_init(&p->lock, nullptr);
    check_all_data(&x);
    mirror_worker_close(&x.worker);
    pthread_mutex_destroy(&p->lock);
    return all.rc;
}
