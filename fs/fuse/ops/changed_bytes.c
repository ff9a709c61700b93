#include "fs/fuse/ops/changed_bytes.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/level.h"
#include "fs/fuse/dropper.h"
#include "fs/fuse/file_data.h"
#include "fs/fuse/tables/page_bases.h"
#include "fs/write_mask.h"

/* This also bounds the time for which the truncation of a large file delays the store thread. */
constexpr size_t BASES_SIZE_MAX = 64 * MIB;
/* A change may cause no drop, for example if its file is closed first. */
constexpr uint64_t DROP_WAIT_NS = 500 * NS_PER_MS;
constexpr uint64_t WRITEBACK_POLL_NS = 20'000;
constexpr uint64_t FOLIO_MAX = WRITE_SIZE_MAX; /* the kernel writes a folio back in one request */

static_assert(CHUNK_SIZE % BASE_BLOCK == 0);

static bool is_enabled(const struct frontend *f)
{
    return store_level(f->config.store) >= LEVEL_MASKED_WRITES;
}

/* A crash has taken changes from the store that the pages may have. */
static bool is_store_behind(const struct frontend *f)
{
    const struct takeover_fallback *kept = f->config.kept_fallback;
    return f->config.resumes && kept && store_applied(f->config.store) < kept->min_slot;
}

/* ---- the store ---- */

/* Returns false if the view cannot be opened, or if it may lack changes that the pages have. The
 * write buffer does not show late changes. */
static bool open_view(const struct frontend *f, struct look *view)
{
    bool may_have_late = calls_are_unconfirmed(f, calls_last_returned(f));
    if (is_store_behind(f) || look_init(view, f->config.store, f->config.layer) < 0)
        return false;
    bool is_open = look_begin(view) == 0;
    if (is_open && (!may_have_late || view->both != view->store))
        return true;
    if (is_open)
        look_end(view);
    look_deinit(view);
    return false;
}

static void close_view(struct look *view)
{
    look_end(view);
    look_deinit(view);
}

/* Pages have zeros beyond the end of the file. */
static bool read_stored(const struct look *view, struct base_range range, uint8_t *bytes)
{
    size_t size = range.to - range.from;
    int64_t count = file_data_copy(view->both, range.ino, range.from, size, bytes);
    if (count >= 0)
        memset(bytes + count, 0, size - (size_t)count);
    return count >= 0;
}

/* The part of @range that begins at @from, and ends within the same chunk. */
static struct base_range piece_at(struct base_range range, uint64_t from)
{
    return (struct base_range){range.ino, from, MIN(range.to, roundup(from + 1, CHUNK_SIZE))};
}

/* ---- changes of other hosts ---- */

/* The kernel has no page beyond the folio with the end of the file. */
static void save_bases(struct frontend *f, const struct look *view, struct base_range range)
{
    struct fs_attr attr;
    if (store_getattr(view->both, range.ino, &attr) < 0)
        return;
    range.from -= range.from % BASE_BLOCK;
    range.to = roundup(MIN(range.to, roundup(attr.size, FOLIO_MAX)), BASE_BLOCK);
    for (uint64_t at = range.from; at < range.to;) {
        const struct base_range piece = piece_at(range, at);
        uint8_t bytes[CHUNK_SIZE];
        if (read_stored(view, piece, bytes) && !page_bases_add(f->caches.bases, piece, bytes))
            return;
        at = piece.to;
        if (at - range.from >= BASES_SIZE_MAX) /* unreadable chunks take no room */
            return;
    }
}

static void delay_direct_reads(struct frontend *f, struct base_range range, uint64_t slot)
{
    struct overlap *o = malloc(sizeof *o);
    ASSERT(o); /* without it, a store that follows such a read could be lost */
    *o = (struct overlap){
        .kind = OVERLAP_FOREIGN, .ino = range.ino, .from = range.from, .to = range.to};
    overlaps_add_foreign(&f->caches.overlaps, o);
    page_bases_attach(f->caches.bases, o, slot);
}

