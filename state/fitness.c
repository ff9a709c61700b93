#include "state/fitness.h"

#include <errno.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>

#include "base/limits.h"
#include "state/shares.h"

/* FUSE filesystems backed by a block device, such as ntfs-3g, report that device and are
 * allowed. */
static bool is_program(const char *dir, const struct statfs *disk)
{
    struct stat status;
    return disk->f_type == FUSE_SUPER_MAGIC && stat(dir, &status) == 0 && major(status.st_dev) == 0;
}

int fitness_measure(const char *dir, struct fitness_space *space)
{
    struct statvfs disk;
    *space = (struct fitness_space){0};
    if (statvfs(dir, &disk) < 0)
        return -errno;
    space->total = (uint64_t)disk.f_blocks * disk.f_frsize;
    space->available = (uint64_t)disk.f_bavail * disk.f_frsize;
    space->floor = shares_of(space->total).floor;
    return 0;
}

bool fitness_is_full(const char *dir, char *why, size_t room)
{
    struct fitness_space space;
    if (fitness_measure(dir, &space) < 0 || space.available >= space.floor)
        return false;
    snprintf(why, room,
             "the disk of %s is full (%" PRIu64 " MiB are free; the minimum is %" PRIu64 " MiB)",
             dir, space.available / MIB, space.floor / MIB);
    return true;
}

int fitness_check(const char *dir, char *why, size_t room)
{
    struct statfs disk;
    if (statfs(dir, &disk) < 0)
        return 0; /* the first write will report the error */
    uint64_t total = (uint64_t)disk.f_blocks * (uint64_t)disk.f_bsize;
    struct shares shares = shares_of(total);
    if (is_program(dir, &disk)) {
        snprintf(why, room,
                 "%s is on a FUSE filesystem, which may lose synced data; put the state directory "
                 "on a local disk",
                 dir);
        return -ENOTSUP;
    }
    if (shares_for_files(&shares, total) > 0)
        return 0;
    snprintf(why, room,
             "the disk of %s has %" PRIu64
             " MiB, which the log and the reserve alone would fill; use a larger disk, preferably "
             "of at least 1 GiB",
             dir, total / MIB);
    return -ENOSPC;
}
