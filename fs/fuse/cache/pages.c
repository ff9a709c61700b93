#include "fs/fuse/cache/pages.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>
#include <uthash.h>

#include "base/assert.h"
#include "base/scoped_lock.h"
#include "fs/fuse/cache/kernel_size.h"
#include "fs/fuse/cache/old_pages.h"
#include "fs/fuse/tables/inode_refs.h"
#include "fs/writebehind/write_buffer.h"

enum { CHANGED_FILES = 4096 };

/* What has dropped a file's pages since the last installation. */
enum last_drop {
    DROP_NONE,
    DROP_BY_SWEEP, /* and the file has not changed since */
    DROP_BY_DROPPER,
};

/* A file that is open or has cached pages. */
struct file {
    UT_hash_handle hh;
    uint64_t ino;
    struct old_pages pages;
    struct kernel_size size;

    /* Drops. */
    uint64_t due_ns;        /* of the queued one; 0: none */
    uint64_t dropped_slot;  /* a drop or a reply has conveyed the changes up to it */
    uint64_t unseen_change; /* the next lock must show it; 0: none */
    enum last_drop last_drop;
    bool is_polled; /* a call of pages_poll() will follow */

    /* The last reply that no notification preceded. */
    uint32_t mode, uid, gid, nlink;
    bool needs_reply; /* the kernel may lack new permissions or a smaller size */

    /* Descriptors. */
    uint32_t readers, mappers; /* readable, and of these O_RDWR */
    uint32_t writers;          /* O_WRONLY */
    uint16_t mapper;           /* the service that opened all O_RDWR ones, or 0 */
    bool is_inherited;         /* others from before a takeover may be open */
    bool is_cached;            /* reads depend on the kernel's size */
    pid_t reader;              /* the last thread that read */
    uint64_t reader_ns, other_reader_ns;
};

struct page_table {
    pthread_mutex_t lock;
    struct file *files;
    size_t polled_count;
    struct inode_refs *refs; /* NULL unless a takeover is complete */
    bool is_takeover;
    _Atomic uint64_t announced_slot;
    uint64_t changes; /* the last unseen_change of any file */
    uint32_t sweeps, settled_sweeps;
    struct pages_truncations *shared; /* NULL: there will be no next daemon */
    /* The files that have changed since their last assume_size(), by inode number. A collision
     * replaces the older one. */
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

static struct file *find_entry(const struct page_table *t, uint64_t ino)
{
    struct file *f;
    HASH_FIND(hh, t->files, &ino, sizeof ino, f);
    return f;
}

enum if_missing { SKIP, ADD };

/* A file without an entry is assumed to be open and cached if the kernel may hold it from before a
 * takeover. */
static struct file *find_file(struct page_table *t, uint64_t ino, enum if_missing if_missing)
{
    struct file *f = find_entry(t, ino);
    if (f)
        return f;
    bool is_inherited = t->is_takeover || (t->refs && inode_refs_is_supposed(t->refs, ino));
    if (if_missing == SKIP && !is_inherited)
        return NULL;
    f = calloc(1, sizeof *f);
    ASSERT(f); /* without the entry, reads could return old data */
    f->ino = ino;
    if (is_inherited) {
        f->is_inherited = f->is_cached = true;
        f->pages.age = AGE_STALE;
        f->size = kernel_size_inherited(0);
        f->unseen_change = ++t->changes;
    }
    HASH_ADD(hh, t->files, ino, sizeof ino, f);
    return f;
}

static bool is_open(const struct file *f)
{
    return f->readers > 0 || f->is_inherited;
}

static bool may_be_mapped(const struct file *f)
{
    return f->mappers > 0 || f->is_inherited;
}

static bool has_pages(const struct file *f)
{
    return f->pages.age != AGE_NO_PAGES;
}

static bool is_sweeping(const struct page_table *t)
{
    return t->settled_sweeps != t->sweeps;
}

static void set_polled(struct page_table *t, struct file *f, bool is_polled)
{
    t->polled_count = t->polled_count - f->is_polled + is_polled;
    f->is_polled = is_polled;
}

static void remove_if_unused(struct page_table *t, struct file *f)
{
    if (!is_open(f) && !old_pages_exist(&f->pages) && f->pages.undropped == 0) {
        f->is_cached = false;
        if (f->writers > 0)
            return;
        set_polled(t, f, false);
        HASH_DEL(t->files, f);
        free(f);
    }
}

static void record_data(struct file *f, const struct fs_attr *attr)
{
    kernel_size_on_current(&f->size, attr);
    old_pages_on_current(&f->pages, attr);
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

/* The file is mapped, and every change up to @attr is in its pages. An inherited file is excluded,
 * because the commands of the previous daemon have no outcome here. */
static bool has_current_mapping(const struct page_table *t, const struct file *f,
                                const struct fs_attr *attr)
{
    return f->pages.mapped_size >= PAGES_MAPPED_MIN && !f->is_inherited &&
           old_pages_have_own_changes(&f->pages, attr, atomic_load(&t->announced_slot));
}

static bool is_outdated(const struct file *f, const struct fs_attr *attr)
{
    if (old_pages_lack(&f->pages, attr) || f->pages.is_dropping)
        return true;
    return f->is_cached && kernel_size_is_below(&f->size, attr);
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
            find_file(t, e->ino, ADD)->size = kernel_size_inherited(e->old_size);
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
    kernel_size_assume(&f->size, attr->size);
    if (*changed == f->ino || is_sweeping(t)) {
        kernel_size_end_assumption(&f->size);
        f->unseen_change = ++t->changes;
    }
    if (*changed == f->ino && !is_sweeping(t))
        *changed = 0;
}

bool pages_on_open(struct page_table *t, const struct fs_attr *attr, int flags, bool is_cached)
{
    bool reads = (flags & O_ACCMODE) != O_WRONLY;
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, attr->ino, ADD);
    if (!is_open(f) && !has_pages(f)) {
        record_data(f, attr);
        record_permissions(f, attr);
        if (f->writers == 0)
            assume_size(t, f, attr);
    }
    bool keeps = !(old_pages_lack(&f->pages, attr) || f->pages.is_dropping);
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
            old_pages_on_unmapped(&f->pages);
        remove_if_unused(t, f);
    }
}

