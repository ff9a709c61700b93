#include "fs/store/tree_snapshots.h"

#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "fs/store/claims.h"

enum {
    FORMAT = 1,
    KEY_SIZE = 1 + 8,
    TOTALS_NUMBERS = sizeof(struct tree_snapshot_totals) / sizeof(uint64_t),
    TOTALS_NUMBERS_MIN = offsetof(struct tree_snapshot_totals, backup_slot) / sizeof(uint64_t),
    TOTALS_NUMBERS_WITH_BACKUP =
        offsetof(struct tree_snapshot_totals, automatic) / sizeof(uint64_t),
    AUTOMATIC_BIT = 0x80, /* in the byte of the rule */
    ENTRY_SIZE_MAX = 1 + 2 * 8 + 4 + 3 + TREE_SNAPSHOT_NAME_MAX + WATERMARK_SIZE_MAX,
    TAGS = 1 << TREE_SNAPSHOT_TAG_BITS,
};

static_assert(TOTALS_NUMBERS == 27, "the fields of the totals are stored in their order");

static MDB_val key_of(uint8_t key[KEY_SIZE], enum history_kind kind, uint64_t number)
{
    key[0] = (uint8_t)kind;
    record_key_u64(key + 1, number);
    return record_val(key, KEY_SIZE);
}

static int remove_record(struct store *s, enum history_kind kind, uint64_t number)
{
    uint8_t bytes[KEY_SIZE];
    MDB_val key = key_of(bytes, kind, number);
    struct record old;
    int rc = record_peek(s, s->txn, DB_HISTORY, key, &old);
    if (rc)
        return rc == -ENOENT ? -EIO : rc;
    return record_remove_at(s, DB_HISTORY, NULL, key, &old);
}

/* ---- the totals ---- */

int tree_snapshots_read(const struct store *s, MDB_txn *txn, struct tree_snapshot_totals *totals)
{
    uint8_t key[KEY_SIZE];
    MDB_val value;
    *totals = (struct tree_snapshot_totals){.newest = 0};
    int rc = record_get(s, txn, DB_HISTORY, key_of(key, HISTORY_TOTALS, 0), &value);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    uint64_t numbers[TOTALS_NUMBERS] = {0};
    if (cursor_u8(&c) != FORMAT)
        return -EBADMSG;
    size_t count = c.left / sizeof(uint64_t);
    if (count != TOTALS_NUMBERS && count != TOTALS_NUMBERS_WITH_BACKUP)
        count = TOTALS_NUMBERS_MIN;
    for (size_t i = 0; i < count; i++)
        numbers[i] = cursor_u64(&c);
    memcpy(totals, numbers, sizeof numbers);
    return cursor_done(&c) ? 0 : -EBADMSG;
}

static int put_totals(struct store *s)
{
    uint8_t key[KEY_SIZE], value[1 + sizeof(struct tree_snapshot_totals)];
    uint64_t numbers[TOTALS_NUMBERS];
    memcpy(numbers, &s->snapshots->totals, sizeof numbers);
    struct writer w = writer_of(value, sizeof value);
    write_u8(&w, FORMAT);
    size_t count =
        s->snapshots->totals.backup_slot ? TOTALS_NUMBERS_WITH_BACKUP : TOTALS_NUMBERS_MIN;
    for (size_t i = TOTALS_NUMBERS_WITH_BACKUP; i < TOTALS_NUMBERS; i++)
        if (numbers[i])
            count = TOTALS_NUMBERS;
    for (size_t i = 0; i < count; i++)
        write_u64(&w, numbers[i]);
    ASSERT(!w.failed);
    return record_put(s, DB_HISTORY, key_of(key, HISTORY_TOTALS, 0), record_val(value, w.size));
}

/* ---- entries ---- */

static int decode(MDB_val key, MDB_val value, struct tree_snapshot *t)
{
    if (key.mv_size != KEY_SIZE || *(const uint8_t *)key.mv_data != HISTORY_SNAPSHOT)
        return -ENOENT;
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    if (cursor_u8(&c) != FORMAT)
        return -EBADMSG;
    t->time_ns = cursor_u64(&c);
    t->held = cursor_u64(&c);
    t->tag = cursor_u32(&c);
    uint8_t rule = cursor_u8(&c);
    t->is_automatic = rule & AUTOMATIC_BIT;
    rule &= (uint8_t)~AUTOMATIC_BIT;
    t->is_deleted = cursor_u8(&c);
    uint8_t size = cursor_u8(&c);
    const uint8_t *name = cursor_bytes(&c, size);
    watermark_decode(&c, &t->watermark);
    if (!cursor_done(&c) || size > TREE_SNAPSHOT_NAME_MAX || rule >= TREE_SNAPSHOT_RULES)
        return -EBADMSG;
    t->rule = (enum tree_snapshot_rule)rule;
    memcpy(t->name, name, size);
    t->name[size] = '\0';
    return 0;
}

