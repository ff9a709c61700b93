/* Records which files are open, cached or mapped. */
#include <fcntl.h>

#include "fs/fuse/cache/pages_internal.h"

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
    struct file *f = pages_find_or_add(t, attr->ino);
    if (!is_open(f) && !has_pages(f)) {
        record_data(f, attr, f->size.is_lowered ? 0 : t->epoch); /* an OPEN has no epoch */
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
    struct file *f = pages_find(t, attr->ino);
    if (f)
        f->mapper = f->mappers == 1 || f->mapper == service ? service : 0;
}

uint16_t pages_mapper(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = pages_find(t, ino);
    return f && !f->is_inherited ? f->mapper : 0;
}

void pages_on_release(struct page_table *t, uint64_t ino, int flags)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, ino);
    if (f) { /* an inherited descriptor was never counted */
        f->readers -= f->readers > 0 && (flags & O_ACCMODE) != O_WRONLY;
        f->writers -= f->writers > 0 && (flags & O_ACCMODE) == O_WRONLY;
        f->mappers -= f->mappers > 0 && (flags & O_ACCMODE) == O_RDWR;
        if (f->mappers == 0)
            old_pages_on_unmapped(&f->pages);
        pages_remove_if_unused(t, f);
    }
}

void pages_on_forget(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, ino);
    if (f && f->readers == 0) { /* otherwise it was looked up and opened again */
        f->is_inherited = false;
        f->due_ns = 0;
        old_pages_on_evicted(&f->pages);
        pages_share_excess(t, ino, 0);
        pages_remove_if_unused(t, f);
    }
}

void pages_on_fill(struct page_table *t, uint64_t ino, pid_t thread, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find_or_add(t, ino);
    f->is_cached = true;
    old_pages_on_fill(&f->pages);
    record_reader(f, thread, now_ns);
}

void pages_on_read_request(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    pages_find_or_add(t, ino)->is_refilled = true;
}

void pages_on_fault(struct page_table *t, uint64_t ino, uint64_t size)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, ino);
    if (f && may_be_mapped(f))
        old_pages_on_fault(&f->pages, size);
}

bool pages_are_only_mapped(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = pages_find(t, ino);
    return f && f->pages.mapped_size >= PAGES_MAPPED_MIN && f->readers <= f->mappers;
}

bool pages_are_used(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = pages_find(t, ino);
    return f && f->is_cached;
}

bool pages_exist(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = pages_find(t, ino);
    return f && has_pages(f);
}

bool pages_may_be_dirty(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, ino);
    return f && old_pages_exist(&f->pages) && may_be_mapped(f);
}
