#include "fs/store/locks.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "base/limits.h"
#include "fs/store/records/record.h"

enum {
    LOCKS_VERSION = 2,
    VERSION_WITH_UNITS = 3, /* of a table in which a lock has a unit */
    VERSION_WITH_DEVICES = 4, /* of one in which a lock has a device; it has units too */
    VERSION_WITH_UNCOUNTED = 3, /* of totals with `uncounted` */
    KEY_SIZE = 8,              /* inode number; 0: the totals */
    HEAD_SIZE = 1 + 2 * 4,     /* version, held, waiting */
    LOCK_SIZE = 8 * 8 + 3 * 4 + LOCK_UNIT_SIZE, /* struct lock, at most */
    TOTALS_SIZE = 1 + 3 * 4,   /* version, struct locks_totals; at most */
    EDGES_MAX = 1024,          /* in a search for deadlocks; more: none is found */
    TABLE_LOCKS_MAX = sizeof((struct lock_table *)0)->held / sizeof(struct lock) +
                      sizeof((struct lock_table *)0)->waits / sizeof(struct lock),
};

static_assert(HEAD_SIZE + LOCK_RECORDS_MAX * LOCK_SIZE < MIB, "a record has at most 1 MiB");

/* A waiting lock, and a held one that is in its way. */
struct edge {
    struct lock waits, holds;
    bool is_reached;
};

struct locks_scratch {
    struct locks_totals before; /* of `table` alone, as it was loaded */
    struct lock_table table, other;
    uint8_t bytes[HEAD_SIZE + TABLE_LOCKS_MAX * LOCK_SIZE];
    struct edge edges[EDGES_MAX];
};

struct locks_scratch *locks_scratch_new(void)
{
    return calloc(1, sizeof(struct locks_scratch));
}

void locks_scratch_free(struct locks_scratch *scratch)
{
    free(scratch);
}

/* ---- as bytes ---- */

static void put_lock(struct writer *w, const struct lock *l, uint8_t version)
{
    write_u64(w, l->as.owner);
    write_u64(w, l->as.handle);
    write_u64(w, l->as.id);
    write_u64(w, l->as.start);
    write_u64(w, l->as.end);
    write_u32(w, l->as.pid);
    write_u32(w, l->as.flags);
    write_u64(w, l->node);
    write_u64(w, l->slot);
    write_u64(w, l->time_ns);
    if (version == VERSION_WITH_DEVICES)
        write_u32(w, l->device);
    if (version < VERSION_WITH_UNITS)
        return;
    size_t size = strlen(l->unit);
    write_u8(w, (uint8_t)size);
    write_bytes(w, l->unit, size);
}

static void get_lock(struct cursor *c, struct lock *l, uint8_t version)
{
    l->as.owner = cursor_u64(c);
    l->as.handle = cursor_u64(c);
    l->as.id = cursor_u64(c);
    l->as.start = cursor_u64(c);
    l->as.end = cursor_u64(c);
    l->as.pid = cursor_u32(c);
    l->as.flags = cursor_u32(c);
    l->node = cursor_u64(c);
    l->slot = cursor_u64(c);
    l->time_ns = cursor_u64(c);
    l->device = version == VERSION_WITH_DEVICES ? cursor_u32(c) : 0;
    size_t size = version >= VERSION_WITH_UNITS ? cursor_u8(c) : 0;
    const uint8_t *unit = size ? cursor_bytes(c, size) : NULL;
    c->failed |= size >= sizeof l->unit;
    size = unit && !c->failed ? size : 0;
    if (size)
        memcpy(l->unit, unit, size);
    l->unit[size] = '\0';
}

/* The lowest version from @version on that can hold the locks in @list. */
static uint8_t version_for(const struct lock *list, uint32_t count, uint8_t version)
{
    for (uint32_t i = 0; i < count; i++) {
        if (list[i].device)
            return VERSION_WITH_DEVICES;
        if (list[i].unit[0] && version < VERSION_WITH_UNITS)
            version = VERSION_WITH_UNITS;
    }
    return version;
}

