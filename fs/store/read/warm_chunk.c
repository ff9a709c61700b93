#include "fs/store/read/warm_chunk.h"

#include <sys/param.h>

#include "fs/store/chunk_internal.h"
#include "fs/store/lmdb/guard.h"
#include "fs/store/records/chunk_checksum.h"
#include "fs/store/records/map.h"
#include "fs/store/records/overlay.h"
#include "fs/store/records/prefetch.h"

constexpr size_t SMALL_READ_MAX = CHUNK_SIZE / 2;

/* Some of the pieces of a chunk's body. */
struct pieces {
    const struct store *base; /* has the map */
    const struct iovec *all;
    size_t first, end;
};

static MDB_val piece_at(struct pieces p, size_t index)
{
    return record_val(p.all[index].iov_base, p.all[index].iov_len);
}

static bool are_usable(struct pieces p)
{
    if (!map_is_in_memory(p.base, p.all + p.first, p.end - p.first))
        return false;
    for (size_t i = p.first; i < p.end; i++)
        if (!map_is_header_sound(p.base, piece_at(p, i)))
            return false;
    return true;
}

/* ---- labels ---- */

/* The label of the first piece; the others follow it. The slot is left out, because the chunks that
 * share a body differ in it. */
static uint32_t first_label(const struct record *r)
{
    size_t tail_size = r->size - CHUNK_HEAD_SIZE - r->body.size;
    return (uint32_t)XXH3_64bits_withSeed(r->bytes + CHUNK_HEAD_SIZE, tail_size,
                                          record_key_read_u64(r->bytes));
}

static bool have_labels(struct pieces p, uint32_t label)
{
    const struct checksums *c = guard_checksums(p.base->env);
    for (size_t i = p.first; i < p.end; i++)
        if (!c || !map_has_pages(p.base, piece_at(p, i)) ||
            !checksums_match_label(c, map_page_of(p.base, p.all[i].iov_base), p.all[i].iov_base,
                                   label + (uint32_t)i))
            return false;
    return true;
}

static void give_labels(struct pieces p, uint32_t label)
{
    struct checksums *c = guard_checksums(p.base->env);
    for (size_t i = p.first; c && i < p.end; i++)
        if (map_has_pages(p.base, piece_at(p, i)))
            checksums_set_label(c, map_page_of(p.base, p.all[i].iov_base), p.all[i].iov_base,
                                label + (uint32_t)i);
}

/* ---- reading ---- */

/* The last piece stands for the tail, which every label covers. */
static struct pieces pieces_of(struct pieces whole, struct byte_range range)
{
    whole.first = MIN(range.from / BODY_PIECE_SIZE, whole.end - 1);
    whole.end = MIN(body_piece_count(range.end), whole.end);
    return whole;
}

static bool read_body(const struct store *base, MDB_txn *txn, const struct record *r,
                      struct byte_range range, struct chunk_view *view)
{
    struct pieces whole = {base, view->parts, 0, body_piece_count(r->body.size)};
    size_t tail_size = r->size - CHUNK_HEAD_SIZE - r->body.size;
    if (body_find(base, txn, r->body, view->parts, nullptr))
        return false;
    view->count = (int)whole.end;
    if (tail_size > 0)
        view->parts[view->count++] =
            (struct iovec){(void *)(r->bytes + CHUNK_HEAD_SIZE), tail_size};

    bool is_small = range.end - range.from <= SMALL_READ_MAX;
    struct pieces wanted = pieces_of(whole, range);
    if (is_small && are_usable(wanted) && have_labels(wanted, first_label(r)))
        return true;
    if (!are_usable(whole) || !chunk_checksum_is(r->bytes, chunk_view_hash(view)))
        return false;
    if (is_small)
        give_labels(whole, first_label(r));
    return true;
}

/* A chunk without a body is short, or in the write buffer, or was stored by an early release. */
static bool read_value(const struct store *base, const struct record *r, struct chunk_view *view)
{
    view->parts[view->count++] =
        (struct iovec){(void *)(r->bytes + CHUNK_HEAD_SIZE), r->size - CHUNK_HEAD_SIZE};
    return map_is_in_memory(base, view->parts, 1) &&
           chunk_checksum_is(r->bytes, chunk_view_hash(view));
}

bool warm_chunk_read(const struct store *s, MDB_txn *txn, struct chunk_position at,
                     struct byte_range range, struct chunk_view *view)
{
    struct stored stored, data;
    if (chunk_find(s, txn, at.data, at.index, &stored))
        return false;
    view->loss = CHUNK_NOT_LOST;
    view->size = stored.live;
    view->count = 0;
    if (stored.live == 0)
        return true;
    if (chunk_find_data(s, txn, &stored, &data) || data.record.is_stub)
        return false;
    MDB_txn *base_txn = txn;
    const struct store *base = overlay_base(s, &base_txn);
    if (data.record.body.number ? !read_body(base, base_txn, &data.record, range, view)
                                : !read_value(base, &data.record, view))
        return false;
    struct chunk_position saved = record_key_read_position(record_val(stored.key, CHUNK_KEY_SIZE));
    if (saved.data == SAVED_CHUNKS_ID) /* as in chunk_read() */
        prefetch_on_warm_read(s, txn, saved.data, saved.index, saved.index);
    return true;
}
