#include "fs/store/records/record.h"

#include <errno.h>
#include <string.h>
#define XXH_STATIC_LINKING_ONLY /* a hash state on the stack */
#include <xxhash.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "fs/store/records/chunk_stub.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/overlay.h"
#include "fs/store/records/map.h"
#include "fs/store/records/head.h"
#include "fs/store/records/record_internal.h"
#include "fs/store/records/scratch.h"
#include "fs/store/records/tree.h"

enum { VALUE_SIZE_MAX = 1 << 20, TERM_BUFFER_SIZE = 1024 };

/* ---- terms and checks ---- */

static struct term term_of(XXH128_hash_t hash)
{
    return (struct term){{hash.low64, hash.high64}};
}

/* The term is the same as if head and value had been hashed in one piece. */
static struct term term_in_pieces(const void *head, size_t head_size, MDB_val value)
{
    XXH3_state_t state;
    XXH3_INITSTATE(&state);
    XXH3_128bits_reset(&state);
    XXH3_128bits_update(&state, head, head_size);
    XXH3_128bits_update(&state, value.mv_data, value.mv_size);
    return term_of(XXH3_128bits_digest(&state));
}

struct term record_term(enum db db, MDB_val key, MDB_val value)
{
    uint8_t bytes[TERM_BUFFER_SIZE];
    struct writer w = writer_of(bytes, sizeof bytes);
    write_u8(&w, (uint8_t)db);
    write_u16(&w, (uint16_t)key.mv_size);
    write_u32(&w, (uint32_t)value.mv_size);
    write_bytes(&w, key.mv_data, key.mv_size);
    ASSERT(!w.failed); /* LMDB's keys have at most 511 bytes */

    if (db == DB_CHUNKS)
        value.mv_size = CHUNK_HEAD_SIZE;
    if (value.mv_size > w.room - w.size)
        return term_in_pieces(bytes, w.size, value);
    write_bytes(&w, value.mv_data, value.mv_size);
    return term_of(XXH3_128bits(bytes, w.size));
}

/* The meta record, the members and the sessions are in one tree. */
static enum db db_of(enum db db, MDB_val key)
{
    if (db != DB_SESSIONS && db != DB_META)
        return db;
    return key.mv_size == SESSION_KEY_SIZE ? DB_SESSIONS : DB_META;
}

static int note_bad_header(const struct store *s)
{
    damage_note_text(s, "the page header of a large record");
    return -EBADMSG;
}

/* Decode what LMDB found, if its check holds. */
static int decode(const struct store *s, enum db db, MDB_val key, MDB_val stored, struct record *r)
{
    size_t least = CHECK_SIZE + record_prefix_size(db);
    if (key.mv_size > KEY_SIZE_MAX || stored.mv_size < least || stored.mv_size > VALUE_SIZE_MAX)
        return damage_note(s, db, key);
    MDB_txn *unused;
    if (!map_is_header_sound(overlay_base(s, &unused), stored))
        return note_bad_header(s);
    if (!tree_is_latest(overlay_base(s, &unused), db, stored, stored.mv_data))
        return damage_note(s, db, key);
    *r = (struct record){.size = stored.mv_size - CHECK_SIZE, .bytes = stored.mv_data};
    r->slot = record_slot(db, r->bytes);
    r->is_stub = db == DB_CHUNKS && chunk_is_stub(r->bytes, r->size);
    r->term = record_term(db, key, record_val(r->bytes, r->size));
    if (record_key_read_u64(r->bytes + r->size) == check_of(r->term))
        return 0;
    return head_decode(db, key, stored, r) ? 0 : damage_note(s, db, key);
}

/* ---- bodies ---- */

/* The head of @r is intact, and a page of its body is not. Returns true if that is only a loss of
 * file data, which can be overwritten or deleted. */
static bool note_bad_piece(const struct store *s, const struct record *r, enum db db, MDB_val key,
                           const struct iovec *pieces)
{
    MDB_txn *unused;
    bool is_data = db == DB_CHUNKS;
    for (size_t i = 0; is_data && i < body_piece_count(r->body.size); i++)
        is_data = map_can_restore_header(overlay_base(s, &unused),
                                         record_val(pieces[i].iov_base, pieces[i].iov_len));
    (void)(is_data ? damage_note_data(s, key) : damage_note(s, db, key));
    return is_data;
}

