#include "fs/store/chunk.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/level.h"
#include "fs/store/cache/cache_writes.h"
#include "fs/store/chunk_internal.h"
#include "fs/store/chunk_rewrite.h"
#include "fs/store/records/chunk_checksum.h"
#include "fs/store/records/chunk_stub.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/overlay.h"
#include "fs/store/records/prefetch.h"
#include "fs/store/records/record.h"
#include "fs/store/shared_chunks.h"
#include "fs/store/space.h"
#include "fs/store/stale.h"
#include "fs/store/versions.h"

#define BLOCK_BYTES 4096u /* what st_blocks is rounded to */

struct chunk_scratch *chunk_scratch_new(void)
{
    return calloc(1, sizeof(struct chunk_scratch));
}

void chunk_scratch_free(struct chunk_scratch *scratch)
{
    if (!scratch)
        return;
    free(scratch->imported);
    free(scratch->rewrites);
    free(scratch);
}

int chunk_scratch_load(struct store *s)
{
    MDB_val key;
    int rc = record_last_key(s, DB_CHUNKS, &key);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    if (key.mv_size != CHUNK_KEY_SIZE)
        return -EBADMSG;
    memcpy(s->scratch->key_max, key.mv_data, CHUNK_KEY_SIZE);
    return 0;
}

static void chunk_key(uint8_t key[CHUNK_KEY_SIZE], uint64_t data, uint64_t index)
{
    record_key_u64(key, data);
    record_key_u64(key + 8, index);
}

XXH128_hash_t chunk_view_hash(const struct chunk_view *view)
{
    if (view->count == 1)
        return XXH3_128bits(view->parts[0].iov_base, view->parts[0].iov_len);
    XXH3_state_t state;
    XXH3_INITSTATE(&state);
    XXH3_128bits_reset(&state);
    for (int i = 0; i < view->count; i++)
        XXH3_128bits_update(&state, view->parts[i].iov_base, view->parts[i].iov_len);
    return XXH3_128bits_digest(&state);
}

static bool has_chunk_size(size_t value_size)
{
    return value_size > CHUNK_HEAD_SIZE && value_size <= CHUNK_HEAD_SIZE + CHUNK_SIZE;
}

/* Sets the fields that follow from stored->record, except `live`. */
static int decode(struct stored *stored)
{
    const struct record *r = &stored->record;
    if (chunk_reference_decode(r->bytes, r->size, &stored->reference))
        stored->size = stored->reference.size;
    else if (has_chunk_size(r->size) || chunk_is_stub(r->bytes, r->size))
        stored->size = chunk_data_size(r->bytes, r->size);
    else
        return -EBADMSG;
    return 0;
}

static uint64_t price_of(const struct stored *stored)
{
    return stored->reference.number ? SPACE_REFERENCE : space_of_chunk(stored->size);
}

/* @s may be a view of a snapshot, or the write buffer. */
static bool has_stubs(const struct store *s)
{
    MDB_txn *unused;
    return overlay_base(s, &unused)->is_light;
}

/* A read needs the lost chunk @key. */
static enum chunk_loss want(const struct store *s, MDB_val key)
{
    return lost_set_want(damage_lost_chunks(s), record_key_read_position(key), clock_now_ns())
               ? CHUNK_AWAITS_REPAIR
               : CHUNK_HAS_NO_COPY;
}

/* The write buffer must not, because its changes are read before any repair could see them. The
 * change then becomes synchronous. */
static bool may_store_lost(const struct store *s)
{
    return s->membership.level >= LEVEL_LOST_CHUNKS && !s->over;
}

static MDB_val key_of(const struct stored *stored)
{
    return record_val(stored->key, CHUNK_KEY_SIZE);
}

/* NULL: it is not stored. */
static const struct record *record_of(const struct stored *stored)
{
    return stored->size ? &stored->record : NULL;
}

bool chunk_has_sound_data(MDB_val value)
{
    const uint8_t *bytes = value.mv_data;
    return has_chunk_size(value.mv_size) &&
           chunk_has_checksum(bytes + CHUNK_HEAD_SIZE, value.mv_size - CHUNK_HEAD_SIZE, bytes);
}

