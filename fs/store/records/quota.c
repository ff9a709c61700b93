#include "fs/store/records/quota.h"

#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "fs/store/records/kind_key.h"

/* A key is a kind and a number. A value is a version and a list of numbers. */
enum kind {
    QUOTA = 0x20,    /* ID -> struct quota */
    SETUP = 0x21,    /* 0 -> struct quota_setup */
    SCAN = 0x22,     /* directory -> cookie */
    BUFFERED = 0x23, /* ID -> `spent` of this host's grant; only in a write buffer */
};

enum {
    VERSION = 1,
    VERSION_WITH_OWNER = 2, /* of a quota: struct quota_owner precedes the grants */
    VERSION_WITH_BARS = 3,  /* of a quota: struct quota_bars follows the owner */
    HAS_WAITING = 0x80,     /* added to the version of a quota: `used` has its last two counters */
    BARS_SIZE_MAX = 1 + 8 * MEMBERS_MAX,
    OWNER_SIZE = 2 + 8 * 2,
    GRANT_SIZE = 8 * (1 + 2 * QUOTA_LIMITS),
    VALUE_SIZE_MAX = 1 + 8 * (3 + QUOTA_LIMITS + QUOTA_COUNTERS) + OWNER_SIZE + BARS_SIZE_MAX +
                     MEMBERS_MAX * GRANT_SIZE,
};

/* ---- records ---- */

static void write_numbers(struct writer *w, const uint64_t *numbers, size_t count)
{
    for (size_t i = 0; i < count; i++)
        write_u64(w, numbers[i]);
}

static void read_numbers(struct cursor *c, uint64_t *numbers, size_t count)
{
    for (size_t i = 0; i < count; i++)
        numbers[i] = cursor_u64(c);
}

static int decode_numbers(MDB_val value, uint64_t *numbers, size_t count)
{
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    uint8_t version = cursor_u8(&c);
    read_numbers(&c, numbers, count);
    return version == VERSION && cursor_done(&c) ? 0 : -EBADMSG;
}

/* Leaves @numbers unchanged if there is no record. */
static int get_numbers(const struct store *s, MDB_txn *txn, enum kind kind, uint64_t number,
                       uint64_t *numbers, size_t count)
{
    uint8_t key[KIND_KEY_SIZE];
    MDB_val value;
    int rc = record_get(s, txn, DB_ORPHANS, kind_key(key, kind, number), &value);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    return decode_numbers(value, numbers, count);
}

static int put_numbers(struct store *s, enum kind kind, uint64_t number, const uint64_t *numbers,
                       size_t count)
{
    uint8_t key[KIND_KEY_SIZE], value[VALUE_SIZE_MAX];
    struct writer w = writer_of(value, sizeof value);
    write_u8(&w, VERSION);
    write_numbers(&w, numbers, count);
    ASSERT(!w.failed);
    return record_put(s, DB_ORPHANS, kind_key(key, kind, number), record_val(value, w.size));
}

static int remove_record(struct store *s, enum kind kind, uint64_t number)
{
    uint8_t bytes[KIND_KEY_SIZE];
    MDB_val key = kind_key(bytes, kind, number), value;
    int rc = record_get(s, s->txn, DB_ORPHANS, key, &value);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    return record_remove(s, DB_ORPHANS, key, value);
}

/* ---- quotas ---- */

static uint8_t version_of(const struct quota *q)
{
    if (q->bars.count)
        return VERSION_WITH_BARS;
    return q->owner.generation ? VERSION_WITH_OWNER : VERSION;
}

static size_t counter_count(bool has_waiting)
{
    return has_waiting ? QUOTA_COUNTERS : QUOTA_WAITING_BYTES;
}

