#include "fs/store/versions.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/debug_assert.h"
#include "fs/store/records/chunk_stub.h"
#include "fs/store/records/damage.h"
#include "fs/store/shared_chunks.h"
#include "fs/store/space.h"

enum { INDEX_HEAD = 1 + 8 + 1 }; /* kind, slot, database */
enum { REFERENCE_VERSION_PRICE = (int)VERSION_OVERHEAD + SPACE_REFERENCE };

/* ---- prices ---- */

/* The price of a name covers both of its records. */
uint64_t versions_price(enum db db, MDB_val key, const struct record *old)
{
    size_t size = old ? old->size : 0;
    uint64_t price = VERSION_OVERHEAD;
    if (db == DB_INODES)
        price += SPACE_INODE;
    else if (db == DB_DIRENTS)
        price += space_of_name(key.mv_size - 8);
    else if (db == DB_XATTRS)
        price += space_of_xattr(key.mv_size - 8, size);
    else if (db == DB_CHUNKS && old)
        price += space_of_chunk_record(old->bytes, size);
    return price;
}

/* The part of that price that was reserved. */
static uint64_t prepaid_of(const struct store *s, enum db db, const struct record *old)
{
    uint64_t reserve = s->snapshots->totals.reserve;
    uint64_t prepaid = old ? VERSION_OVERHEAD + (db == DB_INODES ? SPACE_INODE : 0) : 0;
    return prepaid < reserve ? prepaid : reserve;
}

uint64_t versions_reserve_in(const struct store *s, MDB_txn *txn, uint64_t inodes,
                             uint64_t saved_chunks)
{
    static const enum db others[] = {DB_DIRENTS, DB_COOKIES, DB_CHUNKS, DB_XATTRS, DB_STALE};
    uint64_t records = inodes;
    for (size_t i = 0; i < ARRAY_COUNT(others); i++)
        records += record_count(s, txn, others[i]);
    return (records - saved_chunks) * VERSION_OVERHEAD + inodes * SPACE_INODE;
}

uint64_t versions_reserve_needed(const struct store *s)
{
    return versions_reserve_in(s, s->txn, s->meta.inodes, s->snapshots->totals.saved_chunks);
}

void versions_set_reserve(struct store *s, uint64_t reserve)
{
    space_subtract(&s->meta, s->snapshots->totals.reserve);
    space_add(&s->meta, reserve);
    s->snapshots->totals.reserve = reserve;
    s->snapshots->is_changed = true;
}

/* ---- the two records of a version ---- */

/* @stored is no view of the batch. The caller writes @t unless it is the cached newest one. */
static int add(struct store *s, struct tree_snapshot *t, enum db db, MDB_val key, MDB_val stored,
               uint64_t price)
{
    struct history_key k;
    uint8_t bytes[8];
    record_key_u64(bytes, price);
    t->held += price;
    s->snapshots->totals.held += price;
    s->snapshots->is_changed = true;
    space_add(&s->meta, price);
    uint64_t slot = tree_snapshot_slot(t);
    int rc = record_insert(s, DB_HISTORY, past_index_key(&k, db, key, slot), record_val(bytes, 8));
    if (rc)
        return rc;
    struct record_value value = {.rest = stored, .changed = {0, SIZE_MAX}};
    return record_store(s, DB_HISTORY, past_version_key(&k, db, key, slot), NULL, &value);
}

static int remove_record(struct store *s, enum db db, MDB_val key)
{
    struct record old;
    int rc = record_peek(s, s->txn, db, key, &old);
    if (rc)
        return rc == -ENOENT ? -EIO : rc;
    return record_remove_at(s, db, NULL, key, &old);
}

/* Undoes add(). A saved chunk stays. */
static int drop(struct store *s, struct tree_snapshot *t, enum db db, MDB_val key, uint64_t price)
{
    struct history_key k;
    if (t->held < price)
        return -EIO;
    DEBUG_ASSERT(price <= s->snapshots->totals.held);
    t->held -= price;
    s->snapshots->totals.held -= price;
    s->snapshots->is_changed = true;
    space_subtract(&s->meta, price);
    uint64_t slot = tree_snapshot_slot(t);
    int rc = remove_record(s, DB_HISTORY, past_index_key(&k, db, key, slot));
    return rc ? rc : remove_record(s, DB_HISTORY, past_version_key(&k, db, key, slot));
}

/* Adds a version with a copy of @value, which may be a view of the batch; NULL means absent. */
static int add_copy(struct store *s, struct tree_snapshot *t, enum db db, MDB_val key,
                    const MDB_val *value, uint64_t price)
{
    size_t size = value ? value->mv_size : 0;
    uint8_t *stored = malloc(size + 1);
    if (!stored)
        return -ENOMEM;
    if (size)
        memcpy(stored, value->mv_data, size);
    stored[size] = value != NULL;
    int rc = add(s, t, db, key, record_val(stored, size + 1), price);
    free(stored);
    return rc;
}