bool chunk_is_sound(const struct store *s, MDB_val value)
{
    const uint8_t *bytes = value.mv_data;
    struct chunk_reference ref;
    if (chunk_reference_decode(bytes, value.mv_size, &ref))
        return true;
    return s->is_light ? chunk_is_stub(bytes, value.mv_size) : chunk_has_sound_data(value);
}

static bool could_be_lost(const struct store *s, MDB_val value)
{
    return !s->is_light &&
           (has_chunk_size(value.mv_size) || chunk_is_stub(value.mv_data, value.mv_size));
}

bool chunk_is_lost(const struct store *s, MDB_val value)
{
    return could_be_lost(s, value) && !chunk_has_sound_data(value);
}

int chunk_verify(const struct store *s, MDB_val key, MDB_val value)
{
    if (chunk_is_sound(s, value))
        return 0;
    return could_be_lost(s, value) ? damage_note_data(s, key) : damage_note(s, DB_CHUNKS, key);
}

static uint64_t blocks_of(size_t size)
{
    return (size + BLOCK_BYTES - 1) / BLOCK_BYTES * (BLOCK_BYTES / 512);
}

int chunk_count_blocks(struct store *s, const struct stored *old, size_t size, uint64_t price,
                       uint64_t *blocks)
{
    uint64_t was = blocks_of(old->size), is = blocks_of(size);
    ASSERT(*blocks + is >= was);
    *blocks = *blocks + is - was;
    s->meta.bytes = s->meta.bytes + (is - was) * 512;
    space_add(&s->meta, price);
    space_subtract(&s->meta, price_of(old));
    return shared_chunk_drop_reference(s, old->reference, OWNER_LIVE);
}

int chunk_find(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t index,
               struct stored *stored)
{
    *stored = (struct stored){.name = {data, index, 0}};
    chunk_key(stored->key, data, index);
    int rc = s->past ? past_locate_chunk(s->past, txn, stored->key) : 0;
    if (rc == 0)
        rc = record_peek(s, txn, DB_CHUNKS, key_of(stored), &stored->record);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    if (decode(stored))
        return -EBADMSG;
    stored->name.slot = stored->record.slot;
    bool is_stale;
    rc = stale_covers(s, txn, data, index, stored->record.slot, &is_stale);
    stored->live = rc || is_stale ? 0 : stored->size;
    return rc;
}

int chunk_find_data(const struct store *s, MDB_txn *txn, const struct stored *stored,
                    struct stored *data)
{
    *data = *stored;
    int rc = stored->reference.number
                 ? chunk_reference_follow(s, txn, stored->reference, data->key, &data->record)
                 : 0;
    return rc == 0 && data->record.is_stub && has_stubs(s) ? -EREMOTE : rc;
}

/* The live bytes, if they are those that were written. @is_read: a caller may wait for a repair. */
static int view_of(const struct store *s, MDB_txn *txn, const struct stored *stored, bool is_read,
                   struct chunk_view *view)
{
    view->size = 0;
    view->count = 0;
    view->loss = CHUNK_NOT_LOST;
    if (stored->live == 0)
        return 0;
    struct stored data;
    int rc = chunk_find_data(s, txn, stored, &data);
    if (rc)
        return rc;
    stored = &data;
    int count = stored->record.is_stub
                    ? -EBADMSG
                    : record_parts(s, txn, &stored->record, DB_CHUNKS, key_of(stored), view->parts);
    if (count >= 0) {
        view->count = count;
        view->size = stored->live;
        if (chunk_checksum_is(stored->record.bytes, chunk_view_hash(view)))
            return 0;
    } else if (count != -EBADMSG) {
        return count;
    }
    view->loss = is_read ? want(s, key_of(stored)) : CHUNK_AWAITS_REPAIR;
    return is_read ? -EBADMSG : damage_note_data(s, key_of(stored));
}

