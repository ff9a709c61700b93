#include "fs/fuse/cache/pages.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "base/assert.h"
#include "base/scoped_lock.h"
#include "fs/fuse/tables/inode_refs.h"
#include "fs/writebehind/write_buffer.h"

/* A reply can be overtaken by one with a newer ctime. Beyond this, the clock was set back. */
#define OVERTAKEN_NS (10 * NS_PER_S)

enum { CHANGED_FILES = 4096 };

/* A file that is open or has cached pages. */
struct file {
    UT_hash_handle hh;
    uint64_t ino, due_ns;
    /* Invariant: every cached page is at least as new as this state of the file, and the kernel's
     * size is at least this size. */
    uint64_t size, mtime_ns, ctime_ns;
    uint64_t sure_size;           /* the kernel has at least this, whichever replies it discards */
    uint64_t reported_size;       /* in a reply that preceded its drop; 0: none */
    uint64_t truncated_ns;        /* the ctime of the last known truncation */
    uint64_t excess, shrunk_slot; /* the kernel may still have this size from before that slot */
    uint64_t dropped_slot;        /* the changes up to it need no further drop */
    uint64_t own_mtime_ns, own_ctime_ns; /* after this host's last change; 0: the kernel has them */
    uint64_t own_slot;                   /* the changes up to it may precede that one */
    uint64_t mapped_size;      /* filled through O_RDWR descriptors since the last drop began */
    uint32_t mode, uid, gid;   /* in the last reply that no notification preceded */
    uint32_t nlink;            /* in the same reply */
    uint32_t readers, mappers; /* open descriptors: readable, and of these O_RDWR */
    uint32_t writers;          /* open O_WRONLY descriptors */
    uint32_t undropped;        /* writes between pages_on_write() and pages_end_write() */
    uint16_t mapper;           /* the service that opened all O_RDWR ones, or 0 */
    pid_t reader;              /* the last thread that read */
    uint64_t reader_ns, other_reader_ns;
    bool is_inherited; /* descriptors from before a takeover may be open */
    bool is_unknown;   /* the kernel may have any size */
    bool may_exceed;   /* with `is_unknown`: there may be a truncation that `excess` lacks */
    bool is_assumed;   /* `sure_size` is from an OPEN, whose reply has no size */
    bool is_swept;     /* a sweep has dropped the pages since the last change */
    bool is_cached;    /* reads depend on the kernel's size */
    bool has_pages;    /* filled since the last drop began */
    bool is_stale;     /* the data has changed, possibly without a new size or mtime */
    bool is_written;   /* by this host, past the page cache, since the last drop began */
    bool needs_reply;  /* the kernel may lack new permissions or a smaller size */
    bool is_extended;  /* the kernel's size was raised for a reply that kept the pages */
    bool is_queued;    /* for a drop from `due_ns` on */
    bool is_polled;    /* a call of pages_poll() will follow */
    bool is_dropping;
    bool was_dropped; /* since the last installation */
};

struct page_table {
    pthread_mutex_t lock;
    struct file *files;
    size_t polled_count;
    struct inode_refs *refs; /* NULL unless a takeover is complete */
    bool is_takeover;
    _Atomic uint64_t announced_slot;
    uint32_t sweeps, settled_sweeps;
    struct pages_truncations *shared; /* NULL: there will be no next daemon */
    /* The files that have changed since their last assume_size(), by inode number. A collision
     * replaces the older one. UINT64_MAX: the next one that is opened. */
    uint64_t changed[CHANGED_FILES];
};

struct page_table *pages_new(bool is_takeover)
{
    struct page_table *t = calloc(1, sizeof *t);
    if (!t)
        return NULL;
    pthread_mutex_init(&t->lock, NULL);
    t->is_takeover = is_takeover;
    t->sweeps = is_takeover;
    return t;
}

void pages_free(struct page_table *t)
{
    if (!t)
        return;
    struct file *f = t->files;
    HASH_CLEAR(hh, t->files);
    for (struct file *next; f; f = next) {
        next = f->hh.next;
        free(f);
    }
    pthread_mutex_destroy(&t->lock);
    free(t);
}

/* ---- the table ---- */

enum if_missing { SKIP, ADD };

/* A file without an entry is assumed to be open and cached if the kernel may hold it from before a
 * takeover. */
