#include "fs/store/records/overlay.h"

#include <string.h>

#include "base/assert.h"
#include "fs/store/records/tree.h"

enum {
    MARK_SIZE = 8,        /* change number * 2, plus 1 for a deletion */
    CHANGED_HEAD = 8 + 1, /* change number and database; the key follows */
};

struct mark {
    uint64_t number;
    bool is_deleted;
};

/* Strips the trailing mark from an upper record and returns it. */
static struct mark take_mark(MDB_val *value)
{
    ASSERT(value->mv_size >= MARK_SIZE);
    value->mv_size -= MARK_SIZE;
    uint64_t mark = record_key_read_u64((const uint8_t *)value->mv_data + value->mv_size);
    return (struct mark){mark / 2, mark % 2};
}

static void note_read(struct overlay *o, struct mark mark)
{
    o->has_read_unconfirmed |= mark.number > o->confirmed;
}

int overlay_get(const struct store *s, MDB_txn *txn, enum db db, MDB_val *key, MDB_val *value)
{
    struct overlay *o = s->over;
    int rc = mdb_get(txn, s->dbis[db], key, value);
    if (rc == 0) {
        struct mark mark = take_mark(value);
        if (mark.number > o->lower_has) {
            note_read(o, mark);
            return mark.is_deleted ? MDB_NOTFOUND : 0;
        }
    }
    if (rc && rc != MDB_NOTFOUND)
        return rc;
    return tree_get(o->lower->s, o->lower->txn, o->lower->s->dbis[db], key, value);
}

/* ---- changes ---- */

/* Reserves space for a record and its mark, and lists the key in `changed` for overlay_drop(). The
 * key is copied first, because it may lie in a page that the write moves. */
static int put(struct store *s, enum db db, const MDB_val *key, MDB_val *room, bool is_deleted)
{
    const struct overlay *o = s->over;
    uint8_t bytes[CHANGED_HEAD + RECORD_KEY_MAX];
    ASSERT(key->mv_size <= RECORD_KEY_MAX - CHANGED_HEAD);
    record_key_u64(bytes, o->number);
    bytes[8] = (uint8_t)db;
    memcpy(bytes + CHANGED_HEAD, key->mv_data, key->mv_size);
    MDB_val own = record_val(bytes + CHANGED_HEAD, key->mv_size), none = {0};
    MDB_val changed = record_val(bytes, CHANGED_HEAD + key->mv_size);
    int rc = mdb_put(s->txn, o->changed, &changed, &none, 0);
    size_t size = room->mv_size;
    room->mv_size += MARK_SIZE;
    if (rc == 0)
        rc = mdb_put(s->txn, s->dbis[db], &own, room, MDB_RESERVE);
    if (rc)
        return rc;
    room->mv_size = size;
    record_key_u64((uint8_t *)room->mv_data + size, o->number * 2 + is_deleted);
    return 0;
}

int overlay_put(struct store *s, enum db db, MDB_val *key, MDB_val *room, unsigned flags)
{
    MDB_val old;
    int rc = flags & MDB_NOOVERWRITE ? overlay_get(s, s->txn, db, key, &old) : MDB_NOTFOUND;
    if (rc != MDB_NOTFOUND)
        return rc ? rc : MDB_KEYEXIST;
    return put(s, db, key, room, false);
}

int overlay_remove(struct store *s, enum db db, MDB_val *key)
{
    MDB_val old, room = {0};
    int rc = overlay_get(s, s->txn, db, key, &old);
    return rc ? rc : put(s, db, key, &room, true);
}

/* ---- cursors ---- */

/* Finds the first record of one store at or after the cursor's key; with @is_beyond, after it. */
static int seek(const struct store *s, const struct record_cursor *c, MDB_cursor *cursor,
                bool is_beyond, MDB_val *key, MDB_val *value)
{
    if (!c->is_placed)
        return tree_cursor_get(s, cursor, key, value, MDB_FIRST);
    *key = record_val(c->key, c->key_size);
    int rc = tree_cursor_get(s, cursor, key, value, MDB_SET_RANGE);
    bool is_there =
        rc == 0 && key->mv_size == c->key_size && memcmp(key->mv_data, c->key, c->key_size) == 0;
    return is_there && is_beyond ? tree_cursor_get(s, cursor, key, value, MDB_NEXT) : rc;
}