int chunk_read(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t index,
               struct chunk_view *view)
{
    struct stored stored;
    view->loss = CHUNK_NOT_LOST;
    int rc = chunk_find(s, txn, data, index, &stored);
    if (rc)
        return rc;
    if (stored.live && record_key_read_u64(stored.key) == SAVED_CHUNKS_ID) {
        uint64_t number = record_key_read_u64(stored.key + 8); /* the caller could not know it */
        prefetch_read(s, txn, SAVED_CHUNKS_ID, number, number);
    }
    return view_of(s, txn, &stored, true, view);
}

void chunk_view_copy(const struct chunk_view *view, size_t size, uint8_t *to)
{
    ASSERT(size <= view->size);
    for (const struct iovec *part = view->parts; size > 0; part++) {
        size_t count = part->iov_len < size ? part->iov_len : size;
        memcpy(to, part->iov_base, count);
        to += count;
        size -= count;
    }
}

int chunk_read_for_copy(const struct store *s, struct chunk_source source, uint8_t to[CHUNK_SIZE],
                        size_t *size)
{
    cache_writes_without_bytes(s->cache_writes);
    if (s->is_light)
        return chunk_size(source.store, s->txn, source.data, source.index, size);
    struct chunk_view view;
    int rc = chunk_read(source.store, s->txn, source.data, source.index, &view);
    if (view.loss && may_store_lost(s)) {
        rc = chunk_size(source.store, s->txn, source.data, source.index, size);
        return rc ? rc : 1;
    }
    if (rc)
        return rc;
    *size = view.size;
    chunk_view_copy(&view, view.size, to);
    return 0;
}

/* As chunk_load(). Sets *@is_lost if an error concerns only the data. */
static int load(const struct store *s, MDB_txn *txn, const struct stored *stored, uint8_t *to,
                bool *is_lost)
{
    MDB_txn *base_txn = txn;
    struct chunk_cache *cache = overlay_base(s, &base_txn)->cache;
    if (cache && stored->live > 0 && stored->name.slot < NO_SLOT)
        return chunk_cache_get(cache, stored->name, stored->live, to) ? 0 : -EREMOTE;
    struct chunk_view view;
    int rc = view_of(s, txn, stored, false, &view);
    if (rc == 0)
        chunk_view_copy(&view, view.size, to);
    *is_lost = view.loss != CHUNK_NOT_LOST;
    return rc;
}

int chunk_load(const struct store *s, MDB_txn *txn, const struct stored *stored, uint8_t *to)
{
    bool is_lost;
    return load(s, txn, stored, to, &is_lost);
}

int chunk_read_first(const struct store *s, MDB_txn *txn, uint64_t data, const uint8_t **bytes,
                     size_t *size)
{
    uint8_t key[CHUNK_KEY_SIZE];
    chunk_key(key, data, 0);
    MDB_val value;
    *size = 0;
    int rc = s->past ? past_locate_chunk(s->past, txn, key) : 0;
    if (rc == 0)
        rc = record_get(s, txn, DB_CHUNKS, record_val(key, sizeof key), &value);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    struct chunk_reference ref;
    if (chunk_reference_decode(value.mv_data, value.mv_size, &ref)) {
        struct record shared;
        rc = chunk_reference_follow(s, txn, ref, key, &shared);
        if (rc == 0)
            rc = record_get(s, txn, DB_CHUNKS, record_val(key, sizeof key), &value);
        if (rc)
            return rc;
    }
    if (chunk_is_stub(value.mv_data, value.mv_size) && has_stubs(s))
        return -EREMOTE;
    if (!chunk_has_sound_data(value))
        return want(s, record_val(key, sizeof key)) == CHUNK_HAS_NO_COPY ? -EIO : -EBADMSG;
    *bytes = (const uint8_t *)value.mv_data + CHUNK_HEAD_SIZE;
    *size = value.mv_size - CHUNK_HEAD_SIZE;
    return 0;
}

int chunk_size(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t index, size_t *size)
{
    struct stored stored;
    int rc = chunk_find(s, txn, data, index, &stored);
    *size = stored.live;
    return rc;
}

