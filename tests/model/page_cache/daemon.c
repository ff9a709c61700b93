/* The callers of the table: fs/fuse/frontend_pages.h, the store thread and the sweeps. A step ends
 * wherever they read the store or call the kernel. */
#include <fcntl.h>
#include <string.h>

#include "base/assert.h"
#include "fs/fuse/cache/pages.h"
#include "fs/fuse/tables/inode_refs.h"
#include "fs/store/store.h"
#include "tests/model/page_cache/model_internal.h"

#define START_NS NS_PER_S
#define NOW_NS   (2 * NS_PER_S) /* a history is shorter than PAGES_READING_NS */

static struct fs_attr attr_of(const struct world *w, unsigned version)
{
    const struct version *v = &w->versions[version];
    return (struct fs_attr){.ino = INO,
                            .size = v->size,
                            .mtime_ns = v->mtime,
                            .ctime_ns = scenario->hides_order ? VERSIONS - version : version + 1,
                            .mode = S_IFREG | v->mode,
                            .nlink = 1,
                            .slot = version + 1};
}

static pid_t pid_of(const struct world *w, const struct thread *t)
{
    return (pid_t)(t - w->threads) + 1;
}

/* ---- descriptors ---- */

static int open_flags(void)
{
    return scenario->is_writable ? O_RDWR : O_RDONLY;
}

static bool open_file(struct world *w, const struct fs_attr *attr)
{
    bool is_cached = scenario->events & (BIT(READ_FIRST) | BIT(READ_SECOND));
    if (!w->is_inherited) { /* an inode number that collides in the table */
        const struct fs_attr other = {.ino = INO + BIT(20)};
        (void)pages_on_open(table_of(w), &other, O_RDONLY, true);
        pages_on_release(table_of(w), other.ino, O_RDONLY);
    }
    return pages_on_open(table_of(w), attr, open_flags(), is_cached);
}

void daemon_close(struct world *w)
{
    pages_on_release(table_of(w), INO, open_flags());
}

static void record_fill(struct world *w, pid_t thread, uint64_t now_ns)
{
    pages_on_fill(table_of(w), INO, thread, now_ns);
    if (scenario->events & BIT(STORE))
        pages_on_fault(table_of(w), INO, PAGES_MAPPED_MIN);
}

void daemon_start(struct world *w)
{
    const struct fs_attr attr = attr_of(w, 0);
    table_replace(w, false);
    (void)open_file(w, &attr);
    if (w->pages[0] == UPTODATE)
        record_fill(w, 1, START_NS);
}

/* ---- changes ---- */

/* Computes the next version. False: @e is impossible now. */
static bool prepare(struct world *w, enum event e)
{
    ASSERT(w->now + 1 < VERSIONS);
    if (w->announcement != ANNOUNCED)
        return false;
    struct version v = w->versions[w->now];
    uint8_t value = (uint8_t)(w->now + 2);
    if (e == APPEND || e == OWN_APPEND || e == INSTALL_LONGER) {
        if (v.size == BYTES)
            return false;
        v.bytes[v.size++] = value;
    } else if (e == OWN_PWRITE) {
        v.size = BYTES;
        v.bytes[BYTES - 1] = value;
    } else if (e == CHMOD || e == OWN_CHMOD) {
        v.mode = value;
    } else if (v.size == 0) {
        return false;
    } else if (e == TRUNCATE || e == OWN_TRUNCATE || e == INSTALL_SHORTER) {
        v.size /= 2;
        memset(v.bytes + v.size, 0, BYTES - v.size);
    } else if (e == STORE) {
        w->kernel.bytes[0] = value;
        memcpy(v.bytes, w->kernel.bytes, v.size > 1 && w->kernel.size > 1 ? PAGE_BYTES : 1);
    } else {
        memset(v.bytes, value, v.size);
    }
    if (v.mode != value && e != OVERWRITE_KEEPING_MTIME)
        v.mtime = value;
    w->versions[w->now + 1] = v;
    check_change(w, &v);
    return true;
}

static void announce(struct world *w, unsigned version)
{
    struct fs_change change = {.ino = INO, .slot = version + 1, .attr = attr_of(w, version)};
    uint64_t old_size = w->versions[version - 1].size;
    change.is_shrink = change.attr.size < old_size;
    change.offset = change.is_shrink ? change.attr.size : 0;
    change.size = change.is_shrink ? old_size - change.offset : change.attr.size;
    w->is_polled |= pages_on_change(table_of(w), &change, NOW_NS);
    w->is_written = !change.is_shrink;
}