static struct file *find_file(struct page_table *t, uint64_t ino, enum if_missing if_missing)
{
    struct file *f;
    HASH_FIND(hh, t->files, &ino, sizeof ino, f);
    if (f)
        return f;
    bool is_inherited = t->is_takeover || (t->refs && inode_refs_is_supposed(t->refs, ino));
    if (if_missing == SKIP && !is_inherited)
        return NULL;
    f = calloc(1, sizeof *f);
    ASSERT(f); /* without the entry, reads could return old data */
    f->ino = ino;
    if (is_inherited)
        f->is_inherited = f->is_unknown = f->is_cached = f->has_pages = f->is_stale = true;
    HASH_ADD(hh, t->files, ino, sizeof ino, f);
    return f;
}

static bool is_open(const struct file *f)
{
    return f->readers > 0 || f->is_inherited;
}

static void set_polled(struct page_table *t, struct file *f, bool is_polled)
{
    t->polled_count = t->polled_count - f->is_polled + is_polled;
    f->is_polled = is_polled;
}

static void remove_if_unused(struct page_table *t, struct file *f)
{
    if (!is_open(f) && !f->has_pages && !f->is_dropping && f->undropped == 0) {
        f->is_cached = false;
        if (f->writers > 0)
            return;
        set_polled(t, f, false);
        HASH_DEL(t->files, f);
        free(f);
    }
}

static bool is_older(const struct fs_attr *attr, uint64_t ctime_ns)
{
    return attr->ctime_ns < ctime_ns && ctime_ns - attr->ctime_ns < OVERTAKEN_NS;
}

/* The kernel's size must be raised to that of @attr. It must not return to a size from before a
 * truncation. */
static bool has_grown(const struct file *f, const struct fs_attr *attr)
{
    return attr->size > f->size && !is_older(attr, f->truncated_ns);
}

/* Like has_grown(), but does not assume that the kernel has accepted any reply. */
static bool may_lack_size(const struct file *f, const struct fs_attr *attr)
{
    return attr->size > f->sure_size && !is_older(attr, f->truncated_ns) &&
           attr->slot >= f->shrunk_slot;
}

/* The kernel's size may fall to @size. */
static void limit_size(struct file *f, uint64_t size)
{
    f->sure_size = size < f->sure_size ? size : f->sure_size;
    f->reported_size = size < f->reported_size ? size : f->reported_size;
}

static void record_truncation(struct file *f, const struct fs_attr *attr)
{
    limit_size(f, attr->size);
    f->size = attr->size;
    f->ctime_ns = f->truncated_ns = attr->ctime_ns;
    f->excess = 0;
    f->is_unknown = false;
}

static void record_data(struct file *f, const struct fs_attr *attr)
{
    f->size = has_grown(f, attr) ? attr->size : f->size;
    f->mtime_ns = attr->mtime_ns;
    f->ctime_ns = attr->ctime_ns;
}

static void record_permissions(struct file *f, const struct fs_attr *attr)
{
    f->mode = attr->mode;
    f->uid = attr->uid;
    f->gid = attr->gid;
    f->nlink = attr->nlink;
}

static bool has_new_permissions(const struct file *f, const struct fs_attr *attr)
{
    return attr->mode != f->mode || attr->uid != f->uid || attr->gid != f->gid;
}

static void record_drop(struct file *f, const struct fs_attr *attr)
{
    if (!write_buffer_is_slot(attr->slot) && attr->slot > f->dropped_slot)
        f->dropped_slot = attr->slot;
}

static void record_reader(struct file *f, pid_t thread, uint64_t now_ns)
{
    if (thread != f->reader)
        f->other_reader_ns = f->reader_ns;
    f->reader = thread;
    f->reader_ns = now_ns;
}

static bool has_old_pages(const struct file *f, const struct fs_attr *attr)
{
    if (f->has_pages && f->is_written)
        return true;
    return f->has_pages && (f->is_stale || attr->size != f->size || attr->mtime_ns != f->mtime_ns);
}

/* The file is mapped, and every change up to @attr is in its pages. An inherited file is excluded,
 * because the commands of the previous daemon have no outcome here. */
static bool has_current_mapping(const struct page_table *t, const struct file *f,
                                const struct fs_attr *attr)
{
    return f->mapped_size >= PAGES_MAPPED_MIN && !f->is_inherited && !f->is_stale &&
           !f->is_dropping && f->undropped == 0 && f->own_ctime_ns != 0 &&
           attr->mtime_ns == f->own_mtime_ns && f->own_slot <= atomic_load(&t->announced_slot);
}

