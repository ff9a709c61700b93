/* fs/fuse/system/mount_target.h: recognizes a call on a mount point itself. A FUSE request does not
 * show whether it is for that, or for the permission check of a path that leads further. */
#ifndef FS_FUSE_SYSTEM_MOUNT_TARGET_H
#define FS_FUSE_SYSTEM_MOUNT_TARGET_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* Returns true if @thread waits in a call that changes nothing, and whose path or descriptor is a
 * mount point of the filesystem whose st_dev has the minor @device. Bind mounts count, but "MNT/."
 * does not. Also false if that cannot be determined. Can wait 100 ms for the thread's memory. */
bool mount_target_is_called(pid_t thread, uint32_t device);

#endif
