#include "fs/store/records/kind_key.h"

#include <errno.h>

MDB_val kind_key(uint8_t bytes[KIND_KEY_SIZE], unsigned kind, uint64_t number)
{
    bytes[0] = (uint8_t)kind;
    record_key_u64(bytes + 1, number);
    return record_val(bytes, KIND_KEY_SIZE);
}

int kind_key_seek(const struct store *s, MDB_txn *txn, unsigned kind, uint64_t *number,
                  MDB_val *value)
{
    struct record_cursor cursor;
    int rc = record_cursor_open(s, txn, DB_ORPHANS, &cursor);
    if (rc)
        return rc;
    uint8_t bytes[KIND_KEY_SIZE];
    MDB_val key = kind_key(bytes, kind, *number);
    rc = record_cursor_get(s, &cursor, DB_ORPHANS, &key, value, MDB_SET_RANGE);
    if (rc == 0 && *(const uint8_t *)key.mv_data != kind)
        rc = -ENOENT;
    if (rc == 0 && key.mv_size != KIND_KEY_SIZE)
        rc = -EBADMSG;
    if (rc == 0)
        *number = record_key_read_u64((const uint8_t *)key.mv_data + 1);
    record_cursor_close(&cursor);
    return rc;
}
