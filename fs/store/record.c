#include "fs/store/record.h"

#include <errno.h>
#include <string.h>
#define XXH_STATIC_LINKING_ONLY /* a hash state on the stack */
#include <xxhash.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "fs/store/chunk.h"
#include "fs/store/damage.h"
#include "fs/store/local/journal.h"
#include "fs/store/members.h"
#include "fs/store/overlay.h"
#include "fs/store/lmdb/map.h"
#include "fs/store/lmdb/page.h"
#include "fs/store/lmdb/pages.h"
#include "fs/store/local/head.h"
#include "fs/store/local/scratch.h"
#include "fs/store/local/tables.h"
#include "fs/store/sessions.h"
#include "fs/store/space.h"

enum {
    CHECK_SIZE = 8,
    KEY_SIZE_MAX = 511, /* LMDB's */
    VALUE_SIZE_MAX = 1 << 20,
    TERM_BUFFER_SIZE = 1024,
};

static_assert((int)CHUNK_HEAD_SIZE == (int)RECORD_PREFIX_MAX, "the term of a chunk needs no body");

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

static uint64_t check_of(struct term term)
{
    return term.half[0];
}

/* The meta record, the members and the sessions are in one tree. */
static enum db db_of(enum db db, MDB_val key)
{
    if (db != DB_SESSIONS && db != DB_META)
        return db;
    return key.mv_size == SESSION_KEY_SIZE ? DB_SESSIONS : DB_META;
}

static size_t pages_of(const struct store *s, size_t size)
{
    return page_count_of(size + CHECK_SIZE, s->page_size);
}

static int note_bad_header(const struct store *s)
{
    damage_note_text(s, "the page header of a large record");
    return -EBADMSG;
}

/* A failure to change a body cannot be repaired record by record. */
static int note_body(const struct store *s, int rc)
{
    if (rc == -EBADMSG)
        damage_note_text(s, "the table of large records");
    return rc;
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
    *r = (struct record){.size = stored.mv_size - CHECK_SIZE, .bytes = stored.mv_data};
    r->term = record_term(db, key, record_val(r->bytes, r->size));
    if (record_key_read_u64(r->bytes + r->size) == check_of(r->term))
        return 0;
    return head_decode(db, key, stored, r) ? 0 : damage_note(s, db, key);
}

/* ---- bodies ---- */

static bool is_same_term(struct term a, struct term b)
{
    return a.half[0] == b.half[0] && a.half[1] == b.half[1];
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
    for (size_t i = 0; count > 0 && i < body_piece_count(r->body.size); i++)
        if (!map_is_header_sound(base, record_val(parts[i].iov_base, parts[i].iov_len)))
            return note_bad_header(s);
    return count;
}