static bool is_outdated(const struct file *f, const struct fs_attr *attr)
{
    return has_old_pages(f, attr) || f->is_dropping || (f->is_cached && has_grown(f, attr));
}

void pages_on_swept(struct page_table *t, struct inode_refs *refs)
{
    LOCK_UNTIL_RETURN(t);
    t->is_takeover = false;
    t->refs = refs;
}

void pages_share_truncations(struct page_table *t, struct pages_truncations *shared)
{
    t->shared = shared;
    for (struct pages_truncation *e = shared->at; e < shared->at + PAGES_TRUNCATIONS; e++) {
        if (!t->is_takeover)
            e->ino = 0;
        else if (e->ino != 0)
            find_file(t, e->ino, ADD)->excess = e->old_size;
    }
}

static void share_excess(struct page_table *t, uint64_t ino, uint64_t excess)
{
    if (!t->shared)
        return;
    struct pages_truncation *e = &t->shared->at[ino % PAGES_TRUNCATIONS];
    if (excess > 0 || e->ino == ino)
        e->ino = 0;
    if (excess > 0) {
        e->old_size = excess;
        e->ino = ino;
    }
}

/* ---- descriptors ---- */

/* The kernel has the size from the path walk, unless another host has changed the file. */
static void assume_size(struct page_table *t, struct file *f, const struct fs_attr *attr)
{
    uint64_t *changed = &t->changed[f->ino % CHANGED_FILES];
    f->is_assumed = *changed != f->ino && *changed != UINT64_MAX;
    f->sure_size = f->is_assumed ? attr->size : 0;
    if (!f->is_assumed)
        *changed = 0;
}

bool pages_on_open(struct page_table *t, const struct fs_attr *attr, int flags, bool is_cached)
{
    bool reads = (flags & O_ACCMODE) != O_WRONLY;
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, attr->ino, ADD);
    if (!is_open(f) && !f->has_pages) {
        record_data(f, attr);
        record_permissions(f, attr);
        if (f->writers == 0)
            assume_size(t, f, attr);
    }
    bool keeps = !(has_old_pages(f, attr) || f->is_dropping);
    keeps |= has_current_mapping(t, f, attr);
    f->readers += reads;
    f->writers += !reads;
    f->mappers += (flags & O_ACCMODE) == O_RDWR;
    f->is_cached |= is_cached && reads;
    return keeps;
}

void pages_on_mapper(struct page_table *t, const struct fs_attr *attr, uint16_t service)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, attr->ino, SKIP);
    if (f)
        f->mapper = f->mappers == 1 || f->mapper == service ? service : 0;
}

uint16_t pages_mapper(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = find_file(t, ino, SKIP);
    return f && !f->is_inherited ? f->mapper : 0;
}

void pages_on_release(struct page_table *t, uint64_t ino, int flags)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    if (f) { /* an inherited descriptor was never counted */
        f->readers -= f->readers > 0 && (flags & O_ACCMODE) != O_WRONLY;
        f->writers -= f->writers > 0 && (flags & O_ACCMODE) == O_WRONLY;
        f->mappers -= f->mappers > 0 && (flags & O_ACCMODE) == O_RDWR;
        if (f->mappers == 0)
            f->mapped_size = 0;
        remove_if_unused(t, f);
    }
}

void pages_on_forget(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    if (f && f->readers == 0) { /* otherwise it was looked up and opened again */
        f->is_inherited = f->has_pages = f->is_queued = false;
        share_excess(t, ino, 0);
        remove_if_unused(t, f);
    }
}

void pages_on_fill(struct page_table *t, uint64_t ino, pid_t thread, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, ADD);
    f->has_pages = f->is_cached = true;
    record_reader(f, thread, now_ns);
}

void pages_on_fault(struct page_table *t, uint64_t ino, uint64_t size)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    if (f && (f->mappers > 0 || f->is_inherited))
        f->mapped_size += size;
}

bool pages_are_only_mapped(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = find_file(t, ino, SKIP);
    return f && f->mapped_size >= PAGES_MAPPED_MIN && f->readers <= f->mappers;
}

void pages_on_new_permissions(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    if (f)
        f->needs_reply = true;
}

