/* A Btrfs quota group limits a subvolume, or is the parent of other groups and limits their sum.
 * Any user can read the limits and the usage in /sys/fs/btrfs (btrfs(5), "SYSFS INTERFACE"). The
 * parents of a group are only in the quota tree, whose search needs CAP_SYS_ADMIN. */
#include "base/disk_space.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/btrfs.h>
#include <linux/btrfs_tree.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/libc.h"
#include "base/privileges.h"

#define UNCOUNTED_GUESS (UINT64_C(1) << 30) /* without sysfs */

enum {
    GROUPS_MAX = 64,  /* a subvolume's own group and its ancestors */
    LEVEL_SHIFT = 48, /* in the ID of a group */
    LIMIT_MIN = 4096, /* a size of 0 means an unknown size, which never counts as full */
    SYSFS_PATH_SIZE = 160,
};

/* ---- the attributes of Btrfs in sysfs ---- */

/* Returns a descriptor of the directory @name among the filesystem's attributes, or -errno. */
static int open_attributes(int fd, const char *name)
{
    struct btrfs_ioctl_fs_info_args info = {0};
    char uuid[3 * BTRFS_FSID_SIZE], path[SYSFS_PATH_SIZE];
    if (ioctl(fd, BTRFS_IOC_FS_INFO, &info) < 0)
        return -errno;
    for (size_t i = 0, size = 0; i < BTRFS_FSID_SIZE; i++) {
        const char *dash = i == 4 || i == 6 || i == 8 || i == 10 ? "-" : "";
        size += (size_t)snprintf(uuid + size, sizeof uuid - size, "%s%02x", dash, info.fsid[i]);
    }
    (void)snprintf(path, sizeof path, "/sys/fs/btrfs/%s/%s", uuid, name);
    int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return dir < 0 ? -errno : dir;
}

static bool read_number(int dir, const char *group, const char *name, uint64_t *number)
{
    char path[SYSFS_PATH_SIZE], text[32] = "";
    if (snprintf(path, sizeof path, "%s/%s", group, name) >= (int)sizeof path)
        return false;
    int fd = openat(dir, path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_read = read(fd, text, sizeof text - 1) > 0;
    close(fd);
    *number = strtoull(text, NULL, 10);
    return is_read;
}

/* Data passes through the counters in this order, so none is missed. */
static bool read_uncounted(int allocation, const char *group, uint64_t *bytes)
{
    uint64_t promised = 0, reserved = 0;
    bool is_read = read_number(allocation, group, "bytes_may_use", &promised) &&
                   read_number(allocation, group, "bytes_reserved", &reserved);
    *bytes = promised + reserved;
    return is_read;
}

static uint64_t btrfs_uncounted(int fd)
{
    uint64_t bytes = 0;
    int allocation = open_attributes(fd, "allocation");
    if (allocation < 0)
        return UNCOUNTED_GUESS;
    if (!read_uncounted(allocation, "data", &bytes) && !read_uncounted(allocation, "mixed", &bytes))
        bytes = UNCOUNTED_GUESS;
    close(allocation);
    return bytes;
}

/* ---- the groups of a subvolume ---- */

struct groups {
    uint64_t ids[GROUPS_MAX];
    unsigned count;
};

static void add_group(struct groups *g, uint64_t id)
{
    for (unsigned i = 0; i < g->count; i++)
        if (g->ids[i] == id)
            return;
    if (g->count < GROUPS_MAX)
        g->ids[g->count++] = id;
}

/* The tree has each relation in both directions, and a parent has the higher ID. */
static bool add_parents(int fd, struct groups *g, uint64_t child)
{
    struct btrfs_ioctl_search_args search = {.key = {.tree_id = BTRFS_QUOTA_TREE_OBJECTID,
                                                     .min_objectid = child,
                                                     .max_objectid = child,
                                                     .min_type = BTRFS_QGROUP_RELATION_KEY,
                                                     .max_type = BTRFS_QGROUP_RELATION_KEY,
                                                     .min_offset = child + 1,
                                                     .max_offset = UINT64_MAX,
                                                     .max_transid = UINT64_MAX,
                                                     .nr_items = GROUPS_MAX}};
    if (ioctl(fd, BTRFS_IOC_TREE_SEARCH, &search) < 0)
        return false;
    struct btrfs_ioctl_search_header item = {0};
    for (size_t i = 0, at = 0; i < search.key.nr_items; i++, at += sizeof item + item.len) {
        memcpy(&item, search.buf + at, sizeof item);
        add_group(g, item.offset);
    }
    return true;
}

/* Returns false if @g may lack some. */
static bool find_groups(int fd, struct groups *g)
{
    struct btrfs_ioctl_ino_lookup_args subvolume = {.objectid = BTRFS_FIRST_FREE_OBJECTID};
    g->count = 0;
    if (ioctl(fd, BTRFS_IOC_INO_LOOKUP, &subvolume) < 0)
        return false;
    add_group(g, subvolume.treeid);
    bool is_complete = true;
    uint64_t before = privileges_raise(PRIVILEGE(CAP_SYS_ADMIN));
    for (unsigned i = 0; is_complete && i < g->count; i++)
        is_complete = add_parents(fd, g, g->ids[i]);
    privileges_restore(before);
    return is_complete && g->count < GROUPS_MAX;
}

/* ---- their limits ---- */

struct btrfs_quota {
    uint64_t limit; /* bytes of the smallest limit that applies; UINT64_MAX: none is known */
    uint64_t room;  /* bytes until the nearest limit is reached, as of the last commit */
};

/* The reserved bytes of a group do not count. They include overwrites, which take no space, and the
 * kernel writes them out and commits before it refuses a write. */
static void apply_limits(int qgroups, const char *group, struct btrfs_quota *quota)
{
    static const struct {
        uint64_t flag;
        const char *limit, *used;
    } kinds[] = {{BTRFS_QGROUP_LIMIT_MAX_RFER, "max_referenced", "referenced"},
                 {BTRFS_QGROUP_LIMIT_MAX_EXCL, "max_exclusive", "exclusive"}};
    uint64_t flags = 0, limit = 0, used = 0;
    if (!read_number(qgroups, group, "limit_flags", &flags))
        return;
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (!(flags & kinds[i].flag) || !read_number(qgroups, group, kinds[i].limit, &limit) ||
            !read_number(qgroups, group, kinds[i].used, &used))
            continue;
        if (used > INT64_MAX) /* the count of an inconsistent group can be negative */
            used = 0;
        quota->limit = MIN(quota->limit, MAX(limit, LIMIT_MIN));
        quota->room = MIN(quota->room, limit > used ? limit - used : 0);
    }
}

