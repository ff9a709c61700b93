#include "node/report/mounted.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/fuse/system/mount_table.h"
#include "fs/fuse/system/mountinfo.h"

#define LINE_SIZE 16384 /* two paths and the options */

/* mount(8) accepts both type names; the kernel reports the longer name. */
static bool is_paxfs(const char *type)
{
    return strcmp(type, "paxfs") == 0 || strcmp(type, "fuse.paxfs") == 0;
}

/* /etc/fstab can name a moved state directory by a symbolic link. */
static bool is_source(const char *source, const char *state_dir)
{
    char real[PATH_MAX];
    return strcmp(source, state_dir) == 0 ||
           (realpath(source, real) && strcmp(real, state_dir) == 0);
}

bool mounted_find(const char *table, const char *state_dir, char dir[MOUNT_DIR_SIZE])
{
    char line[LINE_SIZE];
    struct mntent m;
    FILE *f = fopen(table, "re");
    bool is_found = false;
    while (f && !is_found && mount_table_next(f, &m, line, sizeof line)) {
        is_found = is_paxfs(m.mnt_type) && is_source(m.mnt_fsname, state_dir) &&
                   !mount_table_has_option(&m, "noauto");
        if (is_found)
            snprintf(dir, MOUNT_DIR_SIZE, "%s", m.mnt_dir);
    }
    if (f)
        fclose(f);
    return is_found;
}

bool mounted_is_sync(const char *table, const char *state_dir)
{
    char line[LINE_SIZE];
    struct mntent m;
    FILE *f = fopen(table, "re");
    bool is_sync = false;
    while (f && !is_sync && mount_table_next(f, &m, line, sizeof line))
        is_sync = is_paxfs(m.mnt_type) && strcmp(m.mnt_fsname, state_dir) == 0 &&
                  (mount_table_has_option(&m, "sync") || mount_table_has_option(&m, "dirsync"));
    if (f)
        fclose(f);
    return is_sync;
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

enum mounted mounted_check(const struct host *h, char dir[MOUNT_DIR_SIZE])
{
    struct wanted others = {.state_dir = h->state_dir};
    struct mountinfo own;
    if (h->mount.frontend && frontend_is_mounted(h->mount.frontend)) {
        if (mountinfo_at(h->mount.dir, &own) < 0)
            return MOUNTED_FINE;
        others.not_minor = own.minor;
        return find(others, dir) ? MOUNTED_BIND_DEAD : MOUNTED_FINE;
    }
    if (h->mount.frontend && !mounted_is_listed(h) && find(others, dir))
        return MOUNTED_DETACHED;
    if (!h->mount.frontend &&
        find((struct wanted){.state_dir = h->state_dir, .is_whole = true}, dir))
        return MOUNTED_DEAD;
    if (mounted_find("/etc/fstab", h->state_dir, dir))
        return MOUNTED_MISSING;
    return !h->mount.frontend && find(others, dir) ? MOUNTED_BIND_DEAD : MOUNTED_FINE;
}