/* As record_parts(), without a look at the pages. */
static int find_parts(const struct store *s, MDB_txn *txn, const struct record *r, enum db db,
                      MDB_val key, struct iovec *parts)
{
    size_t prefix_size = record_prefix_size(db), count = body_piece_count(r->body.size);
    const struct store *base = overlay_base(s, &txn);
    int rc = count ? body_find(base, txn, r->body, parts, NULL) : 0;
    if (rc)
        return rc == -EBADMSG ? damage_note(s, db, key) : rc;
    size_t rest = r->size - prefix_size - r->body.size;
    if (rest)
        parts[count++] = (struct iovec){(void *)(uintptr_t)(r->bytes + prefix_size), rest};
    return (int)count;
}

int record_parts(const struct store *s, MDB_txn *txn, const struct record *r, enum db db,
                 MDB_val key, struct iovec *parts)
{
    int count = find_parts(s, txn, r, db, key, parts);
    const struct store *base = overlay_base(s, &txn);
    /* The data behind a corrupt header may be intact, which the chunk's hash shows. */
    for (size_t i = 0; count > 0 && i < body_piece_count(r->body.size); i++)
        if (!map_is_header_sound(base, record_val(parts[i].iov_base, parts[i].iov_len)))
            return note_bad_piece(s, r, db, key, parts) ? count : -EBADMSG;
    return count;
}

/* @to gets a value that has no body. */
static int copy_whole(const struct store *s, enum db db, MDB_val key, struct iovec whole,
                      uint8_t *to)
{
    MDB_txn *unused;
    const struct store *base = overlay_base(s, &unused);
    int rc = map_copy(base, &whole, 1, to);
    if (rc == -EBADMSG)
        return note_bad_header(s);
    if (rc || !tree_is_latest(base, db, record_val(whole.iov_base, whole.iov_len), to))
        return damage_note(s, db, key);
    return 0;
}

static int assemble(const struct store *s, MDB_txn *txn, const struct record *r, enum db db,
                    MDB_val key, MDB_val *value)
{
    struct iovec parts[BODY_PIECES_MAX + 1];
    int count = find_parts(s, txn, r, db, key, parts);
    if (count < 0)
        return count;
    uint8_t *bytes = scratch_for(db, r->size);
    if (!bytes)
        return -ENOMEM;
    memcpy(bytes, r->bytes, record_prefix_size(db));
    *value = record_val(bytes, r->size);
    if (map_copy(overlay_base(s, &txn), parts, (size_t)count, bytes + record_prefix_size(db)) ||
        !is_same_term(record_term(db, key, *value), r->term)) {
        (void)note_bad_piece(s, r, db, key, parts);
        return -EBADMSG;
    }
    return 0;
}

/* Turn what LMDB found into the record's value. Only scans get chunks this way, so those with pages
 * of their own are not read through the map. */
static int read_value(const struct store *s, MDB_txn *txn, enum db db, MDB_val key, MDB_val *value)
{
    MDB_txn *unused;
    if (db == DB_CHUNKS && value->mv_size > HEAD_SIZE_MAX &&
        value->mv_size <= CHUNK_HEAD_SIZE + CHUNK_SIZE + CHECK_SIZE &&
        map_has_pages(overlay_base(s, &unused), *value)) {
        struct iovec whole = {value->mv_data, value->mv_size};
        value->mv_data = scratch_for(db, value->mv_size);
        int rc = value->mv_data ? copy_whole(s, db, key, whole, value->mv_data) : -ENOMEM;
        if (rc)
            return rc;
    }
    struct record r;
    int rc = decode(s, db, key, *value, &r);
    if (rc)
        return rc;
    if (r.body.number)
        return assemble(s, txn, &r, db, key, value);
    value->mv_size = r.size;
    return 0;
}

/* ---- of one store, or of one over another ---- */

static int raw_get(const struct store *s, MDB_txn *txn, enum db db, MDB_val *key, MDB_val *value)
{
    return s->over ? overlay_get(s, txn, db, key, value)
                   : tree_get(s, txn, s->dbis[db], key, value);
}

/* ---- records ---- */

static int find(const struct store *s, MDB_txn *txn, enum db db, MDB_val key, MDB_val *stored)
{
    int rc = store_errno(raw_get(s, txn, db, &key, stored));
    return rc == -EBADMSG ? damage_note(s, db, key) : rc;
}

int record_get(const struct store *s, MDB_txn *txn, enum db db, MDB_val key, MDB_val *value)
{
    if (s->past)
        return past_get(s->past, txn, db, key, value);
    int rc = find(s, txn, db, key, value);
    return rc ? rc : read_value(s, txn, db, key, value);
}

int record_peek(const struct store *s, MDB_txn *txn, enum db db, MDB_val key, struct record *r)
{
    if (s->past)
        return past_peek(s->past, txn, db, key, r);
    MDB_val stored;
    int rc = find(s, txn, db, key, &stored);
    return rc ? rc : decode(s, db, key, stored, r);
}

