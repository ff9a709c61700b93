#include "fs/store/orphans/holds.h"

#include <errno.h>

#include "base/assert.h"
#include "fs/store/records/quota.h"
#include "fs/store/tree_snapshots.h"

enum { HOLD_SIZE_MAX = 1 + 4 * 8 + HOLDERS_SIZE_MAX };

/* ---- records ---- */

static int decode(MDB_val value, enum orphan_kind kind, uint64_t ino, struct hold *h)
{
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    if (cursor_u8(&c) != ORPHAN_VERSION)
        return -EBADMSG;
    *h = (struct hold){.ino = ino, .is_waiting = kind == WAITING};
    if (h->is_waiting) {
        h->quota = cursor_u64(&c);
        h->bytes = cursor_u64(&c);
        h->price.space = cursor_u64(&c);
        h->price.shared_space = cursor_u64(&c);
    }
    return holders_read(&c, &h->holders);
}

static MDB_val key_of(uint8_t bytes[KIND_KEY_SIZE], const struct hold *h)
{
    return kind_key(bytes, h->is_waiting ? WAITING : HELD, h->ino);
}

static int put(struct store *s, const struct hold *h, bool is_new)
{
    uint8_t key[KIND_KEY_SIZE], value[HOLD_SIZE_MAX];
    struct writer w = writer_of(value, sizeof value);
    write_u8(&w, ORPHAN_VERSION);
    if (h->is_waiting) {
        write_u64(&w, h->quota);
        write_u64(&w, h->bytes);
        write_u64(&w, h->price.space);
        write_u64(&w, h->price.shared_space);
    }
    holders_write(&w, &h->holders);
    ASSERT(!w.failed);
    return (is_new ? record_insert : record_put)(s, DB_ORPHANS, key_of(key, h),
                                                 record_val(value, w.size));
}

int hold_read(const struct store *s, MDB_txn *txn, enum orphan_kind kind, uint64_t ino,
              struct hold *h)
{
    uint8_t key[KIND_KEY_SIZE];
    MDB_val value;
    int rc = record_get(s, txn, DB_ORPHANS, kind_key(key, kind, ino), &value);
    return rc ? rc : decode(value, kind, ino, h);
}

int hold_seek(const struct store *s, MDB_txn *txn, enum orphan_kind kind, uint64_t ino,
              struct hold *h)
{
    MDB_val value = {};
    int rc = kind_key_seek(s, txn, kind, &ino, &value);
    return rc ? rc : decode(value, kind, ino, h);
}

static MDB_val order_key(uint8_t bytes[ORDER_KEY_SIZE], uint64_t slot, uint64_t ino)
{
    (void)kind_key(bytes, WAITING_ORDER, ~slot);
    record_key_u64(bytes + KIND_KEY_SIZE, ino);
    return record_val(bytes, ORDER_KEY_SIZE);
}

int hold_seek_in_order(const struct store *s, MDB_txn *txn, uint64_t *slot, uint64_t *ino)
{
    uint8_t bytes[ORDER_KEY_SIZE];
    MDB_val key = order_key(bytes, *slot, *ino);
    struct record found;
    int rc = record_seek(s, txn, DB_ORPHANS, &key, &found);
    if (rc)
        return rc;
    const uint8_t *at = key.mv_data;
    if (at[0] != WAITING_ORDER)
        return -ENOENT;
    if (key.mv_size != ORDER_KEY_SIZE)
        return -EBADMSG;
    *slot = ~record_key_read_u64(at + 1);
    *ino = record_key_read_u64(at + KIND_KEY_SIZE);
    return 0;
}

/* For the result of reading a record that another record refers to. */
static int required(int rc)
{
    return rc == -ENOENT ? -EIO : rc;
}

static int remove_key(struct store *s, MDB_val key)
{
    MDB_val value;
    int rc = required(record_get(s, s->txn, DB_ORPHANS, key, &value));
    return rc ? rc : record_remove(s, DB_ORPHANS, key, value);
}

static int begin_pricing(struct store *s, uint64_t ino)
{
    return garbage_set(s, UNPRICED, ino, (const uint64_t[3]){}, 3);
}

static int add_records(struct store *s, const struct hold *h)
{
    static const uint8_t version = ORPHAN_VERSION;
    uint8_t key[ORDER_KEY_SIZE];
    int rc = put(s, h, true);
    if (rc || !h->is_waiting)
        return rc;
    rc = record_insert(s, DB_ORPHANS, order_key(key, h->holders.slot, h->ino),
                       record_val(&version, sizeof version));
    return rc ? rc : begin_pricing(s, h->ino);
}