/* @found is empty for a hole. If it is a stub, @hash means nothing. */
static int find_hash(const struct store *s, MDB_txn *txn, struct chunk_position at,
                     struct stored *found, uint8_t hash[CHUNK_HASH_SIZE])
{
    struct stored stored;
    int rc = chunk_find(s, txn, at.data, at.index, &stored);
    *found = (struct stored){};
    memset(hash, 0, CHUNK_HASH_SIZE);
    if (stored.live == 0)
        return rc;
    rc = chunk_find_data(s, txn, &stored, found);
    if (rc == 0)
        memcpy(hash, found->record.bytes, CHUNK_HASH_SIZE);
    return rc;
}

int chunk_hash(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t index, size_t *size,
               uint8_t hash[CHUNK_HASH_SIZE])
{
    struct stored found;
    int rc = find_hash(s, txn, (struct chunk_position){data, index}, &found, hash);
    *size = found.live;
    return rc == 0 && found.record.is_stub ? damage_note_data(s, key_of(&found)) : rc;
}

int chunk_identity(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t index, size_t *size,
                   uint8_t hash[CHUNK_HASH_SIZE])
{
    static_assert(sizeof(struct term) == CHUNK_HASH_SIZE, "a record's hash can stand in");
    struct stored found;
    int rc = find_hash(s, txn, (struct chunk_position){data, index}, &found, hash);
    *size = found.live;
    if (rc == 0 && found.record.is_stub)
        memcpy(hash, &found.record.term, CHUNK_HASH_SIZE);
    return rc;
}

/* @key and @value are of a chunk of @data. 1: here it is; 0: it is stale; -ENOENT; -errno. */
static int next_step(const struct store *s, MDB_txn *txn, uint64_t data, MDB_val key,
                     const struct record *value, uint64_t *index)
{
    if (record_key_read_u64(key.mv_data) != data)
        return -ENOENT;
    *index = record_key_read_u64((const uint8_t *)key.mv_data + 8);
    bool is_stale;
    int rc = stale_covers(s, txn, data, *index, value->slot, &is_stale);
    return rc ? rc : !is_stale;
}

int chunk_next(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t *index, size_t *size)
{
    uint8_t bytes[CHUNK_KEY_SIZE];
    chunk_key(bytes, data, *index);
    MDB_val key = record_val(bytes, sizeof bytes);
    struct record value;
    struct record_cursor cursor;
    int rc = record_cursor_open(s, txn, DB_CHUNKS, &cursor);
    if (rc)
        return rc;
    rc = record_cursor_peek(s, &cursor, DB_CHUNKS, &key, &value, MDB_SET_RANGE);
    while (rc == 0) {
        rc = next_step(s, txn, data, key, &value, index);
        if (rc == 0)
            rc = record_cursor_peek(s, &cursor, DB_CHUNKS, &key, &value, MDB_NEXT);
    }
    record_cursor_close(&cursor);
    if (rc < 0)
        return rc;
    struct stored found = {.record = value};
    rc = decode(&found);
    *size = found.size;
    return rc;
}

/* The bytes that @e gives the chunk, or NULL if some are lost. @is_lost: those of @e are. */
static int compose(struct store *s, const struct edit *e, bool is_lost, const struct stored *stored,
                   const uint8_t **bytes)
{
    *bytes = is_lost ? chunk_rewrite(s, stored, e, true) : e->bytes;
    if (is_lost)
        return 0;
    if (e->bytes && e->count == e->size)
        return 0;
    uint8_t *to = s->scratch->bytes;
    size_t kept = edit_kept_size(e, stored->live);
    if (kept > 0) { /* verified, or what is damaged would get a hash that fits it */
        int rc = load(s, s->txn, stored, to, &is_lost);
        if (is_lost && may_store_lost(s)) {
            *bytes = chunk_rewrite(s, stored, e, false);
            return 0;
        }
        if (s->over && rc == -EREMOTE) {
            s->over->missing_index = stored->name.index;
            s->over->missing_slot = stored->name.slot;
        }
        if (rc)
            return rc;
    }
    edit_apply(e, kept, to);
    *bytes = to;
    return 0;
}

bool chunk_note_key(struct store *s, const struct stored *stored)
{
    bool is_last = memcmp(stored->key, s->scratch->key_max, CHUNK_KEY_SIZE) > 0;
    if (is_last)
        memcpy(s->scratch->key_max, stored->key, CHUNK_KEY_SIZE);
    return is_last;
}

