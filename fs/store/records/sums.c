#include "fs/store/records/sums.h"

#include <errno.h>
#include <string.h>

#include "fs/store/records/damage.h"
#include "fs/store/records/journal.h"
#include "fs/store/records/local.h"
#include "fs/store/records/tree.h"
#include "migrate/old_formats.h"

enum {
    BUILD_RANGES = 32, /* in one step */
    STEP_DONE = 1,
};

/* ---- the table ----
 *
 * An entry's key is a byte of twice the tree's number, and the last key of the range. The last
 * range of a tree is unbounded; its key is the next higher byte alone. The key 0 holds `meta.sum`.
 */

static const uint8_t as_of_key = 0;

struct table_key {
    uint8_t bytes[1 + RECORD_KEY_MAX + 1];
};

struct entry {
    struct range_key through;
    uint64_t sum;
};

static MDB_val key_of(struct table_key *k, enum db db, MDB_val through)
{
    k->bytes[0] = (uint8_t)(2 * db + (through.mv_size == 0));
    if (through.mv_size)
        memcpy(k->bytes + 1, through.mv_data, through.mv_size);
    return record_val(k->bytes, 1 + through.mv_size);
}

static int decode(enum db db, MDB_val key, MDB_val value, struct entry *e)
{
    const uint8_t *bytes = key.mv_data;
    if (bytes[0] / 2 != db)
        return -ENOENT;
    if (value.mv_size != sizeof e->sum)
        return -EBADMSG;
    range_key_set(&e->through, record_val(bytes + 1, key.mv_size - 1));
    e->sum = record_key_read_u64(value.mv_data);
    return 0;
}

/* Finds the first entry at or above *@key, or with @is_below the last one below it. */
static int seek(const struct range_source *from, MDB_val *key, MDB_val *value, bool is_below)
{
    MDB_cursor *cursor;
    int rc = tree_cursor_open(from->s, from->txn, from->s->local[LOCAL_SUMS], &cursor);
    if (rc)
        return store_errno(rc);
    rc = tree_cursor_get(from->s, cursor, key, value, MDB_SET_RANGE);
    if (is_below && (rc == 0 || rc == MDB_NOTFOUND))
        rc = tree_cursor_get(from->s, cursor, key, value, rc ? MDB_LAST : MDB_PREV);
    mdb_cursor_close(cursor);
    return rc ? store_errno(rc) : local_verify(LOCAL_SUMS, *key, value);
}

static int clear(struct store *s)
{
    int rc = tree_check(s, s->txn, s->local[LOCAL_SUMS]);
    return store_errno(rc ? rc : mdb_drop(s->txn, s->local[LOCAL_SUMS], 0));
}

enum direction { AT_OR_ABOVE, ABOVE, BELOW };

/* Finds the nearest entry of @db from the record key @key. An empty key is below all others for
 * ABOVE, and above all others otherwise. Returns 0, -ENOENT or -errno. */
static int find(const struct range_source *from, enum db db, MDB_val key, enum direction direction,
                struct entry *e)
{
    struct table_key k;
    MDB_val at = key_of(&k, db, key), value;
    if (direction == ABOVE) { /* the least key above @key */
        k.bytes[0] = (uint8_t)(2 * db);
        k.bytes[at.mv_size++] = 0;
    }
    range_count_step(from->steps);
    int rc = seek(from, &at, &value, direction == BELOW);
    return rc ? rc : decode(db, at, value, e);
}

static int put(struct store *s, enum db db, MDB_val through, uint64_t sum)
{
    struct table_key k;
    uint8_t value[sizeof sum];
    record_key_u64(value, sum);
    return local_put(s, LOCAL_SUMS, key_of(&k, db, through), record_val(value, sizeof value));
}

static MDB_val as_of_value(const struct meta *meta, uint8_t bytes[16])
{
    record_key_u64(bytes, meta->sum[0]);
    record_key_u64(bytes + 8, meta->sum[1]);
    return record_val(bytes, 16);
}

bool sums_are_current(const struct store *s, MDB_txn *txn, const struct meta *meta)
{
    uint8_t bytes[16];
    MDB_val stored;
    return local_exists(s) &&
           local_get(s, txn, LOCAL_SUMS, record_val(&as_of_key, 1), &stored) == 0 &&
           range_compare(stored, as_of_value(meta, bytes)) == 0;
}

/* ---- reading ---- */

/* Returns true if a stored range begins right after @after. */
static bool is_start(const struct range_source *from, enum db db, MDB_val after)
{
    struct entry e;
    return after.mv_size == 0 || (find(from, db, after, AT_OR_ABOVE, &e) == 0 &&
                                  range_compare(range_key_val(&e.through), after) == 0);
}

