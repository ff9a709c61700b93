#include "fs/store/sharing/restore_reserve.h"

#include <sys/param.h>

#include "fs/store/records/counter.h"
#include "fs/store/records/kind_key.h"
#include "fs/store/space.h"
#include "fs/store/versions.h"

/* The store knows the numbers of names and extended attributes, but not their sizes. */
enum { TYPICAL_NAME_SIZE = 16, TYPICAL_XATTR_SIZE = 112 };
enum { CEILING_DIVISOR = 20 };

/* A name that is restored into an existing directory also needs a version of its absence. */
static uint64_t cost_of_name(void)
{
    return 2 * space_of_name(TYPICAL_NAME_SIZE) + VERSION_OVERHEAD;
}

uint64_t restore_reserve_of_file(void)
{
    return SPACE_INODE + cost_of_name();
}

uint64_t restore_reserve_ceiling(const struct meta *m)
{
    return m->capacity ? m->capacity - m->capacity / CEILING_DIVISOR : UINT64_MAX;
}

static uint64_t cost_of_live_files(const struct store *s)
{
    uint64_t chunks = record_count(s, s->txn, DB_CHUNKS) - s->snapshots->totals.saved_chunks;
    uint64_t xattrs = record_count(s, s->txn, DB_XATTRS);
    return s->meta.inodes * SPACE_INODE + record_count(s, s->txn, DB_DIRENTS) * cost_of_name() +
           chunks * SPACE_FIRST_CLONE +
           xattrs * space_of_xattr(TYPICAL_NAME_SIZE, TYPICAL_XATTR_SIZE);
}

/* An upper bound for everything that only snapshots contain. A version has two records. */
static uint64_t cost_of_versions(const struct store *s)
{
    uint64_t cost = record_count(s, s->txn, DB_HISTORY) / 2 * SPACE_FIRST_CLONE;
    return MIN(cost, s->snapshots->totals.held);
}

int restore_reserve_read(const struct store *s, MDB_txn *txn, uint64_t *bytes)
{
    uint8_t key[KIND_KEY_SIZE];
    return counter_read(s, txn, kind_key(key, HISTORY_RESTORE_RESERVE, 0), bytes);
}

static int change(struct store *s, int64_t bytes)
{
    uint8_t key[KIND_KEY_SIZE];
    space_change(&s->meta, bytes);
    return counter_add(s, kind_key(key, HISTORY_RESTORE_RESERVE, 0), bytes);
}

/* The reserve is for the largest snapshot. @older is an upper bound for the existing ones. */
static int resize(struct store *s, uint64_t reserve, uint64_t older)
{
    /* The number of records must not depend on where this host's batch began. */
    int rc = tree_snapshots_flush(s);
    if (rc)
        return rc;
    uint64_t live = cost_of_live_files(s), all = live + cost_of_versions(s);
    uint64_t wanted = MAX(live, MIN(older, all));
    if (wanted <= reserve)
        return change(s, -(int64_t)(reserve - wanted));
    uint64_t ceiling = restore_reserve_ceiling(&s->meta);
    uint64_t room = ceiling > s->meta.space ? ceiling - s->meta.space : 0;
    return change(s, (int64_t)MIN(wanted - reserve, room));
}

int restore_reserve_renew(struct store *s)
{
    uint64_t reserve;
    int rc = restore_reserve_read(s, s->txn, &reserve);
    return rc ? rc : resize(s, reserve, reserve);
}

int restore_reserve_begin(struct store *s)
{
    return s->snapshots->totals.count ? resize(s, 0, UINT64_MAX) : 0;
}

int restore_reserve_release(struct store *s, uint64_t bytes)
{
    uint64_t reserve;
    int rc = restore_reserve_read(s, s->txn, &reserve);
    return rc ? rc : change(s, -(int64_t)MIN(bytes, reserve));
}