void pages_on_forget(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    if (f && f->readers == 0) { /* otherwise it was looked up and opened again */
        f->is_inherited = false;
        f->due_ns = 0;
        old_pages_on_evicted(&f->pages);
        share_excess(t, ino, 0);
        remove_if_unused(t, f);
    }
}

void pages_on_fill(struct page_table *t, uint64_t ino, pid_t thread, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, ADD);
    f->is_cached = true;
    old_pages_on_fill(&f->pages);
    record_reader(f, thread, now_ns);
}

void pages_on_fault(struct page_table *t, uint64_t ino, uint64_t size)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    if (f && may_be_mapped(f))
        old_pages_on_fault(&f->pages, size);
}

bool pages_are_only_mapped(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = find_file(t, ino, SKIP);
    return f && f->pages.mapped_size >= PAGES_MAPPED_MIN && f->readers <= f->mappers;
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
    return f && old_pages_exist(&f->pages) && may_be_mapped(f);
}

/* ---- replies ---- */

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
    return is_sweeping(t) || f->pages.is_dropping || f->due_ns != 0;
}

/* The kernel needs nothing from a reply with @attr, and accepting it would drop a mapping's pages.
 */
static bool may_keep(const struct page_table *t, const struct file *f, const struct fs_attr *attr)
{
    return has_current_mapping(t, f, attr) && !f->needs_reply &&
           !kernel_size_may_be_above(&f->size, attr) && !has_new_permissions(f, attr) &&
           (attr->nlink == f->nlink || attr->nlink == 0);
}

static enum pages_verdict decide(struct file *f, const struct fs_attr *attr, bool needs_reply,
                                 uint64_t now_ns)
{
    bool shrinks = kernel_size_may_be_above(&f->size, attr);
    kernel_size_limit(&f->size, attr->size);
    if (!is_outdated(f, attr)) {
        if (shrinks)
            kernel_size_on_lowered(&f->size, attr);
        record_data(f, attr);
        return PAGES_REPLY;
    }
    if (!shrinks && !needs_reply)
        return PAGES_DROP_FIRST;
    /* The kernel drops the pages itself, and a queued drop could make it discard this reply. */
    if (shrinks || attr->size != f->size.likely || attr->mtime_ns != f->pages.mtime_ns) {
        if (f->due_ns != 0)
            f->due_ns = now_ns + PAGES_LATE_NS;
        record_drop(f, attr);
    }
    kernel_size_on_early_reply(&f->size, attr);
    old_pages_on_change(&f->pages);
    return PAGES_REPLY_UNCACHED;
}

