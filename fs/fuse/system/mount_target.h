/* fs/fuse/system/mount_target.h: recognizes a call on a mount point itself. A FUSE request does not
 * show whether it is for that, or for the permission check of a path that leads further. */
#ifndef FS_FUSE_SYSTEM_MOUNT_TARGET_H
#define FS_FUSE_SYSTEM_MOUNT_TARGET_H

#include <stdint.h>
#include <sys/types.h>

enum mount_target {
    MOUNT_TARGET_NONE,  /* or it cannot be determined */
    MOUNT_TARGET_OWN,   /* a mount point of this filesystem: bind mounts count, "MNT/." does not */
    MOUNT_TARGET_OTHER, /* that of another filesystem, whose path leads through this one */
};

/* The path or descriptor of the call in which @thread waits, if that call changes nothing. @device
 * is the minor of this filesystem's st_dev. Can wait 100 ms for the thread's memory. */
enum mount_target mount_target_of(pid_t thread, uint32_t device);

#endif