static int remove_records(struct store *s, const struct hold *h)
{
    uint8_t key[ORDER_KEY_SIZE];
    int rc = remove_key(s, key_of(key, h));
    if (rc || !h->is_waiting)
        return rc;
    rc = remove_key(s, order_key(key, h->holders.slot, h->ino));
    if (rc == 0)
        rc = garbage_remove(s, UNPRICED, h->ino);
    return rc == -ENOENT ? 0 : rc;
}

/* ---- changes of one orphan ---- */

/* A record, and the table that gives its holders their meaning. */
struct change {
    struct holder_table table;
    struct hold before, after;
};

static int begin(struct store *s, uint64_t ino, struct change *c)
{
    int rc = hold_read(s, s->txn, HELD, ino, &c->before);
    if (rc == -ENOENT && holder_table_is_used(s))
        rc = hold_read(s, s->txn, WAITING, ino, &c->before);
    if (rc)
        return rc;
    c->after = c->before;
    return holder_table_get(s, &c->table);
}

/* Adds @h to the totals with a @sign of 1, or subtracts it with -1. Returns its part of the quota's
 * counters. */
static struct quota_charge count(struct holder_table *t, const struct hold *h, int sign)
{
    if (!h->is_waiting)
        return (struct quota_charge){};
    t->waiting.files += (uint64_t)sign;
    t->waiting.space += (uint64_t)sign * h->price.space;
    t->waiting.shared_space += (uint64_t)sign * h->price.shared_space;
    for (uint32_t i = 0; i < h->holders.count; i++) {
        struct orphan_holder *host = holder_of_id(t, h->holders.ids[i]);
        if (host && (sign > 0 || host->waiting_files > 0))
            host->waiting_files += (uint64_t)sign;
    }
    return (struct quota_charge){h->quota,
                                 {[QUOTA_WAITING_BYTES] = h->bytes, [QUOTA_WAITING_INODES] = 1}};
}

static int store_change(struct store *s, struct change *c)
{
    bool exists = c->after.holders.count > 0;
    bool moves = !exists || c->after.is_waiting != c->before.is_waiting;
    int rc = moves ? remove_records(s, &c->before) : put(s, &c->after, false);
    if (rc == 0 && moves && exists)
        rc = add_records(s, &c->after);
    if (rc || !(c->before.is_waiting || c->after.is_waiting))
        return rc;
    const struct quota_charge was = count(&c->table, &c->before, -1);
    const struct quota_charge is = count(&c->table, &c->after, 1);
    rc = quota_account(s, &was, &is);
    return rc ? rc : holder_table_put(s, &c->table);
}

/* Removes the holders that are gone, and stores the record in the state that the others imply. */
static int finish(struct store *s, struct change *c, uint64_t *released)
{
    struct hold *h = &c->after;
    bool has_present = holders_prune(s, &c->table, &h->holders);
    *released = h->holders.count ? 0 : h->ino;
    h->is_waiting = h->holders.count > 0 && (h->is_waiting || !has_present);
    if (h->is_waiting == c->before.is_waiting && h->holders.count == c->before.holders.count)
        return 0;
    if (h->is_waiting && !c->before.is_waiting) {
        struct inode inode;
        int rc = required(inode_get(s, h->ino, &inode));
        if (rc)
            return rc;
        h->quota = inode.quota;
        h->bytes = inode.attr.blocks * 512;
    }
    return store_change(s, c);
}

int hold_add(struct store *s, uint64_t ino, uint64_t only_node, uint64_t *released)
{
    struct holder_table table;
    struct hold h = {.ino = ino};
    int rc = holder_table_get(s, &table);
    if (rc)
        return rc;
    if (only_node)
        h.holders = (struct holders){s->meta.applied, 1, {holder_id(&table, only_node)}};
    else
        holders_of_inode(s, &table, ino, &h.holders);
    *released = h.holders.count ? 0 : ino;
    return h.holders.count ? add_records(s, &h) : 0;
}

int hold_remove(struct store *s, uint64_t ino)
{
    struct change c;
    int rc = begin(s, ino, &c);
    c.after = (struct hold){};
    return rc ? rc : store_change(s, &c);
}

int hold_forget(struct store *s, uint64_t ino, uint64_t node, uint64_t *released)
{
    struct change c;
    *released = 0;
    int rc = begin(s, ino, &c);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    holders_remove(&c.after.holders, holder_id(&c.table, node));
    return finish(s, &c, released);
}

int hold_resume(struct store *s, uint64_t ino, uint64_t node)
{
    struct change c;
    int rc = begin(s, ino, &c);
    if (rc || !c.before.is_waiting)
        return rc == -ENOENT ? 0 : rc;
    (void)holders_prune(s, &c.table, &c.after.holders);
    c.after.is_waiting = false;
    return holders_have(&c.after.holders, holder_id(&c.table, node)) ? store_change(s, &c) : 0;
}

