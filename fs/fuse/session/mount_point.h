/* fs/fuse/session/mount_point.h: lets df, du -x and find -xdev pass a mount that cannot serve
 * reads.
 *
 * These programs examine every mount point, even if they are only asked about local disks, and an
 * administrator needs them most when a full disk has suspended the host. So a statfs, or a stat of
 * the mount point by its name, that has waited for longer than any failover is served from the
 * local store (fs/fuse/stale_read.h). The kernel does not cache the reply. */
#ifndef FS_FUSE_SESSION_MOUNT_POINT_H
#define FS_FUSE_SESSION_MOUNT_POINT_H

#include "fs/fuse/frontend_internal.h"

/* Loop thread, about ten times a second. */
void mount_point_tick(struct frontend *f, uint64_t now_ns);

#endif
