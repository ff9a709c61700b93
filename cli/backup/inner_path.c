#include "cli/backup/inner_path.h"

#include <stdio.h>
#include <string.h>

#include "base/linux/mount_table.h"
#include "cli/common/locate.h"

static const char *join(const char *root, const char *rest, char out[PATH_MAX])
{
    const char *start = strcmp(root, "/") == 0 && rest[0] ? "" : root;
    return snprintf(out, PATH_MAX, "%s%s", start, rest) < PATH_MAX ? out : nullptr;
}

static const char *by_fstab(const char *path, char out[PATH_MAX])
{
    char room[3 * PATH_MAX];
    struct mntent entry;
    const char *found = nullptr;
    FILE *file = fopen("/etc/fstab", "re");
    if (!file)
        return nullptr;
    while (!found && fstab_next(file, &entry, room, sizeof room))
        if (fstab_is_paxfs(&entry) && mountinfo_is_below(path, entry.mnt_dir))
            found = join("/", path + strlen(entry.mnt_dir), out);
    (void)fclose(file);
    return found;
}

const char *inner_path(const char *given, char out[PATH_MAX])
{
    char resolved[PATH_MAX];
    struct mountinfo mount;
    const char *path = locate_lazily(given, resolved) == 0 ? resolved : given;
    if (path[0] != '/')
        return nullptr;
    return locate_mount(path, &mount) ? join(mount.root, path + strlen(mount.dir), out)
                                      : by_fstab(path, out);
}