int tree_snapshot_put(struct store *s, const struct tree_snapshot *t)
{
    uint8_t key[KEY_SIZE], value[ENTRY_SIZE_MAX];
    struct writer w = writer_of(value, sizeof value);
    write_u8(&w, FORMAT);
    write_u64(&w, t->time_ns);
    write_u64(&w, t->held);
    write_u32(&w, t->tag);
    write_u8(&w, (uint8_t)(t->rule | (t->is_automatic ? AUTOMATIC_BIT : 0)));
    write_u8(&w, t->is_deleted);
    write_u8(&w, (uint8_t)strlen(t->name));
    write_bytes(&w, t->name, strlen(t->name));
    watermark_encode(&t->watermark, &w);
    ASSERT(!w.failed);
    if (tree_snapshot_slot(t) == s->snapshots->totals.newest && t != &s->snapshots->newest)
        s->snapshots->newest = *t;
    return record_put(s, DB_HISTORY, key_of(key, HISTORY_SNAPSHOT, tree_snapshot_slot(t)),
                      record_val(value, w.size));
}

/* Finds the first entry at or after @slot, or with @is_backward the last one before it. */
static int seek(const struct store *s, MDB_txn *txn, uint64_t slot, bool is_backward,
                struct tree_snapshot *t)
{
    uint8_t bytes[KEY_SIZE];
    MDB_val key = key_of(bytes, HISTORY_SNAPSHOT, slot), value;
    struct record_cursor c;
    int rc = record_cursor_open(s, txn, DB_HISTORY, &c);
    if (rc)
        return rc;
    rc = record_cursor_get(s, &c, DB_HISTORY, &key, &value, MDB_SET_RANGE);
    if (is_backward && (rc == 0 || rc == -ENOENT))
        rc = record_cursor_get(s, &c, DB_HISTORY, &key, &value, rc ? MDB_LAST : MDB_PREV);
    if (rc == 0)
        rc = decode(key, value, t);
    record_cursor_close(&c);
    return rc;
}

int tree_snapshot_after(const struct store *s, MDB_txn *txn, uint64_t slot, struct tree_snapshot *t)
{
    return slot == UINT64_MAX ? -ENOENT : seek(s, txn, slot + 1, false, t);
}

int tree_snapshot_before(const struct store *s, MDB_txn *txn, uint64_t slot,
                         struct tree_snapshot *t)
{
    int rc = seek(s, txn, slot, true, t);
    while (rc == 0 && t->is_deleted)
        rc = seek(s, txn, tree_snapshot_slot(t), true, t);
    return rc;
}

int tree_snapshot_by_slot(const struct store *s, MDB_txn *txn, uint64_t slot,
                          struct tree_snapshot *t)
{
    uint8_t bytes[KEY_SIZE];
    MDB_val key = key_of(bytes, HISTORY_SNAPSHOT, slot), value;
    int rc = record_get(s, txn, DB_HISTORY, key, &value);
    if (rc == 0)
        rc = decode(key, value, t);
    return rc == 0 && t->is_deleted ? -ENOENT : rc;
}

int tree_snapshot_by_tag(const struct store *s, MDB_txn *txn, uint32_t tag, struct tree_snapshot *t)
{
    uint8_t key[KEY_SIZE];
    MDB_val value;
    int rc = record_get(s, txn, DB_HISTORY, key_of(key, HISTORY_TAG, tag), &value);
    if (rc)
        return rc;
    if (value.mv_size != 8)
        return -EBADMSG;
    return tree_snapshot_by_slot(s, txn, record_key_read_u64(value.mv_data), t);
}

int tree_snapshot_by_name(const struct store *s, MDB_txn *txn, const char *name, size_t size,
                          struct tree_snapshot *t)
{
    int rc = tree_snapshot_before(s, txn, UINT64_MAX, t);
    while (rc == 0 && (strlen(t->name) != size || memcmp(t->name, name, size) != 0))
        rc = tree_snapshot_before(s, txn, tree_snapshot_slot(t), t);
    return rc;
}