const char *daemon_announce(struct world *w)
{
    if (w->announcement == BEFORE_COMMIT) {
        w->now++;
        w->announcement = AFTER_COMMIT;
        return "commits";
    }
    if (w->announcement == AFTER_INSTALL) {
        pages_on_installed(table_of(w));
        w->sweep = WILL_DROP;
        w->sweeps++;
    } else {
        announce(w, w->now);
    }
    pages_on_announced(table_of(w), 0);
    w->announcement = ANNOUNCED;
    return "announces";
}

static bool is_serving(const struct world *w)
{
    for (const struct thread *t = w->threads; t < w->threads + THREADS; t++)
        if (t->request.stage == SERVED || t->request.stage == HELD)
            return true;
    return false;
}

/* The previous daemon finishes its notifications, and the kernel resends the open requests. */
static bool take_over(struct world *w)
{
    static struct inode_refs *refs;
    if (w->announcement != ANNOUNCED || w->job || w->is_polled)
        return false;
    if (!refs) {
        refs = inode_refs_new();
        ASSERT(refs && inode_refs_suppose(refs, INO) == 0);
    }
    table_replace(w, true);
    if (scenario->is_writable) /* the other scenarios cover the time before this call */
        pages_on_swept(table_of(w), refs);
    w->is_inherited = true;
    w->sweep = WILL_PROBE;
    w->sweeps = 1;
    return true;
}

bool daemon_begin(struct world *w, enum event e)
{
    bool installs = e >= INSTALL_LONGER && e <= INSTALL_OVERWRITTEN;
    if (installs || e == TAKEOVER) {
        if (is_serving(w) || w->sweep != SETTLED)
            return false;
        check_outage(w, e);
    }
    if (e == LOSE_RECORD) {
        w->lacks_record = true;
        return table_lose_record(w);
    }
    if (e == TAKEOVER)
        return take_over(w);
    if (!prepare(w, e))
        return false;
    if (installs)
        pages_before_install(table_of(w));
    else if (e != CHMOD)
        pages_before_change(table_of(w), INO);
    if (e == TRUNCATE || e == OVERWRITE_KEEPING_MTIME) {
        announce(w, w->now + 1U);
        w->announcement = BEFORE_COMMIT;
        return true;
    }
    w->now++;
    if (installs) {
        w->announcement = AFTER_INSTALL;
        if (!(scenario->events & BIT(LOCK))) /* the transferred state can contain a grant */
            (void)daemon_announce(w);
    } else if (e != CHMOD) {
        w->announcement = AFTER_COMMIT;
    }
    return true;
}

bool daemon_write_back(struct world *w)
{
    if (!prepare(w, STORE))
        return false;
    const struct fs_attr attr = attr_of(w, ++w->now);
    pages_on_written(table_of(w), &attr, pages_epoch(table_of(w)),
                     w->kernel.size < PAGE_BYTES ? w->kernel.size : PAGE_BYTES);
    pages_on_own_change(table_of(w), &attr, true, 0);
    return true;
}

/* ---- requests ---- */

static const char *reply_after(struct thread *t, enum job job)
{
    t->job = (uint8_t)job;
    t->epoch = job ? t->epoch : 0;
    t->request.stage = job ? HELD : REPLIED;
    return job ? "has its reply held" : "gets a reply";
}

/* hold_change() */
static const char *serve_change(struct world *w, struct thread *t)
{
    if (!prepare(w, t->call))
        return NULL;
    struct page_table *table = table_of(w);
    t->request.version = ++w->now;
    const struct fs_attr attr = attr_of(w, w->now);
    enum job job = NO_JOB;
    if (t->call == OWN_TRUNCATE) {
        struct fs_attr outcome = attr;
        outcome.slot = 0;
        pages_on_truncate(table, &outcome, scenario->hides_order ? 0 : attr.slot);
        w->own_truncation = w->now;
    } else if (t->call != OWN_CHMOD) {
        uint64_t from = t->offset < attr.size ? t->offset : attr.size - 1;
        job = pages_on_write(table, INO, &from) ? FOR_WRITE : NO_JOB;
        t->from = (uint8_t)from;
        t->to = (uint8_t)attr.size;
        pages_on_written(table, &attr, t->epoch, t->offset + 1U);
    } else if (pages_on_reply(table, &attr, t->epoch, PAGES_FOR_SETATTR, pid_of(w, t), NOW_NS) ==
               PAGES_DROP_FIRST) {
        job = FOR_REPLY;
    }
    pages_on_own_change(table, &attr, t->call != OWN_TRUNCATE, 0);
    return reply_after(t, job);
}