/* The change is recorded before the check for pages, so a later fill adds its own bases. */
void changed_bytes_before_change(struct frontend *f, const struct fs_change *change)
{
    if (!is_enabled(f) || !open_files_may_map(f->open_files, change->ino))
        return;
    const struct base_range range = {change->ino, change->offset, change->offset + change->size};
    page_bases_on_change(f->caches.bases, range, change->slot, clock_now_ns());
    if (!pages_may_be_dirty(f->caches.pages, change->ino))
        return;
    delay_direct_reads(f, range, change->slot);
    struct look view;
    if (!open_view(f, &view))
        return;
    save_bases(f, &view, range);
    close_view(&view);
}

static void end_changes(struct frontend *f, uint64_t ino, uint64_t slot)
{
    for (struct overlap *o = page_bases_on_drop(f->caches.bases, ino, slot), *next; o; o = next) {
        next = o->next_ready;
        resume_overlaps(overlaps_remove(&f->caches.overlaps, o));
        free(o);
    }
}

/* Older kernels write back a copy of a page, for which a drop does not wait. */
static void await_comparisons(struct frontend *f, uint64_t ino)
{
    f->caches.dropper.await_queue(f);
    while (overlaps_have_uncompared(&f->caches.overlaps, ino) && !f->stopping)
        dropper_sleep(WRITEBACK_POLL_NS);
}

static void after_drop(struct frontend *f, uint64_t ino, uint64_t slot)
{
    if (!page_bases_have(f->caches.bases, ino))
        return;
    if (f->kernel.copies_writeback && open_files_may_map(f->open_files, ino))
        await_comparisons(f, ino);
    end_changes(f, ino, slot);
}

bool changed_bytes_init(struct frontend *f)
{
    f->caches.overlaps.holds_writebacks = is_enabled(f) && is_store_behind(f);
    f->caches.dropper.after_round = after_drop;
    f->caches.bases = page_bases_new(BASES_SIZE_MAX, store_is_light(f->config.store));
    return f->caches.bases != nullptr;
}

void changed_bytes_tick(struct frontend *f, uint64_t now_ns)
{
    /* A current store is still behind if the cluster has lost slots. */
    if (f->caches.overlaps.holds_writebacks &&
        (!is_store_behind(f) || f->caches.dropper.is_current))
        resume_overlaps(overlaps_release_writebacks(&f->caches.overlaps));
    size_t count;
    uint64_t slot = store_applied(f->config.store);
    struct base_file *files =
        page_bases_list(f->caches.bases, now_ns - MIN(now_ns, DROP_WAIT_NS), &count);
    for (const struct base_file *file = files; file && file < files + count; file++) {
        if (file->is_overdue && pages_may_be_dirty(f->caches.pages, file->ino))
            write_back_file(f, file->ino, after_drop, slot);
        else if (file->is_overdue)
            end_changes(f, file->ino, slot);
        if (!open_files_may_map(f->open_files, file->ino))
            page_bases_on_unmapped(f->caches.bases, file->ino);
    }
    free(files);
}

/* ---- this host's pages ---- */

void changed_bytes_on_fill(struct frontend *f, const struct read_op *op, const struct iovec *pieces,
                           int count)
{
    bool wants_spares = store_is_light(f->config.store) && is_enabled(f) &&
                        open_files_may_map(f->open_files, op->ino);
    if (op->node || !(wants_spares || page_bases_have(f->caches.bases, op->ino)))
        return;
    ASSERT(op->offset % BASE_BLOCK == 0);
    const struct base_range range = {op->ino, op->offset,
                                     op->offset + roundup(op->size, BASE_BLOCK)};
    uint8_t *bytes = calloc(1, range.to - range.from), *end = bytes;
    for (int i = 0; bytes && i < count; i++)
        end = mempcpy(end, pieces[i].iov_base, pieces[i].iov_len);
    if (bytes)
        page_bases_on_fill(f->caches.bases, range, bytes);
    else
        page_bases_forget(f->caches.bases, range);
    free(bytes);
}