/* @to gets @count @parts. */
static int copy_parts(const struct store *s, enum db db, MDB_val key, const struct iovec *parts,
                      size_t count, uint8_t *to)
{
    MDB_txn *unused;
    int rc = map_copy(overlay_base(s, &unused), parts, count, to);
    if (rc == -EBADMSG)
        return note_bad_header(s);
    return rc ? damage_note(s, db, key) : 0;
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
    int rc = copy_parts(s, db, key, parts, (size_t)count, bytes + record_prefix_size(db));
    *value = record_val(bytes, r->size);
    if (rc == 0 && !is_same_term(record_term(db, key, *value), r->term))
        rc = damage_note(s, db, key);
    return rc;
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
        int rc = value->mv_data ? copy_parts(s, db, key, &whole, 1, value->mv_data) : -ENOMEM;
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

bool record_needs_body(const struct store *s, enum db db, size_t size)
{
    /* The few global records are read on every request, and seldom change. */
    return size + CHECK_SIZE > BODY_PIECE_SIZE && db != DB_META && local_exists(s) &&
           s->page_size == FORMAT_PAGE_SIZE;
}

/* ---- of one store, or of one over another ---- */

static int raw_get(const struct store *s, MDB_txn *txn, enum db db, MDB_val *key, MDB_val *value)
{
    return s->over ? overlay_get(s, txn, db, key, value) : mdb_get(txn, s->dbis[db], key, value);
}

/* Room for @room->mv_size bytes. */
static int raw_put(struct store *s, enum db db, MDB_val *key, MDB_val *room, unsigned flags)
{
    s->pages_replaced += !(flags & MDB_APPEND);
    return s->over ? overlay_put(s, db, key, room, flags)
                   : mdb_put(s->txn, s->dbis[db], key, room, flags | MDB_RESERVE);
}

static int raw_remove(struct store *s, enum db db, MDB_val *key)
{
    s->pages_replaced++;
    return s->over ? overlay_remove(s, db, key) : mdb_del(s->txn, s->dbis[db], key, NULL);
}

/* @value and its check; @term is its own. */
static int put(struct store *s, enum db db, MDB_val key, MDB_val value, struct term term,
               unsigned flags)
{
    MDB_val room = {.mv_size = value.mv_size + CHECK_SIZE};
    int rc = raw_put(s, db, &key, &room, flags);
    if (rc)
        return rc;
    memcpy(room.mv_data, value.mv_data, value.mv_size);
    record_key_u64((uint8_t *)room.mv_data + value.mv_size, check_of(term));
    return 0;
}

/* ---- the sum of the keys ---- */

/* The share of a record in meta.keys, added as it comes and taken off as it goes. */
static uint64_t key_term(enum db db, MDB_val key)
{
    return pages_key_term(db == DB_SESSIONS ? DB_META : db, key.mv_data, key.mv_size);
}

/* Every change of a record passes through here. @old, @new: its terms; NULL: it was or is absent.
 * @key is no view of the batch. */
static void account(struct store *s, enum db db, MDB_val key, const struct term *old,
                    const struct term *new)
{
    if (old)
        term_subtract(s->meta.sum, *old);
    else
        s->meta.keys += key_term(db, key);
    if (new)
        term_add(s->meta.sum, *new);
    else
        s->meta.keys -= key_term(db, key);
    journal_add(s->journal, db, key, old ? old->half[JOURNAL_HALF] : 0,
                new ? new->half[JOURNAL_HALF] : 0);
}

/* ---- records ---- */

static int find(const struct store *s, MDB_txn *txn, enum db db, MDB_val key, MDB_val *stored)
{
    int rc = store_errno(raw_get(s, txn, db, &key, stored));
    return rc == -EBADMSG ? damage_note(s, db, key) : rc;
}

int record_get(const struct store *s, MDB_txn *txn, enum db db, MDB_val key, MDB_val *value)
{
    int rc = find(s, txn, db, key, value);
    return rc ? rc : read_value(s, txn, db, key, value);
}

int record_peek(const struct store *s, MDB_txn *txn, enum db db, MDB_val key, struct record *r)
{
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
    int rc = mdb_cursor_open(txn, s->dbis[db], &c->own);
    if (rc == 0 && s->over) {
        rc = mdb_cursor_open(s->over->lower->txn, s->over->lower->s->dbis[db], &c->lower);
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
                                 : mdb_cursor_get(c->own, key, stored, op));
    return rc == -EBADMSG ? damage_note(s, db, (MDB_val){0}) : rc;
}

int record_cursor_get(const struct store *s, struct record_cursor *c, enum db db, MDB_val *key,
                      MDB_val *value, MDB_cursor_op op)
{
    int rc = move(s, c, db, key, value, op);
    return rc ? rc : read_value(s, mdb_cursor_txn(c->own), db_of(db, *key), *key, value);
}

int record_cursor_peek(const struct store *s, struct record_cursor *c, enum db db, MDB_val *key,
                       struct record *r, MDB_cursor_op op)
{
    MDB_val stored;
    int rc = move(s, c, db, key, &stored, op);
    return rc ? rc : decode(s, db_of(db, *key), *key, stored, r);
}

int record_last_key(const struct store *s, enum db db, MDB_val *key)
{
    MDB_cursor *cursor;
    int rc = mdb_cursor_open(s->txn, s->dbis[db], &cursor);
    if (rc)
        return store_errno(rc);
    MDB_val value;
    rc = mdb_cursor_get(cursor, key, &value, MDB_LAST);
    mdb_cursor_close(cursor);
    return store_errno(rc);
}

/* ---- changes ---- */

static MDB_val copy_key(MDB_val key, uint8_t to[KEY_SIZE_MAX])
{
    ASSERT(key.mv_size <= KEY_SIZE_MAX);
    memcpy(to, key.mv_data, key.mv_size);
    return record_val(to, key.mv_size);
}

/* The write buffer leaves the bodies of the store below it alone. */
static int release(struct store *s, const struct record *old)
{
    return old && old->body.number && !s->over ? note_body(s, body_release(s, old->body)) : 0;
}

static void count_pages(struct store *s, const struct record *old)
{
    if (old && !old->body.number && old->size > SPACE_IN_PAGE_MAX)
        s->pages_replaced += pages_of(s, old->size);
}

/* LMDB reuses all pages of a value that this batch wrote for the one that replaces it. A value must
 * have only the pages that it needs, and a head none, so the old one is deleted first. */
static int make_way(struct store *s, enum db db, MDB_val key, const struct record *old,
                    size_t pages_needed)
{
    if (!old || old->body.number || s->over)
        return 0;
    count_pages(s, old);
    return pages_of(s, old->size) > pages_needed ? mdb_del(s->txn, s->dbis[db], &key, NULL) : 0;
}

static int put_head(struct store *s, enum db db, MDB_val key, const struct record *old,
                    MDB_val head, bool is_last)
{
    MDB_val room = {.mv_size = head.mv_size};
    int rc = make_way(s, db, key, old, 0);
    if (rc == 0)
        rc = raw_put(s, db, &key, &room, is_last ? MDB_APPEND : 0);
    if (rc == 0)
        memcpy(room.mv_data, head.mv_data, head.mv_size);
    return store_errno(rc);
}

static int store_with_body(struct store *s, enum db db, MDB_val key, const struct record *old,
                           const struct record_value *value, struct record *new)
{
    const uint8_t *rest = value->rest.mv_data;
    MDB_val bytes = record_val(rest, head_body_size(value->rest.mv_size));
    if (old)
        new->body = old->body;
    int rc = note_body(s, body_write(s, &new->body, bytes, value->changed));
    if (rc)
        return rc;
    uint8_t head[HEAD_SIZE_MAX];
    size_t size = head_encode(db, key, new, value->prefix, rest + bytes.mv_size, head);
    return put_head(s, db, key, old, record_val(head, size), value->is_last);
}

static int store_whole(struct store *s, enum db db, MDB_val key, const struct record *old,
                       const struct record_value *value, const struct record *new)
{
    MDB_val room = {.mv_size = new->size + CHECK_SIZE};
    int rc = release(s, old);
    if (rc == 0)
        rc = store_errno(make_way(s, db, key, old, pages_of(s, new->size)));
    if (rc == 0)
        rc = store_errno(raw_put(s, db, &key, &room, value->is_last ? MDB_APPEND : 0));
    if (rc)
        return rc;
    struct writer w = writer_of(room.mv_data, new->size);
    write_bytes(&w, value->prefix, record_prefix_size(db));
    write_bytes(&w, value->rest.mv_data, value->rest.mv_size);
    record_key_u64((uint8_t *)room.mv_data + new->size, check_of(new->term));
    return 0;
}

int record_store(struct store *s, enum db db, MDB_val key, const struct record *old,
                 const struct record_value *value)
{
    uint8_t key_bytes[KEY_SIZE_MAX];
    key = copy_key(key, key_bytes);
    struct record new = {.size = record_prefix_size(db) + value->rest.mv_size};
    const void *hashed = db == DB_CHUNKS ? value->prefix : value->rest.mv_data;
    new.term = record_term(db, key, record_val(hashed, new.size));
    int rc = record_needs_body(s, db, new.size) ? store_with_body(s, db, key, old, value, &new)
                                                : store_whole(s, db, key, old, value, &new);
    if (rc == 0)
        account(s, db, key, old ? &old->term : NULL, &new.term);
    return rc;
}

int record_share(struct store *s, MDB_val key, const struct record *old, const uint8_t *prefix,
                 const struct record *source)
{
    ASSERT(source->body.number && !s->over);
    struct record new = *source;
    new.term = record_term(DB_CHUNKS, key, record_val(prefix, new.size));
    uint8_t head[HEAD_SIZE_MAX];
    size_t size = head_encode(DB_CHUNKS, key, &new, prefix, source->bytes + CHUNK_HEAD_SIZE, head);
    int rc = note_body(s, body_share(s, new.body));
    if (rc == 0)
        rc = release(s, old);
    if (rc == 0)
        rc = put_head(s, DB_CHUNKS, key, old, record_val(head, size), false);
    if (rc == 0)
        account(s, DB_CHUNKS, key, old ? &old->term : NULL, &new.term);
    return rc;
}

static int store_value(struct store *s, enum db db, MDB_val key, const struct record *old,
                       MDB_val value)
{
    const uint8_t *bytes = value.mv_data;
    size_t prefix_size = record_prefix_size(db);
    ASSERT(value.mv_size >= prefix_size);
    struct record_value parts = {
        .prefix = bytes,
        .rest = prefix_size ? record_val(bytes + prefix_size, value.mv_size - prefix_size) : value,
        .changed = {0, SIZE_MAX}};
    return record_store(s, db, key, old, &parts);
}

int record_insert(struct store *s, enum db db, MDB_val key, MDB_val value)
{
    ASSERT(!record_needs_body(s, db, value.mv_size));
    struct term term = record_term(db, key, value);
    int rc = put(s, db, key, value, term, MDB_NOOVERWRITE);
    if (rc)
        return rc == MDB_KEYEXIST ? -EIO : store_errno(rc);
    account(s, db, key, NULL, &term);
    return 0;
}

int record_put(struct store *s, enum db db, MDB_val key, MDB_val value)
{
    struct record old;
    int rc = record_peek(s, s->txn, db, key, &old);
    if (rc && rc != -ENOENT)
        return rc;
    return store_value(s, db, key, rc ? NULL : &old, value);
}

int record_replace(struct store *s, enum db db, MDB_val key, MDB_val value, bool is_last,
                   struct term *stored, bool was_stored)
{
    ASSERT(!record_needs_body(s, db, value.mv_size));
    struct term term = record_term(db, key, value);
    int rc = put(s, db, key, value, term, is_last ? MDB_APPEND : 0);
    if (rc)
        return store_errno(rc);
    account(s, db, key, was_stored ? stored : NULL, &term);
    *stored = term;
    return 0;
}

int record_remove(struct store *s, enum db db, MDB_val key, MDB_val value)
{
    struct record old = {.size = value.mv_size, .term = record_term(db, key, value)};
    int rc = record_needs_body(s, db, old.size) ? record_peek(s, s->txn, db, key, &old) : 0;
    if (rc)
        return rc == -ENOENT ? -EIO : rc;
    return record_remove_at(s, db, NULL, key, &old);
}

int record_remove_at(struct store *s, enum db db, struct record_cursor *c, MDB_val key,
                     const struct record *old)
{
    uint8_t key_bytes[KEY_SIZE_MAX];
    key = copy_key(key, key_bytes);
    count_pages(s, old);
    int rc = c && !s->over ? mdb_cursor_del(c->own, 0) : raw_remove(s, db, &key);
    if (rc)
        return rc == MDB_NOTFOUND ? -EIO : store_errno(rc);
    account(s, db, key, &old->term, NULL);
    return release(s, old);
}

/* ---- repair ---- */

/* The head is intact, so it tells what the value was. The record gets a body of its own, because
 * the old one may be shared or incomplete. */
static int mend_body(struct store *s, enum db db, MDB_val key, struct record *old, MDB_val value)
{
    if (!is_same_term(record_term(db, key, value), old->term))
        return -ESTALE;
    int rc = body_release(s, old->body);
    if (rc)
        return rc == -EBADMSG ? -ESTALE : rc;
    *old = (struct record){.term = old->term};
    return store_value(s, db, key, old, value);
}

int record_mend(struct store *s, enum db db, MDB_val key, MDB_val value)
{
    MDB_val old;
    int rc = store_errno(mdb_get(s->txn, s->dbis[db], &key, &old));
    if (rc)
        return rc;
    struct record head;
    if (head_decode(db, key, old, &head))
        return head.size == value.mv_size ? mend_body(s, db, key, &head, value) : -ESTALE;
    if (old.mv_size != value.mv_size + CHECK_SIZE || !map_is_header_sound(s, old))
        return -ESTALE;
    struct term term = record_term(db, key, value);
    uint8_t check_bytes[CHECK_SIZE];
    record_key_u64(check_bytes, check_of(term));
    const uint8_t *stored = (const uint8_t *)old.mv_data + value.mv_size;
    int differing = 0;
    for (int i = 0; i < CHECK_SIZE; i++)
        differing += stored[i] != check_bytes[i];
    bool is_same = memcmp(old.mv_data, value.mv_data, value.mv_size) == 0;
    if (differing > (is_same ? 1 : 0))
        return -ESTALE;
    return store_errno(put(s, db, key, value, term, 0));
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

int record_put_unsummed(struct store *s, enum db db, MDB_val key, MDB_val value)
{
    return store_errno(put(s, db, key, value, record_term(db, key, value), 0));
}
