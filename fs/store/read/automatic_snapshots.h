/* fs/store/read/automatic_snapshots.h: the snapshots that yield their space
 * (fs/apply/apply_space.h).
 *
 * An *automatic* snapshot was created by a rule that no administrator has set. Any other is
 * *ordinary*. An automatic snapshot can become ordinary, but never the reverse. It has no restore
 * reserve, and no pin protects it.
 *
 * Functions return 0 or -errno, and also work in a read transaction. */
#ifndef FS_STORE_READ_AUTOMATIC_SNAPSHOTS_H
#define FS_STORE_READ_AUTOMATIC_SNAPSHOTS_H

#include "fs/store/tree_snapshots.h"

static inline uint64_t ordinary_snapshot_count(const struct tree_snapshot_totals *totals)
{
    return totals->count - totals->automatic.count;
}

/* Whether any automatic snapshot still takes space. */
static inline bool automatic_snapshots_remain(const struct tree_snapshot_totals *totals)
{
    return totals->automatic.count > 0 || totals->automatic.deleted > 0;
}

/* The part of totals->reserve that stays when the automatic snapshots are gone. */
uint64_t ordinary_snapshots_reserve(const struct tree_snapshot_totals *totals);
/* -ENOENT: there is no ordinary snapshot. */
int ordinary_snapshot_newest(const struct store *s, MDB_txn *txn, struct tree_snapshot *t);

/* The usage above which they yield before any change needs their space. */
uint64_t automatic_snapshots_limit(uint64_t capacity);
/* Finds the first one after @slot that is not deleted. -ENOENT: there is none. */
int automatic_snapshot_after(const struct store *s, MDB_txn *txn, uint64_t slot,
                             struct tree_snapshot *t);
/* The space that their deletion frees for certain. This omits the versions of those that follow an
 * ordinary snapshot, which may need them. */
int automatic_snapshots_space(const struct store *s, MDB_txn *txn, uint64_t *bytes);

#endif
