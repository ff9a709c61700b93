#include "base/in_place.h"

#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/libc.h"

#define FAR_OFFSET ((off_t)1 << 50) /* the largest store has 2^44 bytes */

#define UNCOUNTED_GUESS (UINT64_C(1) << 30) /* without sysfs */

void in_place_keep(int fd)
{
    int flags;
    if (ioctl(fd, FS_IOC_GETFLAGS, &flags) < 0)
        return;
    flags |= FS_NOCOW_FL;
    (void)ioctl(fd, FS_IOC_SETFLAGS, &flags);
}

static bool is_on_xfs(int fd)
{
    struct statfs disk;
    return fstatfs(fd, &disk) == 0 && disk.f_type == XFS_SUPER_MAGIC;
}

void in_place_grow_exactly(int fd)
{
    if (is_on_xfs(fd))
        (void)fallocate(fd, FALLOC_FL_KEEP_SIZE, FAR_OFFSET, 1);
}

void in_place_trim(int fd)
{
    struct stat file;
    if (is_on_xfs(fd) && fstat(fd, &file) == 0)
        (void)fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, file.st_size,
                        FAR_OFFSET - file.st_size);
}

static bool add_counter(const char *uuid, const char *group, const char *name, uint64_t *sum)
{
    char path[128], text[32] = "";
    snprintf(path, sizeof path, "/sys/fs/btrfs/%s/allocation/%s/%s", uuid, group, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_read = read(fd, text, sizeof text - 1) > 0;
    close(fd);
    *sum += strtoull(text, NULL, 10);
    return is_read;
}

/* Data passes through the counters in this order, so none is missed. */
static bool add_group(const char *uuid, const char *group, uint64_t *sum)
{
    return add_counter(uuid, group, "bytes_may_use", sum) &&
           add_counter(uuid, group, "bytes_reserved", sum);
}

uint64_t in_place_uncounted(int fd)
{
    struct statfs disk;
    struct btrfs_ioctl_fs_info_args info = {0};
    if (fstatfs(fd, &disk) < 0 || disk.f_type != BTRFS_SUPER_MAGIC)
        return 0;
    if (ioctl(fd, BTRFS_IOC_FS_INFO, &info) < 0)
        return UNCOUNTED_GUESS;
    char uuid[3 * BTRFS_FSID_SIZE];
    for (size_t i = 0, size = 0; i < BTRFS_FSID_SIZE; i++) {
        const char *dash = i == 4 || i == 6 || i == 8 || i == 10 ? "-" : "";
        size += (size_t)snprintf(uuid + size, sizeof uuid - size, "%s%02x", dash, info.fsid[i]);
    }
    uint64_t sum = 0;
    return add_group(uuid, "data", &sum) || add_group(uuid, "mixed", &sum) ? sum : UNCOUNTED_GUESS;
}
