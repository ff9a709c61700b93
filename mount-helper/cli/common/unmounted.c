#include "mount-helper/cli/common/unmounted.h"

#include <string.h>
#include <unistd.h>

#include "fs/fuse/system/mount_table.h"
#include "fs/fuse/system/mountinfo.h"
#include "mount-helper/mountpoint.h"

static bool contains(const char *dir, const char *name)
{
    char path[PATH_MAX];
    return snprintf(path, sizeof path, "%s/%s", dir, name) < (int)sizeof path &&
           access(path, F_OK) == 0;
}

static bool is_entry_for(const struct mntent *entry, const char *dir)
{
    char resolved[PATH_MAX];
    if (strcmp(entry->mnt_type, "paxfs") != 0 && strcmp(entry->mnt_type, PAXFS_MOUNT_TYPE) != 0)
        return false;
    return mountinfo_resolve(entry->mnt_dir, resolved) == 0 && strcmp(resolved, dir) == 0;
}

bool unmounted_find_source(const char *dir, char state_dir[PATH_MAX])
{
    char line[3 * PATH_MAX];
    struct mntent entry;
    bool is_found = false;
    FILE *table = contains(dir, "config") ? NULL : fopen("/etc/fstab", "re");
    if (!table)
        return false;
    while (!is_found && mount_table_next(table, &entry, line, sizeof line))
        is_found = is_entry_for(&entry, dir);
    fclose(table);
    if (is_found && mountinfo_resolve(entry.mnt_fsname, state_dir) < 0)
        snprintf(state_dir, PATH_MAX, "%s", entry.mnt_fsname);
    return is_found;
}

bool unmounted_is_marked(const char *dir)
{
    return contains(dir, MOUNTPOINT_NOTE);
}
