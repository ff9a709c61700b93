/* fs/fuse/system/old_descriptors.h: finds the processes that have a file open on an ended mount.
 *
 * The kernel reports no close once a mount has ended, so only /proc shows these descriptors. One is
 * recognized by its device and inode numbers. Another filesystem can get the device number after
 * the last close, so statfs() must also fail as it does on an ended FUSE mount. That works whether
 * the old mount is detached, covered, or still bound into a container.
 *
 * A search can wait for another FUSE filesystem, so it needs a thread of its own. */
#ifndef FS_FUSE_SYSTEM_OLD_DESCRIPTORS_H
#define FS_FUSE_SYSTEM_OLD_DESCRIPTORS_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* A file that was locked through an ended mount. */
struct old_file {
    uint64_t ino, handle;
    uint64_t locked_ns; /* wall clock */
    uint32_t device;    /* the minor number; 0: any */
    pid_t locker;
    uint16_t service;
    pid_t holder; /* the result; 0: no process has the file open */
};

/* Sorts @files, and sets their holders. Only the locker counts, and the processes that a fence of
 * the file's service would stop. The current mount has the minor device number @device. Returns 0,
 * or -errno if the search was incomplete, as it is once *@is_cancelled is set. */
[[nodiscard]] int old_descriptors_find(struct old_file *files, size_t count, uint32_t device,
                                       const _Atomic bool *is_cancelled);

#endif