static size_t table_encode(const struct lock_table *t, uint8_t *bytes, size_t room)
{
    struct writer w = writer_of(bytes, room);
    uint8_t version = version_for(t->held, t->held_count, LOCKS_VERSION);
    version = version_for(t->waits, t->wait_count, version);
    write_u8(&w, version);
    write_u32(&w, t->held_count);
    write_u32(&w, t->wait_count);
    for (uint32_t i = 0; i < t->held_count; i++)
        put_lock(&w, &t->held[i], version);
    for (uint32_t i = 0; i < t->wait_count; i++)
        put_lock(&w, &t->waits[i], version);
    ASSERT(!w.failed);
    return w.size;
}

static int table_decode(MDB_val value, struct lock_table *t)
{
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    uint8_t version = cursor_u8(&c);
    t->held_count = cursor_u32(&c);
    t->wait_count = cursor_u32(&c);
    if (version < LOCKS_VERSION || version > VERSION_WITH_DEVICES ||
        t->held_count > LOCK_RECORDS_MAX ||
        t->wait_count > LOCKS_PER_INODE_MAX / LOCK_WAIT_COST)
        return -EBADMSG;
    for (uint32_t i = 0; i < t->held_count; i++)
        get_lock(&c, &t->held[i], version);
    for (uint32_t i = 0; i < t->wait_count; i++)
        get_lock(&c, &t->waits[i], version);
    return cursor_done(&c) ? 0 : -EBADMSG;
}

/* ---- records ---- */

static int get_record(const struct store *s, MDB_txn *txn, uint64_t ino, MDB_val *value)
{
    uint8_t key[KEY_SIZE];
    record_key_u64(key, ino);
    return record_get(s, txn, DB_LOCKS, record_val(key, sizeof key), value);
}

bool locks_have_waiter(const struct store *s, MDB_txn *txn, uint64_t ino)
{
    MDB_val value;
    if (get_record(s, txn, ino, &value) != 0)
        return false;
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    (void)cursor_bytes(&c, HEAD_SIZE - sizeof(uint32_t));
    return cursor_u32(&c) > 0;
}

int locks_read(const struct store *s, MDB_txn *txn, uint64_t ino, struct lock_table *table)
{
    MDB_val value;
    int rc = get_record(s, txn, ino, &value);
    table->held_count = table->wait_count = 0;
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    return table_decode(value, table);
}

int locks_read_totals(const struct store *s, MDB_txn *txn, struct locks_totals *totals)
{
    uint8_t key[KEY_SIZE] = {0};
    MDB_val value;
    *totals = (struct locks_totals){0};
    int rc = record_get(s, txn, DB_LOCKS, record_val(key, sizeof key), &value);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    uint8_t version = cursor_u8(&c);
    totals->cost = cursor_u32(&c);
    totals->waits = cursor_u32(&c);
    totals->uncounted = version == VERSION_WITH_UNCOUNTED ? cursor_u32(&c) : 0;
    return (version == LOCKS_VERSION || totals->uncounted) && cursor_done(&c) ? 0 : -EBADMSG;
}

static int put(struct store *s, uint64_t ino, const void *bytes, size_t size)
{
    uint8_t key[KEY_SIZE];
    record_key_u64(key, ino);
    return record_put(s, DB_LOCKS, record_val(key, sizeof key), record_val(bytes, size));
}

static int remove_record(struct store *s, uint64_t ino)
{
    uint8_t bytes[KEY_SIZE];
    record_key_u64(bytes, ino);
    MDB_val key = record_val(bytes, sizeof bytes), value;
    int rc = record_get(s, s->txn, DB_LOCKS, key, &value);
    if (rc == 0)
        return record_remove(s, DB_LOCKS, key, value);
    return rc == -ENOENT ? 0 : rc;
}

