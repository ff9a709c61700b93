/* node/snapshots/tree_snapshot_list.h: packs the table of snapshots and its totals for the admin
 * socket. docs/REFERENCE.md describes the keys. Any thread. */
#ifndef NODE_SNAPSHOTS_TREE_SNAPSHOT_LIST_H
#define NODE_SNAPSHOTS_TREE_SNAPSHOT_LIST_H

#include "fs/store/read/tree_snapshot_query.h"
#include "rpc/admin.h"

/* Packs the output of `paxfs snapshot list --json`. If @count is not 0, adds the space that
 * deleting the snapshots @slots would free, which can take long. Returns 0 or -errno. */
int tree_snapshot_list(struct buffer *b, struct store_reader *reader, const uint64_t *slots,
                       size_t count);
/* Adds the totals, the schedule and the access rule to an open map. */
void tree_snapshot_pack_totals(struct buffer *b, const struct tree_snapshot_totals *totals);

#endif