/* ---- saving ---- */

uint64_t versions_take_chunk_number(struct store *s)
{
    s->snapshots->totals.saved_chunks++;
    s->snapshots->is_changed = true;
    return ++s->snapshots->totals.last_saved_chunk;
}

/* Only the data of a chunk without a body is copied. */
int versions_copy_chunk(struct store *s, MDB_val key, const struct record *old, uint64_t number)
{
    DEBUG_ASSERT(!shared_chunk_is_referenced(s, number));
    uint8_t bytes[CHUNK_KEY_SIZE];
    MDB_val saved = past_saved_chunk_key(bytes, number), value;
    if (!s->over && lost_set_has(damage_lost_chunks(s), record_key_read_position(key)))
        (void)damage_note_data(s, saved);
    if (old->body.number)
        return record_share(s, saved, NULL, old->bytes, old);
    uint8_t copy[CHUNK_HEAD_SIZE + CHUNK_SIZE];
    int rc = record_get(s, s->txn, DB_CHUNKS, key, &value);
    if (rc || value.mv_size > sizeof copy)
        return rc ? rc : -EBADMSG;
    memcpy(copy, value.mv_data, value.mv_size);
    return record_put(s, DB_CHUNKS, saved, record_val(copy, value.mv_size));
}

static int save_chunk(struct store *s, const struct tree_snapshot *t, MDB_val key,
                      const struct record *old, uint8_t number[8])
{
    struct chunk_reference ref;
    (void)chunk_reference_decode(old->bytes, old->size, &ref);
    uint64_t serial = versions_take_chunk_number(s);
    record_key_u64(number, serial);
    int rc = versions_copy_chunk(s, key, old, serial);
    return rc ? rc : shared_chunk_add_reference(s, ref, tree_snapshot_slot(t));
}

static int save(struct store *s, struct tree_snapshot *t, enum db db, MDB_val key,
                const struct record *old)
{
    uint64_t price = versions_price(db, key, old);
    if (!old)
        return add_copy(s, t, db, key, NULL, price);
    versions_set_reserve(s, s->snapshots->totals.reserve - prepaid_of(s, db, old));
    uint8_t number[8];
    MDB_val value = record_val(number, sizeof number);
    int rc = db == DB_CHUNKS ? save_chunk(s, t, key, old, number)
                             : record_get(s, s->txn, db, key, &value);
    return rc ? rc : add_copy(s, t, db, key, &value, price);
}

/* What the next change of a key means for one snapshot. */
struct need {
    bool must_save;
    bool saw_absent;          /* the snapshot has a version of its own, which says "absent" */
    const struct record *old; /* if it must be saved: `found`, or NULL if the key is absent */
    struct record found;
};

static int find_need(const struct store *s, const struct tree_snapshot *t, enum db db, MDB_val key,
                     struct need *need)
{
    *need = (struct need){.must_save = false};
    if (watermark_is_new(&t->watermark, db, key))
        return 0;
    struct version v;
    int rc = past_find(s, s->txn, db, key, tree_snapshot_slot(t), &v);
    if (rc != -ENOENT) {
        need->saw_absent = rc == 0 && v.is_absent && v.slot == tree_snapshot_slot(t);
        return rc;
    }
    need->must_save = true;
    rc = record_peek(s, s->txn, db, key, &need->found);
    need->old = rc ? NULL : &need->found;
    return rc == -ENOENT ? 0 : rc;
}

static bool has_snapshot(const struct store *s)
{
    return s->snapshots->totals.newest != 0;
}

int versions_before_put(struct store *s, enum db db, MDB_val key)
{
    if (!has_snapshot(s))
        return 0;
    struct need need;
    int rc = find_need(s, &s->snapshots->newest, db, key, &need);
    return rc || !need.must_save ? rc : save(s, &s->snapshots->newest, db, key, need.old);
}

int versions_before_remove(struct store *s, enum db db, MDB_val key)
{
    if (!has_snapshot(s))
        return 0;
    struct tree_snapshot *t = &s->snapshots->newest;
    struct need need;
    int rc = find_need(s, t, db, key, &need);
    if (rc == 0 && need.old)
        return save(s, t, db, key, need.old);
    /* A temporary file leaves no trace. A deleted snapshot could have a later version of the key,
     * which this snapshot would then read. */
    if (rc == 0 && need.saw_absent && s->snapshots->totals.deleted == 0)
        return drop(s, t, db, key, versions_price(db, key, NULL));
    return rc;
}