static struct btrfs_quota btrfs_read_quota(int fd)
{
    struct btrfs_quota quota = {UINT64_MAX, UINT64_MAX};
    struct groups groups;
    char name[48];
    int qgroups = open_attributes(fd, "qgroups"); /* it exists only while quotas are enabled */
    if (qgroups < 0)
        return quota;
    (void)find_groups(fd, &groups);
    for (unsigned i = 0; i < groups.count; i++) {
        uint64_t id = groups.ids[i];
        (void)snprintf(name, sizeof name, "%" PRIu64 "_%" PRIu64, id >> LEVEL_SHIFT,
                       id & ((UINT64_C(1) << LEVEL_SHIFT) - 1));
        apply_limits(qgroups, name, &quota);
    }
    close(qgroups);
    return quota;
}

/* Closes @qgroups. */
static bool has_higher_limit(int qgroups)
{
    struct btrfs_quota quota = {UINT64_MAX, UINT64_MAX};
    DIR *dir = fdopendir(qgroups);
    if (!dir) {
        close(qgroups);
        return true;
    }
    for (const struct dirent *entry = readdir(dir); entry; entry = readdir(dir))
        if (strtoul(entry->d_name, NULL, 10) > 0)
            apply_limits(qgroups, entry->d_name, &quota);
    closedir(dir);
    return quota.limit != UINT64_MAX;
}

enum unread_groups disk_space_find_unread(int fd)
{
    struct groups groups;
    int attributes = open_attributes(fd, ".");
    if (attributes < 0)
        return UNREAD_ALL;
    close(attributes);
    int qgroups = find_groups(fd, &groups) ? -1 : open_attributes(fd, "qgroups");
    return qgroups >= 0 && has_higher_limit(qgroups) ? UNREAD_PARENTS : UNREAD_NONE;
}

/* ---- measuring ---- */

static struct disk_space space_of_statfs(const struct statfs *disk)
{
    uint64_t unit = (uint64_t)disk->f_frsize;
    return (struct disk_space){.total = disk->f_blocks * unit,
                               .available = disk->f_bavail * unit,
                               .type = (uint32_t)disk->f_type};
}

int disk_space_of(int fd, struct disk_space *space)
{
    struct statfs disk;
    if (fstatfs(fd, &disk) < 0)
        return -errno;
    *space = space_of_statfs(&disk);
    if (space->type != BTRFS_SUPER_MAGIC)
        return 0;
    struct btrfs_quota quota = btrfs_read_quota(fd);
    space->has_quota_group = quota.limit < space->total || quota.room < space->available;
    space->total = MIN(space->total, quota.limit);
    space->available = MIN(space->available, quota.room);
    return 0;
}

/* Only Btrfs needs a descriptor, and with it the permission to read @path. */
int disk_space_at(const char *path, struct disk_space *space)
{
    struct statfs disk;
    if (statfs(ANCHORED(path), &disk) < 0)
        return -errno;
    *space = space_of_statfs(&disk);
    if (space->type != BTRFS_SUPER_MAGIC)
        return 0;
    int fd = open(ANCHORED(path), O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno == EACCES ? 0 : -errno;
    int rc = disk_space_of(fd, space);
    close(fd);
    return rc;
}

uint64_t disk_space_uncounted(int fd)
{
    struct statfs disk;
    bool is_btrfs = fstatfs(fd, &disk) == 0 && (uint32_t)disk.f_type == BTRFS_SUPER_MAGIC;
    return is_btrfs ? btrfs_uncounted(fd) : 0;
}
