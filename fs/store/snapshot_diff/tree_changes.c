#include "fs/store/snapshot_diff/tree_changes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/limits.h"
#include "fs/store/chunk.h"
#include "fs/store/dirent.h"

enum { ID_SIZE = 8 };
#define NONE UINT64_MAX /* as an inode number or a chunk index */

struct index_head {
    bool is_known, is_at_end;
    struct version_entry entry;
};

static uint64_t slot_of(const struct tree_changes *c, enum tree_side side)
{
    return tree_snapshot_slot(&c->snapshots[side]);
}

/* ---- read transactions ---- */

void tree_changes_init(struct tree_changes *c, const struct tree_snapshot *old,
                       const struct tree_snapshot *new)
{
    ASSERT(old || new);
    memset(c, 0, sizeof *c);
    if (old)
        c->snapshots[TREE_OLD] = *old;
    if (new)
        c->snapshots[TREE_NEW] = *new;
}

static int open_side(struct tree_changes *c, struct store_reader *r, enum tree_side side)
{
    c->sides[side] = side == TREE_NEW ? r->s : NULL;
    if (slot_of(c, side) == 0)
        return 0;
    struct tree_snapshot t;
    int rc = store_snapshot_by_slot(r, slot_of(c, side), &t);
    if (rc == -ENOENT)
        c->deleted = side;
    if (rc)
        return rc == -ENOENT ? -EIDRM : rc;
    c->sides[side] = store_snapshot_view(r, &c->snapshots[side], &c->views[side])->s;
    return 0;
}

/* Deleted snapshots count too: the sweep may not have moved their versions yet. */
static int list_slots(struct tree_changes *c)
{
    uint64_t end = slot_of(c, TREE_NEW) ? slot_of(c, TREE_NEW) : UINT64_MAX;
    struct tree_snapshot t = c->snapshots[TREE_OLD];
    int rc = 0;
    while (rc == 0 && tree_snapshot_slot(&t) < end) {
        uint64_t *slots = reallocarray(c->slots, c->slot_count + 1, sizeof *slots);
        if (!slots)
            return -ENOMEM;
        c->slots = slots;
        slots[c->slot_count++] = tree_snapshot_slot(&t);
        rc = tree_snapshot_after(c->live, c->txn, tree_snapshot_slot(&t), &t);
    }
    return rc == -ENOENT ? 0 : rc;
}

int tree_changes_begin(struct tree_changes *c, struct store_reader *r)
{
    c->live = r->s;
    c->txn = r->txn;
    int rc = open_side(c, r, TREE_OLD);
    if (rc == 0)
        rc = open_side(c, r, TREE_NEW);
    return rc || !c->sides[TREE_OLD] ? rc : list_slots(c);
}

void tree_changes_end(struct tree_changes *c)
{
    for (int db = 0; db < DB_COUNT; db++) {
        free(c->merges[db].heads);
        c->merges[db].heads = NULL;
    }
    free(c->slots);
    c->slots = NULL;
    c->slot_count = 0;
    c->next_created = 0;
}

/* ---- the indexes, merged ---- */

static int key_order(const struct history_key *a, const struct history_key *b)
{
    int order = memcmp(a->bytes, b->bytes, u64_min(a->size, b->size));
    return order ? order : (a->size > b->size) - (a->size < b->size);
}

static int advance_head(struct tree_changes *c, struct index_head *h, uint64_t slot, enum db db,
                        const struct history_key *after)
{
    if (h->is_known && (h->is_at_end || key_order(&h->entry.key, after) > 0))
        return 0;
    h->entry = (struct version_entry){.slot = slot, .db = db, .key = *after};
    int rc = versions_next(c->live, c->txn, &h->entry);
    h->is_known = rc == 0 || rc == -ENOENT;
    h->is_at_end = rc == -ENOENT || h->entry.db != db;
    c->visited++;
    return h->is_known ? 0 : rc;
}

