/* fs/fuse/browse/browse_access.h: who may use the files of a snapshot.
 *
 * The files keep the permissions that they had, and nobody can revoke them. The kernel enforces the
 * access setting through the mode of the directory `snapshots`, but not for a process that is
 * already below it. The daemon therefore checks the caller too. Any thread. */
#ifndef FS_BROWSE_ACCESS_H
#define FS_BROWSE_ACCESS_H

#include "fs/fuse/frontend_internal.h"
#include "fs/store/tree_snapshots.h"

/* Sets the mode, the owner and the group of the directory `snapshots`. */
void browse_access_describe(const struct tree_snapshot_totals *totals, struct fs_attr *attr);
/* True also if the caller is unknown (fs/fuse/ops/rights.h). */
bool browse_access_permits(fuse_req_t fuse, const struct tree_snapshot_totals *totals);
/* Checks the setting `stale-access`. No directory mode enforces it, so `root` also refuses an
 * unknown caller. */
bool browse_access_permits_stale(fuse_req_t fuse);

/* The kernel opens a device without a request, so only root may look one up, and its dentry must
 * not be cached. */
bool browse_access_is_device(const struct fs_attr *attr);
bool browse_access_is_root(fuse_req_t fuse);
/* Returns 0; -EACCES if executing the file could give privileges; or the errno of the store. */
int browse_access_check_exec(struct store_reader *view, const struct fs_attr *attr);

#endif