bool pages_may_be_dirty(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    return f && (f->has_pages || f->is_dropping) && (f->mappers > 0 || f->is_inherited);
}

/* ---- replies ---- */

/* The kernel's size may exceed that of @attr, and @attr is not from an older snapshot. */
static bool has_shrunk(const struct file *f, const struct fs_attr *attr)
{
    return f->is_unknown || (attr->size < f->excess && attr->slot >= f->shrunk_slot) ||
           (attr->size < f->size && !is_older(attr, f->ctime_ns));
}

static bool needs_permissions(const struct file *f, const struct fs_attr *attr, pid_t thread,
                              uint64_t now_ns)
{
    uint64_t read_ns = thread == f->reader ? f->other_reader_ns : f->reader_ns;
    bool is_being_read = read_ns > 0 && now_ns < read_ns + PAGES_READING_NS;
    return !is_being_read && has_new_permissions(f, attr);
}

/* A notification may arrive, or have arrived, between the current request and its reply. */
static bool may_be_discarded(const struct page_table *t, const struct file *f)
{
    return t->settled_sweeps != t->sweeps || f->is_dropping || f->is_queued;
}

/* The kernel needs nothing from a reply with @attr, and accepting it would drop a mapping's pages.
 */
static bool may_keep(const struct page_table *t, const struct file *f, const struct fs_attr *attr)
{
    return has_current_mapping(t, f, attr) && !f->needs_reply && !has_shrunk(f, attr) &&
           !has_new_permissions(f, attr) && (attr->nlink == f->nlink || attr->nlink == 0);
}

/* The size at the open was only assumed, and no further reply may correct it. */
static enum pages_verdict keep(struct file *f)
{
    if (!f->is_extended && f->size > 0)
        f->size--;
    f->is_extended = true;
    return PAGES_KEEP;
}

/* The kernel will probably accept this reply. */
static void record_acceptance(struct file *f, const struct fs_attr *attr)
{
    f->needs_reply = false;
    if (attr->mtime_ns == f->own_mtime_ns)
        f->own_ctime_ns = 0;
}

static enum pages_verdict decide(struct file *f, const struct fs_attr *attr, bool needs_reply,
                                 uint64_t now_ns)
{
    bool shrinks = has_shrunk(f, attr);
    if (!is_outdated(f, attr)) {
        if (shrinks)
            record_truncation(f, attr);
        record_data(f, attr);
        return PAGES_REPLY;
    }
    if (!shrinks && !needs_reply)
        return PAGES_DROP_FIRST;
    /* The kernel drops the pages itself, and a queued drop could make it discard this reply. */
    if (!f->is_unknown && (shrinks || attr->size != f->size || attr->mtime_ns != f->mtime_ns)) {
        f->due_ns = now_ns + PAGES_LATE_NS;
        record_drop(f, attr);
    }
    bool was_unknown = f->is_unknown;
    if (shrinks)
        record_truncation(f, attr);
    if (was_unknown) /* if the kernel discards this reply, the next drop must raise the size */
        f->size = 0;
    f->is_stale = true;
    return PAGES_REPLY_UNCACHED;
}

enum pages_verdict pages_on_reply(struct page_table *t, const struct fs_attr *attr,
                                  enum pages_request request, pid_t thread, uint64_t now_ns)
{
    enum pages_verdict verdict = PAGES_REPLY;
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, attr->ino, SKIP);
    if (f && request != PAGES_FOR_SETATTR && may_keep(t, f, attr)) {
        verdict = keep(f);
    } else if (f) {
        bool has_news = has_shrunk(f, attr) || has_new_permissions(f, attr);
        /* Follow the rule, unless a truncation is known. A short READ lowers a larger size. */
        if (request == PAGES_FOR_READ && may_be_discarded(t, f))
            f->is_unknown &= f->excess > 0;
        verdict = decide(f, attr,
                         request == PAGES_FOR_OTHER && needs_permissions(f, attr, thread, now_ns),
                         now_ns);
        limit_size(f, attr->size);
        if (verdict == PAGES_REPLY_UNCACHED && may_lack_size(f, attr))
            f->reported_size = attr->size;
        if (verdict != PAGES_DROP_FIRST || request == PAGES_FOR_SETATTR)
            record_permissions(f, attr);
        if (request != PAGES_FOR_SETATTR && has_news)
            f->needs_reply = true;
        else if (request != PAGES_FOR_SETATTR && verdict == PAGES_REPLY && !may_be_discarded(t, f))
            record_acceptance(f, attr);
        share_excess(t, f->ino, f->excess);
    }
    if (f && request == PAGES_FOR_READ)
        record_reader(f, thread, now_ns);
    return verdict;
}

