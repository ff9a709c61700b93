#include "fs/fuse/cache/pages.h"

#include <fcntl.h>
#include <stdlib.h>

#include <uthash.h>

#include "base/assert.h"
#include "base/scoped_lock.h"

/* A file that is open or has cached pages. */
struct file {
    UT_hash_handle hh;
    uint64_t ino;

    uint32_t readers, mappers; /* readable descriptors, and of these O_RDWR */
    uint32_t writers;          /* O_WRONLY */
    uint16_t mapper;           /* the service that opened all O_RDWR ones, or 0 */
    bool is_inherited;         /* others from before a takeover may be open */
    bool is_cached;            /* some descriptor has used the page cache */

    bool has_pages;       /* apart from those of a running drop */
    bool is_refilled;     /* a READ may have filled pages since the last cached write */
    uint32_t drops;       /* that are running */
    uint64_t mapped_size; /* filled through O_RDWR descriptors */
    uint64_t unsynced;

    /* What the kernel has probably accepted. */
    uint64_t mtime_ns;
    uint32_t nlink, set_ids;
};

struct page_table {
    pthread_mutex_t lock;
    struct file *files;
    uint64_t writebacks;
    bool (*is_inherited)(void *context, uint64_t ino);
    void *context;
};

struct page_table *pages_new(bool (*is_inherited)(void *context, uint64_t ino), void *context)
{
    struct page_table *t = malloc(sizeof *t);
    if (!t)
        return nullptr;
    *t = (struct page_table){.is_inherited = is_inherited, .context = context};
    pthread_mutex_init(&t->lock, nullptr);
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

/* ---- entries ---- */

static struct file *find_entry(const struct page_table *t, uint64_t ino)
{
    struct file *f;
    HASH_FIND(hh, t->files, &ino, sizeof ino, f);
    return f;
}

static struct file *add(struct page_table *t, uint64_t ino)
{
    struct file *f = calloc(1, sizeof *f);
    ASSERT(f); /* without the entry, reads could return old data */
    f->ino = ino;
    HASH_ADD(hh, t->files, ino, sizeof ino, f);
    return f;
}

/* Also adds a file that the kernel may hold from before a takeover, as open and cached. */
static struct file *find(struct page_table *t, uint64_t ino)
{
    struct file *f = find_entry(t, ino);
    if (f || !t->is_inherited(t->context, ino))
        return f;
    f = add(t, ino);
    f->is_inherited = f->is_cached = f->is_refilled = f->has_pages = true;
    f->set_ids = S_ISUID | S_ISGID;
    f->unsynced = ++t->writebacks;
    return f;
}

static struct file *find_or_add(struct page_table *t, uint64_t ino)
{
    struct file *f = find(t, ino);
    return f ? f : add(t, ino);
}

static bool is_readable(const struct file *f)
{
    return f->readers > 0 || f->is_inherited;
}

static bool may_have_pages(const struct file *f)
{
    return f && (f->has_pages || f->drops > 0);
}

static void remove_if_unused(struct page_table *t, struct file *f)
{
    if (is_readable(f) || may_have_pages(f))
        return;
    f->is_cached = false;
    if (f->writers > 0)
        return;
    HASH_DEL(t->files, f);
    free(f);
}

static void record_attributes(struct file *f, const struct fs_attr *attr)
{
    f->mtime_ns = attr->mtime_ns;
    f->nlink = attr->nlink;
    f->set_ids |= attr->mode & (S_ISUID | S_ISGID);
}

/* ---- descriptors ---- */

void pages_on_open(struct page_table *t, const struct fs_attr *attr, int flags, bool is_cached)
{
    bool reads = (flags & O_ACCMODE) != O_WRONLY;
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_or_add(t, attr->ino);
    if (f->readers == 0 && f->writers == 0)
        record_attributes(f, attr);
    f->readers += reads;
    f->writers += !reads;
    f->mappers += (flags & O_ACCMODE) == O_RDWR;
    f->is_cached |= is_cached && reads;
}

void pages_on_mapper(struct page_table *t, const struct fs_attr *attr, uint16_t service)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find(t, attr->ino);
    if (f)
        f->mapper = f->mappers == 1 || f->mapper == service ? service : 0;
}

