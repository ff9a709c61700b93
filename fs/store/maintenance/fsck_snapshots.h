/* fs/store/maintenance/fsck_snapshots.h: the checks of fsck that concern snapshots. They assume
 * that the checksums of all records have been verified. */
#ifndef FS_FSCK_SNAPSHOTS_H
#define FS_FSCK_SNAPSHOTS_H

#include "fs/store/maintenance/fsck.h"
#include "fs/store/tree_snapshots.h"

struct snapshot_check {
    struct store_fsck *fsck;
    const struct store *store;
    MDB_txn *txn;
};

/* Recounts the totals, and checks the tags, the versions, their index and the reserve. */
void fsck_snapshots(const struct snapshot_check *k);
/* Checks the directory tree of each snapshot (fsck_snapshot_trees.c). */
void fsck_snapshot_trees(const struct snapshot_check *k);

/* Reports a problem; of the snapshot @t unless that is NULL. */
__attribute__((format(printf, 3, 4))) void fsck_snapshot_problem(const struct snapshot_check *k,
                                                                 const struct tree_snapshot *t,
                                                                 const char *format, ...);

#endif