/* Moves @key to the next key of @db that is in any of the indexes. */
static int next_indexed(struct tree_changes *c, enum db db, struct history_key *key)
{
    struct index_merge *m = &c->merges[db];
    if (c->slot_count == 0)
        return -ENOENT;
    if (!m->heads)
        m->heads = calloc(c->slot_count, sizeof *m->heads);
    if (!m->heads)
        return -ENOMEM;
    bool is_backward = key_order(key, &m->position) < 0; /* data IDs are not in inode order */
    const struct history_key *first = NULL;
    m->position = *key;
    for (size_t i = 0; i < c->slot_count; i++) {
        struct index_head *h = &m->heads[i];
        h->is_known = h->is_known && !is_backward;
        int rc = advance_head(c, h, c->slots[i], db, key);
        if (rc)
            return rc;
        if (!h->is_at_end && (!first || key_order(&h->entry.key, first) < 0))
            first = &h->entry.key;
    }
    if (!first)
        return -ENOENT;
    *key = *first;
    return 0;
}

/* As next_indexed(), among the keys that begin with the same number. */
static int next_indexed_within(struct tree_changes *c, enum db db, struct history_key *key)
{
    uint64_t id = record_key_read_u64(key->bytes);
    int rc = next_indexed(c, db, key);
    return rc == 0 && record_key_read_u64(key->bytes) != id ? -ENOENT : rc;
}

/* Moves *@key to the first key at or after it. The result is a view that lasts as long as @cursor.
 * The caller closes @cursor after a result of 0. */
static int seek(const struct store *s, MDB_txn *txn, enum db db, struct record_cursor *cursor,
                MDB_val *key)
{
    struct record r;
    int rc = record_cursor_open(s, txn, db, cursor);
    if (rc)
        return rc;
    rc = record_cursor_seek(s, cursor, db, key, &r);
    if (rc)
        record_cursor_close(cursor);
    return rc;
}

/* Finds the first key at or after @key that begins with the same @prefix bytes, and reads the
 * number that follows them. *@number is NONE if there is no such key. */
static int seek_number(const struct store *s, MDB_txn *txn, enum db db, MDB_val key, size_t prefix,
                       uint64_t *number)
{
    struct record_cursor cursor;
    MDB_val found = key;
    *number = NONE;
    int rc = seek(s, txn, db, &cursor, &found);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    if (found.mv_size >= prefix + ID_SIZE && memcmp(found.mv_data, key.mv_data, prefix) == 0)
        *number = record_key_read_u64((const uint8_t *)found.mv_data + prefix);
    record_cursor_close(&cursor);
    return 0;
}

/* ---- inodes ---- */

/* Returns the first inode number at or after @ino that was unused at @w. */
static uint64_t first_unused(const struct watermark *w, uint64_t ino)
{
    uint64_t first = ino > w->next_ino ? ino : w->next_ino;
    for (const struct unused_range *r = w->ranges; r < w->ranges + w->range_count; r++)
        if (r->count > 0 && ino < r->ino + r->count)
            first = u64_min(first, ino > r->ino ? ino : r->ino);
    return first;
}

/* Returns @ino, or the end of the unused range of @w that contains it. */
static uint64_t skip_unused(const struct watermark *w, uint64_t ino)
{
    for (const struct unused_range *r = w->ranges; r < w->ranges + w->range_count; r++)
        if (ino >= r->ino && ino - r->ino < r->count)
            return r->ino + r->count;
    return ino >= w->next_ino ? NONE : ino;
}

/* Finds the first inode at or after *@ino that is live or has a version. */
static int seek_inode(struct tree_changes *c, uint64_t *ino)
{
    uint8_t bytes[ID_SIZE];
    struct history_key k;
    uint64_t live, saved = NONE;
    record_key_u64(bytes, *ino);
    MDB_val key = record_val(bytes, sizeof bytes);
    int rc = seek_number(c->live, c->txn, DB_INODES, key, 0, &live);
    if (rc == 0 && live != *ino)
        rc = seek_number(c->live, c->txn, DB_HISTORY, past_version_key(&k, DB_INODES, key, 0), 2,
                         &saved);
    *ino = u64_min(live, saved);
    c->visited++;
    return rc;
}

/* Finds the first inode at or after *@ino whose number was allocated between the two states. */
static int next_created(struct tree_changes *c, uint64_t *ino)
{
    for (uint64_t found = NONE; *ino != NONE;) {
        uint64_t allocated = first_unused(&c->snapshots[TREE_OLD].watermark, *ino);
        if (slot_of(c, TREE_NEW))
            allocated = skip_unused(&c->snapshots[TREE_NEW].watermark, allocated);
        if (allocated != *ino) {
            *ino = allocated;
            continue;
        }
        if (*ino == found)
            break;
        int rc = seek_inode(c, ino);
        if (rc)
            return rc;
        found = *ino;
    }
    return 0;
}

