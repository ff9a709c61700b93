#include "fs/store/read/automatic_snapshots.h"

#include <errno.h>
#include <sys/param.h>

#include "fs/store/shared_chunks.h"

uint64_t ordinary_snapshots_reserve(const struct tree_snapshot_totals *totals)
{
    if (totals->automatic.count == 0)
        return totals->reserve;
    return ordinary_snapshot_count(totals)
               ? MIN(totals->reserve, totals->automatic.ordinary_reserve)
               : 0;
}

int ordinary_snapshot_newest(const struct store *s, MDB_txn *txn, struct tree_snapshot *t)
{
    int rc = tree_snapshot_before(s, txn, UINT64_MAX, t);
    while (rc == 0 && t->is_automatic)
        rc = tree_snapshot_before(s, txn, tree_snapshot_slot(t), t);
    return rc;
}

uint64_t automatic_snapshots_limit(uint64_t capacity)
{
    return capacity ? capacity / 100 * TREE_SNAPSHOT_YIELD_PERCENT : UINT64_MAX;
}

int automatic_snapshot_after(const struct store *s, MDB_txn *txn, uint64_t slot,
                             struct tree_snapshot *t)
{
    int rc = tree_snapshot_after(s, txn, slot, t);
    while (rc == 0 && (t->is_deleted || !t->is_automatic))
        rc = tree_snapshot_after(s, txn, tree_snapshot_slot(t), t);
    return rc;
}

int automatic_snapshots_space(const struct store *s, MDB_txn *txn, uint64_t *bytes)
{
    struct tree_snapshot_totals totals;
    *bytes = 0;
    int rc = tree_snapshots_read(s, txn, &totals);
    if (rc || !automatic_snapshots_remain(&totals))
        return rc;
    *bytes = totals.reserve - ordinary_snapshots_reserve(&totals);
    if (ordinary_snapshot_count(&totals) == 0) {
        *bytes += totals.held;
        return 0;
    }
    struct tree_snapshot t = {};
    while ((rc = tree_snapshot_after(s, txn, tree_snapshot_slot(&t), &t)) == 0 &&
           (t.is_automatic || t.is_deleted)) {
        uint64_t shared;
        rc = shared_chunks_held(s, txn, tree_snapshot_slot(&t), &shared);
        if (rc)
            return rc;
        *bytes += t.held + shared;
    }
    return rc == -ENOENT ? 0 : rc;
}
