#include "fs/fuse/access_times.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>

#include <uthash.h>

#include "base/assert.h"
#include "base/clock.h"
#include "fs/fuse/tables/inode_reports.h"
#include "fs/fuse/tables/open_files.h"

constexpr uint64_t SWEEP_NS = 3600 * NS_PER_S;
constexpr uint64_t FIRST_DELAY_NS = NS_PER_S; /* before a report is checked; it then doubles */
constexpr uint64_t LAST_DELAY_NS = 600 * NS_PER_S;
constexpr unsigned USES_MAX = 1 << 20; /* further files are reported at their next use */

struct file_use {
    UT_hash_handle hh;
    uint64_t ino;
    uint64_t atime_ns, mtime_ns; /* at the time of the use */
    uint64_t next_ns, delay_ns;  /* both are 0 until the first comparison */
};

static bool is_due(const struct frontend *f, const struct fs_attr *attr)
{
    return f->config.atimes && fs_attr_atime_is_due(attr, clock_wall_ns());
}

static bool is_old(const struct frontend *f, const struct fs_attr *attr)
{
    return f->config.atimes && fs_attr_atime_is_old(attr, clock_wall_ns());
}

/* ---- uses ---- */

static void add_use(struct access_times *t, const struct fs_attr *attr)
{
    struct file_use *use;
    LOCK_UNTIL_RETURN(t);
    HASH_FIND(hh, t->uses, &attr->ino, sizeof attr->ino, use);
    if (use && use->atime_ns == attr->atime_ns && use->mtime_ns == attr->mtime_ns)
        return;
    if (!use) {
        use = HASH_COUNT(t->uses) < USES_MAX ? malloc(sizeof *use) : nullptr;
        if (!use)
            return;
        use->ino = attr->ino;
        HASH_ADD(hh, t->uses, ino, sizeof use->ino, use);
    }
    use->atime_ns = attr->atime_ns;
    use->mtime_ns = attr->mtime_ns;
    use->next_ns = use->delay_ns = t->next_ns = 0;
}

void access_times_on_read(struct frontend *f, const struct fs_attr *attr)
{
    if (is_due(f, attr))
        add_use(&f->access_times, attr);
}

void access_times_on_link(struct frontend *f, const struct fs_attr *attr, bool is_use)
{
    if (f->config.atimes)
        pages_on_fill(f->caches.pages, attr->ino, PAGES_FROM_READ, attr->size);
    if (is_use)
        access_times_on_read(f, attr);
}

static bool has_use(struct access_times *t, const struct fs_attr *attr)
{
    const struct file_use *use;
    LOCK_UNTIL_RETURN(t);
    HASH_FIND(hh, t->uses, &attr->ino, sizeof attr->ino, use);
    return use && use->atime_ns == attr->atime_ns && use->mtime_ns == attr->mtime_ns;
}

bool access_times_await_link(struct frontend *f, const struct fs_attr *attr)
{
    return S_ISLNK(attr->mode) && is_due(f, attr) && pages_exist(f->caches.pages, attr->ino) &&
           !has_use(&f->access_times, attr);
}

void access_times_on_open(struct frontend *f, const struct fs_attr *attr, int flags)
{
    if (open_flags_advance_atime(flags) && is_due(f, attr) &&
        pages_exist(f->caches.pages, attr->ino))
        add_use(&f->access_times, attr);
}

/* A writer may ask for the size before each write, which must not cause a report each time. */
void access_times_on_getattr(struct frontend *f, const struct fs_attr *attr, uint64_t handle)
{
    if (is_due(f, attr) && open_files_is_reader(f->open_files, attr->ino, handle) &&
        (is_old(f, attr) || !open_files_have(f->open_files, attr->ino, USE_WRITE)) &&
        pages_exist(f->caches.pages, attr->ino))
        add_use(&f->access_times, attr);
}

void access_times_on_copy(struct frontend *f, uint64_t ino, uint64_t handle)
{
    if (!f->config.atimes || !open_files_is_reader(f->open_files, ino, handle))
        return;
    struct fs_attr attr = look_attr(&worker_self()->look, ino, nullptr, 0);
    if (attr.ino)
        access_times_on_read(f, &attr);
}

/* The next comparison ends the use, because no file has these times. */
void access_times_on_set(struct frontend *f, uint64_t ino)
{
    struct access_times *t = &f->access_times;
    struct file_use *use;
    if (!f->config.atimes)
        return;
    inode_reports_remove_read(f->config.atimes, ino);
    LOCK_UNTIL_RETURN(t);
    HASH_FIND(hh, t->uses, &ino, sizeof ino, use);
    if (!use)
        return;
    use->atime_ns = use->mtime_ns = (uint64_t)INT64_MIN;
    use->next_ns = t->next_ns = 0;
}

bool access_times_await_read(struct frontend *f, const struct fs_attr *attr)
{
    return is_old(f, attr) && open_files_have_reader(f->open_files, attr->ino) &&
           pages_exist(f->caches.pages, attr->ino);
}

