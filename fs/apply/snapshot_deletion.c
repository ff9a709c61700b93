#include "fs/apply/snapshot_deletion.h"

#include <errno.h>
#include <sys/param.h>

#include "fs/store/orphans/holds.h"
#include "fs/store/read/automatic_snapshots.h"
#include "fs/store/shared_chunks.h"
#include "fs/store/versions.h"

int snapshot_delete_one(struct store *s, struct tree_snapshot *t)
{
    struct tree_snapshot_totals *totals = &s->snapshots->totals;
    int rc = tree_snapshot_delete(s, t);
    if (rc)
        return rc;
    if (t->is_automatic && totals->automatic.count == 0) {
        uint64_t needed = totals->count ? totals->automatic.ordinary_reserve : 0;
        versions_set_reserve(s, MIN(totals->reserve, needed));
        totals->automatic.ordinary_reserve = 0;
    }
    return holds_on_snapshot_deleted(s, tree_snapshot_slot(t));
}

/* The space that a snapshot holds is the most that its sweep can free. */
int snapshot_delete_automatic(struct store *s, uint64_t target, uint64_t last_slot)
{
    struct tree_snapshot t = {};
    int rc = tree_snapshots_flush(s);
    for (uint64_t space = s->meta.space, shared = 0; rc == 0 && space > target;
         space -= MIN(space, t.held + shared)) {
        rc = automatic_snapshot_after(s, s->txn, tree_snapshot_slot(&t), &t);
        if (rc || tree_snapshot_slot(&t) > last_slot)
            break;
        rc = shared_chunks_held(s, s->txn, tree_snapshot_slot(&t), &shared);
        if (rc == 0)
            rc = snapshot_delete_one(s, &t);
    }
    return rc == -ENOENT ? 0 : rc;
}