uint16_t pages_mapper(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = find(t, ino);
    return f && !f->is_inherited ? f->mapper : 0;
}

void pages_on_release(struct page_table *t, uint64_t ino, int flags)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find(t, ino);
    if (!f)
        return;
    /* An inherited descriptor was never counted. */
    f->readers -= f->readers > 0 && (flags & O_ACCMODE) != O_WRONLY;
    f->writers -= f->writers > 0 && (flags & O_ACCMODE) == O_WRONLY;
    f->mappers -= f->mappers > 0 && (flags & O_ACCMODE) == O_RDWR;
    if (f->mappers == 0)
        f->mapped_size = 0;
    remove_if_unused(t, f);
}

void pages_on_forget(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_entry(t, ino);
    if (f && f->readers == 0) { /* otherwise it was looked up and opened again */
        f->is_inherited = f->has_pages = false;
        remove_if_unused(t, f);
    }
}

/* ---- pages ---- */

void pages_on_fill(struct page_table *t, uint64_t ino, enum pages_source source, uint64_t size)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_or_add(t, ino);
    f->is_cached = f->has_pages = true;
    f->is_refilled |= source != PAGES_FROM_WRITE;
    if (source == PAGES_FROM_FAULT && (f->mappers > 0 || f->is_inherited))
        f->mapped_size += size;
}

/* A page that is filled during the drop is current, and counts as filled after it. */
bool pages_begin_drop(struct page_table *t, uint64_t ino, bool drops_all)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find(t, ino);
    if (!may_have_pages(f))
        return false;
    f->drops++;
    if (drops_all) {
        f->has_pages = false;
        f->mapped_size = 0;
    }
    return true;
}

void pages_end_drop(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_entry(t, ino);
    ASSERT(f && f->drops > 0);
    f->drops--;
    remove_if_unused(t, f);
}

bool pages_on_cached_write(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find(t, ino);
    if (!f || !f->is_refilled)
        return false;
    f->is_refilled = false;
    return true;
}

bool pages_exist(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    return may_have_pages(find(t, ino));
}

bool pages_are_droppable(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = find(t, ino);
    return f && f->has_pages;
}

bool pages_are_readable(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = find(t, ino);
    return may_have_pages(f) && is_readable(f);
}

bool pages_are_used(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = find(t, ino);
    return f && f->is_cached;
}

bool pages_may_be_dirty(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = find(t, ino);
    return may_have_pages(f) && (f->mappers > 0 || f->is_inherited);
}

bool pages_are_only_mapped(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = find_entry(t, ino);
    return f && f->mapped_size >= PAGES_MAPPED_MIN && f->readers <= f->mappers;
}

/* ---- the attributes in the kernel ---- */

/* Measured gain: 12 WRITE requests instead of 2,050 for 8 MiB and a stat after a partial msync. */
bool pages_are_worth_keeping(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = find_entry(t, attr->ino);
    return f && f->mapped_size >= PAGES_MAPPED_MIN && attr->mtime_ns != f->mtime_ns &&
           (attr->nlink == f->nlink || attr->nlink == 0);
}

void pages_on_attributes(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_entry(t, attr->ino);
    if (f)
        record_attributes(f, attr);
}

bool pages_lose_set_id(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find(t, attr->ino);
    if (!f || (f->set_ids & ~attr->mode) == 0)
        return false;
    f->set_ids &= attr->mode;
    return true;
}

/* ---- writebacks ---- */

void pages_on_written_back(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find(t, ino);
    if (f)
        f->unsynced = ++t->writebacks;
}

uint64_t pages_unsynced(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = find(t, ino);
    return f ? f->unsynced : 0;
}

void pages_on_synced(struct page_table *t, uint64_t ino, uint64_t number)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = find_entry(t, ino);
    if (f && f->unsynced == number)
        f->unsynced = 0;
}
