#include "fs/store/sharing/chunk_clone.h"

#include <string.h>

#include "base/assert.h"
#include "fs/store/chunk_internal.h"
#include "fs/store/records/prefetch.h"
#include "fs/store/shared_chunks.h"
#include "fs/store/space.h"
#include "fs/store/versions.h"

enum method { CLONE_IMPOSSIBLE, CLONE_NOTHING, CLONE_HOLE, CLONE_BYTES, CLONE_REFERENCE };

struct pair {
    struct stored from, to;
};

bool chunk_is_worth_sharing(size_t size)
{
    return space_of_chunk(size) > SPACE_FIRST_CLONE;
}

static int find_pair(struct store *s, const struct chunk_clone *c, struct pair *p)
{
    ASSERT(!s->over);
    int rc = chunk_find(c->source.store, s->txn, c->source.data, c->source.index, &p->from);
    return rc ? rc : chunk_find(s, s->txn, c->data, c->index, &p->to);
}

static enum method method_for(const struct pair *p, size_t size)
{
    const struct stored *from = &p->from, *to = &p->to;
    if (from->live > size || to->live > size)
        return CLONE_IMPOSSIBLE;
    if (from->live == 0)
        return to->live ? CLONE_HOLE : CLONE_NOTHING;
    bool is_same = memcmp(from->key, to->key, CHUNK_KEY_SIZE) == 0 ||
                   (from->reference.number && from->reference.number == to->reference.number);
    if (is_same && to->live)
        return CLONE_NOTHING;
    return chunk_is_worth_sharing(from->live) ? CLONE_REFERENCE : CLONE_BYTES;
}

int chunk_clone_growth(struct store *s, const struct chunk_clone *c, uint64_t *growth)
{
    struct pair p;
    *growth = 0;
    int rc = find_pair(s, c, &p);
    if (rc)
        return rc;
    enum method method = method_for(&p, c->size);
    if (method == CLONE_IMPOSSIBLE || method == CLONE_NOTHING)
        return method == CLONE_NOTHING;
    uint64_t freed = 0, taken = space_of_chunk(p.from.live);
    if (method == CLONE_REFERENCE)
        taken = p.from.reference.number ? SPACE_REFERENCE : SPACE_FIRST_CLONE;
    rc = chunk_add_replacement(s, &p.to, &freed, &taken);
    *growth = taken > freed ? taken - freed : 0;
    return rc ? rc : 1;
}

/* Moves the data of a live chunk to a new shared chunk. The reference keeps the chunk's slot, so
 * every snapshot reads the same as before and needs no version. */
static int share_live(struct store *s, const struct stored *chunk, struct chunk_reference *ref)
{
    MDB_val key = record_val(chunk->key, CHUNK_KEY_SIZE);
    uint8_t value[CHUNK_REFERENCE_SIZE];
    *ref = (struct chunk_reference){SHARED_FROM_LIVE | versions_take_chunk_number(s), chunk->size};
    chunk_reference_encode(*ref, chunk->record.slot, value);
    int rc = versions_copy_chunk(s, key, &chunk->record, ref->number);
    if (rc == 0)
        rc = record_put(s, DB_CHUNKS, key, record_val(value, sizeof value));
    if (rc)
        return rc;
    space_subtract(&s->meta, space_of_chunk(chunk->size));
    space_add(&s->meta, SPACE_REFERENCE);
    return shared_chunk_add_reference(s, *ref, OWNER_LIVE);
}

static int share_source(struct store *s, struct chunk_source source, const struct stored *from,
                        struct chunk_reference *ref)
{
    if (record_key_read_u64(from->key) != SAVED_CHUNKS_ID) {
        if (!from->record.body.number)
            prefetch_read(s, s->txn, source.data, source.index, source.index);
        return share_live(s, from, ref);
    }
    uint8_t key[CHUNK_KEY_SIZE];
    record_key_u64(key, source.data);
    record_key_u64(key + 8, source.index);
    return versions_share_chunk(s, record_val(key, sizeof key), source.store->past->watermark->slot,
                                ref);
}

static int clone_reference(struct store *s, const struct chunk_clone *c, struct pair *p,
                           uint64_t *blocks)
{
    struct chunk_reference ref = p->from.reference;
    int rc = ref.number ? 0 : share_source(s, c->source, &p->from, &ref);
    /* A snapshot's chunk can be the very record that is stale in the target. */
    if (rc == 0 && p->to.size)
        rc = chunk_find(s, s->txn, c->data, c->index, &p->to);
    return rc ? rc : chunk_put_reference(s, &p->to, ref, blocks);
}

/* Removes the target's data from byte @start on. */
static int cut_target(struct store *s, const struct chunk_clone *c, size_t start, uint64_t *blocks)
{
    struct chunk_range left;
    uint64_t offset = c->index * CHUNK_SIZE;
    return chunk_punch(s, c->data, offset + start, offset + c->size, &left, blocks);
}

static int clone_bytes(struct store *s, const struct chunk_clone *c, uint64_t *blocks)
{
    uint8_t bytes[CHUNK_SIZE];
    size_t size;
    int lost = chunk_read_for_copy(s, c->source, bytes, &size);
    int rc = lost < 0 ? lost : cut_target(s, c, size, blocks);
    if (rc)
        return rc;
    return lost ? chunk_write_lost(s, c->data, c->index * CHUNK_SIZE, size, blocks)
                : chunk_write(s, c->data, c->index * CHUNK_SIZE, bytes, size, blocks);
}

int chunk_clone(struct store *s, const struct chunk_clone *c, uint64_t *blocks)
{
    struct pair p;
    int rc = find_pair(s, c, &p);
    if (rc)
        return rc;
    enum method method = method_for(&p, c->size);
    if (method == CLONE_HOLE)
        rc = cut_target(s, c, 0, blocks);
    else if (method == CLONE_BYTES)
        rc = clone_bytes(s, c, blocks);
    else if (method == CLONE_REFERENCE)
        rc = clone_reference(s, c, &p, blocks);
    return rc ? rc : method != CLONE_IMPOSSIBLE;
}