uint64_t record_count(const struct store *s, MDB_txn *txn, enum db db)
{
    MDB_stat own = {0}, lower = {0};
    (void)mdb_stat(txn, s->dbis[db], &own);
    if (s->over)
        (void)mdb_stat(s->over->lower->txn, s->over->lower->s->dbis[db], &lower);
    return own.ms_entries + lower.ms_entries;
}

int record_cursor_open(const struct store *s, MDB_txn *txn, enum db db, struct record_cursor *c)
{
    c->lower = NULL;
    c->is_placed = false;
    int rc = tree_cursor_open(s, txn, s->dbis[db], &c->own);
    if (rc == 0 && (s->over || s->past)) {
        rc = s->past ? tree_cursor_open(s, txn, s->dbis[DB_HISTORY], &c->lower)
                     : tree_cursor_open(s->over->lower->s, s->over->lower->txn,
                                        s->over->lower->s->dbis[db], &c->lower);
        if (rc)
            mdb_cursor_close(c->own);
    }
    return store_errno(rc);
}

void record_cursor_close(struct record_cursor *c)
{
    mdb_cursor_close(c->own);
    if (c->lower)
        mdb_cursor_close(c->lower);
}

static int move(const struct store *s, struct record_cursor *c, enum db db, MDB_val *key,
                MDB_val *stored, MDB_cursor_op op)
{
    int rc = store_errno(s->over ? overlay_cursor_get(s, c, db, key, stored, op)
                                 : tree_cursor_get(s, c->own, key, stored, op));
    return rc == -EBADMSG ? damage_note(s, db, (MDB_val){0}) : rc;
}

int record_cursor_get(const struct store *s, struct record_cursor *c, enum db db, MDB_val *key,
                      MDB_val *value, MDB_cursor_op op)
{
    if (s->past) {
        struct record r;
        int rc = past_cursor_peek(s->past, c, db, key, &r, op);
        return rc ? rc : past_get(s->past, mdb_cursor_txn(c->own), db, *key, value);
    }
    int rc = move(s, c, db, key, value, op);
    return rc ? rc : read_value(s, mdb_cursor_txn(c->own), db_of(db, *key), *key, value);
}

int record_cursor_peek(const struct store *s, struct record_cursor *c, enum db db, MDB_val *key,
                       struct record *r, MDB_cursor_op op)
{
    if (s->past)
        return past_cursor_peek(s->past, c, db, key, r, op);
    MDB_val stored;
    int rc = move(s, c, db, key, &stored, op);
    return rc ? rc : decode(s, db_of(db, *key), *key, stored, r);
}

int record_cursor_seek(const struct store *s, struct record_cursor *c, enum db db, MDB_val *key,
                       struct record *r)
{
    int rc = record_cursor_peek(s, c, db, key, r, MDB_SET_RANGE);
    if (s->past || (rc && rc != -ENOENT)) /* a snapshot's cursor uses this function itself */
        return rc;
    MDB_val previous = {0};
    struct record unused;
    int failure = record_cursor_peek(s, c, db, &previous, &unused, rc ? MDB_LAST : MDB_PREV);
    return failure && failure != -ENOENT ? failure : rc;
}

int record_seek(const struct store *s, MDB_txn *txn, enum db db, MDB_val *key, struct record *r)
{
    struct record_cursor c;
    int rc = record_cursor_open(s, txn, db, &c);
    if (rc)
        return rc;
    rc = record_cursor_seek(s, &c, db, key, r);
    record_cursor_close(&c);
    return rc;
}

int record_last_key(const struct store *s, enum db db, MDB_val *key)
{
    MDB_cursor *cursor;
    int rc = tree_cursor_open(s, s->txn, s->dbis[db], &cursor);
    if (rc)
        return store_errno(rc);
    MDB_val value;
    rc = tree_cursor_get(s, cursor, key, &value, MDB_LAST);
    mdb_cursor_close(cursor);
    return store_errno(rc);
}

int record_check_bodies(const struct store *s, MDB_txn *txn)
{
    uint64_t sum;
    int rc = body_weigh_all(s, txn, &sum);
    for (int db = DB_META + 1; rc == 0 && db < DB_COUNT; db++) {
        struct record_cursor c;
        struct record r;
        MDB_val key;
        rc = record_cursor_open(s, txn, (enum db)db, &c);
        if (rc)
            return rc;
        while ((rc = record_cursor_peek(s, &c, (enum db)db, &key, &r, MDB_NEXT)) == 0)
            sum -= body_weight(r.body);
        record_cursor_close(&c);
        rc = rc == -ENOENT ? 0 : rc;
    }
    return rc == 0 && sum != 0 ? -EBADMSG : rc;
}
