/* node/snapshots/tree_snapshot_list.h: packs the table of snapshots and its totals for the admin
 * socket. docs/reference/json.md describes the keys. Any thread. */
#ifndef NODE_SNAPSHOTS_TREE_SNAPSHOT_LIST_H
#define NODE_SNAPSHOTS_TREE_SNAPSHOT_LIST_H

#include "fs/store/read/tree_snapshot_query.h"
#include "node/snapshots/tree_snapshot_schedule.h"

/* Packs the output of `paxfs snapshot list --json`. If @count is not 0, adds the space that
 * deleting the snapshots @slots would free, which can take long. Returns 0 or -errno. */
int tree_snapshot_list(struct buffer *b, struct store_reader *reader, const uint64_t *slots,
                       size_t count);
/* Packs the keys `snapshots` and `last_backup` of `paxfs status --json`, from the local store.
 * @is_public: all users can read the result, so it has no name that only some of them can list. */
void tree_snapshot_pack_status(struct buffer *b, const struct tree_snapshot_schedule *schedule,
                               bool is_public);
/* Returns the totals in the local store; all zero if it cannot be read. */
struct tree_snapshot_totals tree_snapshot_local_totals(struct store *store);

#endif
