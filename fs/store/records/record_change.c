/* fs/store/records/record_change.c: the functions of record.h that change records. */
#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "fs/store/lmdb/page.h"
#include "fs/store/lmdb/pages.h"
#include "fs/store/records/chunk_reference.h"
#include "fs/store/records/chunk_stub.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/head.h"
#include "fs/store/records/journal.h"
#include "fs/store/records/local.h"
#include "fs/store/records/map.h"
#include "fs/store/records/overlay.h"
#include "fs/store/records/record_internal.h"
#include "fs/store/records/tree.h"

static size_t pages_of(const struct store *s, size_t size)
{
    return page_count_of(size + CHECK_SIZE, s->page_size);
}

/* A failure to change a body cannot be repaired record by record. */
static int note_body(const struct store *s, int rc)
{
    if (rc == -EBADMSG)
        damage_note_text(s, "the table of large records");
    return rc;
}

bool record_needs_body(const struct store *s, enum db db, size_t size)
{
    /* The few global records are read on every request, and seldom change. */
    return size + CHECK_SIZE > BODY_PIECE_SIZE && db != DB_META && local_exists(s) &&
           s->page_size == FORMAT_PAGE_SIZE;
}

/* Room for @room->mv_size bytes. */
static int raw_put(struct store *s, enum db db, MDB_val *key, MDB_val *room, unsigned flags)
{
    s->pages_replaced += !(flags & MDB_APPEND);
    return s->over ? overlay_put(s, db, key, room, flags)
                   : tree_put(s, s->dbis[db], key, room, flags | MDB_RESERVE);
}

static int raw_remove(struct store *s, enum db db, MDB_val *key)
{
    s->pages_replaced++;
    return s->over ? overlay_remove(s, db, key) : tree_del(s, s->dbis[db], key);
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

static void account_loss(struct store *s, MDB_val key, const struct record *old,
                         const struct record *new)
{
    if (old && old->is_stub)
        s->meta.stubs--;
    if (new && new->is_stub) {
        s->meta.stubs++;
        lost_set_renew(damage_lost_chunks(s), record_key_read_position(key));
    } else if (old) {
        lost_set_remove(damage_lost_chunks(s), record_key_read_position(key));
    }
}

/* As account(), for a record that can contain file data. */
static void account_record(struct store *s, enum db db, MDB_val key, const struct record *old,
                           const struct record *new)
{
    account(s, db, key, old ? &old->term : NULL, new ? &new->term : NULL);
    struct light_sum *light = &s->meta.light;
    if (db != DB_CHUNKS || key.mv_size != CHUNK_KEY_SIZE)
        return;
    if (!s->is_light && !s->over)
        account_loss(s, key, old, new);
    if (!chunk_position_is_before(record_key_read_position(key), light->next))
        return;
    if (old && new && is_same_term(old->term, new->term))
        return; /* in a repair, @old has only its hash */
    if (old)
        term_subtract(light->difference, chunk_stub_difference(key, old));
    if (new)
        term_add(light->difference, chunk_stub_difference(key, new));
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
    if (old && !old->body.number && old->size > FORMAT_PAGE_SIZE / 2)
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
    return pages_of(s, old->size) > pages_needed ? tree_del(s, s->dbis[db], &key) : 0;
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
    /* LMDB merges leaves only after a deletion. A reference that merely replaced a small chunk
     * would leave its leaf nearly empty. */
    bool is_reference = db == DB_CHUNKS && new->size == CHUNK_REFERENCE_SIZE;
    int rc = release(s, old);
    if (rc == 0)
        rc = store_errno(make_way(s, db, key, old, is_reference ? 0 : pages_of(s, new->size)));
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
    struct record new = {.size = record_prefix_size(db) + value->rest.mv_size,
                         .slot = record_slot(db, value->prefix)};
    new.is_stub = db == DB_CHUNKS && chunk_is_stub(value->prefix, new.size);
    ASSERT(db != DB_CHUNKS || !s->is_light || new.size == CHUNK_STUB_SIZE);
    const void *hashed = db == DB_CHUNKS ? value->prefix : value->rest.mv_data;
    new.term = record_term(db, key, record_val(hashed, new.size));
    int rc = record_needs_body(s, db, new.size) ? store_with_body(s, db, key, old, value, &new)
                                                : store_whole(s, db, key, old, value, &new);
    if (rc == 0)
        account_record(s, db, key, old, &new);
    return rc;
}

int record_share(struct store *s, MDB_val key, const struct record *old, const uint8_t *prefix,
                 const struct record *source)
{
    ASSERT(source->body.number && !s->over);
    struct record new = *source;
    new.slot = record_slot(DB_CHUNKS, prefix);
    new.term = record_term(DB_CHUNKS, key, record_val(prefix, new.size));
    uint8_t head[HEAD_SIZE_MAX];
    size_t size = head_encode(DB_CHUNKS, key, &new, prefix, source->bytes + CHUNK_HEAD_SIZE, head);
    int rc = note_body(s, body_share(s, new.body));
    if (rc == 0)
        rc = release(s, old);
    if (rc == 0)
        rc = put_head(s, DB_CHUNKS, key, old, record_val(head, size), false);
    if (rc == 0)
        account_record(s, DB_CHUNKS, key, old, &new);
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
    ASSERT(db != DB_CHUNKS || value.mv_size == CHUNK_REFERENCE_SIZE);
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
    ASSERT(db != DB_CHUNKS && !record_needs_body(s, db, value.mv_size));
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
    ASSERT(db != DB_CHUNKS);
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
    int rc = c && !s->over ? tree_cursor_del(s, c->own, key) : raw_remove(s, db, &key);
    if (rc)
        return rc == MDB_NOTFOUND ? -EIO : store_errno(rc);
    account_record(s, db, key, old, NULL);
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
    if (rc == -EBADMSG && db == DB_CHUNKS) /* more than its data is corrupt */
        (void)damage_note(s, db, key);
    if (rc)
        return rc == -EBADMSG ? -ESTALE : rc;
    *old = (struct record){.term = old->term};
    return store_value(s, db, key, old, value);
}

int record_mend(struct store *s, enum db db, MDB_val key, MDB_val value)
{
    MDB_val old;
    int rc = store_errno(tree_get(s, s->txn, s->dbis[db], &key, &old));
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

int record_put_unsummed(struct store *s, enum db db, MDB_val key, MDB_val value)
{
    return store_errno(put(s, db, key, value, record_term(db, key, value), 0));
}
