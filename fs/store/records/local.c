#include "fs/store/records/local.h"

#include <errno.h>
#include <string.h>
#include <xxhash.h>

#include "fs/store/records/tree.h"
#include "migrate/old_formats.h"

static const char *const names[LOCAL_COUNT] = {LOCAL_NAMES};

/* Returns LMDB's code. */
static int open_all(MDB_txn *txn, unsigned flags, MDB_dbi dbis[LOCAL_COUNT])
{
    int rc = 0;
    for (int table = 0; rc == 0 && table < LOCAL_COUNT; table++)
        rc = mdb_dbi_open(txn, names[table], flags, &dbis[table]);
    return rc;
}

/* local_exists() tests the first table, so that one is set last. */
static void publish(struct store *s, const MDB_dbi dbis[LOCAL_COUNT])
{
    for (int table = LOCAL_COUNT - 1; table >= 0; table--)
        atomic_store(&s->local[table], dbis[table]);
}

int local_open(struct store *s)
{
    MDB_dbi dbis[LOCAL_COUNT] = {0};
    int rc = open_all(s->txn, 0, dbis);
    if (rc == MDB_NOTFOUND && dbis[0] != 0)
        return -EBADMSG;
    if (rc && rc != MDB_NOTFOUND)
        return store_errno(rc);
    publish(s, dbis);
    return 0;
}

int local_create(struct store *s)
{
    if (local_exists(s) || !old_format_has(s->membership.level, PART_LOCAL_TABLES) || !s->pinned)
        return 0; /* the write buffer has no checkpoint, and no local tables */
    MDB_txn *txn;
    MDB_dbi dbis[LOCAL_COUNT];
    int rc = mdb_txn_begin(s->env, NULL, 0, &txn);
    if (rc)
        return store_errno(rc);
    rc = open_all(txn, MDB_CREATE, dbis);
    if (rc)
        mdb_txn_abort(txn);
    else
        rc = mdb_txn_commit(txn);
    if (rc == 0)
        publish(s, dbis);
    return store_errno(rc);
}

bool local_exists(const struct store *s)
{
    return atomic_load(&s->local[0]) != 0;
}

static uint64_t checksum(enum local_table table, MDB_val key, MDB_val value)
{
    uint64_t seed = XXH3_64bits_withSeed(key.mv_data, key.mv_size, table);
    return XXH3_64bits_withSeed(value.mv_data, value.mv_size, seed);
}

int local_verify(enum local_table table, MDB_val key, MDB_val *value)
{
    uint64_t stored;
    if (value->mv_size < sizeof stored)
        return -EBADMSG;
    value->mv_size -= sizeof stored;
    memcpy(&stored, (const uint8_t *)value->mv_data + value->mv_size, sizeof stored);
    return stored == checksum(table, key, *value) ? 0 : -EBADMSG;
}

int local_get(const struct store *s, MDB_txn *txn, enum local_table table, MDB_val key,
              MDB_val *value)
{
    int rc = store_errno(tree_get(s, txn, s->local[table], &key, value));
    return rc ? rc : local_verify(table, key, value);
}

int local_put(struct store *s, enum local_table table, MDB_val key, MDB_val value)
{
    uint64_t sum = checksum(table, key, value);
    MDB_val room = {.mv_size = value.mv_size + sizeof sum};
    int rc = tree_put(s, s->local[table], &key, &room, MDB_RESERVE);
    if (rc)
        return store_errno(rc);
    memcpy(room.mv_data, value.mv_data, value.mv_size);
    memcpy((uint8_t *)room.mv_data + value.mv_size, &sum, sizeof sum);
    s->pages_replaced++;
    return 0;
}

int local_remove(struct store *s, enum local_table table, MDB_val key)
{
    s->pages_replaced++;
    return store_errno(tree_del(s, s->local[table], &key));
}