bool pages_are_outdated(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, attr->ino, SKIP);
    return f && is_outdated(f, attr);
}

bool pages_need_notification(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, attr->ino, SKIP);
    return f && (is_outdated(f, attr) || may_keep(t, f, attr));
}

bool pages_are_truncated(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = find_file(t, attr->ino, SKIP);
    return f && (attr->size < f->excess || (f->is_unknown && f->may_exceed));
}

/* ---- the kernel's size ---- */

bool pages_must_raise(struct page_table *t, const struct fs_attr *attr, bool is_discarded)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = find_file(t, attr->ino, SKIP);
    if (!f || !(is_open(f) || f->writers > 0) || !may_lack_size(f, attr))
        return false;
    if (is_discarded || f->is_dropping || (f->is_unknown && f->is_swept))
        return true;
    /* The mode is 0 until the first reply after a takeover. */
    return !has_old_pages(f, attr) && (f->mode == 0 || !has_new_permissions(f, attr));
}

void pages_on_raised(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, attr->ino, SKIP);
    if (f && may_lack_size(f, attr)) {
        f->sure_size = attr->size;
        f->is_assumed = false;
    }
}

uint64_t pages_take_reported_size(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f;
    HASH_FIND(hh, t->files, &ino, sizeof ino, f);
    if (!f)
        return 0;
    uint64_t size = f->reported_size > f->sure_size ? f->reported_size : 0;
    f->reported_size = 0;
    return size;
}

/* ---- changes of this host ---- */

void pages_on_own_change(struct page_table *t, const struct fs_attr *attr, bool is_seen,
                         uint64_t slot)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, attr->ino, SKIP);
    if (!f)
        return;
    f->is_stale |= f->has_pages && !is_seen;
    if (is_older(attr, f->own_ctime_ns)) /* the outcomes of two threads can overtake each other */
        return;
    f->own_mtime_ns = attr->mtime_ns;
    f->own_ctime_ns = attr->ctime_ns;
    f->own_slot = slot;
}

void pages_on_announced(struct page_table *t, uint64_t slot)
{
    atomic_store(&t->announced_slot, slot);
}

bool pages_on_write(struct page_table *t, uint64_t ino, uint64_t *from)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    bool drops = f && is_open(f) && (f->has_pages || f->is_dropping);
    if (f) {
        f->is_written |= f->has_pages;
        f->is_stale |= f->has_pages && !drops;
        f->undropped += drops;
        *from = f->size < *from ? f->size : *from;
    }
    return drops;
}

void pages_end_write(struct page_table *t, uint64_t ino, bool is_dropped)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    if (f) {
        f->is_stale |= f->has_pages && !is_dropped;
        f->undropped--;
        remove_if_unused(t, f);
    }
}

void pages_on_truncate(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, attr->ino, SKIP);
    if (f) {
        record_truncation(f, attr);
        f->is_stale |= f->has_pages;
        share_excess(t, f->ino, 0);
    }
}

/* ---- drops ---- */

/* A truncation is announced before and after its commit. A short READ can lower the kernel's size.
 */
static void record_change(struct file *f, const struct fs_change *change)
{
    if (change->is_shrink && change->slot > f->shrunk_slot) {
        uint64_t old_size = change->offset + change->size;
        f->shrunk_slot = change->slot;
        f->excess = old_size > f->excess ? old_size : f->excess;
        f->size = change->offset < f->size ? change->offset : f->size;
    } else if (change->slot > f->shrunk_slot && change->attr.size >= f->excess) {
        f->excess = 0;
    }
    f->has_pages |= S_ISDIR(change->attr.mode);
    f->is_stale |= f->has_pages;
}

static void doubt_size(struct file *f, const struct fs_change *change)
{
    if (change->is_shrink)
        limit_size(f, change->offset);
    if (f->is_assumed) /* the OPEN may have seen this change before its announcement */
        f->sure_size = 0;
    f->is_assumed = f->is_swept = false;
}

