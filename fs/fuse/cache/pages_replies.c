/* Decides which notifications must precede an attribute reply or the grant of a lock. */
#include <sys/param.h>

#include "fs/fuse/cache/pages_internal.h"

/* ---- attributes ---- */

static bool is_outdated(const struct file *f, const struct fs_attr *attr, uint64_t epoch)
{
    if (old_pages_lack(&f->pages, attr) || f->pages.is_dropping)
        return true;
    return f->is_cached && kernel_size_is_below(&f->size, attr, epoch);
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

/* pages_must_raise() leaves this size to the reply, on which a read or SEEK_END cannot rely. */
static bool grows_with_permissions(const struct file *f, const struct fs_attr *attr, uint64_t epoch)
{
    return f->mode != 0 && has_new_permissions(f, attr) &&
           kernel_size_may_be_below(&f->size, attr, epoch) &&
           !kernel_size_may_be_above(&f->size, attr);
}

static enum pages_verdict decide(struct file *f, const struct fs_attr *attr, uint64_t epoch,
                                 bool needs_reply, uint64_t now_ns)
{
    bool shrinks = kernel_size_may_be_above(&f->size, attr);
    kernel_size_limit(&f->size, attr->size);
    if (!is_outdated(f, attr, epoch)) {
        if (shrinks)
            kernel_size_on_lowered(&f->size, attr);
        record_data(f, attr, epoch);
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
    kernel_size_on_early_reply(&f->size, attr, epoch);
    old_pages_on_change(&f->pages);
    return PAGES_REPLY_UNCACHED;
}

enum pages_verdict pages_on_reply(struct page_table *t, const struct fs_attr *attr, uint64_t epoch,
                                  enum pages_request request, pid_t thread, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, attr->ino);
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
    bool raises_first = request == PAGES_FOR_READ && grows_with_permissions(f, attr, epoch);
    enum pages_verdict verdict =
        raises_first ? PAGES_DROP_FIRST : decide(f, attr, epoch, needs_reply, now_ns);
    pages_share_excess(t, f->ino, f->size.excess);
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

void pages_on_stale_reply(struct page_table *t, const struct fs_attr *attr, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find_entry(t, attr->ino);
    if (f) {
        f->stale_size = attr->size;
        f->stale_until_ns = now_ns + PAGES_APPLY_NS;
    }
}

bool pages_is_overtaken(struct page_table *t, uint64_t ino, uint64_t arrived_ns, uint64_t *size)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = pages_find_entry(t, ino);
    *size = f ? MAX(f->stale_size, f->size.excess) : 0;
    return f && arrived_ns < f->stale_until_ns;
}

void pages_on_invalidation(struct page_table *t, uint64_t ino, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find_entry(t, ino);
    if (f)
        f->void_until_ns = now_ns + PAGES_APPLY_NS;
}

bool pages_is_invalidated(struct page_table *t, uint64_t ino, uint64_t arrived_ns)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = pages_find_entry(t, ino);
    return f && arrived_ns < f->void_until_ns;
}

bool pages_are_outdated(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, attr->ino);
    return f && is_outdated(f, attr, t->epoch);
}

bool pages_depend_on_reply(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, attr->ino);
    return f && (is_outdated(f, attr, t->epoch) ||
                 (f->is_cached && kernel_size_may_be_above(&f->size, attr)));
}

bool pages_need_notification(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, attr->ino);
    return f && (is_outdated(f, attr, t->epoch) || may_keep(t, f, attr));
}

bool pages_are_truncated(struct page_table *t, const struct fs_attr *attr)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, attr->ino);
    return f && kernel_size_is_above(&f->size, attr);
}

/* ---- the kernel's size ---- */

bool pages_must_raise(struct page_table *t, const struct fs_attr *attr, uint64_t epoch,
                      bool is_discarded)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = pages_find(t, attr->ino);
    if (!f || !(is_open(f) || f->writers > 0) || !kernel_size_may_be_below(&f->size, attr, epoch))
        return false;
    if (is_discarded || f->pages.is_dropping ||
        (f->size.doubt != DOUBT_NONE && f->last_drop == DROP_BY_SWEEP))
        return true;
    /* The mode is 0 until the first reply after a takeover. */
    return !old_pages_lack(&f->pages, attr) && (f->mode == 0 || !has_new_permissions(f, attr));
}

void pages_begin_raise(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find_entry(t, ino);
    if (f)
        f->raises++;
}

void pages_end_raise(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find_entry(t, ino);
    if (f && f->raises > 0) /* the entry may be new */
        f->raises--;
}

bool pages_is_raising(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = pages_find_entry(t, ino);
    return f && f->raises > 0;
}

uint64_t pages_least_size(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = pages_find_entry(t, ino);
    return f ? f->size.least : 0;
}

void pages_on_raised(struct page_table *t, const struct fs_attr *attr, uint64_t epoch)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, attr->ino);
    if (f)
        kernel_size_on_raised(&f->size, attr, epoch);
}

bool pages_must_extend(struct page_table *t, const struct fs_attr *attr, uint64_t epoch)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, attr->ino);
    return f && kernel_size_is_below(&f->size, attr, epoch);
}

void pages_on_extended(struct page_table *t, uint64_t ino, uint64_t size)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, ino);
    if (f)
        kernel_size_on_extended(&f->size, size);
}

uint64_t pages_take_reported_size(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find_entry(t, ino);
    return f ? kernel_size_take_owed(&f->size) : 0;
}

/* ---- locks ---- */

bool pages_need_refresh(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct file *f = pages_find(t, ino);
    return f && (f->unseen_change != 0 || (t->changing & changing_bit(ino)));
}

uint64_t pages_begin_refresh(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find(t, ino);
    if (!f)
        return 0;
    kernel_size_end_assumption(&f->size);
    return f->unseen_change;
}

bool pages_doubt_size(struct page_table *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find_entry(t, ino);
    bool may_fall = f && kernel_size_may_fall(&f->size);
    if (may_fall)
        kernel_size_limit(&f->size, 0);
    return may_fall;
}

void pages_end_refresh(struct page_table *t, uint64_t ino, uint64_t change)
{
    LOCK_UNTIL_RETURN(t);
    struct file *f = pages_find_entry(t, ino);
    if (f && f->unseen_change == change)
        f->unseen_change = 0;
}