/* A host that has returned may write before its FS_HOLD, and must not evade its quota meanwhile. */
int hold_on_changed(struct store *s, const struct inode *inode)
{
    struct change c;
    int rc = holder_table_is_used(s) ? begin(s, inode->attr.ino, &c) : -ENOENT;
    if (rc || !c.before.is_waiting)
        return rc == -ENOENT ? 0 : rc;
    struct holders current = c.before.holders;
    c.after.is_waiting = !holders_prune(s, &c.table, &current);
    c.after.bytes = inode->attr.blocks * 512;
    rc = store_change(s, &c);
    return rc || !c.after.is_waiting ? rc : begin_pricing(s, inode->attr.ino);
}

/* ---- changes of many orphans ---- */

int holds_begin_sweep(struct store *s, bool includes_waiting)
{
    if (s->meta.orphans == 0)
        return 0;
    int rc = garbage_set(s, HELD_SWEEP, 0, (const uint64_t[1]){}, 1);
    if (rc || !includes_waiting)
        return rc;
    return garbage_set(s, WAITING_SWEEP, 0, (const uint64_t[]){UINT64_MAX, 0}, 2);
}

/* A file that was deleted after the next snapshot shares its older chunks with that one too. */
int holds_on_snapshot_deleted(struct store *s, uint64_t slot)
{
    struct holder_table table;
    int rc = holder_table_get(s, &table);
    if (rc || table.waiting.files == 0)
        return rc;
    struct tree_snapshot next = {.watermark.slot = slot, .is_deleted = true};
    while (rc == 0 && next.is_deleted)
        rc = tree_snapshot_after(s, s->txn, tree_snapshot_slot(&next), &next);
    if (rc && rc != -ENOENT)
        return rc;
    const uint64_t position[] = {rc ? UINT64_MAX : tree_snapshot_slot(&next), 0};
    return garbage_set(s, WAITING_SWEEP, slot, position, 2);
}

static int check_holders(struct store *s, uint64_t ino, uint64_t *released)
{
    struct change c;
    int rc = required(begin(s, ino, &c));
    return rc ? rc : finish(s, &c, released);
}

int holds_sweep_held(struct store *s, uint64_t *released)
{
    uint64_t zero, next;
    struct hold h;
    *released = 0;
    int rc = garbage_first(s, HELD_SWEEP, &zero, &next, 1);
    if (rc)
        return rc;
    s->deletions_left--;
    rc = hold_seek(s, s->txn, HELD, next, &h);
    if (rc)
        return rc == -ENOENT ? garbage_remove(s, HELD_SWEEP, zero) : rc;
    next = h.ino + 1;
    rc = garbage_put(s, HELD_SWEEP, zero, &next, 1, false);
    return rc ? rc : check_holders(s, h.ino, released);
}

static int continue_pricing(struct store *s, uint64_t ino, const uint64_t numbers[3])
{
    struct price_progress p = {numbers[0], {numbers[1], numbers[2]}};
    struct inode inode;
    struct change c;
    int rc = required(begin(s, ino, &c));
    if (rc == 0)
        rc = required(inode_get(s, ino, &inode));
    if (rc == 0)
        rc = waiting_price_step(s, &inode, c.before.holders.slot, &p);
    if (rc == -EAGAIN)
        return garbage_put(s, UNPRICED, ino,
                           (const uint64_t[]){p.next_index, p.price.space, p.price.shared_space}, 3,
                           false);
    c.after.price = p.price;
    if (rc == 0)
        rc = store_change(s, &c);
    return rc ? rc : garbage_remove(s, UNPRICED, ino);
}

static int continue_sweep(struct store *s, uint64_t end_slot, uint64_t slot, uint64_t ino,
                          uint64_t *released)
{
    int rc = hold_seek_in_order(s, s->txn, &slot, &ino);
    if (rc == -ENOENT || (rc == 0 && slot <= end_slot))
        return garbage_remove(s, WAITING_SWEEP, end_slot);
    if (rc == 0)
        rc = garbage_put(s, WAITING_SWEEP, end_slot, (const uint64_t[]){slot, ino + 1}, 2, false);
    if (rc == 0)
        rc = check_holders(s, ino, released);
    return rc || *released ? rc : begin_pricing(s, ino);
}

int holds_sweep_waiting(struct store *s, uint64_t *released)
{
    uint64_t number, numbers[3];
    *released = 0;
    int rc = garbage_first(s, UNPRICED, &number, numbers, 3);
    bool is_pricing = rc != -ENOENT;
    if (!is_pricing)
        rc = garbage_first(s, WAITING_SWEEP, &number, numbers, 2);
    if (rc)
        return rc;
    s->deletions_left--;
    return is_pricing ? continue_pricing(s, number, numbers)
                      : continue_sweep(s, number, numbers[0], numbers[1], released);
}