static int decode(MDB_val value, uint64_t id, struct quota *q)
{
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    const uint8_t first = cursor_u8(&c), version = (uint8_t)(first & ~HAS_WAITING);
    q->id = id;
    q->root = cursor_u64(&c);
    q->parent = cursor_u64(&c);
    read_numbers(&c, q->limit, QUOTA_LIMITS);
    memset(q->used, 0, sizeof q->used);
    read_numbers(&c, q->used, counter_count(first & HAS_WAITING));
    q->recalled_ns = cursor_u64(&c);
    q->owner = (struct quota_owner){.generation = 0};
    if (version >= VERSION_WITH_OWNER) {
        q->owner.is_exclusive = cursor_u8(&c);
        q->owner.has_restarted = cursor_u8(&c);
        q->owner.node = cursor_u64(&c);
        q->owner.generation = cursor_u64(&c);
    }
    q->bars.count = version == VERSION_WITH_BARS ? cursor_u8(&c) : 0;
    if (q->bars.count > MEMBERS_MAX)
        return -EBADMSG;
    read_numbers(&c, q->bars.nodes, q->bars.count);
    for (q->grant_count = 0; c.left >= GRANT_SIZE && q->grant_count < MEMBERS_MAX;) {
        struct quota_grant *g = &q->grants[q->grant_count++];
        g->generation = cursor_u64(&c);
        read_numbers(&c, g->granted, QUOTA_LIMITS);
        read_numbers(&c, g->spent, QUOTA_LIMITS);
    }
    return version == version_of(q) && cursor_done(&c) ? 0 : -EBADMSG;
}

int quota_read(const struct store *s, MDB_txn *txn, uint64_t id, struct quota *q)
{
    uint8_t key[KIND_KEY_SIZE];
    MDB_val value;
    int rc = record_get(s, txn, DB_ORPHANS, kind_key(key, QUOTA, id), &value);
    return rc ? rc : decode(value, id, q);
}

/* Reads a quota that an inode or another quota refers to, and that must therefore exist. */
static int follow(const struct store *s, MDB_txn *txn, uint64_t id, struct quota *q)
{
    int rc = quota_read(s, txn, id, q);
    return rc == -ENOENT ? -EIO : rc;
}

int quota_next(const struct store *s, MDB_txn *txn, uint64_t after, struct quota *q)
{
    uint64_t id = after + 1;
    MDB_val value = {0};
    int rc = kind_key_seek(s, txn, QUOTA, &id, &value);
    return rc ? rc : decode(value, id, q);
}

int quota_resolve(const struct store *s, MDB_txn *txn, uint64_t id, struct quota *q)
{
    for (; id; id = q->parent) {
        int rc = follow(s, txn, id, q);
        if (rc || q->root)
            return rc;
    }
    q->id = q->root = q->parent = 0;
    return 0;
}

int quota_excludes(const struct store *s, MDB_txn *txn, uint64_t id, uint64_t node,
                   bool *is_excluded)
{
    struct quota q;
    for (*is_excluded = false; id && !*is_excluded; id = q.parent) {
        int rc = follow(s, txn, id, &q);
        if (rc)
            return rc;
        *is_excluded = quota_is_barred(&q, node) || (q.owner.is_exclusive && q.owner.node != node);
    }
    return 0;
}

int quota_put(struct store *s, const struct quota *q)
{
    if (q->root == 0 && q->used[QUOTA_INODES] == 0)
        return remove_record(s, QUOTA, q->id);
    uint8_t key[KIND_KEY_SIZE], value[VALUE_SIZE_MAX];
    struct writer w = writer_of(value, sizeof value);
    bool has_waiting = q->used[QUOTA_WAITING_INODES] > 0;
    write_u8(&w, (uint8_t)(version_of(q) | (has_waiting ? HAS_WAITING : 0)));
    write_u64(&w, q->root);
    write_u64(&w, q->parent);
    write_numbers(&w, q->limit, QUOTA_LIMITS);
    write_numbers(&w, q->used, counter_count(has_waiting));
    write_u64(&w, q->recalled_ns);
    if (version_of(q) >= VERSION_WITH_OWNER) {
        write_u8(&w, q->owner.is_exclusive);
        write_u8(&w, q->owner.has_restarted);
        write_u64(&w, q->owner.node);
        write_u64(&w, q->owner.generation);
    }
    if (version_of(q) == VERSION_WITH_BARS) {
        write_u8(&w, q->bars.count);
        write_numbers(&w, q->bars.nodes, q->bars.count);
    }
    for (uint32_t i = 0; i < q->grant_count; i++) {
        write_u64(&w, q->grants[i].generation);
        write_numbers(&w, q->grants[i].granted, QUOTA_LIMITS);
        write_numbers(&w, q->grants[i].spent, QUOTA_LIMITS);
    }
    ASSERT(!w.failed);
    return record_put(s, DB_ORPHANS, kind_key(key, QUOTA, q->id), record_val(value, w.size));
}