bool changed_bytes_need_copy(struct frontend *f, uint64_t ino)
{
    return is_enabled(f) && open_files_may_map(f->open_files, ino);
}

/* Gives the bytes of @pages an unknown base, from which they all differ. */
static void invert(const uint8_t *pages, size_t size, uint8_t *base)
{
    for (size_t i = 0; i < size; i++)
        base[i] = (uint8_t)~pages[i];
}

static void read_by_chunks(const struct look *view, struct base_range range, const uint8_t *pages,
                           uint8_t *base)
{
    for (uint64_t at = range.from; at < range.to;) {
        const struct base_range piece = piece_at(range, at);
        if (!read_stored(view, piece, base + (at - range.from)))
            invert(pages + (at - range.from), piece.to - at, base + (at - range.from));
        at = piece.to;
    }
}

/* The table is read last, because it gets the bases of a change before the store loses them. */
static void read_bases(struct frontend *f, struct base_range range, const uint8_t *pages,
                       uint8_t *base)
{
    struct look view;
    if (!open_view(f, &view)) {
        invert(pages, range.to - range.from, base);
    } else {
        if (!read_stored(&view, range, base))
            read_by_chunks(&view, range, pages, base);
        close_view(&view);
    }
    page_bases_read(f->caches.bases, range, base);
}

/* The overlap keeps the original command, whose data becomes the base of the pages. */
static void mask_command(struct call *c)
{
    struct overlap *o = &c->overlap;
    struct fs_command write;
    o->command = request_bytes_take(&c->request);
    int rc = fs_command_decode(o->command, c->request.size, &write);
    write.flags |= FS_WRITE_MASKED;
    write.data = nullptr;
    if (rc == 0)
        rc = request_encode(&c->request, &write);
    if (rc == 0)
        rc = fs_command_decode(c->request.bytes, c->request.size, &write);
    ASSERT(rc == 0); /* the whole pages could undo another host's write */
    uint8_t *bytes = c->request.bytes;
    uint8_t *data = bytes + ((const uint8_t *)write.data - bytes);
    read_bases(c->frontend, (struct base_range){o->ino, o->from, o->to}, o->bytes, data);
    write_mask_encode(o->bytes, data, write.data_size, bytes + (write.mask - bytes));
}

void changed_bytes_mask(struct call *c)
{
    if (is_enabled(c->frontend))
        mask_command(c);
    c->overlap.is_compared = true;
}

void changed_bytes_on_applied(const struct call *c, const struct fs_outcome *outcome)
{
    struct page_bases *t = c->frontend->caches.bases;
    const struct overlap *o = &c->overlap;
    const enum change_pages pages = c->u.change.pages;
    bool is_write = pages == CHANGE_WRITES_DIRECT || pages == CHANGE_WRITES_CACHED ||
                    pages == CHANGE_WRITES_BACK;
    if (!(is_write || o->kind == OVERLAP_ZEROING) || !page_bases_have(t, c->u.change.ino))
        return;
    if (!is_write) {
        page_bases_on_write(t, (struct base_range){o->ino, o->from, o->to}, nullptr);
        return;
    }
    /* An append can move. The pages then have a cached one at its old place, and the writebacks
     * receive a direct one at its new place. */
    uint64_t from = pages == CHANGE_WRITES_DIRECT ? outcome->offset : c->u.change.offset;
    const struct base_range range = {c->u.change.ino, from, from + c->u.change.size};
    if (pages == CHANGE_WRITES_BACK ? o->command : o->bytes)
        page_bases_on_write(t, range, o->bytes);
    else
        page_bases_forget(t, range);
}
