/* Records the changes of files, and queues the drops that they need. */
#include <stdatomic.h>
#include <sys/param.h>

#include "fs/fuse/cache/pages_internal.h"

uint64_t pages_epoch(const struct page_table *t)
{
    return atomic_load(&t->epoch);
}

/* ---- changes of this host ---- */

void pages_on_written(struct page_table *t, const struct fs_attr *attr, uint64_t epoch,
                      uint64_t end)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, attr->ino);
    if (f)
        kernel_size_on_own_write(&f->size, attr, epoch, end);
}

void pages_on_own_change(struct page_table *t, const struct fs_attr *attr, bool is_seen,
                         uint64_t slot)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, attr->ino);
    if (!f)
        return;
    kernel_size_observe(&f->size, attr->size);
    if (kernel_size_may_be_below(&f->size, attr, t->epoch))
        f->unseen_change = ++t->changes; /* as after an append at an outdated offset */
    if (!is_seen)
        old_pages_on_change(&f->pages);
    /* The outcomes of two threads can overtake each other. */
    if (!attr_is_older(attr, f->pages.own_ctime_ns))
        old_pages_on_own_change(&f->pages, attr, slot);
}

bool pages_on_write(struct page_table *t, uint64_t ino, uint64_t *from)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, ino);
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
    struct file *f = pages_find(t, ino);
    if (f) {
        old_pages_end_write(&f->pages, is_dropped);
        pages_remove_if_unused(t, f);
    }
}

bool pages_on_cached_write(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, ino);
    if (!f || !f->is_refilled)
        return false;
    f->is_refilled = false;
    return true;
}

void pages_refresh_at_lock(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, ino);
    if (f)
        f->unseen_change = ++t->changes;
}

void pages_on_truncate(struct page_table *t, const struct fs_attr *attr, uint64_t slot)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, attr->ino);
    t->epoch++;
    if (f) {
        kernel_size_on_lowered(&f->size, attr);
        kernel_size_ignore_before(&f->size, t->epoch, slot);
        f->stale_size = MIN(f->stale_size, attr->size);
        old_pages_on_change(&f->pages);
        pages_share_excess(t, f->ino, 0);
    }
}

/* ---- changes of other hosts ---- */

/* True: the polling of the file must begin. */
static bool queue_drop(struct page_table *t, struct file *f, uint64_t due_ns)
{
    bool activates = !f->is_polled;
    f->due_ns = f->due_ns != 0 ? MIN(f->due_ns, due_ns) : due_ns;
    set_polled(t, f, true);
    return activates;
}

/* Returns the time for the drop that @change needs, or 0. */
static uint64_t record_change(struct file *f, const struct fs_change *change, uint64_t epoch,
                              uint64_t now_ns)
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
        kernel_size_on_shrink(&f->size, epoch, change->slot, change->offset + change->size,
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
    t->epoch += change->is_shrink;
    struct file *f = is_dir ? pages_find_or_add(t, change->ino) : pages_find(t, change->ino);
    if (!f)
        return false;
    if (is_dir)
        old_pages_on_fill(&f->pages);
    uint64_t due_ns = record_change(f, change, t->epoch, now_ns);
    if (old_pages_exist(&f->pages) || change->attr.size > f->size.least ||
        kernel_size_may_fall(&f->size))
        f->unseen_change = ++t->changes;
    pages_share_excess(t, f->ino, f->size.excess);
    if (due_ns != 0 && has_pages(f) && (is_open(f) || is_dir))
        return queue_drop(t, f, due_ns);
    pages_remove_if_unused(t, f);
    return false;
}

bool pages_on_decided_write(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, ino);
    if (f && !is_open(f))
        old_pages_on_change(&f->pages);
    return f && has_pages(f) && is_open(f);
}

void pages_before_change(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    t->changing |= changing_bit(ino);
}

void pages_before_install(struct page_table *t)
{
    LOCK_UNTIL_RETURN(t);
    t->changing = UINT64_MAX;
}

void pages_on_announced(struct page_table *t, uint64_t slot)
{
    LOCK_UNTIL_RETURN(t);
    t->announced_slot = slot;
    t->changing = 0;
}

void pages_on_new_permissions(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, ino);
    if (f)
        f->needs_reply = true;
}