int quota_retire(struct store *s, struct quota *q)
{
    q->root = 0;
    q->grant_count = 0;
    q->bars.count = 0;
    q->owner = (struct quota_owner){.generation = 0};
    memset(q->limit, 0, sizeof q->limit);
    return quota_put(s, q);
}

int quota_on_directory_removed(struct store *s, uint64_t id, uint64_t dir)
{
    if (id == 0 || s->over)
        return 0;
    struct quota q;
    int rc = follow(s, s->txn, id, &q);
    return rc || q.root != dir ? rc : quota_retire(s, &q);
}

/* ---- usage ---- */

static int adjust(struct store *s, uint64_t id, const uint64_t added[QUOTA_COUNTERS],
                  const uint64_t removed[QUOTA_COUNTERS])
{
    if (memcmp(added, removed, QUOTA_COUNTERS * sizeof *added) == 0)
        return 0;
    struct quota q;
    for (; id; id = q.parent) {
        int rc = follow(s, s->txn, id, &q);
        if (rc)
            return rc;
        for (int i = 0; i < QUOTA_COUNTERS; i++) {
            if (q.used[i] < removed[i])
                return -EIO; /* the store contradicts itself */
            q.used[i] += added[i] - removed[i];
        }
        rc = quota_put(s, &q);
        if (rc)
            return rc;
    }
    return 0;
}

int quota_account(struct store *s, const struct quota_charge *before,
                  const struct quota_charge *after)
{
    static const uint64_t nothing[QUOTA_COUNTERS];
    if (s->over)
        return 0;
    if (before->quota == after->quota)
        return adjust(s, after->quota, after->amount, before->amount);
    /* Add first, or a removed quota that encloses both could be deleted in between. */
    int rc = adjust(s, after->quota, after->amount, nothing);
    return rc ? rc : adjust(s, before->quota, nothing, before->amount);
}

/* ---- the scan of a new quota ---- */

int quota_setup_read(const struct store *s, MDB_txn *txn, struct quota_setup *setup)
{
    uint64_t numbers[2] = {0};
    int rc = get_numbers(s, txn, SETUP, 0, numbers, ARRAY_COUNT(numbers));
    *setup = (struct quota_setup){.recalled_ns = numbers[0], .scanning = numbers[1]};
    return rc;
}

int quota_setup_put(struct store *s, const struct quota_setup *setup)
{
    const uint64_t numbers[] = {setup->recalled_ns, setup->scanning};
    if (setup->recalled_ns == 0 && setup->scanning == 0)
        return remove_record(s, SETUP, 0);
    return put_numbers(s, SETUP, 0, numbers, ARRAY_COUNT(numbers));
}

int quota_scan_first(const struct store *s, MDB_txn *txn, uint64_t *dir, uint64_t *cookie)
{
    MDB_val value = {0};
    *dir = 0;
    int rc = kind_key_seek(s, txn, SCAN, dir, &value);
    return rc ? rc : decode_numbers(value, cookie, 1);
}

int quota_scan_put(struct store *s, uint64_t dir, uint64_t cookie)
{
    return put_numbers(s, SCAN, dir, &cookie, 1);
}

int quota_scan_remove(struct store *s, uint64_t dir)
{
    return remove_record(s, SCAN, dir);
}

/* ---- in a write buffer ---- */

int quota_buffered_read(const struct store *s, uint64_t id, uint64_t spent[QUOTA_LIMITS])
{
    ASSERT(s->over);
    return get_numbers(s, s->txn, BUFFERED, id, spent, QUOTA_LIMITS);
}

int quota_buffered_put(struct store *s, uint64_t id, const uint64_t spent[QUOTA_LIMITS])
{
    ASSERT(s->over);
    return put_numbers(s, BUFFERED, id, spent, QUOTA_LIMITS);
}