static int read_side(struct tree_changes *c, struct inode_pair *p, enum tree_side side)
{
    int rc = c->sides[side] ? inode_read(c->sides[side], c->txn, p->ino, &p->of[side]) : -ENOENT;
    p->has[side] = rc == 0 && p->of[side].attr.nlink > 0;
    return rc == -ENOENT ? 0 : rc;
}

int tree_changes_read_inode(struct tree_changes *c, uint64_t ino, struct inode_pair *p)
{
    p->ino = ino;
    c->visited++;
    int rc = read_side(c, p, TREE_OLD);
    return rc ? rc : read_side(c, p, TREE_NEW);
}

int tree_changes_next_inode(struct tree_changes *c, struct inode_pair *p)
{
    struct history_key key;
    tree_key_start(&key, p->ino);
    int rc = next_indexed(c, DB_INODES, &key);
    if (rc && rc != -ENOENT)
        return rc;
    uint64_t changed = rc ? NONE : record_key_read_u64(key.bytes);
    if (c->next_created <= p->ino) {
        c->next_created = p->ino + 1;
        rc = next_created(c, &c->next_created);
        if (rc)
            return rc;
    }
    if (u64_min(changed, c->next_created) == NONE)
        return -ENOENT;
    return tree_changes_read_inode(c, u64_min(changed, c->next_created), p);
}

/* ---- names and extended attributes ---- */

void tree_key_start(struct history_key *key, uint64_t ino)
{
    record_key_u64(key->bytes, ino);
    key->size = ID_SIZE;
}

static bool has_name(size_t key_size)
{
    static_assert(FILE_NAME_MAX == XATTR_NAME_SIZE_MAX, "both kinds of keys have one limit");
    return key_size > ID_SIZE && key_size <= ID_SIZE + FILE_NAME_MAX;
}

int tree_key_next(const struct store *s, MDB_txn *txn, enum db db, struct history_key *key)
{
    struct record_cursor cursor;
    key->bytes[key->size] = 1; /* no name contains a NUL */
    MDB_val found = record_val(key->bytes, key->size + 1);
    int rc = seek(s, txn, db, &cursor, &found);
    if (rc)
        return rc;
    if (!has_name(found.mv_size))
        rc = -EBADMSG;
    else if (memcmp(found.mv_data, key->bytes, ID_SIZE) != 0)
        rc = -ENOENT;
    if (rc == 0) {
        memmove(key->bytes, found.mv_data, found.mv_size);
        key->size = found.mv_size;
    }
    record_cursor_close(&cursor);
    return rc;
}

int tree_changes_next_key(struct tree_changes *c, const struct inode_pair *p, enum db db,
                          struct history_key *key)
{
    ASSERT(p->has[TREE_OLD] || p->has[TREE_NEW]);
    enum tree_side side = p->has[TREE_NEW] ? TREE_NEW : TREE_OLD;
    if (db == DB_DIRENTS && !inode_is_dir(&p->of[side]))
        return -ENOENT;
    c->visited++;
    if (p->has[TREE_OLD] && p->has[TREE_NEW]) {
        int rc = next_indexed_within(c, db, key);
        return rc == 0 && !has_name(key->size) ? -EBADMSG : rc;
    }
    if (db == DB_XATTRS && p->of[side].xattr_count == 0)
        return -ENOENT;
    return tree_key_next(c->sides[side], c->txn, db, key);
}

int tree_changes_compare_entry(struct tree_changes *c, const struct inode_pair *p,
                               const struct history_key *key, uint64_t inos[TREE_SIDES],
                               uint32_t *mode)
{
    const struct dirent_name name = {p->ino, tree_key_name(key), tree_key_name_size(key)};
    for (int side = 0; side < TREE_SIDES; side++) {
        struct dirent d;
        int rc = p->has[side] ? dirent_get(c->sides[side], c->txn, &name, &d) : -ENOENT;
        if (rc && rc != -ENOENT)
            return rc;
        inos[side] = rc ? 0 : d.ino;
        *mode = rc ? 0 : d.mode;
    }
    return inos[TREE_OLD] != inos[TREE_NEW];
}