static int edit_store(struct store *s, const struct edit *e, const uint8_t *bytes,
                      const struct stored *stored)
{
    int rc = versions_before_put(s, DB_CHUNKS, key_of(stored));
    if (rc)
        return rc;
    uint8_t head[CHUNK_HEAD_SIZE];
    chunk_checksum(bytes, e->size, head);
    record_key_u64(head + CHUNK_HASH_SIZE, s->meta.applied);
    struct record_value value = {
        .prefix = head, .rest = record_val(bytes, e->size), .is_last = chunk_note_key(s, stored)};
    value.changed = stored->live ? (struct byte_range){e->from, e->from + e->count}
                                 : (struct byte_range){0, e->size};
    return record_store(s, DB_CHUNKS, key_of(stored), record_of(stored), &value);
}

static int edit_stub(struct store *s, const struct edit *e, const struct stored *stored)
{
    uint8_t stub[CHUNK_STUB_SIZE];
    chunk_stub_encode(e->size, s->meta.applied, stub);
    struct record_value value = {
        .prefix = stub, .rest = record_val(stub, 0), .is_last = chunk_note_key(s, stored)};
    int rc = versions_before_put(s, DB_CHUNKS, key_of(stored));
    return rc ? rc : record_store(s, DB_CHUNKS, key_of(stored), record_of(stored), &value);
}

static int edit_remove(struct store *s, const struct stored *stored)
{
    int rc = versions_before_remove(s, DB_CHUNKS, key_of(stored));
    return rc ? rc : record_remove_at(s, DB_CHUNKS, NULL, key_of(stored), &stored->record);
}

static int edit_data(struct store *s, const struct edit *e, bool is_lost,
                     const struct stored *stored)
{
    const uint8_t *bytes = NULL;
    int rc = s->is_light ? 0 : compose(s, e, is_lost, stored, &bytes);
    if (rc)
        return rc;
    return bytes ? edit_store(s, e, bytes, stored) : edit_stub(s, e, stored);
}

/* Where @e leaves no bytes, some were there. */
static int edit_chunk(struct store *s, const struct edit *e, bool is_lost,
                      const struct stored *stored, uint64_t *blocks)
{
    ASSERT(e->size <= CHUNK_SIZE && e->from + e->count <= e->size);
    cache_writes_on_edit(s->cache_writes, stored->name, stored->live, e);
    int rc = e->size == 0 ? edit_remove(s, stored) : edit_data(s, e, is_lost, stored);
    return rc ? rc : chunk_count_blocks(s, stored, e->size, space_of_chunk(e->size), blocks);
}

int chunk_put_reference(struct store *s, const struct stored *old, struct chunk_reference ref,
                        uint64_t *blocks)
{
    uint8_t bytes[CHUNK_REFERENCE_SIZE];
    chunk_reference_encode(ref, s->meta.applied, bytes);
    struct record_value value = {
        .prefix = bytes, .rest = record_val(bytes, 0), .is_last = chunk_note_key(s, old)};
    int rc = versions_before_put(s, DB_CHUNKS, key_of(old));
    if (rc == 0)
        rc = shared_chunk_add_reference(s, ref, OWNER_LIVE);
    if (rc == 0)
        rc = record_store(s, DB_CHUNKS, key_of(old), record_of(old), &value);
    return rc ? rc : chunk_count_blocks(s, old, ref.size, SPACE_REFERENCE, blocks);
}

int chunk_add_replacement(struct store *s, const struct stored *old, uint64_t *freed,
                          uint64_t *taken)
{
    uint64_t version = 0, references = 0;
    int rc = versions_add_growth(s, DB_CHUNKS, key_of(old), &version);
    if (rc == 0 && old->reference.number && version == 0)
        rc = chunk_reference_count(s, s->txn, old->reference.number, 1, &references);
    *freed += price_of(old) + (references == 1 ? space_of_chunk(old->size) : 0);
    *taken += version;
    return rc;
}

/* The size of a chunk that held @old, once its bytes from @start on are @count others. */
static size_t size_written(const struct stored *old, uint64_t start, uint64_t count)
{
    return start + count > old->live ? start + count : old->live;
}

