#include "fs/store/read/light_query.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "fs/store/cache/cache_writes.h"
#include "fs/store/chunk_internal.h"
#include "fs/store/inode.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "fs/store/records/overlay.h"
#include "fs/store/records/prefetch.h"

/* One reader's read-ahead takes at most this part of the cache, so that the chunks of several
 * readers stay until they are read. */
enum { AHEAD_SHARE = 16 };

int store_open_cache(struct store *s, uint64_t node, uint64_t size, struct chunk_cache **cache)
{
    int rc = chunk_cache_open(s->state_dir, size, &s->cache);
    if (rc)
        return rc;
    *cache = s->cache;
    s->cache_writes = cache_writes_new(s->cache, node);
    return s->cache_writes ? 0 : -ENOMEM;
}

uint64_t store_cache_used(const struct store *s)
{
    return s->cache ? chunk_cache_totals(s->cache).entries * CHUNK_SIZE : 0;
}

static const struct store *base_of(const struct store_reader *r)
{
    MDB_txn *txn = r->txn;
    return overlay_base(r->s, &txn);
}

bool store_has_cache(const struct store_reader *r)
{
    return base_of(r)->cache != NULL;
}

static int get_inode_with_data(struct store_reader *r, uint64_t ino, struct inode *inode)
{
    int rc = inode_read(r->s, r->txn, ino, inode);
    if (rc)
        return rc == -ENOENT ? -ESTALE : rc;
    if (inode_is_dir(inode))
        return -EISDIR;
    return inode_is_file(inode) || S_ISLNK(inode->attr.mode) ? 0 : -EINVAL;
}

bool store_begins_with(struct store_reader *r, uint64_t ino, const void *prefix, size_t size)
{
    struct inode inode;
    struct stored stored;
    uint8_t chunk[CHUNK_SIZE];
    if (get_inode_with_data(r, ino, &inode) < 0 || inode.attr.size < size)
        return false;
    struct chunk_cache *cache = base_of(r)->cache;
    if (!cache && inode.attr.size > FORMAT_PAGE_SIZE)
        prefetch_chunks(r->s, r->txn, inode.data, 0, 0);
    if (chunk_find(r->s, r->txn, inode.data, 0, &stored) < 0 || stored.live < size)
        return false;
    if (cache && stored.name.slot < NO_SLOT && !chunk_cache_has(cache, stored.name))
        return false; /* the read that follows counts the miss */
    return chunk_load(r->s, r->txn, &stored, chunk) == 0 && memcmp(chunk, prefix, size) == 0;
}

/* ---- on a light member ---- */

/* Chunks must be added in ascending order. */
static void add_chunk(struct chunk_span *span, struct chunk_name name)
{
    if (span->count == 0)
        span->first = name.index;
    span->count = name.index - span->first + 1;
    if (span->slot < name.slot)
        span->slot = name.slot;
}

/* Copies the bytes from @offset to @end to @to, or adds the chunks that it lacks to @missing. */
static int copy_range(struct store_reader *r, uint64_t data, uint64_t offset, uint64_t end,
                      uint8_t *to, struct chunk_span *missing)
{
    uint8_t edge[CHUNK_SIZE];
    while (offset < end) {
        size_t start = offset % CHUNK_SIZE;
        size_t count = CHUNK_SIZE - start < end - offset ? CHUNK_SIZE - start : end - offset;
        uint8_t *chunk = count == CHUNK_SIZE ? to : edge;
        struct stored stored;
        int rc = chunk_find(r->s, r->txn, data, offset / CHUNK_SIZE, &stored);
        if (rc == 0 && stored.live > start)
            rc = chunk_load(r->s, r->txn, &stored, chunk);
        if (rc == -EREMOTE)
            add_chunk(missing, stored.name);
        else if (rc)
            return rc;
        if (stored.live < start + count)
            memset(chunk + stored.live, 0, start + count - stored.live);
        if (rc == 0 && chunk == edge)
            memcpy(to, edge + start, count);
        to += count;
        offset += count;
    }
    return missing->count > 0 ? -EREMOTE : 0;
}

