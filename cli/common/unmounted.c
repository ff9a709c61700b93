#include "cli/common/unmounted.h"

#include <string.h>
#include <unistd.h>

#include "base/linux/mount_table.h"
#include "base/linux/mountinfo.h"
#include "mount-helper/mountpoint.h"

static bool contains(const char *dir, const char *name)
{
    char path[PATH_MAX];
    return snprintf(path, sizeof path, "%s/%s", dir, name) < (int)sizeof path &&
           access(path, F_OK) == 0;
}

bool unmounted_find_source(const char *dir, char state_dir[PATH_MAX])
{
    char source[PATH_MAX];
    if (contains(dir, "config") || fstab_source_at("/etc/fstab", dir, source) < 0)
        return false;
    if (mountinfo_resolve(source, state_dir) < 0)
        snprintf(state_dir, PATH_MAX, "%s", source);
    return true;
}

bool unmounted_is_marked(const char *dir)
{
    return contains(dir, MOUNTPOINT_NOTE);
}