enum pages_verdict pages_on_reply(struct page_table *t, const struct fs_attr *attr,
                                  enum pages_request request, pid_t thread, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, attr->ino, SKIP);
    if (!f)
        return PAGES_REPLY;
    kernel_size_observe(&f->size, attr->size);
    if (request == PAGES_FOR_READ)
        record_reader(f, thread, now_ns);
    if (request != PAGES_FOR_SETATTR && may_keep(t, f, attr)) {
        kernel_size_end_assumption(&f->size); /* no further reply may correct it */
        return PAGES_KEEP;
    }
    bool has_news = kernel_size_may_be_above(&f->size, attr) || has_new_permissions(f, attr);
    /* Follow the rule if the reply may be void. A short READ can lower the size instead. */
    bool is_refilled =
        f->size.doubt == DOUBT_TAKEOVER && f->last_drop == DROP_BY_DROPPER && has_pages(f);
    if (request == PAGES_FOR_READ && (may_be_discarded(t, f) || is_refilled))
        kernel_size_end_doubt(&f->size, is_sweeping(t));
    bool needs_reply = request == PAGES_FOR_OTHER && needs_permissions(f, attr, thread, now_ns);
    enum pages_verdict verdict = decide(f, attr, needs_reply, now_ns);
    share_excess(t, f->ino, f->size.excess);
    if (verdict != PAGES_DROP_FIRST || request == PAGES_FOR_SETATTR)
        record_permissions(f, attr);
    if (request == PAGES_FOR_SETATTR)
        return verdict;
    if (has_news) {
        f->needs_reply = true;
    } else if (verdict == PAGES_REPLY && !may_be_discarded(t, f)) {
        f->needs_reply = false;
        old_pages_on_accepted(&f->pages, attr);
    }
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
    struct file *f = find_file(t, attr->ino, SKIP);
    return f && kernel_size_is_above(&f->size, attr);
}

/* ---- the kernel's size ---- */

bool pages_must_raise(struct page_table *t, const struct fs_attr *attr, bool is_discarded)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = find_file(t, attr->ino, SKIP);
    if (!f || !(is_open(f) || f->writers > 0) || !kernel_size_may_be_below(&f->size, attr))
        return false;
    if (is_discarded || f->pages.is_dropping ||
        (f->size.doubt != DOUBT_NONE && f->last_drop == DROP_BY_SWEEP))
        return true;
    /* The mode is 0 until the first reply after a takeover. */
    return !old_pages_lack(&f->pages, attr) && (f->mode == 0 || !has_new_permissions(f, attr));
}

void pages_on_raised(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, attr->ino, SKIP);
    if (f)
        kernel_size_on_raised(&f->size, attr);
}

uint64_t pages_take_reported_size(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_entry(t, ino);
    return f ? kernel_size_take_owed(&f->size) : 0;
}

/* ---- locks ---- */

bool pages_need_refresh(struct page_table *t, uint64_t ino, uint64_t slot)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = find_file(t, ino, SKIP);
    return f && (f->unseen_change != 0 || slot > atomic_load(&t->announced_slot));
}

uint64_t pages_begin_refresh(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    if (!f)
        return 0;
    kernel_size_end_assumption(&f->size);
    return f->unseen_change;
}

bool pages_doubt_size(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_entry(t, ino);
    bool may_fall = f && kernel_size_may_fall(&f->size);
    if (may_fall)
        kernel_size_limit(&f->size, 0);
    return may_fall;
}

void pages_end_refresh(struct page_table *t, uint64_t ino, uint64_t change)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_entry(t, ino);
    if (f && f->unseen_change == change)
        f->unseen_change = 0;
}

/* ---- changes of this host ---- */

void pages_on_own_change(struct page_table *t, const struct fs_attr *attr, bool is_seen,
                         uint64_t slot)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, attr->ino, SKIP);
    if (!f)
        return;
    kernel_size_observe(&f->size, attr->size);
    if (kernel_size_may_be_below(&f->size, attr)) /* as after an append at an outdated offset */
        f->unseen_change = ++t->changes;
    if (!is_seen)
        old_pages_on_change(&f->pages);
    /* The outcomes of two threads can overtake each other. */
    if (!attr_is_older(attr, f->pages.own_ctime_ns))
        old_pages_on_own_change(&f->pages, attr, slot);
}

void pages_on_announced(struct page_table *t, uint64_t slot)
{
    atomic_store(&t->announced_slot, slot);
}

bool pages_on_write(struct page_table *t, uint64_t ino, uint64_t *from)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    if (!f)
        return false;
    bool drops = is_open(f) && old_pages_exist(&f->pages);
    if (drops)
        old_pages_begin_write(&f->pages);
    else
        old_pages_on_change(&f->pages);
    *from = MIN(*from, f->size.likely);
    return drops;
}

void pages_end_write(struct page_table *t, uint64_t ino, bool is_dropped)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    if (f) {
        old_pages_end_write(&f->pages, is_dropped);
        remove_if_unused(t, f);
    }
}

void pages_on_truncate(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, attr->ino, SKIP);
    if (f) {
        kernel_size_on_lowered(&f->size, attr);
        old_pages_on_change(&f->pages);
        share_excess(t, f->ino, 0);
    }
}

