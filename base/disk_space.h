/* base/disk_space.h: the size and the free space of the disk of a state directory.
 *
 * statfs() already shows the project quotas of ext4 and XFS, the size of a tmpfs and the quota of a
 * ZFS dataset. It does not show the limits of Btrfs quota groups, so these are read separately.
 * Quotas of users and groups are not read at all. Any thread. */
#ifndef BASE_DISK_SPACE_H
#define BASE_DISK_SPACE_H

#include <errno.h>
#include <stdint.h>

struct disk_space {
    uint64_t total, available; /* bytes, for users other than root */
    bool has_quota_group;      /* a Btrfs quota group makes one of the two smaller */
    uint32_t type;             /* as in statfs() */
};

/* Measures the disk of @fd, which was not opened with O_PATH. Returns 0 or -errno. */
int disk_space_of(int fd, struct disk_space *space);
/* The same for ANCHORED(@path). */
int disk_space_at(const char *path, struct disk_space *space);

/* Returns an upper bound of the written bytes that the disk of @fd still counts as available. Call
 * it before the measurement. */
uint64_t disk_space_uncounted(int fd);

enum unread_groups {
    UNREAD_NONE,
    UNREAD_PARENTS, /* a higher group has a limit, and may be a parent */
    UNREAD_ALL,     /* sysfs does not show the filesystem */
};

/* Returns the quota groups that this process cannot measure for @fd, which is on Btrfs. */
enum unread_groups disk_space_find_unread(int fd);

/* Returns true if the result @rc of an operation on a disk means that it or a quota is full. */
static inline bool disk_space_ran_out(int rc)
{
    return rc == -ENOSPC || rc == -EDQUOT;
}

#endif
