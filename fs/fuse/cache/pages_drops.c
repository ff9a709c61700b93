/* Tracks the progress of drops and sweeps. */
#include "fs/fuse/cache/pages_internal.h"

/* ---- drops ---- */

bool pages_poll(struct page_table *t, uint64_t ino, uint64_t *due_ns)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find_entry(t, ino);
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
    struct file *f = pages_find(t, ino);
    bool drops = f && (attr ? old_pages_lack(&f->pages, attr) : has_pages(f));
    if (drops) {
        old_pages_begin_drop(&f->pages);
        f->due_ns = 0;
        f->last_drop = DROP_BY_DROPPER;
    }
    return drops;
}

void pages_end_drop(struct page_table *t, uint64_t ino, const struct fs_attr *attr, uint64_t epoch)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, ino);
    if (f && attr) {
        record_data(f, attr, epoch);
        record_drop(f, attr);
    }
    if (f) {
        old_pages_end_drop(&f->pages);
        pages_remove_if_unused(t, f);
    }
}

/* ---- sweeps ---- */

void pages_on_installed(struct page_table *t)
{
    LOCK_UNTIL_RETURN(t);
    t->sweeps++;
    t->epoch++;
    for (struct file *f = t->files; f; f = f->hh.next) {
        old_pages_on_change(&f->pages);
        kernel_size_on_installed(&f->size, t->epoch);
        f->unseen_change = ++t->changes;
        f->last_drop = DROP_NONE;
        pages_share_excess(t, f->ino, 0);
    }
}

bool pages_on_sweep(struct page_table *t, uint64_t ino, enum pages_sweep sweep)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find_entry(t, ino);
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

void pages_on_swept(struct page_table *t, struct inode_refs *refs)
{
    LOCK_UNTIL_RETURN(t);
    t->is_takeover = false;
    t->refs = refs;
}

void pages_on_settled(struct page_table *t, uint32_t sweeps)
{
    LOCK_UNTIL_RETURN(t);
    t->settled_sweeps = sweeps;
}