/* ---- changes ---- */

int tree_snapshots_load(struct store *s)
{
    struct tree_snapshots *all = s->snapshots;
    all->is_changed = false;
    int rc = tree_snapshots_read(s, s->txn, &all->totals);
    if (rc == 0 && all->totals.newest)
        rc = tree_snapshot_by_slot(s, s->txn, all->totals.newest, &all->newest);
    return rc == -ENOENT ? -EBADMSG : rc;
}

int tree_snapshots_flush(struct store *s)
{
    struct tree_snapshots *all = s->snapshots;
    if (!all->is_changed)
        return 0;
    all->is_changed = false;
    int rc = put_totals(s);
    return rc == 0 && all->totals.newest ? tree_snapshot_put(s, &all->newest) : rc;
}

static void take_watermark(const struct store *s, struct watermark *w)
{
    const struct claims *c = s->claims;
    w->slot = s->meta.applied;
    w->next_ino = s->meta.next_ino;
    w->next_cookie = s->meta.next_cookie;
    w->last_generation = c->last;
    w->range_count = c->count;
    for (uint32_t i = 0; i < c->count; i++) {
        const struct host_term *t = &c->terms[i];
        uint64_t used = t->is_dense ? 0 : t->ahead;
        w->ranges[i] = (struct unused_range){.ino = t->ino + used + 1,
                                             .cookie = t->cookie + used + 1,
                                             .count = t->numbers - used,
                                             .generation = t->number,
                                             .changes = t->ahead};
    }
}

/* Tags are issued in rotation, so that a node ID of a deleted snapshot stays invalid for long. */
static int issue_tag(struct store *s, uint32_t *tag)
{
    uint64_t *last = &s->snapshots->totals.last_tag;
    uint8_t key[KEY_SIZE], slot[8];
    MDB_val value;
    int rc;
    do {
        *last = *last % (TAGS - 1) + 1;
        rc = record_get(s, s->txn, DB_HISTORY, key_of(key, HISTORY_TAG, *last), &value);
    } while (rc == 0);
    if (rc != -ENOENT)
        return rc;
    *tag = (uint32_t)*last;
    record_key_u64(slot, s->meta.applied);
    return record_insert(s, DB_HISTORY, record_val(key, sizeof key), record_val(slot, sizeof slot));
}

int tree_snapshot_add(struct store *s, struct tree_snapshot *t)
{
    struct tree_snapshots *all = s->snapshots;
    ASSERT(all->totals.count < TREE_SNAPSHOTS_MAX);
    int rc = tree_snapshots_flush(s);
    if (rc == 0)
        rc = issue_tag(s, &t->tag);
    if (rc)
        return rc;
    take_watermark(s, &t->watermark);
    all->totals.newest = tree_snapshot_slot(t);
    all->totals.count++;
    all->totals.automatic.count += t->is_automatic;
    all->is_changed = true;
    return tree_snapshot_put(s, t);
}

int tree_snapshot_delete(struct store *s, struct tree_snapshot *t)
{
    struct tree_snapshots *all = s->snapshots;
    ASSERT(!t->is_deleted && all->totals.count > 0);
    t->is_deleted = true;
    all->totals.count--;
    all->totals.deleted++;
    all->totals.automatic.count -= t->is_automatic;
    all->totals.automatic.deleted += t->is_automatic;
    all->is_changed = true;
    s->meta.garbage++;
    int rc = tree_snapshot_put(s, t);
    if (rc == 0)
        rc = remove_record(s, HISTORY_TAG, t->tag);
    if (rc || tree_snapshot_slot(t) != all->totals.newest)
        return rc;
    rc = tree_snapshot_before(s, s->txn, tree_snapshot_slot(t), &all->newest);
    all->totals.newest = rc ? 0 : tree_snapshot_slot(&all->newest);
    return rc == -ENOENT ? 0 : rc;
}

int tree_snapshot_remove(struct store *s, const struct tree_snapshot *t)
{
    ASSERT(t->is_deleted && s->meta.garbage > 0);
    s->snapshots->totals.deleted--;
    s->snapshots->totals.automatic.deleted -= t->is_automatic;
    s->snapshots->is_changed = true;
    s->meta.garbage--;
    return remove_record(s, HISTORY_SNAPSHOT, tree_snapshot_slot(t));
}