static void sweep(struct frontend *f, struct look *look)
{
    size_t count;
    uint64_t *inos = open_files_list_read(f->open_files, &count);
    for (size_t i = 0; i < count && !atomic_load(&f->stopping); i++) {
        struct fs_attr attr = look_attr(look, inos[i], nullptr, 0);
        if (attr.ino && access_times_await_read(f, &attr))
            add_use(&f->access_times, &attr);
    }
    free(inos);
}

/* ---- reports ---- */

enum verdict { USE_ENDED, USE_WAITS, USE_FINDS_NO_ROOM };

/* An atime after the mtime tells a mail reader that the new data was read. So a use that a write
 * has followed is reported only if the atime would otherwise stay old. */
static bool is_wanted(const struct frontend *f, const struct file_use *use,
                      const struct fs_attr *now)
{
    return now->atime_ns == use->atime_ns &&
           (now->mtime_ns == use->mtime_ns ? is_due(f, now) : is_old(f, now));
}

static enum verdict report(struct frontend *f, struct look *look, const struct file_use *use)
{
    const struct frontend_backend *backend = &f->config.backend;
    struct fs_attr attr;
    struct claimed by;
    if (look_begin(look) < 0)
        return USE_WAITS;
    bool is_needed = store_getattr(look->both, use->ino, &attr) == 0 && is_wanted(f, use, &attr);
    bool is_claimed =
        is_needed && backend->read_is_claimed(backend->context, look->both,
                                              &(struct read_set){.inos = {use->ino}}, &by);
    look_end(look);
    if (!is_needed)
        return USE_ENDED;
    return is_claimed || inode_reports_add_read(f->config.atimes, use->ino, attr.mtime_ns)
               ? USE_WAITS
               : USE_FINDS_NO_ROOM;
}

/* Only this function removes uses, so its position stays valid while it releases the lock. */
static void report_uses(struct frontend *f, struct look *look, uint64_t now_ns)
{
    struct access_times *t = &f->access_times;
    pthread_mutex_lock(&t->lock);
    t->next_ns = UINT64_MAX;
    for (struct file_use *use = t->uses, *next; use && !atomic_load(&f->stopping); use = next) {
        const struct file_use seen = *use;
        enum verdict verdict = USE_WAITS;
        if (seen.next_ns <= now_ns) {
            pthread_mutex_unlock(&t->lock);
            verdict = report(f, look, &seen);
            pthread_mutex_lock(&t->lock);
        }
        next = use->hh.next;
        if (verdict == USE_FINDS_NO_ROOM) {
            t->next_ns = 0;
            break;
        }
        if (use->atime_ns != seen.atime_ns || use->mtime_ns != seen.mtime_ns)
            continue; /* a newer use, for the next tick */
        if (verdict == USE_ENDED) {
            HASH_DEL(t->uses, use);
            free(use);
            continue;
        }
        if (seen.next_ns <= now_ns) {
            use->delay_ns = MIN(MAX(2 * use->delay_ns, FIRST_DELAY_NS), LAST_DELAY_NS);
            use->next_ns = now_ns + use->delay_ns;
        }
        t->next_ns = MIN(t->next_ns, use->next_ns);
    }
    pthread_mutex_unlock(&t->lock);
}

static void run_pass(struct work *work)
{
    struct frontend *f = container_of(work, struct frontend, access_times.work);
    struct access_times *t = &f->access_times;
    struct look look;
    if (look_init(&look, f->config.store, f->config.layer) == 0) {
        if (t->sweeps)
            sweep(f, &look);
        report_uses(f, &look, t->now_ns);
    }
    look_deinit(&look);
    atomic_store(&t->is_working, false);
}

static bool has_due_use(struct access_times *t, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(t);
    return t->uses && t->next_ns <= now_ns;
}

void access_times_tick(struct frontend *f, uint64_t now_ns)
{
    struct access_times *t = &f->access_times;
    if (!f->config.atimes || atomic_load(&t->is_working))
        return;
    t->now_ns = now_ns;
    t->sweeps = t->swept_ns && now_ns >= t->swept_ns + SWEEP_NS;
    if (t->sweeps || !t->swept_ns)
        t->swept_ns = now_ns;
    if (!t->sweeps && !has_due_use(t, now_ns))
        return;
    t->work = (struct work){.key = 0, .run = run_pass}; /* no inode has that number */
    atomic_store(&t->is_working, true);
    (void)work_pool_submit(f->caches.dropper.pool, &t->work); /* fails only when the mount ends */
}

void access_times_stop(struct frontend *f)
{
    struct access_times *t = &f->access_times;
    LOCK_UNTIL_RETURN(t);
    for (const struct file_use *use = t->uses; use; use = use->hh.next)
        if (use->next_ns == 0 && !inode_reports_add_read(f->config.atimes, use->ino, use->mtime_ns))
            return;
}

void access_times_deinit(struct frontend *f)
{
    struct access_times *t = &f->access_times;
    struct file_use *use = t->uses;
    HASH_CLEAR(hh, t->uses);
    while (use) {
        struct file_use *next = use->hh.next;
        free(use);
        use = next;
    }
    pthread_mutex_destroy(&t->lock);
}