int versions_before_free(struct store *s, MDB_val key, uint64_t slot)
{
    if (!has_snapshot(s) || s->snapshots->totals.newest < slot)
        return versions_before_remove(s, DB_CHUNKS, key);
    struct tree_snapshot t;
    struct need need;
    int rc = tree_snapshot_before(s, s->txn, slot, &t);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    rc = find_need(s, &t, DB_CHUNKS, key, &need);
    if (rc || !need.old)
        return rc;
    rc = save(s, &t, DB_CHUNKS, key, need.old);
    return rc ? rc : tree_snapshot_put(s, &t);
}

int versions_add_growth(struct store *s, enum db db, MDB_val key, uint64_t *growth)
{
    if (!has_snapshot(s))
        return 0;
    struct need need;
    int rc = find_need(s, &s->snapshots->newest, db, key, &need);
    if (rc == 0 && need.must_save)
        *growth += versions_price(db, key, need.old) - prepaid_of(s, db, need.old);
    return rc;
}

/* ---- the index ---- */

int versions_next(const struct store *s, MDB_txn *txn, struct version_entry *e)
{
    struct history_key k;
    MDB_val key = past_index_key(&k, e->db, history_val(&e->key), e->slot);
    k.bytes[key.mv_size++] = 0; /* the smallest key that follows */
    struct record r;
    int rc = record_seek(s, txn, DB_HISTORY, &key, &r);
    if (rc)
        return rc;
    const uint8_t *found = key.mv_data;
    if (key.mv_size < INDEX_HEAD || memcmp(found, k.bytes, INDEX_HEAD - 1) != 0)
        return -ENOENT;
    e->db = (enum db)found[INDEX_HEAD - 1];
    if (!past_has_versions(e->db) || key.mv_size < INDEX_HEAD + 8 || r.size != 8)
        return -EBADMSG;
    e->key.size = key.mv_size - INDEX_HEAD;
    memcpy(e->key.bytes, found + INDEX_HEAD, e->key.size);
    e->price = record_key_read_u64(r.bytes);
    return 0;
}

int versions_is_needed(const struct store *s, MDB_txn *txn, const struct version_entry *e,
                       const struct tree_snapshot *older, bool *is_needed)
{
    *is_needed = false;
    if (watermark_is_new(&older->watermark, e->db, history_val(&e->key)))
        return 0;
    struct version v;
    int rc = past_find(s, txn, e->db, history_val(&e->key), tree_snapshot_slot(older), &v);
    *is_needed = rc == 0 && v.slot == e->slot;
    return rc == -ENOENT ? -EIO : rc; /* the index lists a version that does not exist */
}

/* ---- versions that are references ---- */

struct saved_chunk {
    uint64_t owner, number;
    struct record record;
};

/* Finds the saved chunk that the snapshot of @slot reads for @key. It must exist. */
static int find_saved_chunk(const struct store *s, MDB_txn *txn, MDB_val key, uint64_t slot,
                            struct saved_chunk *saved)
{
    uint8_t bytes[CHUNK_KEY_SIZE];
    struct version v;
    int rc = past_find(s, txn, DB_CHUNKS, key, slot, &v);
    if (rc || v.is_absent)
        return rc == 0 || rc == -ENOENT ? -EIO : rc;
    saved->owner = v.slot;
    saved->number = record_key_read_u64(v.value.mv_data);
    rc = record_peek(s, txn, DB_CHUNKS, past_saved_chunk_key(bytes, saved->number), &saved->record);
    return rc == -ENOENT ? -EIO : rc;
}

int versions_reference(const struct store *s, MDB_txn *txn, const struct version_entry *e,
                       struct chunk_reference *ref)
{
    *ref = (struct chunk_reference){0, 0};
    if (e->db != DB_CHUNKS || e->price != REFERENCE_VERSION_PRICE)
        return 0;
    struct saved_chunk saved;
    int rc = find_saved_chunk(s, txn, history_val(&e->key), e->slot, &saved);
    if (rc == 0)
        (void)chunk_reference_decode(saved.record.bytes, saved.record.size, ref);
    return rc;
}

/* Replaces the version of @key in @t, which costs @price, by the encoded @reference. */
static int replace_by_reference(struct store *s, struct tree_snapshot *t, MDB_val key,
                                uint64_t price, MDB_val reference)
{
    uint8_t saved[CHUNK_KEY_SIZE], number[8];
    uint64_t serial = versions_take_chunk_number(s);
    record_key_u64(number, serial);
    const MDB_val value = record_val(number, sizeof number);
    int rc = record_insert(s, DB_CHUNKS, past_saved_chunk_key(saved, serial), reference);
    if (rc == 0)
        rc = drop(s, t, DB_CHUNKS, key, price);
    return rc ? rc : add_copy(s, t, DB_CHUNKS, key, &value, REFERENCE_VERSION_PRICE);
}

