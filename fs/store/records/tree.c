#include "fs/store/records/tree.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/assert.h"
#include "fs/store/lmdb/guard.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/map.h"

/* Turns the result of a check into LMDB's code. */
static int note(const struct store *s, uint64_t corrupt)
{
    if (corrupt == 0)
        return 0;
    char text[DAMAGE_TEXT_SIZE];
    (void)snprintf(text, sizeof text, "page %" PRIu64 " of the store's trees", corrupt - 1);
    damage_note_text(s, text);
    return MDB_CORRUPTED;
}

int tree_get(const struct store *s, MDB_txn *txn, MDB_dbi dbi, MDB_val *key, MDB_val *value)
{
    int rc = note(s, guard_get(txn, dbi, *key));
    return rc ? rc : mdb_get(txn, dbi, key, value);
}

int tree_put(struct store *s, MDB_dbi dbi, MDB_val *key, MDB_val *value, unsigned flags)
{
    int rc = note(s, guard_put(s->txn, dbi, *key, value->mv_size));
    return rc ? rc : mdb_put(s->txn, dbi, key, value, flags);
}

int tree_del(struct store *s, MDB_dbi dbi, MDB_val *key)
{
    int rc = note(s, guard_delete(s->txn, dbi, *key));
    return rc ? rc : mdb_del(s->txn, dbi, key, NULL);
}

int tree_cursor_open(const struct store *s, MDB_txn *txn, MDB_dbi dbi, MDB_cursor **cursor)
{
    int rc = note(s, guard_roots(txn));
    return rc ? rc : mdb_cursor_open(txn, dbi, cursor);
}

int tree_cursor_get(const struct store *s, MDB_cursor *cursor, MDB_val *key, MDB_val *value,
                    MDB_cursor_op op)
{
    int rc = note(s, guard_move(cursor, key, op));
    return rc ? rc : mdb_cursor_get(cursor, key, value, op);
}

int tree_cursor_put(struct store *s, MDB_cursor *cursor, MDB_val *key, MDB_val *value,
                    unsigned flags)
{
    int rc = note(s, guard_put(s->txn, mdb_cursor_dbi(cursor), *key, value->mv_size));
    return rc ? rc : mdb_cursor_put(cursor, key, value, flags);
}

int tree_cursor_del(struct store *s, MDB_cursor *cursor, MDB_val key)
{
    int rc = note(s, guard_delete(s->txn, mdb_cursor_dbi(cursor), key));
    return rc ? rc : mdb_cursor_del(cursor, 0);
}

int tree_check(const struct store *s, MDB_txn *txn, MDB_dbi dbi)
{
    return note(s, guard_tree(txn, dbi));
}

int tree_check_free_lists(const struct store *s, uint64_t pages)
{
    return note(s, guard_free_lists(s->txn, pages));
}

/* The start of a chunk has the checksum of its data, which is not read here. */
bool tree_is_latest(const struct store *s, enum db db, MDB_val stored, const void *bytes)
{
    static_assert((int)CHUNK_HEAD_SIZE == (int)CHECKSUMS_START_SIZE, "the start is the head");
    const struct checksums *c = map_has_pages(s, stored) ? guard_checksums(s->env) : NULL;
    if (!c)
        return true;
    uint64_t number = map_page_of(s, stored.mv_data);
    return db == DB_CHUNKS ? checksums_match_start(c, number, bytes)
                           : checksums_match_value(c, number, stored.mv_data, stored.mv_size);
}