int sums_walk(const struct range_source *from, struct range range, range_each *each, void *context)
{
    struct range_key after;
    struct entry e;
    bool is_at_start = from->has_sums && is_start(from, range.db, range.after);
    while (from->has_sums && find(from, range.db, range.after, ABOVE, &e) == 0) {
        struct range part = {range.db, range.after, range_key_val(&e.through)};
        int order = range_compare_ends(part.through, range.through);
        if (order > 0)
            break;
        int rc =
            is_at_start ? each(context, part.through, e.sum) : range_cut(from, part, each, context);
        if (rc || order == 0)
            return rc;
        range_key_set(&after, part.through);
        range.after = range_key_val(&after);
        is_at_start = true;
    }
    return range_cut(from, range, each, context);
}

static int add_hash(void *context, MDB_val key, uint64_t hash)
{
    (void)key;
    *(uint64_t *)context += hash;
    return 0;
}

static int check_tree(const struct range_source *from, enum db db, uint64_t *wrong)
{
    struct range_key after = {.size = 0};
    struct entry e;
    int rc;
    while ((rc = find(from, db, range_key_val(&after), ABOVE, &e)) == 0) {
        uint64_t sum = 0;
        struct range range = {db, range_key_val(&after), range_key_val(&e.through)};
        rc = range_records(from, range, add_hash, &sum);
        if (rc == -EBADMSG) /* a corrupt record, which is no fault of the sum */
            sum = e.sum;
        else if (rc)
            return rc;
        *wrong += sum != e.sum;
        if (e.through.size == 0)
            return 0;
        after = e.through;
    }
    *wrong += rc == -EBADMSG;
    return rc == -ENOENT || rc == -EBADMSG ? 0 : rc;
}

int sums_check(const struct range_source *from, uint64_t *wrong)
{
    int rc = 0;
    *wrong = 0;
    for (int db = 0; rc == 0 && from->has_sums && db < DB_COUNT; db++)
        if (journal_covers((enum db)db))
            rc = check_tree(from, (enum db)db, wrong);
    return rc;
}

/* ---- writing ---- */

struct writing {
    struct store *s;
    struct range_source from;
    enum db db;
    uint32_t ranges_left; /* before put_range() ends the scan; 0: no limit */
};

static int put_range(void *context, MDB_val through, uint64_t sum)
{
    struct writing *w = context;
    int rc = put(w->s, w->db, through, sum);
    return rc == 0 && w->ranges_left > 0 && --w->ranges_left == 0 ? STEP_DONE : rc;
}

/* Adds @delta to the range that contains @key, if that has a sum. */
static int add(struct writing *w, MDB_val key, uint64_t delta)
{
    struct entry e;
    int rc = find(&w->from, w->db, key, AT_OR_ABOVE, &e);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    return put(w->s, w->db, range_key_val(&e.through), e.sum + delta);
}

/* Finds where the range that contains @key begins. */
static int find_start(const struct writing *w, MDB_val key, struct entry *previous)
{
    int rc = find(&w->from, w->db, key, BELOW, previous);
    if (rc == -ENOENT)
        previous->through.size = 0;
    return rc == -ENOENT ? 0 : rc;
}

/* Splits a range at the boundary @key if that record is new, and joins two if it is gone. */
static int follow_boundary(struct writing *w, MDB_val key)
{
    struct entry e, previous;
    int rc = find(&w->from, w->db, key, AT_OR_ABOVE, &e);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    bool is_stored = range_compare(range_key_val(&e.through), key) == 0;
    struct record record;
    rc = record_peek(w->s, w->s->txn, w->db, key, &record);
    if (rc && rc != -ENOENT)
        return rc;
    if (is_stored == (rc == 0))
        return 0;
    if (is_stored) {
        struct table_key k;
        rc = local_remove(w->s, LOCAL_SUMS, key_of(&k, w->db, key));
        return rc ? rc : add(w, key, e.sum);
    }
    rc = find_start(w, key, &previous);
    struct range range = {w->db, range_key_val(&previous.through), range_key_val(&e.through)};
    return rc ? rc : range_cut(&w->from, range, put_range, w);
}

/* The deltas of consecutive changes in one tree that fall into the same range. */
struct run {
    bool is_open;
    struct range_key first; /* a key of the range */
    struct entry entry;
};

static int close_run(struct writing *w, struct run *run)
{
    bool was_open = run->is_open;
    run->is_open = false;
    return was_open ? put(w->s, w->db, range_key_val(&run->entry.through), run->entry.sum) : 0;
}