/* Without any lock there is no such record, and the database is empty. */
static int put_totals(struct store *s, const struct locks_totals *totals)
{
    uint8_t bytes[TOTALS_SIZE];
    struct writer w = writer_of(bytes, sizeof bytes);
    write_u8(&w, totals->uncounted ? VERSION_WITH_UNCOUNTED : LOCKS_VERSION);
    write_u32(&w, totals->cost);
    write_u32(&w, totals->waits);
    if (totals->uncounted)
        write_u32(&w, totals->uncounted);
    ASSERT(!w.failed);
    return totals->cost || totals->uncounted ? put(s, 0, bytes, w.size) : remove_record(s, 0);
}

uint32_t locks_count_searched(const struct lock_table *t)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < t->wait_count; i++)
        count += !(t->waits[i].as.flags & (FS_LOCK_FLOCK | FS_LOCK_OPEN_FILE));
    return count;
}

static struct locks_totals totals_of(const struct lock_table *t)
{
    uint32_t cost = lock_table_cost(t);
    return (struct locks_totals){cost, locks_count_searched(t), lock_table_size(t) - cost};
}

int locks_load(struct store *s, uint64_t ino, struct lock_table **table)
{
    *table = &s->locks->table;
    int rc = locks_read(s, s->txn, ino, *table);
    s->locks->before = totals_of(*table);
    return rc;
}

int locks_check_room(const struct store *s, uint32_t file_max, uint32_t max)
{
    uint32_t before = s->locks->before.cost, cost = lock_table_cost(&s->locks->table);
    if (lock_table_size(&s->locks->table) > LOCK_RECORDS_MAX)
        return ENOLCK;
    if (cost <= before)
        return 0;
    struct locks_totals totals;
    int rc = locks_read_totals(s, s->txn, &totals);
    if (rc)
        return rc;
    bool has_room = cost <= file_max && totals.cost - before + cost <= max;
    return has_room ? 0 : ENOLCK;
}

int locks_store(struct store *s, uint64_t ino)
{
    struct locks_scratch *k = s->locks;
    struct locks_totals totals, own = totals_of(&k->table);
    /* Other hosts change the totals too: they are not this layer's (fs/writebehind/write_buffer.h). */
    bool has_changed = !s->over && (own.cost != k->before.cost || own.waits != k->before.waits ||
                                    own.uncounted != k->before.uncounted);
    int rc = has_changed ? locks_read_totals(s, s->txn, &totals) : 0;
    if (rc == 0 && has_changed) {
        totals.cost += own.cost - k->before.cost;
        totals.waits += own.waits - k->before.waits;
        totals.uncounted += own.uncounted - k->before.uncounted;
        rc = put_totals(s, &totals);
    }
    if (rc)
        return rc;
    if (lock_table_size(&k->table) == 0)
        return remove_record(s, ino);
    return put(s, ino, k->bytes, table_encode(&k->table, k->bytes, sizeof k->bytes));
}

/* ---- all of them ---- */

int locks_walk(const struct store *s, MDB_txn *txn, struct lock_table *table,
               int (*each)(void *context, uint64_t ino, const struct lock_table *table),
               void *context)
{
    struct record_cursor cursor;
    int rc = record_cursor_open(s, txn, DB_LOCKS, &cursor);
    if (rc)
        return rc;
    MDB_val key, value;
    while (rc == 0 && (rc = record_cursor_get(s, &cursor, DB_LOCKS, &key, &value, MDB_NEXT)) == 0) {
        uint64_t ino = key.mv_size == KEY_SIZE ? record_key_read_u64(key.mv_data) : 0;
        if (ino == 0)
            continue;
        rc = table_decode(value, table);
        if (rc == 0)
            rc = each(context, ino, table);
    }
    record_cursor_close(&cursor);
    return rc == -ENOENT ? 0 : rc;
}

