#include "fs/store/digest.h"

#include <errno.h>
#include <xxhash.h>

#include "fs/store/chunk.h"
#include "fs/store/records/chunk_stub.h"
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

static int sum_db(const struct store *s, MDB_txn *txn, enum db db, uint64_t sum[2],
                  struct digest_losses *losses)
{
    struct record_cursor cursor;
    int rc = record_cursor_open(s, txn, db, &cursor);
    if (rc)
        return rc;
    MDB_val key, value;
    while ((rc = record_cursor_get(s, &cursor, db, &key, &value, MDB_NEXT)) == 0) {
        if (db == DB_CHUNKS && (rc = chunk_verify(s, key, value))) {
            if (!chunk_is_lost(s, value))
                break;
            ++*(value.mv_size == CHUNK_STUB_SIZE ? &losses->stubs : &losses->corrupt);
        }
        digest_add(sum, db, key, value);
    }
    record_cursor_close(&cursor);
    return rc == -ENOENT ? 0 : rc;
}

int digest_sum_with_losses(const struct store *s, MDB_txn *txn, uint64_t sum[2],
                           struct digest_losses *losses)
{
    *losses = (struct digest_losses){};
    sum[0] = sum[1] = 0;
    for (int db = DB_META + 1; db < DB_COUNT; db++) {
        int rc = sum_db(s, txn, (enum db)db, sum, losses);
        if (rc)
            return rc;
    }
    return 0;
}

int digest_sum(const struct store *s, MDB_txn *txn, uint64_t sum[2])
{
    struct digest_losses losses;
    int rc = digest_sum_with_losses(s, txn, sum, &losses);
    return rc == 0 && losses.stubs + losses.corrupt > 0 ? -EBADMSG : rc;
}
