#include "fs/store/lmdb/stand_in.h"

#include <string.h>

#include "base/assert.h"
#include "fs/store/lmdb/format.h"

enum { REVIEWED_FIRST = 19, REVIEWED_LAST = 32 }; /* LMDB 0.9.x */
enum { KEY_SIZE = 17 };

bool stand_in_is_supported(void)
{
    int major, minor, patch;
    (void)mdb_version(&major, &minor, &patch);
    return major == 0 && minor == 9 && patch >= REVIEWED_FIRST && patch <= REVIEWED_LAST;
}

static MDB_val make_key(uint8_t bytes[KEY_SIZE])
{
    memset(bytes, 0xff, KEY_SIZE);
    return (MDB_val){.mv_size = KEY_SIZE, .mv_data = bytes};
}

int stand_in_add(MDB_txn *txn, MDB_dbi dbi, struct stand_in *stand_in)
{
    uint8_t bytes[KEY_SIZE];
    MDB_val key = make_key(bytes), value = {.mv_size = FORMAT_PAGE_SIZE - PAGE_HEAD_SIZE};
    int rc = mdb_put(txn, dbi, &key, &value, MDB_RESERVE);
    stand_in->page = rc ? NULL : (uint8_t *)value.mv_data - PAGE_HEAD_SIZE;
    return rc;
}

int stand_in_remove(MDB_txn *txn, MDB_dbi dbi)
{
    uint8_t bytes[KEY_SIZE];
    MDB_val key = make_key(bytes);
    return mdb_del(txn, dbi, &key, NULL);
}

int stand_in_delete(const struct stand_in *stand_in, MDB_cursor *cursor, MDB_val key,
                    uint64_t number)
{
    uint8_t *number_in_leaf = (uint8_t *)key.mv_data + key.mv_size; /* see page.h */
    ASSERT(memcmp(number_in_leaf, &number, sizeof number) == 0);
    uint8_t own_header[PAGE_HEAD_SIZE];
    memcpy(own_header, stand_in->page, sizeof own_header);
    uint64_t own_number = page_number_of(own_header);

    memcpy(number_in_leaf, &own_number, sizeof own_number);
    page_make_value_head(stand_in->page, number, 1);
    int rc = mdb_cursor_del(cursor, 0);
    memcpy(stand_in->page, own_header, sizeof own_header);
    return rc;
}
