#include "node/report/mounted.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/linux/mount_table.h"

bool mounted_has_sync_option(const struct mountinfo *mount, const void *state_dir)
{
    return strcmp(mount->source, state_dir) == 0 &&
           (mount_table_has_option(mount->options, "sync") ||
            mount_table_has_option(mount->options, "dirsync"));
}

struct wanted {
    const char *state_dir;
    bool is_whole;      /* skip bind mounts of subdirectories */
    unsigned not_minor; /* skip the mounts of this FUSE connection; 0: none */
};

static bool is_wanted(const struct mountinfo *mount, const void *context)
{
    const struct wanted *w = context;
    return mount->user == geteuid() && strcmp(mount->source, w->state_dir) == 0 &&
           (mount->is_whole || !w->is_whole) && mount->minor != w->not_minor;
}

static bool find(struct wanted wanted, char dir[MOUNT_DIR_SIZE])
{
    struct mountinfo mount;
    if (mountinfo_find(is_wanted, &wanted, &mount) < 0)
        return false;
    snprintf(dir, MOUNT_DIR_SIZE, "%.*s", MOUNT_DIR_SIZE - 1, mount.dir);
    return true;
}

bool mounted_is_listed(const struct host *h)
{
    struct mountinfo mount;
    return mountinfo_at(h->mount.dir, &mount) == 0 && strcmp(mount.source, h->state_dir) == 0;
}

static bool find_in_fstab(const char *state_dir, char dir[MOUNT_DIR_SIZE])
{
    char listed[PATH_MAX];
    if (fstab_find("/etc/fstab", state_dir, listed) < 0)
        return false;
    snprintf(dir, MOUNT_DIR_SIZE, "%.*s", MOUNT_DIR_SIZE - 1, listed);
    return true;
}

/* Follows no link and enters no paxfs mount, because this thread would wait for itself. */
static bool may_lead_to_mount(const char *dir)
{
    char prefix[MOUNT_DIR_SIZE], target[1];
    struct mountinfo mount;
    for (size_t size = 0; dir[size];) {
        size += 1 + strcspn(dir + size + 1, "/");
        snprintf(prefix, sizeof prefix, "%.*s", (int)size, dir);
        if (strstr(prefix, "/..") ||
            (mountinfo_at(prefix, &mount) == 0 && strcmp(mount.type, PAXFS_MOUNT_TYPE) == 0) ||
            readlink(prefix, target, sizeof target) > 0)
            return true;
    }
    return false;
}

static bool is_elsewhere(const struct host *h, char dir[MOUNT_DIR_SIZE])
{
    char listed[PATH_MAX];
    for (unsigned i = 0; fstab_mount_point("/etc/fstab", h->state_dir, i, listed) == 0; i++)
        if (strcmp(listed, h->mount.dir) == 0 || may_lead_to_mount(listed))
            return false;
    return find_in_fstab(h->state_dir, dir);
}

enum mounted mounted_check(const struct host *h, char dir[MOUNT_DIR_SIZE])
{
    struct wanted others = {.state_dir = h->state_dir};
    struct mountinfo own;
    if (h->mount.frontend && frontend_is_mounted(h->mount.frontend)) {
        if (mountinfo_at(h->mount.dir, &own) < 0)
            return MOUNTED_FINE;
        others.not_minor = own.minor;
        if (find(others, dir))
            return MOUNTED_BIND_DEAD;
        return is_elsewhere(h, dir) ? MOUNTED_ELSEWHERE : MOUNTED_FINE;
    }
    if (h->mount.frontend && !mounted_is_listed(h) && find(others, dir))
        return MOUNTED_DETACHED;
    if (!h->mount.frontend &&
        find((struct wanted){.state_dir = h->state_dir, .is_whole = true}, dir))
        return MOUNTED_DEAD;
    if (find_in_fstab(h->state_dir, dir))
        return MOUNTED_MISSING;
    return !h->mount.frontend && find(others, dir) ? MOUNTED_BIND_DEAD : MOUNTED_FINE;
}
