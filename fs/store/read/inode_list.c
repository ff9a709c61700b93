#include <errno.h>

#include "base/assert.h"
#include "fs/store/reader.h"
#include "fs/store/records/record.h"

int64_t store_inodes(struct store_reader *r, uint64_t from, uint64_t *inos, size_t room)
{
    uint8_t first[sizeof from];
    record_key_u64(first, from);
    MDB_val key = record_val(first, sizeof first), value;
    struct record_cursor cursor;
    size_t count = 0;
    ASSERT(r->is_open);
    int rc = record_cursor_open(r->s, r->txn, DB_INODES, &cursor);
    if (rc)
        return rc;
    rc = record_cursor_get(r->s, &cursor, DB_INODES, &key, &value, MDB_SET_RANGE);
    while (rc == 0 && count < room) {
        inos[count++] = record_key_read_u64(key.mv_data);
        rc = record_cursor_get(r->s, &cursor, DB_INODES, &key, &value, MDB_NEXT);
    }
    record_cursor_close(&cursor);
    return rc == 0 || rc == -ENOENT ? (int64_t)count : rc;
}
