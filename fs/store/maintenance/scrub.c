#include "fs/store/maintenance/scrub.h"

#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "fs/store/chunk.h"
#include "fs/store/lmdb/cold_pages.h"
#include "fs/store/lmdb/transaction.h"
#include "fs/store/reader.h"
#include "fs/store/records/local.h"
#include "fs/store/records/record.h"
#include "fs/store/records/tree.h"

enum { RECORD_COST = 64 }; /* of a small one, in bytes */

/* To go on after @key: it and a zero byte sort directly behind it. */
static void go_behind(struct scrub *s, MDB_val key)
{
    ASSERT(key.mv_size < sizeof s->key);
    memcpy(s->key, key.mv_data, key.mv_size);
    s->key[key.mv_size] = 0;
    s->key_size = (uint32_t)key.mv_size + 1;
}

/* The record that is next. 0, -ENOENT (none in this database), -EBADMSG (damaged), -errno. */
static int check_next(struct store_reader *r, struct record_cursor *cursor, struct scrub *s,
                      uint64_t *cost)
{
    enum db db = (enum db)s->db;
    MDB_val start = record_val(s->key, s->key_size), key = start, value = {0};
    MDB_cursor_op op = s->key_size ? MDB_SET_RANGE : MDB_FIRST;
    int rc = record_cursor_get(r->s, cursor, db, &key, &value, op);
    bool has_moved = key.mv_data != start.mv_data && key.mv_size < sizeof s->key;
    if (rc == -ENOENT || !has_moved)
        return rc == 0 || rc == -EBADMSG ? -EIO : rc; /* what leads to the rest is damaged */
    if (rc == 0 && db == DB_CHUNKS)
        rc = chunk_verify(r->s, key, value);
    go_behind(s, key);
    *cost += RECORD_COST + key.mv_size + value.mv_size;
    return rc;
}

/* Check the rest of a database, at most @left bytes. True: nothing is left of it. */
static bool scrub_db(struct store_reader *r, struct scrub *s, uint64_t *left)
{
    struct record_cursor cursor;
    if (record_cursor_open(r->s, r->txn, (enum db)s->db, &cursor)) {
        s->errors++;
        return true;
    }
    int rc = 0;
    while (*left > 0 && (rc == 0 || rc == -EBADMSG)) {
        uint64_t cost = 0;
        rc = check_next(r, &cursor, s, &cost);
        s->records += cost > 0;
        s->errors += rc != 0 && rc != -ENOENT;
        s->bytes += cost;
        *left -= cost < *left ? cost : *left;
    }
    record_cursor_close(&cursor);
    return rc != 0 && rc != -EBADMSG;
}

/* The search for a record passes through the pages of all other trees. */
static bool are_other_trees_sound(struct store_reader *r)
{
    return tree_check(r->s, r->txn, TRANSACTION_FREE_DBI) == 0 &&
           (!local_exists(r->s) || tree_check(r->s, r->txn, r->s->local[LOCAL_SUMS]) == 0);
}

static bool scrub_step(struct store_reader *r, struct scrub *s, uint64_t bytes)
{
    if (s->db == DB_COUNT || s->db == 0)
        *s = (struct scrub){.db = DB_META + 1, .passes = s->passes}; /* that is in the last one */
    while (bytes > 0 && s->db < DB_COUNT) {
        if (!scrub_db(r, s, &bytes))
            continue;
        s->db++;
        s->key_size = 0;
    }
    if (s->db < DB_COUNT)
        return false;
    s->errors += !are_other_trees_sound(r);
    s->passes++;
    return true;
}

bool store_scrub(struct store_reader *r, struct scrub *s, uint64_t bytes)
{
    ASSERT(r->is_open);
    struct cold_pages cold;
    cold_pages_begin(&cold, r->s->env, r->s->map);
    bool is_end = scrub_step(r, s, bytes);
    cold_pages_end(&cold);
    return is_end;
}