int versions_share_chunk(struct store *s, MDB_val key, uint64_t slot, struct chunk_reference *ref)
{
    struct saved_chunk saved;
    int rc = find_saved_chunk(s, s->txn, key, slot, &saved);
    if (rc)
        return rc;
    uint8_t bytes[CHUNK_REFERENCE_SIZE];
    *ref = (struct chunk_reference){saved.number,
                                    chunk_data_size(saved.record.bytes, saved.record.size)};
    chunk_reference_encode(*ref, saved.record.slot, bytes);
    struct tree_snapshot other, *t = &s->snapshots->newest;
    if (saved.owner != s->snapshots->totals.newest) { /* it may be a deleted snapshot */
        t = &other;
        rc = tree_snapshot_after(s, s->txn, saved.owner - 1, t);
    }
    if (rc == 0)
        rc = replace_by_reference(s, t, key, versions_price(DB_CHUNKS, key, &saved.record),
                                  record_val(bytes, sizeof bytes));
    if (rc == 0 && t == &other)
        rc = tree_snapshot_put(s, t);
    return rc ? rc : shared_chunk_add_reference(s, *ref, saved.owner);
}

/* ---- sweeping ---- */

/* If the version @e is a reference, passes it to @heir, or drops it if that is NULL. */
static int sweep_reference(struct store *s, const struct version_entry *e,
                           const struct tree_snapshot *heir)
{
    struct chunk_reference ref;
    int rc = versions_reference(s, s->txn, e, &ref);
    if (rc == 0 && heir)
        rc = shared_chunk_add_reference(s, ref, tree_snapshot_slot(heir));
    return rc ? rc : shared_chunk_drop_reference(s, ref, e->slot);
}

/* @older: the snapshot before @t, or NULL. */
static int sweep_version(struct store *s, struct tree_snapshot *t, struct tree_snapshot *older,
                         const struct version_entry *e)
{
    MDB_val key = history_val(&e->key);
    struct version v;
    bool is_needed = false;
    int rc = older ? versions_is_needed(s, s->txn, e, older, &is_needed) : 0;
    if (rc == 0)
        rc = sweep_reference(s, e, is_needed ? older : NULL);
    if (rc == 0)
        rc = past_find(s, s->txn, e->db, key, e->slot, &v);
    if (rc)
        return rc == -ENOENT ? -EIO : rc;
    if (is_needed) {
        rc = add_copy(s, older, e->db, key, v.is_absent ? NULL : &v.value, e->price);
    } else if (e->db == DB_CHUNKS && !v.is_absent) {
        uint8_t saved[CHUNK_KEY_SIZE];
        uint64_t number = record_key_read_u64(v.value.mv_data);
        DEBUG_ASSERT(!shared_chunk_is_referenced(s, number));
        DEBUG_ASSERT(s->snapshots->totals.saved_chunks > 0);
        s->snapshots->totals.saved_chunks--;
        rc = remove_record(s, DB_CHUNKS, past_saved_chunk_key(saved, number));
    }
    return rc ? rc : drop(s, t, e->db, key, e->price);
}

static int sweep_snapshot(struct store *s, struct tree_snapshot *t)
{
    struct tree_snapshot before;
    int rc = tree_snapshot_before(s, s->txn, tree_snapshot_slot(t), &before);
    if (rc && rc != -ENOENT)
        return rc;
    struct tree_snapshot *older = rc ? NULL : &before;
    struct version_entry e = {.slot = tree_snapshot_slot(t)};
    for (rc = 0; rc == 0 && s->deletions_left > 0; s->deletions_left--) {
        rc = versions_next(s, s->txn, &e);
        if (rc == 0)
            rc = sweep_version(s, t, older, &e);
    }
    bool is_done = rc == -ENOENT;
    if (rc == 0 || is_done)
        rc = older ? tree_snapshot_put(s, older) : 0;
    if (rc)
        return rc;
    return is_done ? tree_snapshot_remove(s, t) : tree_snapshot_put(s, t);
}

/* The oldest deleted snapshot comes first, so no version ever passes a deleted snapshot. */
int versions_sweep(struct store *s)
{
    struct tree_snapshot t = {.watermark.slot = 0};
    int rc = 0;
    while (rc == 0 && s->snapshots->totals.deleted > 0 && s->deletions_left > 0) {
        rc = tree_snapshots_flush(s);
        if (rc == 0)
            rc = tree_snapshot_after(s, s->txn, tree_snapshot_slot(&t), &t);
        if (rc == 0 && t.is_deleted)
            rc = sweep_snapshot(s, &t);
    }
    return rc == -ENOENT ? -EIO : rc;
}
