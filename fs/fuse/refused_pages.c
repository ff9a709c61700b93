#include "fs/fuse/refused_pages.h"

#include <unistd.h>

#include "base/log.h"
#include "fs/fuse/frontend_reply.h"

void refused_pages_add(struct frontend *f, uint64_t ino, uint64_t offset, uint64_t size, int error,
                       bool is_fenced)
{
    const struct page_loss loss = {.from = offset,
                                   .to = offset + size,
                                   .last_handle = atomic_load(f->handles),
                                   .is_fenced = is_fenced};
    /* After the end of a mount, the table may belong to the next one. */
    if (!atomic_load(&f->stopping) && lost_pages_add(&f->lost_pages, ino, loss))
        log_event(LOG_WARN, "event=writeback_refused ino=%lu error=%d", ino, error);
}

static bool may_have_modified(const struct page_loss *loss, uint64_t handle)
{
    return handle_is_writable(handle) && HANDLE_NUMBER(handle) <= loss->last_handle;
}

bool refused_pages_fail_read(struct frontend *f, uint64_t ino, uint64_t handle, bool is_direct,
                             uint64_t offset, uint64_t size)
{
    struct page_loss loss;
    if (!lost_pages_find(&f->lost_pages, ino, &loss) || offset >= loss.to ||
        offset + size <= loss.from)
        return false;
    return may_have_modified(&loss, handle) || !(is_direct || loss.is_fenced);
}

bool refused_pages_block_cache(struct frontend *f, uint64_t ino)
{
    struct page_loss loss;
    return lost_pages_find(&f->lost_pages, ino, &loss) && !loss.is_fenced;
}

/* A later program knows only the stored version of the page in which the file now ends. SQLite
 * begins to rebuild its index by truncating it to 3 bytes. */
void refused_pages_on_truncate(struct frontend *f, uint64_t ino, uint64_t handle, uint64_t size)
{
    struct page_loss loss;
    if (!lost_pages_find(&f->lost_pages, ino, &loss))
        return;
    bool is_later = HANDLE_NUMBER(handle) > loss.last_handle;
    uint64_t rest = is_later ? size % (uint64_t)sysconf(_SC_PAGESIZE) : 0;
    lost_pages_forget_from(&f->lost_pages, ino, size - rest);
}

void refused_pages_on_release(struct frontend *f, uint64_t ino)
{
    struct page_loss loss;
    if (lost_pages_find(&f->lost_pages, ino, &loss) && !open_files_may_map(f->open_files, ino))
        lost_pages_forget(&f->lost_pages, ino);
}