/* Like seek() for the upper store, but skips records whose changes the lower store already has. */
static int seek_upper(const struct store *s, const struct record_cursor *c, bool is_beyond,
                      MDB_val *key, MDB_val *value, struct mark *mark)
{
    const struct overlay *o = s->over;
    int rc = seek(s, c, c->own, is_beyond, key, value);
    while (rc == 0) {
        *mark = take_mark(value);
        if (mark->number > o->lower_has)
            break;
        rc = mdb_cursor_get(c->own, key, value, MDB_NEXT);
    }
    return rc;
}

static void place_at(struct record_cursor *c, MDB_val key)
{
    ASSERT(key.mv_size <= sizeof c->key);
    memmove(c->key, key.mv_data, key.mv_size);
    c->key_size = (uint16_t)key.mv_size;
    c->is_placed = true;
}

int overlay_cursor_get(const struct store *s, struct record_cursor *c, enum db db, MDB_val *key,
                       MDB_val *value, MDB_cursor_op op)
{
    ASSERT(op == MDB_FIRST || op == MDB_NEXT || op == MDB_SET_RANGE);
    bool is_beyond = op == MDB_NEXT;
    if (op == MDB_FIRST)
        c->is_placed = false;
    if (op == MDB_SET_RANGE)
        place_at(c, *key);
    for (;; is_beyond = true) { /* each iteration advances by one record */
        MDB_val upper_key, upper;
        struct mark mark = {0};
        int upper_rc = seek_upper(s, c, is_beyond, &upper_key, &upper, &mark);
        int rc = seek(s->over->lower->s, c, c->lower, is_beyond, key, value);
        if ((upper_rc && upper_rc != MDB_NOTFOUND) || (rc && rc != MDB_NOTFOUND))
            return upper_rc && upper_rc != MDB_NOTFOUND ? upper_rc : rc;
        if (upper_rc && rc)
            return MDB_NOTFOUND;
        bool is_upper = rc || (upper_rc == 0 &&
                               mdb_cmp(mdb_cursor_txn(c->own), s->dbis[db], &upper_key, key) <= 0);
        if (is_upper) {
            note_read(s->over, mark);
            *key = upper_key;
            *value = upper;
        }
        place_at(c, *key);
        *key = record_val(c->key, c->key_size);
        if (!is_upper || !mark.is_deleted)
            return 0;
    }
}

/* ---- removing obsolete records ---- */

static int drop_one(struct store *s, MDB_val changed, uint64_t number)
{
    const uint8_t *bytes = changed.mv_data;
    MDB_dbi dbi = s->dbis[bytes[8]];
    MDB_val key = record_val(bytes + CHANGED_HEAD, changed.mv_size - CHANGED_HEAD), value;
    int rc = mdb_get(s->txn, dbi, &key, &value);
    if (rc == 0 && take_mark(&value).number <= number) /* unless a later change rewrote it */
        rc = mdb_del(s->txn, dbi, &key, NULL);
    return rc == MDB_NOTFOUND ? 0 : rc;
}

int overlay_drop(struct store *s, MDB_dbi changed, uint64_t number)
{
    MDB_cursor *cursor;
    MDB_val key, value;
    int rc = mdb_cursor_open(s->txn, changed, &cursor);
    if (rc)
        return rc;
    while ((rc = mdb_cursor_get(cursor, &key, &value, MDB_FIRST)) == 0 &&
           record_key_read_u64(key.mv_data) <= number) {
        uint8_t copy[CHANGED_HEAD + RECORD_KEY_MAX];
        ASSERT(key.mv_size <= sizeof copy);
        memcpy(copy, key.mv_data, key.mv_size);
        rc = drop_one(s, record_val(copy, key.mv_size), number);
        if (rc == 0)
            rc = mdb_cursor_del(cursor, 0);
        if (rc)
            break;
    }
    mdb_cursor_close(cursor);
    return rc == MDB_NOTFOUND ? 0 : rc;
}
