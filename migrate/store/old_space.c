#include "migrate/store/old_space.h"

#include <string.h>

#include "fs/store/chunk_internal.h"
#include "fs/store/records/prefetch.h"
#include "fs/store/sharing/restore_reserve.h"
#include "fs/store/space.h"
#include "fs/store/versions.h"
#include "migrate/old_rules.h"

static MDB_val key_of(const struct stored *stored)
{
    return record_val(stored->key, CHUNK_KEY_SIZE);
}

/* Stores a chunk from before the local tables again, with a body. Its value and its hash stay. */
static int give_body(struct store *s, const struct stored *stored)
{
    int rc = chunk_load(s, s->txn, stored, s->scratch->bytes);
    if (rc)
        return rc;
    uint8_t head[CHUNK_HEAD_SIZE];
    memcpy(head, stored->record.bytes, sizeof head);
    struct record_value value = {.prefix = head,
                                 .rest = record_val(s->scratch->bytes, stored->live)};
    return record_store(s, DB_CHUNKS, key_of(stored), &stored->record, &value);
}

int old_space_share(struct store *s, struct chunk_source source, uint64_t data, uint64_t index,
                    size_t size, uint64_t *blocks)
{
    if (s->is_light || !record_needs_body(s, DB_CHUNKS, CHUNK_HEAD_SIZE + size))
        return 0;
    struct stored from, old;
    int rc = chunk_find(source.store, s->txn, source.data, source.index, &from);
    if (rc == 0)
        rc = chunk_find(s, s->txn, data, index, &old);
    if (rc || from.live != size || old.live > size)
        return rc;
    /* Each step can move both chunks: a snapshot's chunk can be the very one that is replaced. */
    rc = versions_before_put(s, DB_CHUNKS, key_of(&old));
    if (rc == 0)
        rc = chunk_find(source.store, s->txn, source.data, source.index, &from);
    if (rc == 0 && !from.record.body.number) {
        prefetch_read(s, s->txn, source.data, source.index, source.index);
        rc = give_body(s, &from);
        if (rc == 0)
            rc = chunk_find(source.store, s->txn, source.data, source.index, &from);
    }
    if (rc)
        return rc;
    uint8_t head[CHUNK_HEAD_SIZE];
    memcpy(head, from.record.bytes, CHUNK_HASH_SIZE);
    record_key_u64(head + CHUNK_HASH_SIZE, s->meta.applied);
    (void)chunk_note_key(s, &old);
    rc = record_share(s, key_of(&old), old.size ? &old.record : nullptr, head, &from.record);
    if (rc == 0)
        rc = chunk_count_blocks(s, &old, size, space_of_chunk(size), blocks);
    return rc ? rc : 1;
}

int old_space_convert(struct store *s)
{
    return old_rule_applies(s->membership.level, OLD_UNSHARED_SPACE) ? 0 : restore_reserve_begin(s);
}
