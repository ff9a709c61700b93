/* fs/apply/apply_snapshot.h: the deletion of automatic snapshots for fs/apply/apply_space.h. */
#ifndef FS_APPLY_APPLY_SNAPSHOT_H
#define FS_APPLY_APPLY_SNAPSHOT_H

#include "fs/store/store.h"

/* Deletes the oldest automatic snapshots up to @last_slot, until their sweep could bring the usage
 * down to @target. Returns 0 or -errno. */
int apply_snapshot_yield(struct store *s, uint64_t target, uint64_t last_slot);

#endif
