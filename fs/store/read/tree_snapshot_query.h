/* fs/store/read/tree_snapshot_query.h: lists snapshots and reads their files.
 *
 * @r is an open reader of the store itself, not of the write buffer. Any thread. Functions return 0
 * or -errno; -ENOENT if there is no such snapshot, or if it is deleted. */
#ifndef FS_TREE_SNAPSHOT_QUERY_H
#define FS_TREE_SNAPSHOT_QUERY_H

#include "fs/store/store.h"
#include "fs/store/tree_snapshots.h"

/* Here `reserve` includes the restore reserve. */
int store_snapshot_totals(struct store_reader *r, struct tree_snapshot_totals *totals);
/* Finds the first snapshot after @slot; 0 finds the oldest. */
int store_snapshot_after(struct store_reader *r, uint64_t slot, struct tree_snapshot *t);
int store_snapshot_by_name(struct store_reader *r, const char *name, size_t size,
                           struct tree_snapshot *t);
int store_snapshot_by_slot(struct store_reader *r, uint64_t slot, struct tree_snapshot *t);
int store_snapshot_by_tag(struct store_reader *r, uint32_t tag, struct tree_snapshot *t);

/* The space that deleting @t frees once all older snapshots are deleted, without the reserves. */
int store_snapshot_held(struct store_reader *r, const struct tree_snapshot *t, uint64_t *bytes);
/* Computes the space that deleting exactly the snapshots @slots would free. It reads all of their
 * versions. */
int store_snapshots_freed(struct store_reader *r, const uint64_t *slots, size_t count,
                          uint64_t *bytes);

struct tree_snapshot_view {
    struct past past;
    struct store store;
    struct store_reader reader;
};

/* Returns a reader for the files of @t, which must have been found in the same read of @r. It works
 * with the queries of store.h that name an inode. It is valid as long as that read, @t and @view,
 * and needs no closing. */
struct store_reader *store_snapshot_view(struct store_reader *r, const struct tree_snapshot *t,
                                         struct tree_snapshot_view *view);

#endif