static int add_to_run(struct writing *w, struct run *run, MDB_val key, uint64_t delta)
{
    if (!run->is_open || range_compare(key, range_key_val(&run->first)) < 0 ||
        range_compare_ends(key, range_key_val(&run->entry.through)) > 0) {
        int rc = close_run(w, run);
        if (rc == 0)
            rc = find(&w->from, w->db, key, AT_OR_ABOVE, &run->entry);
        if (rc)
            return rc == -ENOENT ? 0 : rc;
        range_key_set(&run->first, key);
        run->is_open = true;
    }
    run->entry.sum += delta;
    return 0;
}

/* All deltas come first, because a split takes its sums from the records. */
static int add_journal(struct writing *w)
{
    const struct journal *j = w->s->journal;
    struct run runs[DB_COUNT] = {0};
    struct journal_entry e;
    int rc = 0;
    for (size_t at = 0; rc == 0 && journal_next(j, &at, &e);) {
        w->db = e.db;
        rc = add_to_run(w, &runs[e.db], e.key, e.delta);
    }
    for (int db = 0; rc == 0 && db < DB_COUNT; db++) {
        w->db = (enum db)db;
        rc = close_run(w, &runs[db]);
    }
    for (size_t at = 0; rc == 0 && journal_next(j, &at, &e);) {
        w->db = e.db;
        rc = range_is_boundary(e.key) ? follow_boundary(w, e.key) : 0;
    }
    return rc;
}

/* Returns 0 if the last range of @db has a sum, -ENOENT, or -errno. */
static int find_last(const struct store *s, enum db db)
{
    struct table_key k;
    MDB_val value;
    return local_get(s, s->txn, LOCAL_SUMS, key_of(&k, db, record_val(NULL, 0)), &value);
}

/* Sums the records after the last entry of the tree. Returns 0, STEP_DONE or -errno. */
static int build_tree(struct writing *w)
{
    MDB_val unbounded = record_val(NULL, 0);
    int rc = find_last(w->s, w->db);
    if (rc != -ENOENT)
        return rc;
    struct entry last;
    rc = find_start(w, unbounded, &last);
    struct range rest = {w->db, range_key_val(&last.through), unbounded};
    return rc ? rc : range_cut(&w->from, rest, put_range, w);
}

static int build(struct writing *w)
{
    int rc = 0;
    w->ranges_left = BUILD_RANGES;
    for (int db = 0; rc == 0 && db < DB_COUNT; db++) {
        w->db = (enum db)db;
        rc = journal_covers(w->db) ? build_tree(w) : 0;
    }
    w->s->journal->written.is_complete = rc == 0;
    return rc == STEP_DONE ? 0 : rc;
}

int sums_write(struct store *s, bool builds)
{
    struct journal *j = s->journal;
    struct writing w = {.s = s, .from = {.s = s, .txn = s->txn}};
    j->written.is_valid = true;
    j->written.is_complete = j->is_complete;
    int rc = j->is_valid ? add_journal(&w) : clear(s);
    if (rc == 0 && builds && !j->is_complete)
        rc = build(&w);
    if (rc == -EBADMSG) { /* the batch itself is sound */
        j->written.is_valid = j->written.is_complete = false;
        return clear(s);
    }
    uint8_t bytes[16];
    return rc ? rc
              : local_put(s, LOCAL_SUMS, record_val(&as_of_key, 1), as_of_value(&s->meta, bytes));
}

void sums_written(struct store *s)
{
    struct journal *j = s->journal;
    j->is_valid = j->written.is_valid;
    j->is_complete = j->written.is_complete;
    j->size = j->batch_start = 0;
    memcpy(j->as_of, s->meta.sum, sizeof j->as_of);
}

void sums_load(struct store *s)
{
    struct journal *j = s->journal;
    journal_invalidate(j);
    j->is_valid = j->is_complete = sums_are_current(s, s->txn, &s->meta);
    for (int db = 0; j->is_complete && db < DB_COUNT; db++)
        j->is_complete = !journal_covers((enum db)db) || find_last(s, (enum db)db) == 0;
    memcpy(j->as_of, s->meta.sum, sizeof j->as_of);
}

bool sums_are_kept(const struct store *s)
{
    return !s->over && !s->is_light && old_format_has(s->membership.level, PART_LOCAL_TABLES) &&
           !atomic_load(&s->is_refused) && (s->journal->is_valid || !store_is_unsound(s));
}

bool sums_are_behind(const struct store *s)
{
    const struct journal *j = s->journal;
    return !j->is_valid || j->size > 0 || memcmp(j->as_of, s->meta.sum, sizeof j->as_of) != 0;
}
