#include "fs/store/maintenance/repair.h"

#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "fs/store/chunk.h"
#include "fs/store/reader.h"
#include "fs/store/records/chunk_stub.h"
#include "fs/store/records/record.h"

/* The value is sound, also the file data, which the record's check does not cover. */
static bool is_whole(const struct store *s, enum db db, MDB_val value)
{
    return db != DB_CHUNKS || chunk_is_sound(s, value);
}

int64_t store_record(struct store_reader *r, const struct damaged *record, void *value, size_t room)
{
    ASSERT(r->is_open);
    if (r->s->is_light)
        return -EREMOTE;
    if (record->db >= DB_COUNT)
        return -ENOENT;
    MDB_val key = record_val(record->key, record->key_size), found;
    int rc = record_get(r->s, r->txn, record->db, key, &found);
    if (rc == 0 && record->db == DB_CHUNKS)
        rc = chunk_verify(r->s, key, found);
    if (rc)
        return rc;
    if (found.mv_size > room)
        return -EFBIG;
    memcpy(value, found.mv_data, found.mv_size);
    return (int64_t)found.mv_size;
}

/* The slot and the size identify the version of a chunk, as they do in a light member's cache. */
static int fill_stub(struct store *s, MDB_val key, MDB_val stub, MDB_val value)
{
    bool is_same = chunk_has_sound_data(value) &&
                   record_slot(DB_CHUNKS, value.mv_data) == record_slot(DB_CHUNKS, stub.mv_data) &&
                   value.mv_size - CHUNK_HEAD_SIZE == chunk_data_size(stub.mv_data, stub.mv_size);
    return is_same ? record_put(s, DB_CHUNKS, key, value) : -ESTALE;
}

/* In the open batch. 1: nothing to do. */
static int mend(struct store *s, const struct damaged *record, MDB_val value)
{
    MDB_val key = record_val(record->key, record->key_size), found;
    int rc = record_get(s, s->txn, record->db, key, &found);
    if (rc == -ENOENT || (rc == 0 && is_whole(s, record->db, found)))
        return 1; /* a later slot removed it, or wrote all of it anew */
    if (rc && rc != -EBADMSG)
        return rc;
    if (record->db == DB_META && meta_is_key(key.mv_data, key.mv_size))
        return 0; /* it can differ between hosts, and every commit writes it from memory */
    if (rc == 0 && chunk_is_stub(found.mv_data, found.mv_size))
        return fill_stub(s, key, found, value);
    uint8_t stub[CHUNK_STUB_SIZE];
    if (s->is_light && record->db == DB_CHUNKS && chunk_has_sound_data(value))
        value = chunk_stub_encode(value.mv_size - CHUNK_HEAD_SIZE,
                                  record_slot(DB_CHUNKS, value.mv_data), stub);
    if (!is_whole(s, record->db, value))
        return -ESTALE;
    return record_mend(s, record->db, key, value);
}

int store_repair(struct store *s, const struct damaged *record, const void *value, size_t size)
{
    int rc = store_begin(s);
    if (rc)
        return rc;
    rc = mend(s, record, record_val(value, size));
    if (rc == 0)
        rc = store_commit(s);
    else
        store_abort(s);
    if (rc < 0)
        return rc;
    damage_mend(s, record);
    return 0;
}