int chunk_growth(struct store *s, uint64_t data, uint64_t offset, uint64_t size, uint64_t *growth)
{
    uint64_t before = 0, after = 0;
    while (size > 0) {
        uint64_t index = offset / CHUNK_SIZE, start = offset % CHUNK_SIZE;
        uint64_t count = CHUNK_SIZE - start < size ? CHUNK_SIZE - start : size;
        struct stored old;
        int rc = chunk_find(s, s->txn, data, index, &old);
        if (rc)
            return rc;
        after += space_of_chunk(size_written(&old, start, count));
        rc = chunk_add_replacement(s, &old, &before, &after);
        if (rc)
            return rc;
        offset += count;
        size -= count;
    }
    *growth = after > before ? after - before : 0;
    return 0;
}

static int write_range(struct store *s, uint64_t data, uint64_t offset, struct masked_data from,
                       bool is_lost, uint64_t size, uint64_t *blocks)
{
    if (size > 0)
        prefetch_chunks(s, s->txn, data, offset / CHUNK_SIZE, (offset + size - 1) / CHUNK_SIZE);
    while (size > 0) {
        uint64_t index = offset / CHUNK_SIZE, start = offset % CHUNK_SIZE;
        uint64_t count = CHUNK_SIZE - start < size ? CHUNK_SIZE - start : size;
        struct stored old;
        int rc = chunk_find(s, s->txn, data, index, &old);
        if (rc)
            return rc;
        struct edit e = {.size = size_written(&old, start, count), .from = start, .count = count};
        if (from.data && from.mask)
            e.masked = from;
        else if (from.data)
            e.bytes = from.data + from.offset;
        rc = edit_chunk(s, &e, is_lost, &old, blocks);
        if (rc)
            return rc;
        offset += count;
        size -= count;
        from.offset += count;
    }
    return 0;
}

int chunk_write(struct store *s, uint64_t data, uint64_t offset, const void *bytes, uint64_t size,
                uint64_t *blocks)
{
    return chunk_write_masked(s, data, offset, (struct masked_data){.data = bytes}, size, blocks);
}

int chunk_write_masked(struct store *s, uint64_t data, uint64_t offset, struct masked_data from,
                       uint64_t size, uint64_t *blocks)
{
    return write_range(s, data, offset, from, false, size, blocks);
}

int chunk_write_lost(struct store *s, uint64_t data, uint64_t offset, uint64_t size,
                     uint64_t *blocks)
{
    ASSERT(may_store_lost(s));
    return write_range(s, data, offset, (struct masked_data){}, true, size, blocks);
}

/* The part of one chunk that a hole covers. */
struct hole_edge {
    uint64_t index, from, end;
};

/* Finds the first and the last chunk of a hole that is not empty. Returns how many differ. */
static int edges_of(uint64_t offset, uint64_t end, struct hole_edge edges[2])
{
    edges[0] = (struct hole_edge){offset / CHUNK_SIZE, offset % CHUNK_SIZE, CHUNK_SIZE};
    edges[1] = (struct hole_edge){(end - 1) / CHUNK_SIZE, 0, (end - 1) % CHUNK_SIZE + 1};
    if (edges[0].index != edges[1].index)
        return 2;
    edges[0].end = edges[1].end;
    return 1;
}

/* For a chunk with bytes after edge.from. What is stored never ends in punched bytes. */
static struct edit punched(const struct stored *old, struct hole_edge edge)
{
    if (edge.end < old->live)
        return (struct edit){.size = old->live, .from = edge.from, .count = edge.end - edge.from};
    return (struct edit){.size = edge.from};
}

int chunk_punch_growth(struct store *s, uint64_t data, uint64_t offset, uint64_t end,
                       uint64_t *growth)
{
    struct hole_edge edges[2];
    uint64_t before = 0, after = 0;
    for (int i = 0, count = offset < end ? edges_of(offset, end, edges) : 0; i < count; i++) {
        struct stored old;
        int rc = chunk_find(s, s->txn, data, edges[i].index, &old);
        if (rc == 0 && old.live > edges[i].from) {
            after += space_of_chunk(punched(&old, edges[i]).size);
            rc = chunk_add_replacement(s, &old, &before, &after);
        }
        if (rc)
            return rc;
    }
    *growth = after > before ? after - before : 0;
    return 0;
}

