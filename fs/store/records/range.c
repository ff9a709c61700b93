#include "fs/store/records/range.h"

#include <errno.h>
#include <string.h>
#include <xxhash.h>

#include "base/assert.h"

enum { RECORDS_PER_RANGE = 128 }; /* on average */

void range_key_set(struct range_key *to, MDB_val key)
{
    ASSERT(key.mv_size <= sizeof to->bytes);
    to->size = key.mv_size;
    if (key.mv_size)
        memmove(to->bytes, key.mv_data, key.mv_size);
}

int range_compare(MDB_val a, MDB_val b)
{
    size_t size = a.mv_size < b.mv_size ? a.mv_size : b.mv_size;
    int order = size ? memcmp(a.mv_data, b.mv_data, size) : 0;
    return order ? order : (a.mv_size > b.mv_size) - (a.mv_size < b.mv_size);
}

int range_compare_ends(MDB_val a, MDB_val b)
{
    return a.mv_size && b.mv_size ? range_compare(a, b) : !a.mv_size - !b.mv_size;
}

enum db range_db_of(enum db db, MDB_val key)
{
    return db == DB_SESSIONS && key.mv_size != SESSION_KEY_SIZE ? DB_META : db;
}

bool range_is_boundary(MDB_val key)
{
    return XXH3_64bits(key.mv_data, key.mv_size) % RECORDS_PER_RANGE == 0;
}

/* Reads the next record of the cursor. Returns 0, -ENOENT or -errno. */
static int step(const struct range_source *from, struct record_cursor *c, enum db db, MDB_val *key,
                uint64_t *hash, MDB_cursor_op op)
{
    if (from->stop && atomic_load(from->stop))
        return -ECANCELED;
    range_count_step(from->steps);
    struct record record;
    int rc = record_cursor_peek(from->s, c, db, key, &record, op);
    if (rc == 0)
        *hash = range_hash(record.term);
    return rc;
}

static int scan(const struct range_source *from, struct record_cursor *c, struct range range,
                range_each *each, void *context)
{
    MDB_val key = range.after;
    uint64_t hash;
    int rc = step(from, c, range.db, &key, &hash, key.mv_size ? MDB_SET_RANGE : MDB_FIRST);
    if (rc == 0 && range_compare(key, range.after) == 0)
        rc = step(from, c, range.db, &key, &hash, MDB_NEXT);
    while (rc == 0 && range_compare_ends(key, range.through) <= 0) {
        bool is_meta = range.db == DB_SESSIONS && meta_is_key(key.mv_data, key.mv_size);
        rc = is_meta ? 0 : each(context, key, hash);
        if (rc)
            return rc;
        rc = step(from, c, range.db, &key, &hash, MDB_NEXT);
    }
    return rc == -ENOENT ? 0 : rc;
}

int range_records(const struct range_source *from, struct range range, range_each *each,
                  void *context)
{
    struct record_cursor cursor;
    int rc = record_cursor_open(from->s, from->txn, range.db, &cursor);
    if (rc)
        return rc;
    rc = scan(from, &cursor, range, each, context);
    record_cursor_close(&cursor);
    return rc;
}

struct cutting {
    MDB_val through;
    uint64_t sum;
    range_each *each;
    void *context;
};

static int cut_after(void *context, MDB_val key, uint64_t hash)
{
    struct cutting *c = context;
    c->sum += hash;
    if (!range_is_boundary(key) || range_compare_ends(key, c->through) == 0)
        return 0;
    uint64_t sum = c->sum;
    c->sum = 0;
    return c->each(c->context, key, sum);
}

int range_cut(const struct range_source *from, struct range range, range_each *each, void *context)
{
    struct cutting c = {.through = range.through, .each = each, .context = context};
    int rc = range_records(from, range, cut_after, &c);
    return rc ? rc : each(context, range.through, c.sum);
}

void range_key_write(struct writer *w, struct range_key *last, MDB_val key)
{
    const uint8_t *bytes = key.mv_data;
    size_t shared = 0;
    while (shared < last->size && shared < key.mv_size && last->bytes[shared] == bytes[shared])
        shared++;
    write_u16(w, (uint16_t)shared);
    write_u16(w, (uint16_t)(key.mv_size - shared));
    if (shared < key.mv_size)
        write_bytes(w, bytes + shared, key.mv_size - shared);
    range_key_set(last, key);
}

void range_key_read(struct cursor *c, struct range_key *last)
{
    size_t shared = cursor_u16(c), rest = cursor_u16(c);
    const uint8_t *bytes = cursor_bytes(c, rest);
    if (shared > last->size || shared + rest > sizeof last->bytes)
        c->failed = true;
    if (c->failed)
        return;
    memcpy(last->bytes + shared, bytes, rest);
    last->size = shared + rest;
}