/* ---- drops ---- */

/* True: the polling of the file must begin. */
static bool queue_drop(struct page_table *t, struct file *f, uint64_t due_ns)
{
    bool activates = !f->is_polled;
    f->due_ns = f->due_ns != 0 ? MIN(f->due_ns, due_ns) : due_ns;
    set_polled(t, f, true);
    return activates;
}

/* Returns the time for the drop that @change needs, or 0. */
static uint64_t record_change(struct file *f, const struct fs_change *change, uint64_t now_ns)
{
    kernel_size_end_assumption(&f->size); /* the OPEN may have seen the change already */
    kernel_size_observe(&f->size, change->attr.size);
    if (change->is_shrink)
        kernel_size_limit(&f->size, change->offset);
    if (f->last_drop == DROP_BY_SWEEP)
        f->last_drop = DROP_NONE;
    if (change->slot <= f->dropped_slot)
        return f->pages.age == AGE_STALE && !change->is_shrink ? now_ns + PAGES_LATE_NS : 0;

    old_pages_on_change(&f->pages);
    if (change->is_shrink)
        kernel_size_on_shrink(&f->size, change->slot, change->offset + change->size,
                              change->offset);
    else
        kernel_size_on_write(&f->size, change->slot, change->attr.size);
    /* A writable mapping would write the old page back over the change. */
    bool is_writable = may_be_mapped(f) && !change->is_shrink;
    if (f->size.excess > 0 && !is_writable) {
        f->due_ns = 0;
        return 0;
    }
    bool can_void = f->size.excess > 0 || has_new_permissions(f, &change->attr);
    return now_ns + (can_void ? PAGES_DELAY_NS : 0);
}

bool pages_on_change(struct page_table *t, const struct fs_change *change, uint64_t now_ns)
{
    bool is_dir = S_ISDIR(change->attr.mode);
    LOCK_UNTIL_RETURN(t);
    t->changed[change->ino % CHANGED_FILES] = change->ino;
    struct file *f = find_file(t, change->ino, is_dir ? ADD : SKIP);
    if (!f)
        return false;
    if (is_dir)
        old_pages_on_fill(&f->pages);
    uint64_t due_ns = record_change(f, change, now_ns);
    if (old_pages_exist(&f->pages) || change->attr.size > f->size.least ||
        kernel_size_may_fall(&f->size))
        f->unseen_change = ++t->changes;
    share_excess(t, f->ino, f->size.excess);
    if (due_ns != 0 && has_pages(f) && (is_open(f) || is_dir))
        return queue_drop(t, f, due_ns);
    remove_if_unused(t, f);
    return false;
}

bool pages_on_decided_write(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    if (f && !is_open(f))
        old_pages_on_change(&f->pages);
    return f && has_pages(f) && is_open(f);
}

void pages_on_installed(struct page_table *t)
{
    LOCK_UNTIL_RETURN(t);
    t->sweeps++;
    for (struct file *f = t->files; f; f = f->hh.next) {
        old_pages_on_change(&f->pages);
        kernel_size_on_installed(&f->size);
        f->unseen_change = ++t->changes;
        f->last_drop = DROP_NONE;
        share_excess(t, f->ino, 0);
    }
}

bool pages_on_sweep(struct page_table *t, uint64_t ino, enum pages_sweep sweep)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_entry(t, ino);
    if (sweep == PAGES_DROP)
        t->changed[ino % CHANGED_FILES] = ino;
    if (!f)
        return true;
    bool is_dropped = f->last_drop == DROP_BY_DROPPER && !f->pages.is_dropping;
    if (sweep == PAGES_PROBE ? f->size.doubt == DOUBT_NONE : is_dropped)
        return false;
    kernel_size_on_sweep(&f->size);
    if (sweep == PAGES_DROP)
        f->last_drop = DROP_BY_SWEEP;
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
    struct file *f = find_entry(t, ino);
    if (!f)
        return false;
    set_polled(t, f, f->due_ns != 0);
    *due_ns = f->due_ns;
    return f->is_polled;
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
    bool drops = f && (attr ? old_pages_lack(&f->pages, attr) : has_pages(f));
    if (drops) {
        old_pages_begin_drop(&f->pages);
        f->due_ns = 0;
        f->last_drop = DROP_BY_DROPPER;
    }
    return drops;
}

bool pages_must_extend(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, attr->ino, SKIP);
    return f && kernel_size_is_below(&f->size, attr);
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
        old_pages_end_drop(&f->pages);
        remove_if_unused(t, f);
    }
}

void pages_on_extended(struct page_table *t, uint64_t ino, uint64_t size)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_file(t, ino, SKIP);
    if (f)
        kernel_size_on_extended(&f->size, size);
}