/* reply_after_drop() */
static const char *serve_attributes(struct world *w, struct thread *t, const struct fs_attr *attr)
{
    enum pages_request request = t->call <= SEEK_TO_END ? PAGES_FOR_READ : PAGES_FOR_OTHER;
    bool raises = pages_must_raise(table_of(w), attr, t->epoch, false);
    enum pages_verdict verdict =
        pages_on_reply(table_of(w), attr, t->epoch, request, pid_of(w, t), NOW_NS);
    t->is_early |= verdict == PAGES_REPLY_UNCACHED && w->sweeps > 0;
    if (verdict == PAGES_REPLY || verdict == PAGES_REPLY_UNCACHED)
        return reply_after(t, raises ? FOR_SIZE : NO_JOB);
    return reply_after(t, verdict == PAGES_KEEP ? FOR_KEEPING : FOR_REPLY);
}

/* hold_lock(). As with write-behind, the grant can precede an announcement. */
static const char *serve_lock(struct world *w, struct thread *t)
{
    t->first = t->request.version = w->now;
    if (!pages_need_refresh(table_of(w), INO))
        return reply_after(t, NO_JOB);
    t->change = (uint8_t)pages_begin_refresh(table_of(w), INO);
    return reply_after(t, FOR_LOCK);
}

/* A read waits for a pending change. */
static const char *read_store(const struct world *w, struct message *request)
{
    request->version = w->now;
    request->stage = SERVED;
    return w->announcement == BEFORE_COMMIT ? NULL : "is read from the store";
}

const char *daemon_serve(struct world *w, struct thread *t)
{
    if (t->request.stage == HELD) {
        if (w->job)
            return NULL;
        w->job = t->job;
        w->job_thread = (uint8_t)(t - w->threads);
        return daemon_drop(w);
    }
    if (t->request.stage == SENT)
        t->epoch = (uint8_t)pages_epoch(table_of(w));
    if (is_own_change(t->call))
        return serve_change(w, t);
    if (t->call == LOCK)
        return serve_lock(w, t);
    if (t->request.stage == SENT)
        return read_store(w, &t->request);
    const struct fs_attr attr = attr_of(w, t->request.version);
    if (!t->is_opening)
        return serve_attributes(w, t, &attr);
    t->drops = open_file(w, &attr) ? 0 : ALL_PAGES;
    return reply_after(t, NO_JOB);
}

const char *daemon_fill(struct world *w, unsigned page)
{
    record_fill(w, w->fills[page].thread + 1, NOW_NS);
    return read_store(w, &w->fills[page].request);
}

/* ---- the dropper ---- */

enum action {
    END,
    RAISE_TO_REPORTED,
    BEGIN_DROP,
    DROP_RANGE,
    EXTEND, /* if it does nothing, a following EXTENDED is skipped */
    EXTENDED,
    END_DROP,
    END_WRITE,
    RAISE, /* likewise for RAISED and DROP_LAST_PAGE */
    RAISED,
    DROP_LAST_PAGE,
    INVALIDATE,
    DOUBT_SIZE,
    REFRESHED,
};

static const enum action jobs[][8] = {
    [FOR_REPLY] = {BEGIN_DROP, EXTEND, END_DROP, RAISE, RAISED, DROP_LAST_PAGE},
    [FOR_SIZE] = {RAISE, RAISED},
    [FOR_KEEPING] = {EXTEND, EXTENDED, RAISE, RAISED, INVALIDATE},
    [FOR_WRITE] = {DROP_RANGE, EXTEND, EXTENDED, END_WRITE},
    [FOR_LOCK] = {DOUBT_SIZE, BEGIN_DROP, EXTEND, END_DROP, RAISE, RAISED, REFRESHED},
    [IN_BACKGROUND] = {RAISE_TO_REPORTED, BEGIN_DROP, END_DROP},
};

