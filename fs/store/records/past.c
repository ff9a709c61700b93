#include "fs/store/records/past.h"

#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/record_internal.h"

enum { ID_SIZE = 8 };

bool past_has_versions(enum db db)
{
    return db == DB_INODES || db == DB_DIRENTS || db == DB_COOKIES || db == DB_CHUNKS ||
           db == DB_XATTRS || db == DB_STALE;
}

static void append(struct history_key *k, const void *bytes, size_t size)
{
    ASSERT(size <= sizeof k->bytes - k->size);
    if (size)
        memcpy(k->bytes + k->size, bytes, size);
    k->size += size;
}

static void append_byte(struct history_key *k, uint8_t byte)
{
    append(k, &byte, 1);
}

static void append_slot(struct history_key *k, uint64_t slot)
{
    uint8_t bytes[8];
    record_key_u64(bytes, slot);
    append(k, bytes, sizeof bytes);
}

/* Sorts before all versions of @key. */
static MDB_val version_prefix(struct history_key *k, enum db db, MDB_val key)
{
    k->size = 0;
    append_byte(k, HISTORY_VERSION);
    append_byte(k, (uint8_t)db);
    append(k, key.mv_data, key.mv_size);
    return history_val(k);
}

MDB_val past_version_key(struct history_key *k, enum db db, MDB_val key, uint64_t slot)
{
    (void)version_prefix(k, db, key);
    append_byte(k, 0);
    append_slot(k, slot);
    return history_val(k);
}

MDB_val past_index_key(struct history_key *k, enum db db, MDB_val key, uint64_t slot)
{
    k->size = 0;
    append_byte(k, HISTORY_INDEX);
    append_slot(k, slot);
    append_byte(k, (uint8_t)db);
    append(k, key.mv_data, key.mv_size);
    return history_val(k);
}

MDB_val past_saved_chunk_key(uint8_t key[CHUNK_KEY_SIZE], uint64_t number)
{
    record_key_u64(key, SAVED_CHUNKS_ID);
    record_key_u64(key + ID_SIZE, number);
    return record_val(key, CHUNK_KEY_SIZE);
}

int past_decode(enum db db, MDB_val stored, struct version *v)
{
    if (stored.mv_size == 0)
        return -EBADMSG;
    v->value = record_val(stored.mv_data, stored.mv_size - 1);
    v->is_absent = ((const uint8_t *)stored.mv_data)[v->value.mv_size] == 0;
    if (v->is_absent)
        return v->value.mv_size == 0 ? 0 : -EBADMSG;
    return db != DB_CHUNKS || v->value.mv_size == 8 ? 0 : -EBADMSG;
}

/* With @checks_previous, a corrupt key cannot hide a version. */
static int find_version(const struct store *live, MDB_txn *txn, enum db db, MDB_val key,
                        uint64_t slot, bool checks_previous, struct version *v)
{
    struct history_key k;
    struct record_cursor c;
    struct record r;
    MDB_val found = past_version_key(&k, db, key, slot);
    int rc = record_cursor_open(live, txn, DB_HISTORY, &c);
    if (rc)
        return rc;
    rc = checks_previous ? record_cursor_seek(live, &c, DB_HISTORY, &found, &r)
                         : record_cursor_peek(live, &c, DB_HISTORY, &found, &r, MDB_SET_RANGE);
    record_cursor_close(&c);
    if (rc)
        return rc;
    if (found.mv_size != k.size || memcmp(found.mv_data, k.bytes, k.size - 8) != 0)
        return -ENOENT;
    v->slot = record_key_read_u64((const uint8_t *)found.mv_data + k.size - 8);
    MDB_val stored = record_val(r.bytes, r.size);
    rc = r.body.number ? record_get(live, txn, DB_HISTORY, found, &stored) : 0;
    return rc ? rc : past_decode(db, stored, v);
}

int past_find(const struct store *live, MDB_txn *txn, enum db db, MDB_val key, uint64_t slot,
              struct version *v)
{
    return find_version(live, txn, db, key, slot, false, v);
}

void past_open(struct store *view, const struct past *past)
{
    const struct store *live = past->live;
    *view = (struct store){
        .past = past, .state_dir = live->state_dir, .directory = -1, .damage = live->damage};
    memcpy(view->dbis, live->dbis, sizeof view->dbis);
}

/* Returns 1 and the version that the snapshot sees, 0 if it sees the live record, or -errno. */
static int resolve(const struct past *past, MDB_txn *txn, enum db db, MDB_val key,
                   struct version *v)
{
    if (!past_has_versions(db))
        return 0;
    if (watermark_is_new(past->watermark, db, key))
        return -ENOENT;
    int rc = find_version(past->live, txn, db, key, past->watermark->slot, true, v);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    return v->is_absent ? -ENOENT : 1;
}

int past_locate_chunk(const struct past *past, MDB_txn *txn, uint8_t key[CHUNK_KEY_SIZE])
{
    struct version v;
    int rc = resolve(past, txn, DB_CHUNKS, record_val(key, CHUNK_KEY_SIZE), &v);
    if (rc <= 0)
        return rc;
    struct record r;
    MDB_val saved = past_saved_chunk_key(key, record_key_read_u64(v.value.mv_data));
    rc = record_peek(past->live, txn, DB_CHUNKS, saved, &r);
    return rc == -ENOENT ? damage_note(past->live, DB_CHUNKS, saved) : rc;
}

