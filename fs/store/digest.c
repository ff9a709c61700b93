#include "fs/store/digest.h"

#include <errno.h>
#include <xxhash.h>

#include "fs/store/chunk.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/record.h"
#include "fs/store/sessions.h"

void digest_fold(const struct meta *m, uint64_t digest[2])
{
    uint8_t bytes[META_SIZE_MAX];
    meta_encode(m, bytes);
    XXH128_hash_t numbers = XXH3_128bits(bytes, META_NUMBERS_SIZE);
    digest[0] = m->sum[0];
    digest[1] = m->sum[1];
    term_add(digest, (struct term){{numbers.low64, numbers.high64}});
}

void digest_add(uint64_t sum[2], enum db db, MDB_val key, MDB_val value)
{
    if (db != DB_SESSIONS || key.mv_size == SESSION_KEY_SIZE)
        term_add(sum, record_term(db, key, value));
    else if (!meta_is_key(key.mv_data, key.mv_size)) /* that one holds the sum */
        term_add(sum, record_term(DB_META, key, value));
}

static int sum_db(const struct store *s, MDB_txn *txn, enum db db, uint64_t sum[2])
{
    struct record_cursor cursor;
    int rc = record_cursor_open(s, txn, db, &cursor);
    if (rc)
        return rc;
    MDB_val key, value;
    while ((rc = record_cursor_get(s, &cursor, db, &key, &value, MDB_NEXT)) == 0) {
        if (db == DB_CHUNKS && !chunk_is_sound(s, value)) {
            record_cursor_close(&cursor);
            return damage_note(s, db, key);
        }
        digest_add(sum, db, key, value);
    }
    record_cursor_close(&cursor);
    return rc == -ENOENT ? 0 : rc;
}

int digest_sum(const struct store *s, MDB_txn *txn, uint64_t sum[2])
{
    sum[0] = sum[1] = 0;
    for (int db = DB_META + 1; db < DB_COUNT; db++) {
        int rc = sum_db(s, txn, (enum db)db, sum);
        if (rc)
            return rc;
    }
    return 0;
}