static struct notifications drop_of(unsigned from, unsigned to)
{
    unsigned pages = BIT((to - 1) / PAGE_BYTES + 1) - BIT(from / PAGE_BYTES);
    return (struct notifications){.voids = true, .drops = (uint8_t)pages};
}

static void act(struct world *w)
{
    struct page_table *table = table_of(w);
    struct thread *t = &w->threads[w->job_thread];
    const struct fs_attr attr = attr_of(w, t->request.version);
    const struct fs_attr *reported = w->job == IN_BACKGROUND ? NULL : &attr;
    uint8_t size = (uint8_t)attr.size;
    switch (jobs[w->job][w->job_step++]) {
    case RAISE_TO_REPORTED:
        w->dropper.size = (uint8_t)pages_take_reported_size(table, INO);
        break;
    case BEGIN_DROP:
        if (pages_begin_drop(table, INO, reported))
            w->dropper = drop_of(0, BYTES);
        break;
    case DROP_RANGE:
        w->dropper = drop_of(t->from, t->to);
        break;
    case EXTEND:
        if (pages_must_extend(table, &attr, t->epoch)) {
            w->dropper = drop_of(size - 1U, size);
            w->dropper.size = size;
        } else if (jobs[w->job][w->job_step] == EXTENDED) {
            w->job_step++;
        }
        break;
    case EXTENDED:
        pages_on_extended(table, INO, size);
        break;
    case END_DROP:
        pages_end_drop(table, INO, reported, t->epoch);
        break;
    case END_WRITE:
        pages_end_write(table, INO, true);
        break;
    case RAISE:
        if (pages_must_raise(table, &attr, t->epoch, true))
            w->dropper.size = size;
        else if (jobs[w->job][++w->job_step] == DROP_LAST_PAGE)
            w->job_step++;
        break;
    case RAISED:
        pages_on_raised(table, &attr, t->epoch);
        break;
    case DROP_LAST_PAGE:
        w->dropper = drop_of(size - 1U, size);
        break;
    case INVALIDATE:
        w->dropper.voids = true;
        break;
    case DOUBT_SIZE:
        w->dropper.voids = pages_doubt_size(table, INO);
        break;
    case REFRESHED:
        pages_end_refresh(table, INO, t->change);
        break;
    case END:
        if (w->job == FOR_REPLY)
            check_walk(w, t);
        if (reported)
            (void)reply_after(t, NO_JOB);
        w->job = w->job_step = w->job_thread = 0;
        break;
    }
}

/* A queued drop can begin at any time, because its waits are limited. A late one outlasts a call.
 */
const char *daemon_drop(struct world *w)
{
    uint64_t due_ns;
    if (is_notifying(&w->dropper))
        return kernel_notify(w, &w->dropper);
    if (!w->job) {
        w->is_polled = pages_poll(table_of(w), INO, &due_ns);
        if (!w->is_polled)
            return "stops polling";
        if (due_ns >= NOW_NS + PAGES_LATE_NS) {
            if (count_calls(w) > 0)
                return NULL;
            check_late_drop(w);
        }
        w->job = IN_BACKGROUND;
    }
    while (w->job && !is_notifying(&w->dropper))
        act(w);
    check_extension(w, w->dropper.size);
    return w->job ? "prepares a notification" : "ends a job";
}

/* ---- sweeps ---- */

const char *daemon_sweep(struct world *w)
{
    if (is_notifying(&w->sweeper))
        return kernel_notify(w, &w->sweeper);
    if (w->sweep == SWEPT) {
        for (const struct thread *t = w->threads; t < w->threads + THREADS; t++)
            if (t->call && t->request.stage < REPLIED)
                return NULL;
        pages_on_settled(table_of(w), w->sweeps);
        w->sweep = SETTLED;
        return "settles";
    }
    if (w->sweep == WILL_PROBE) {
        w->sweeper.voids = pages_on_sweep(table_of(w), INO, PAGES_PROBE);
    } else if (pages_on_sweep(table_of(w), INO, PAGES_DROP)) {
        w->sweeper = drop_of(0, BYTES);
        w->sweeper.size = (uint8_t)pages_take_reported_size(table_of(w), INO);
    }
    w->sweep = SWEPT;
    return "reaches the file";
}
