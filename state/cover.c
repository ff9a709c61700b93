#include "state/cover.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/libc.h"
#include "base/text/advice.h"

/* The parent of "/a" is "". */
static void cut_last_name(char *path)
{
    char *slash = strrchr(path, '/');
    *(slash ? slash : path) = '\0';
}

bool cover_find_mount_point(char path[PATH_MAX])
{
    struct statx status;
    for (; path[0] == '/' && path[1]; cut_last_name(path))
        if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &status) == 0 &&
            status.stx_attributes & STATX_ATTR_MOUNT_ROOT)
            return true;
    return false;
}

const char *cover_describe(const char *state_dir, const char *mount_point,
                           char text[COVER_TEXT_SIZE])
{
    (void)snprintf(text, COVER_TEXT_SIZE,
                   "the state directory %.250s is covered by a filesystem that is mounted on "
                   "%.250s; remove that mount from /etc/fstab if it is there, and run: umount -l "
                   "%.250s",
                   state_dir, mount_point, SHELL_WORD(mount_point));
    return text;
}

/* A copy of the mount at @parent has none of the mounts below it. */
static bool has_config_beneath(const char *parent, const char *relative)
{
    char config[PATH_MAX];
    if (snprintf(config, sizeof config, "%s/config", relative) >= (int)sizeof config)
        return false;
    int tree = open_tree(AT_FDCWD, parent[0] ? parent : "/", OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
    if (tree < 0)
        return false;
    bool has_config = faccessat(tree, config, F_OK, 0) == 0;
    close(tree);
    return has_config;
}

bool cover_hides_state(const char *dir, char text[COVER_TEXT_SIZE])
{
    char real[PATH_MAX], mount_point[PATH_MAX], parent[PATH_MAX];
    if (!realpath(dir, real))
        (void)snprintf(real, sizeof real, "%s", dir);
    memcpy(parent, real, sizeof parent);
    while (cover_find_mount_point(parent)) {
        memcpy(mount_point, parent, sizeof mount_point);
        cut_last_name(parent);
        if (has_config_beneath(parent, real + strlen(parent) + 1)) {
            cover_describe(dir, mount_point, text);
            return true;
        }
    }
    return false;
}