static int punch_edge(struct store *s, uint64_t data, struct hole_edge edge, uint64_t *blocks)
{
    struct stored old;
    prefetch_chunks(s, s->txn, data, edge.index, edge.index);
    int rc = chunk_find(s, s->txn, data, edge.index, &old);
    if (rc || old.live <= edge.from)
        return rc;
    struct edit e = punched(&old, edge);
    return edit_chunk(s, &e, false, &old, blocks);
}

int chunk_punch(struct store *s, uint64_t data, uint64_t offset, uint64_t end,
                struct chunk_range *left, uint64_t *blocks)
{
    *left = (struct chunk_range){1, 0};
    if (offset >= end)
        return 0;
    struct hole_edge edges[2];
    int rc = 0, count = edges_of(offset, end, edges);
    for (int i = 0; rc == 0 && i < count; i++)
        rc = punch_edge(s, data, edges[i], blocks);
    if (rc || edges[1].index - edges[0].index < 2)
        return rc;
    *left = (struct chunk_range){edges[0].index + 1, edges[1].index - 1};
    struct chunk_removal all = {.written_before = UINT64_MAX, .unused_since = s->meta.applied};
    return chunk_remove(s, data, left, all, blocks);
}

/* Remove the chunk at @cursor, if @removal includes it. */
static int remove_at(struct store *s, struct record_cursor *cursor, const uint8_t *key,
                     const struct record *value, struct chunk_removal removal, uint64_t *blocks)
{
    struct stored old = {.record = *value};
    if (decode(&old))
        return -EBADMSG;
    if (value->slot >= removal.written_before)
        return 0;
    old.name =
        (struct chunk_name){record_key_read_u64(key), record_key_read_u64(key + 8), value->slot};
    cache_writes_on_removal(s->cache_writes, old.name);
    int rc = versions_before_free(s, record_val(key, CHUNK_KEY_SIZE), removal.unused_since);
    if (rc == 0) /* may delete a shared chunk, so the cursor must still be at a record */
        rc = chunk_count_blocks(s, &old, 0, 0, blocks);
    if (rc == 0)
        rc = record_remove_at(s, DB_CHUNKS, cursor, record_val(key, CHUNK_KEY_SIZE), value);
    return rc;
}

int chunk_remove(struct store *s, uint64_t data, struct chunk_range *range,
                 struct chunk_removal removal, uint64_t *blocks)
{
    /* Twice as many, so that the disk reads those of the next slot meanwhile. */
    prefetch_removal(s, s->txn, data, range->first, range->last, 2 * s->deletions_left);
    struct record_cursor cursor;
    int rc = record_cursor_open(s, s->txn, DB_CHUNKS, &cursor);
    if (rc)
        return rc;
    uint8_t start[CHUNK_KEY_SIZE];
    chunk_key(start, data, range->first);
    MDB_val key = record_val(start, sizeof start);
    struct record value;
    rc = record_cursor_peek(s, &cursor, DB_CHUNKS, &key, &value, MDB_SET_RANGE);
    while (rc == 0) {
        uint8_t copy[CHUNK_KEY_SIZE];
        memcpy(copy, key.mv_data, sizeof copy);
        uint64_t index = record_key_read_u64(copy + 8);
        bool is_beyond = record_key_read_u64(copy) != data || index > range->last;
        if (is_beyond) {
            rc = -ENOENT;
            break;
        }
        range->first = index;
        if (s->deletions_left == 0)
            break;
        s->deletions_left--;
        rc = remove_at(s, &cursor, copy, &value, removal, blocks);
        if (rc == 0)
            rc = record_cursor_peek(s, &cursor, DB_CHUNKS, &key, &value, MDB_NEXT);
    }
    record_cursor_close(&cursor);
    if (rc == -ENOENT) {
        *range = (struct chunk_range){1, 0};
        return 0;
    }
    return rc;
}
