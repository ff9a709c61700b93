#include "fs/fuse/refused_pages.h"

#include <unistd.h>

#include "base/log.h"
#include "fs/fuse/frontend_reply.h"

/* A refusal can arrive just before the news that its lock was revoked. */
static bool find_loss(struct frontend *f, uint64_t ino, struct page_loss *loss)
{
    if (!lost_pages_find(&f->lost_pages, ino, loss))
        return false;
    bool has_ended = loss->needs_lock && !locked_has_valid(f->locked, ino);
    if (has_ended)
        lost_pages_forget(&f->lost_pages, ino);
    return !has_ended;
}

/* A fence discards the stores of a program that has a successor, and the successor must be able to
 * read the pages. But the programs of a host that still holds a lock on the file have none. The
 * writeback does not show which of them has modified the pages. */
uint64_t refused_pages_add(struct frontend *f, struct refused_writeback refused)
{
    if (refused.is_fenced && !locked_has_valid(f->locked, refused.ino))
        return 0;
    if (locked_is_retired(f->locked, refused.ino, refused.handle)) /* no program uses its pages */
        return 0;
    if (atomic_load(&f->stopping)) /* the table may belong to the next mount */
        return 0;
    const struct page_loss loss = {.from = refused.offset,
                                   .to = refused.offset + refused.size,
                                   .last_handle = atomic_load(f->handles),
                                   .needs_lock = refused.is_fenced};
    if (!refused_pages_exist(f, refused.ino))
        log_event(LOG_WARN, "event=writeback_refused ino=%lu error=%d", refused.ino, refused.error);
    return lost_pages_add(&f->lost_pages, refused.ino, loss);
}

bool refused_pages_fail_read(struct frontend *f, uint64_t ino, uint64_t handle, bool is_direct,
                             uint64_t offset, uint64_t size)
{
    struct page_loss loss;
    if (!find_loss(f, ino, &loss) || offset >= loss.to || offset + size <= loss.from)
        return false;
    return !is_direct || (handle_is_writable(handle) && HANDLE_NUMBER(handle) <= loss.last_handle);
}

bool refused_pages_exist(struct frontend *f, uint64_t ino)
{
    struct page_loss loss;
    return find_loss(f, ino, &loss);
}

/* A later program knows only the stored version of the page in which the file now ends. SQLite
 * begins to rebuild its index by truncating it to 3 bytes. */
void refused_pages_on_truncate(struct frontend *f, uint64_t ino, uint64_t handle, uint64_t size)
{
    struct page_loss loss;
    if (!find_loss(f, ino, &loss))
        return;
    bool is_later = HANDLE_NUMBER(handle) > loss.last_handle;
    uint64_t rest = is_later ? size % (uint64_t)sysconf(_SC_PAGESIZE) : 0;
    lost_pages_forget_from(&f->lost_pages, ino, size - rest);
}

void refused_pages_on_release(struct frontend *f, uint64_t ino)
{
    if (refused_pages_exist(f, ino) && !open_files_may_map(f->open_files, ino))
        lost_pages_forget(&f->lost_pages, ino);
}
