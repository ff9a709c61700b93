#include "state/fitness.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/limits.h"
#include "base/linux/mountinfo.h"
#include "state/shares.h"

/* FUSE filesystems backed by a block device, such as ntfs-3g, report that device and are
 * allowed. */
static bool is_program(const char *dir, const struct disk_space *disk)
{
    struct stat status;
    return disk->type == FUSE_SUPER_MAGIC && stat(ANCHORED(dir), &status) == 0 &&
           major(status.st_dev) == 0;
}

int fitness_measure(const char *dir, struct fitness_space *space)
{
    *space = (struct fitness_space){0};
    int rc = disk_space_at(dir, &space->disk);
    space->floor = shares_of(space->disk.total).floor;
    return rc;
}

const char *fitness_other_remedy(bool has_quota_group)
{
    return has_quota_group ? ", or raise the limit of its quota group with btrfs qgroup limit" : "";
}

bool fitness_is_full(const char *dir, char *why, size_t room)
{
    struct fitness_space space;
    if (fitness_measure(dir, &space) < 0 || space.disk.available >= space.floor)
        return false;
    snprintf(why, room,
             "the %s of %s is full (%" PRIu64 " MiB are free; the minimum is %" PRIu64 " MiB)",
             space.disk.has_quota_group ? "Btrfs quota group" : "disk", dir,
             space.disk.available / MIB, space.floor / MIB);
    return true;
}

static const char *describe_unread_groups(const char *dir)
{
    int fd = open(ANCHORED(dir), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return NULL;
    enum unread_groups unread = disk_space_find_unread(fd);
    close(fd);
    switch (unread) {
    case UNREAD_PARENTS:
        return "a higher Btrfs quota group has a limit, and only root can find its members";
    case UNREAD_ALL:
        return "/sys/fs/btrfs is not accessible, so Btrfs quota groups are unknown";
    case UNREAD_NONE:
        break;
    }
    return NULL;
}

static const char *describe_owner_quotas(const char *dir)
{
    static const char *const options[] = {",usrquota", ",grpquota", ",usrjquota=", ",grpjquota="};
    struct mountinfo mount;
    char real[PATH_MAX];
    if (mountinfo_resolve(dir, real) < 0 || mountinfo_of(real, &mount) < 0)
        return NULL;
    for (size_t i = 0; i < ARRAY_COUNT(options); i++)
        if (strstr(mount.options, options[i]))
            return "its filesystem has quotas of users or groups";
    return NULL;
}

bool fitness_has_unread_limit(const char *dir, char note[FITNESS_NOTE_SIZE])
{
    struct disk_space disk;
    if (disk_space_at(dir, &disk) < 0)
        return false;
    const char *cause =
        disk.type == BTRFS_SUPER_MAGIC ? describe_unread_groups(dir) : describe_owner_quotas(dir);
    if (cause)
        snprintf(note, FITNESS_NOTE_SIZE,
                 "paxfs cannot read a quota that may limit %.200s: %s. If that quota fills, this "
                 "host stops working until you raise it; see \"Limiting the disk space\" in "
                 "docs/OPERATING.md",
                 dir, cause);
    return cause != NULL;
}

int fitness_check(const char *dir, char *why, size_t room)
{
    struct disk_space disk;
    if (disk_space_at(dir, &disk) < 0)
        return 0; /* the first write will report the error */
    uint64_t total = disk.total;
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
             "of at least 1 GiB%s",
             dir, total / MIB, fitness_other_remedy(disk.has_quota_group));
    return -ENOSPC;
}
