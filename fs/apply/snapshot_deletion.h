/* fs/apply/snapshot_deletion.h: deletes snapshots, on request or for their space. Functions return
 * 0 or -errno. */
#ifndef FS_APPLY_SNAPSHOT_DELETION_H
#define FS_APPLY_SNAPSHOT_DELETION_H

#include "fs/store/tree_snapshots.h"

/* @t must have been read after tree_snapshots_flush(). */
int snapshot_delete_one(struct store *s, struct tree_snapshot *t);
/* Deletes the oldest automatic snapshots up to @last_slot, until their sweep could bring the usage
 * down to @target. */
int snapshot_delete_automatic(struct store *s, uint64_t target, uint64_t last_slot);

#endif