static bool has_node(const struct lock_table *t, uint64_t node)
{
    for (uint32_t i = 0; i < t->held_count; i++)
        if (t->held[i].node == node)
            return true;
    for (uint32_t i = 0; i < t->wait_count; i++)
        if (t->waits[i].node == node)
            return true;
    return false;
}

int locks_next(struct store *s, uint64_t node, uint64_t *ino)
{
    struct record_cursor cursor;
    int rc = record_cursor_open(s, s->txn, DB_LOCKS, &cursor);
    if (rc)
        return rc;
    uint8_t bytes[KEY_SIZE];
    record_key_u64(bytes, *ino ? *ino : 1); /* after the totals */
    MDB_val key = record_val(bytes, sizeof bytes), value;
    rc = record_cursor_get(s, &cursor, DB_LOCKS, &key, &value, MDB_SET_RANGE);
    while (rc == 0) {
        *ino = record_key_read_u64(key.mv_data);
        rc = table_decode(value, &s->locks->other);
        if (rc || node == 0 || has_node(&s->locks->other, node))
            break;
        rc = record_cursor_get(s, &cursor, DB_LOCKS, &key, &value, MDB_NEXT);
    }
    record_cursor_close(&cursor);
    return rc;
}

int locks_remove_all(struct store *s)
{
    uint64_t ino = 0;
    int rc;
    while ((rc = locks_next(s, 0, &ino)) == 0) {
        rc = remove_record(s, ino);
        if (rc)
            return rc;
    }
    return rc == -ENOENT ? remove_record(s, 0) : rc;
}

/* ---- deadlocks ---- */

struct search {
    struct edge *edges;
    const struct lock *reached[EDGES_MAX];
    uint32_t count, reached_count;
    bool is_full;
};

static void add_edges(struct search *k, const struct lock *waits, const struct lock_table *t)
{
    if (waits->as.flags & (FS_LOCK_FLOCK | FS_LOCK_OPEN_FILE) || lock_is_try(waits))
        return;
    for (uint32_t i = 0; i < t->held_count; i++) {
        if (!lock_conflicts(&t->held[i], waits))
            continue;
        k->is_full = k->count == EDGES_MAX;
        if (k->is_full)
            return;
        k->edges[k->count++] = (struct edge){.waits = *waits, .holds = t->held[i]};
    }
}

static int add_table(void *context, uint64_t ino, const struct lock_table *t)
{
    (void)ino;
    struct search *k = context;
    for (uint32_t i = 0; i < t->wait_count && !k->is_full; i++)
        add_edges(k, &t->waits[i], t);
    return 0;
}

/* Go on from @owner to those who hold what it waits for. */
static void reach(struct search *k, const struct lock *owner)
{
    for (uint32_t i = 0; i < k->count; i++) {
        struct edge *e = &k->edges[i];
        if (e->is_reached || !lock_is_same_owner(&e->waits, owner))
            continue;
        e->is_reached = true;
        k->reached[k->reached_count++] = &e->holds;
    }
}

/* True: one of those whom @from waits for, in however many steps, is @from. */
static bool comes_back(struct search *k, const struct lock *from)
{
    reach(k, from);
    for (uint32_t i = 0; i < k->reached_count; i++) { /* each edge is reached once */
        if (lock_is_same_owner(k->reached[i], from))
            return true;
        reach(k, k->reached[i]);
    }
    return false;
}

int locks_check_deadlock(struct store *s, const struct lock *l)
{
    struct locks_totals totals;
    int rc = locks_read_totals(s, s->txn, &totals);
    if (rc || totals.waits == 0 || (l->as.flags & (FS_LOCK_FLOCK | FS_LOCK_OPEN_FILE)))
        return rc;
    struct search k;
    k.edges = s->locks->edges;
    k.count = k.reached_count = 0;
    k.is_full = false;
    add_edges(&k, l, &s->locks->table);
    rc = locks_walk(s, s->txn, &s->locks->other, add_table, &k);
    return rc == 0 && !k.is_full && comes_back(&k, l) ? EDEADLK : rc;
}
