#include "fs/store/records/counter.h"

#include <errno.h>

static int find(const struct store *s, MDB_txn *txn, MDB_val key, struct record *r, uint64_t *value)
{
    *value = 0;
    int rc = record_peek(s, txn, DB_HISTORY, key, r);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    if (r->size == COUNTER_SIZE)
        *value = record_key_read_u64(r->bytes);
    return *value ? 0 : -EBADMSG;
}

int counter_read(const struct store *s, MDB_txn *txn, MDB_val key, uint64_t *value)
{
    struct record r;
    return find(s, txn, key, &r, value);
}

int counter_add(struct store *s, MDB_val key, int64_t change)
{
    struct record old;
    uint64_t before;
    int rc = find(s, s->txn, key, &old, &before);
    if (rc || change == 0)
        return rc;
    uint64_t after = before + (uint64_t)change;
    if (after > INT64_MAX)
        return -EIO;
    if (after == 0)
        return record_remove_at(s, DB_HISTORY, NULL, key, &old);
    uint8_t bytes[COUNTER_SIZE];
    record_key_u64(bytes, after);
    const struct record_value value = {.rest = record_val(bytes, sizeof bytes)};
    return record_store(s, DB_HISTORY, key, before ? &old : NULL, &value);
}