/* The chunks from @first to @last are being read. */
static void plan_ahead(struct store_reader *r, const struct inode *inode, uint64_t first,
                       uint64_t last, struct chunk_span *ahead)
{
    const struct store *base = base_of(r);
    uint64_t final = (inode->attr.size - 1) / CHUNK_SIZE;
    if (last == final)
        return;
    uint64_t limit = chunk_cache_capacity(base->cache) / AHEAD_SHARE;
    uint64_t window = prefetch_window(base->prefetch, inode->data, first, last, limit);
    for (uint64_t index = last + 1; index <= last + window && index <= final; index++) {
        struct stored stored;
        if (chunk_find(r->s, r->txn, inode->data, index, &stored) < 0)
            return;
        if (stored.live > 0 && stored.name.slot < NO_SLOT &&
            !chunk_cache_has(base->cache, stored.name))
            add_chunk(ahead, stored.name);
    }
}

/* Returns -EREMOTE, or a different error if the slot cannot be read. */
static int describe_whole(struct store_reader *r, uint64_t offset, size_t size,
                          struct chunk_span *whole)
{
    struct meta meta;
    MDB_txn *txn = r->txn;
    const struct store *base = overlay_base(r->s, &txn);
    int rc = store_meta_read(base, txn, &meta);
    if (rc)
        return rc;
    whole->first = offset / CHUNK_SIZE;
    whole->count = (offset + size - 1) / CHUNK_SIZE - whole->first + 1;
    whole->slot = meta.applied;
    return -EREMOTE;
}

int store_read_cached(struct store_reader *r, uint64_t ino, uint64_t offset, size_t size,
                      struct cached_read *out)
{
    ASSERT(r->is_open && size <= WRITE_SIZE_MAX);
    uint64_t snapshot = r->s->past ? r->s->past->watermark->slot : 0;
    const struct chunk_span empty = {.snapshot = snapshot, .ino = ino, .slot = snapshot};
    *out = (struct cached_read){.spans = {empty, empty, empty}};
    struct inode inode;
    int rc = get_inode_with_data(r, ino, &inode);
    if (rc)
        return rc;
    out->attr = inode.attr;
    out->attr.slot = inode.slot;
    if (size == 0 || offset >= inode.attr.size)
        return 0;
    uint64_t end = size < inode.attr.size - offset ? offset + size : inode.attr.size;
    uint8_t *bytes = malloc(end - offset);
    if (!bytes)
        return -ENOMEM;
    rc = copy_range(r, inode.data, offset, end, bytes, &out->spans.missing);
    plan_ahead(r, &inode, offset / CHUNK_SIZE, (end - 1) / CHUNK_SIZE, &out->spans.ahead);
    if (rc) {
        free(bytes);
        return rc == -EREMOTE ? describe_whole(r, offset, size, &out->spans.whole) : rc;
    }
    out->bytes = bytes;
    out->size = end - offset;
    return 0;
}

/* ---- on a full member ---- */

static int read_labelled(struct store_reader *r, uint64_t data, uint64_t index,
                         struct chunk_label *label, uint8_t *to)
{
    struct stored stored;
    struct chunk_view view;
    size_t size;
    int rc = chunk_read(r->s, r->txn, data, index, &view);
    if (rc == 0)
        rc = chunk_find(r->s, r->txn, data, index, &stored);
    if (rc == 0)
        rc = chunk_hash(r->s, r->txn, data, index, &size, label->hash);
    if (rc) /* each full member may lack a different chunk of the span until its repair */
        return view.loss == CHUNK_AWAITS_REPAIR ? -EAGAIN : rc;
    label->slot = stored.name.slot;
    label->size = (uint32_t)view.size;
    chunk_view_copy(&view, view.size, to);
    return 0;
}

int store_read_span(struct store_reader *r, const struct chunk_span *span,
                    struct chunk_reply *reply)
{
    ASSERT(span->count > 0 && span->count <= FETCH_CHUNKS_MAX);
    reply->applied = store_read_slot(r);
    if (reply->applied < span->slot)
        return -EAGAIN;
    struct tree_snapshot snapshot;
    struct tree_snapshot_view view;
    int rc = span->snapshot ? store_snapshot_by_slot(r, span->snapshot, &snapshot) : 0;
    if (rc)
        return rc == -ENOENT ? -ESTALE : rc;
    if (span->snapshot)
        r = store_snapshot_view(r, &snapshot, &view);
    struct inode inode;
    rc = get_inode_with_data(r, span->ino, &inode);
    if (rc)
        return rc;
    reply->data = inode.data;
    reply->file_size = inode.attr.size;
    prefetch_chunks(r->s, r->txn, inode.data, span->first, span->first + span->count - 1);
    for (uint64_t i = 0; rc == 0 && i < span->count; i++)
        rc = read_labelled(r, inode.data, span->first + i, &reply->labels[i],
                           reply->bytes + i * CHUNK_SIZE);
    return rc;
}