int tree_changes_compare_xattr(struct tree_changes *c, const struct inode_pair *p,
                               const struct history_key *key)
{
    struct term terms[TREE_SIDES] = {{{0}}};
    for (int side = 0; side < TREE_SIDES; side++) {
        MDB_val value;
        int rc = p->has[side]
                     ? record_get(c->sides[side], c->txn, DB_XATTRS, history_val(key), &value)
                     : -ENOENT;
        if (rc && rc != -ENOENT)
            return rc;
        if (rc == 0)
            terms[side] = record_term(DB_XATTRS, history_val(key), value);
    }
    return memcmp(&terms[TREE_OLD], &terms[TREE_NEW], sizeof terms[0]) != 0;
}

/* ---- data ---- */

int tree_changes_has_stale(struct tree_changes *c, const struct inode_pair *p, uint64_t slot)
{
    uint8_t key[2 * ID_SIZE];
    uint64_t found;
    record_key_u64(key, p->of[TREE_NEW].data);
    record_key_u64(key + ID_SIZE, slot + 1);
    int rc = seek_number(c->sides[TREE_NEW], c->txn, DB_STALE, record_val(key, sizeof key), ID_SIZE,
                         &found);
    return rc ? rc : found != NONE;
}

/* Skipping truncated or later chunks takes time, so each gap is searched only once. */
static int find_gap(struct tree_changes *c, const struct inode_pair *p, enum tree_side side,
                    uint64_t index)
{
    struct chunk_gap *gap = &c->gaps[side];
    if (gap->ino == p->ino && gap->from <= index && index <= gap->found)
        return 0;
    uint64_t found = index;
    size_t size;
    int rc = p->has[side] && index * CHUNK_SIZE < p->of[side].attr.size
                 ? chunk_next(c->sides[side], c->txn, p->of[side].data, &found, &size)
                 : -ENOENT;
    if (rc && rc != -ENOENT)
        return rc;
    *gap = (struct chunk_gap){p->ino, index, rc ? NONE : found};
    return 0;
}

/* Finds the first chunk at or after *@index that is stored in either state. */
static int next_stored_chunk(struct tree_changes *c, const struct inode_pair *p, uint64_t *index)
{
    int rc = find_gap(c, p, TREE_OLD, *index);
    if (rc == 0)
        rc = find_gap(c, p, TREE_NEW, *index);
    if (rc)
        return rc;
    uint64_t first = u64_min(c->gaps[TREE_OLD].found, c->gaps[TREE_NEW].found);
    *index = first;
    return first == NONE ? -ENOENT : 0;
}

int tree_changes_next_chunk(struct tree_changes *c, const struct inode_pair *p, uint64_t *index)
{
    const struct inode *new = &p->of[TREE_NEW];
    if (!inode_is_file(new) && !S_ISLNK(new->attr.mode))
        return -ENOENT;
    c->visited++;
    /* The index does not list the chunks of an emptied file, which has a new data ID, nor the
     * chunks that a truncation record has turned into holes. */
    if (!p->has[TREE_OLD] || p->of[TREE_OLD].data != new->data)
        return next_stored_chunk(c, p, index);
    int rc = tree_changes_has_stale(c, p, slot_of(c, TREE_OLD));
    if (rc)
        return rc < 0 ? rc : next_stored_chunk(c, p, index);
    struct history_key key;
    tree_key_start(&key, new->data);
    if (*index > 0) {
        record_key_u64(key.bytes + ID_SIZE, *index - 1);
        key.size = CHUNK_KEY_SIZE;
    }
    rc = next_indexed_within(c, DB_CHUNKS, &key);
    if (rc || key.size != CHUNK_KEY_SIZE)
        return rc ? rc : -EBADMSG;
    *index = record_key_read_u64(key.bytes + ID_SIZE);
    return 0;
}

int tree_changes_compare_chunk(struct tree_changes *c, const struct inode_pair *p, uint64_t index)
{
    uint8_t hashes[TREE_SIDES][CHUNK_HASH_SIZE] = {{0}};
    for (int side = 0; side < TREE_SIDES; side++) {
        size_t size;
        int rc = p->has[side] ? chunk_identity(c->sides[side], c->txn, p->of[side].data, index,
                                               &size, hashes[side])
                              : 0;
        if (rc)
            return rc;
    }
    return memcmp(hashes[TREE_OLD], hashes[TREE_NEW], CHUNK_HASH_SIZE) != 0;
}
