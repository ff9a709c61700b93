#include "fs/store/records/chunk_reference.h"

#include <errno.h>

#include "fs/store/records/chunk_stub.h"
#include "fs/store/records/counter.h"
#include "fs/store/records/damage.h"

void chunk_reference_encode(struct chunk_reference ref, uint64_t slot,
                            uint8_t value[CHUNK_REFERENCE_SIZE])
{
    record_key_u64(value, ref.number);
    record_key_u64(value + 8, ref.size);
    record_key_u64(value + CHUNK_HASH_SIZE, slot);
}

bool chunk_reference_decode(const uint8_t *value, size_t size, struct chunk_reference *ref)
{
    *ref = (struct chunk_reference){0, 0};
    if (size != CHUNK_REFERENCE_SIZE)
        return false;
    struct chunk_reference found = {record_key_read_u64(value), record_key_read_u64(value + 8)};
    if (found.number == 0 || found.size == 0 || found.size > CHUNK_SIZE)
        return false;
    *ref = found;
    return true;
}

int chunk_reference_follow(const struct store *s, MDB_txn *txn, struct chunk_reference ref,
                           uint8_t key[CHUNK_KEY_SIZE], struct record *shared)
{
    MDB_val at = past_saved_chunk_key(key, ref.number);
    int rc = record_peek(s->past ? s->past->live : s, txn, DB_CHUNKS, at, shared);
    if (rc == -ENOENT || (rc == 0 && chunk_data_size(shared->bytes, shared->size) != ref.size)) {
        damage_note_text(s, "a reference to shared file data");
        return -EBADMSG;
    }
    return rc;
}

MDB_val chunk_owner_key(uint8_t key[CHUNK_OWNER_KEY_SIZE], uint64_t number, uint64_t owner)
{
    key[0] = HISTORY_OWNER;
    record_key_u64(key + 1, number);
    record_key_u64(key + 1 + 8, ~owner);
    return record_val(key, CHUNK_OWNER_KEY_SIZE);
}

int chunk_owner_decode(MDB_val key, MDB_val value, struct chunk_owner *o)
{
    const uint8_t *bytes = key.mv_data;
    if (bytes[0] != HISTORY_OWNER)
        return -ENOENT;
    if (key.mv_size != CHUNK_OWNER_KEY_SIZE || value.mv_size != COUNTER_SIZE)
        return -EBADMSG;
    o->number = record_key_read_u64(bytes + 1);
    o->owner = ~record_key_read_u64(bytes + 1 + 8);
    o->references = record_key_read_u64(value.mv_data);
    return o->owner == OWNER_NONE || o->references == 0 ? -EBADMSG : 0;
}

int chunk_owner_seek(const struct store *s, MDB_txn *txn, struct chunk_owner *o)
{
    uint8_t bytes[CHUNK_OWNER_KEY_SIZE];
    MDB_val key = chunk_owner_key(bytes, o->number, o->owner);
    struct record r;
    int rc = record_seek(s, txn, DB_HISTORY, &key, &r);
    return rc ? rc : chunk_owner_decode(key, record_val(r.bytes, r.size), o);
}

int chunk_reference_count(const struct store *s, MDB_txn *txn, uint64_t number, uint64_t limit,
                          uint64_t *count)
{
    struct chunk_owner o = {.number = number, .owner = OWNER_LIVE};
    for (*count = 0; *count <= limit; o.owner--) {
        int rc = chunk_owner_seek(s, txn, &o);
        if (rc || o.number != number)
            return rc == -ENOENT ? 0 : rc;
        *count += o.references;
    }
    return 0;
}