static int locate_copy(const struct past *past, MDB_txn *txn, MDB_val *key,
                       uint8_t copy[CHUNK_KEY_SIZE])
{
    if (key->mv_size != CHUNK_KEY_SIZE)
        return -EBADMSG;
    memcpy(copy, key->mv_data, CHUNK_KEY_SIZE);
    key->mv_data = copy;
    return past_locate_chunk(past, txn, copy);
}

int past_get(const struct past *past, MDB_txn *txn, enum db db, MDB_val key, MDB_val *value)
{
    uint8_t copy[CHUNK_KEY_SIZE];
    struct version v = {.slot = 0};
    int rc = db == DB_CHUNKS ? locate_copy(past, txn, &key, copy) : resolve(past, txn, db, key, &v);
    if (rc == 0)
        return record_get(past->live, txn, db, key, value);
    *value = v.value;
    return rc < 0 ? rc : 0;
}

int past_peek(const struct past *past, MDB_txn *txn, enum db db, MDB_val key, struct record *r)
{
    uint8_t copy[CHUNK_KEY_SIZE];
    struct version v = {.slot = 0};
    int rc = db == DB_CHUNKS ? locate_copy(past, txn, &key, copy) : resolve(past, txn, db, key, &v);
    if (rc == 0)
        return record_peek(past->live, txn, db, key, r);
    *r = (struct record){.size = v.value.mv_size, .bytes = v.value.mv_data};
    return rc < 0 ? rc : 0;
}

/* ---- cursors ---- */

/* Moves @cursor of @tree to the first key at or after *@key. */
static int seek(const struct store *live, MDB_cursor *cursor, enum db tree, MDB_val *key)
{
    struct record_cursor c = {.own = cursor};
    struct record r;
    return record_cursor_seek(live, &c, tree, key, &r);
}

/* Sets *@key to the first key at or after it that has a version. */
static int seek_version(const struct store *live, MDB_cursor *cursor, enum db db, MDB_val *key)
{
    struct history_key k;
    MDB_val found = version_prefix(&k, db, *key);
    int rc = seek(live, cursor, DB_HISTORY, &found);
    if (rc)
        return rc;
    if (found.mv_size < VERSION_HEAD + ID_SIZE + VERSION_TAIL ||
        memcmp(found.mv_data, k.bytes, VERSION_HEAD) != 0)
        return -ENOENT;
    *key = record_val((const uint8_t *)found.mv_data + VERSION_HEAD,
                      found.mv_size - VERSION_HEAD - VERSION_TAIL);
    return 0;
}

static bool is_before(MDB_val a, MDB_val b)
{
    int order = memcmp(a.mv_data, b.mv_data, a.mv_size < b.mv_size ? a.mv_size : b.mv_size);
    return order < 0 || (order == 0 && a.mv_size < b.mv_size);
}

/* Moves @c to the first key, at or after its own, that is live or has a version. */
static int seek_candidate(const struct store *live, struct record_cursor *c, enum db db)
{
    MDB_val key = record_val(c->key, c->key_size), saved = key;
    int live_rc = seek(live, c->own, db, &key);
    if (live_rc && live_rc != -ENOENT)
        return live_rc;
    int rc = seek_version(live, c->lower, db, &saved);
    if (rc && (rc != -ENOENT || live_rc))
        return rc;
    if (rc == 0 && (live_rc || is_before(saved, key)))
        key = saved;
    if (key.mv_size < ID_SIZE || key.mv_size > RECORD_KEY_MAX - VERSION_HEAD - VERSION_TAIL - 1)
        return -EBADMSG;
    if (memcmp(key.mv_data, c->key, ID_SIZE) != 0)
        return -ENOENT;
    memcpy(c->key, key.mv_data, key.mv_size);
    c->key_size = (uint16_t)key.mv_size;
    return 0;
}

int past_cursor_peek(const struct past *past, struct record_cursor *c, enum db db, MDB_val *key,
                     struct record *r, MDB_cursor_op op)
{
    ASSERT(past_has_versions(db));
    ASSERT(op == MDB_SET_RANGE ? key->mv_size >= ID_SIZE : op == MDB_NEXT && c->is_placed);
    if (op == MDB_SET_RANGE) {
        memmove(c->key, key->mv_data, key->mv_size);
        c->key_size = (uint16_t)key->mv_size;
    }
    c->is_placed = false;
    for (bool is_passed = op == MDB_NEXT;; is_passed = true) {
        if (is_passed) /* no name contains a NUL, so this skips only the key and its versions */
            c->key[c->key_size++] = 1;
        int rc = seek_candidate(past->live, c, db);
        if (rc)
            return rc;
        *key = record_val(c->key, c->key_size);
        rc = past_peek(past, mdb_cursor_txn(c->own), db, *key, r);
        c->is_placed = rc == 0;
        if (rc != -ENOENT)
            return rc;
    }
}
