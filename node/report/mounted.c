#include "node/report/mounted.h"

#include <stdio.h>
#include <string.h>

#include "fs/fuse/system/mount_table.h"

#define LINE_SIZE 16384 /* two paths and the options */

/* mount(8) accepts both type names; the kernel reports the longer name. */
static bool is_paxfs(const char *type)
{
    return strcmp(type, "paxfs") == 0 || strcmp(type, "fuse.paxfs") == 0;
}

bool mounted_find(const char *table, const char *state_dir, char dir[MOUNT_DIR_SIZE])
{
    char line[LINE_SIZE];
    struct mntent m;
    FILE *f = fopen(table, "re");
    bool is_found = false;
    while (f && !is_found && mount_table_next(f, &m, line, sizeof line)) {
        is_found = is_paxfs(m.mnt_type) && strcmp(m.mnt_fsname, state_dir) == 0 &&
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

enum mounted mounted_check(const struct host *h, char dir[MOUNT_DIR_SIZE])
{
    if (h->mount.frontend && frontend_is_mounted(h->mount.frontend))
        return MOUNTED_FINE;
    if (!h->mount.frontend && mounted_find("/proc/self/mounts", h->state_dir, dir))
        return MOUNTED_DEAD;
    return mounted_find("/etc/fstab", h->state_dir, dir) ? MOUNTED_MISSING : MOUNTED_FINE;
}