/* True: the polling of the file must begin. */
static bool queue_drop(struct page_table *t, struct file *f, uint64_t due_ns)
{
    bool activates = !f->is_polled;
    f->due_ns = f->is_queued && f->due_ns < due_ns ? f->due_ns : due_ns;
    f->is_queued = true;
    set_polled(t, f, true);
    return activates;
}

bool pages_on_change(struct page_table *t, const struct fs_change *change, uint64_t now_ns)
{
    bool is_dir = S_ISDIR(change->attr.mode), activates = false;
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, change->ino, is_dir ? ADD : SKIP);
    if (f)
        doubt_size(f, change);
    t->changed[change->ino % CHANGED_FILES] = change->ino;
    if (f && change->slot > f->dropped_slot) {
        record_change(f, change);
        share_excess(t, f->ino, f->excess);
        /* A writable mapping would write the old page back over the change. */
        bool is_writable = (f->mappers > 0 || f->is_inherited) && !change->is_shrink;
        bool can_void = f->excess > 0 || has_new_permissions(f, &change->attr);
        if (f->excess > 0 && !is_writable) {
            f->is_queued = false;
        } else if (f->has_pages && (is_open(f) || is_dir)) {
            activates = queue_drop(t, f, now_ns + (can_void ? PAGES_DELAY_NS : 0));
        }
    } else if (f && f->has_pages && f->is_stale && is_open(f) && !change->is_shrink) {
        activates = queue_drop(t, f, now_ns + PAGES_LATE_NS);
    }
    if (f)
        remove_if_unused(t, f);
    return activates;
}

bool pages_on_decided_write(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    if (f && !is_open(f))
        f->is_stale |= f->has_pages;
    return f && f->has_pages && is_open(f);
}

void pages_on_installed(struct page_table *t)
{
    LOCK_UNTIL_RETURN(t);
    t->sweeps++;
    memset(t->changed, 0xff, sizeof t->changed);
    for (struct file *f = t->files; f; f = f->hh.next) {
        f->is_unknown = f->is_stale = true;
        f->size = f->excess = 0;
        f->may_exceed = true;
        f->was_dropped = f->is_swept = false;
        limit_size(f, 0);
        share_excess(t, f->ino, 0);
    }
}

bool pages_on_sweep(struct page_table *t, uint64_t ino, enum pages_sweep sweep)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f;
    HASH_FIND(hh, t->files, &ino, sizeof ino, f);
    if (!f)
        return true;
    if (sweep == PAGES_PROBE ? !f->is_unknown : f->was_dropped && !f->is_dropping)
        return false;
    f->may_exceed |= f->excess > 0;
    if (f->is_unknown) /* a waiting reply can no longer convey the truncation */
        f->excess = 0;
    f->is_swept |= sweep == PAGES_DROP;
    return true;
}

void pages_on_settled(struct page_table *t, uint32_t sweeps)
{
    LOCK_UNTIL_RETURN(t);
    t->settled_sweeps = sweeps;
}

bool pages_poll(struct page_table *t, uint64_t ino, uint64_t *due_ns)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f;
    HASH_FIND(hh, t->files, &ino, sizeof ino, f);
    if (!f)
        return false;
    set_polled(t, f, f->is_queued);
    *due_ns = f->due_ns;
    return f->is_queued;
}

bool pages_are_queued(struct page_table *t)
{
    LOCK_UNTIL_RETURN(t);
    return t->polled_count > 0;
}

bool pages_begin_drop(struct page_table *t, uint64_t ino, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    bool drops = f && (attr ? has_old_pages(f, attr) : f->has_pages);
    if (drops) {
        ASSERT(!f->is_dropping);
        f->is_queued = false;
        f->is_dropping = f->was_dropped = true;
        f->has_pages = f->is_stale = f->is_written = false;
        f->mapped_size = 0;
    }
    return drops;
}

bool pages_must_extend(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, attr->ino, SKIP);
    return f && has_grown(f, attr);
}

void pages_end_drop(struct page_table *t, uint64_t ino, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    if (f && attr) {
        record_data(f, attr);
        record_drop(f, attr);
    }
    if (f) {
        f->is_dropping = false;
        remove_if_unused(t, f);
    }
}

void pages_on_extended(struct page_table *t, uint64_t ino, uint64_t size)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    if (f && size > f->size)
        f->size = size;
}
