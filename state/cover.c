#include "state/cover.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/libc.h"
#include "base/linux/mountinfo.h"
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
static int open_beneath(const char *parent, const char *relative)
{
    int tree = open_tree(AT_FDCWD, parent[0] ? parent : "/", OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
    if (tree < 0)
        return -1;
    int dir = openat(tree, relative, O_PATH | O_DIRECTORY | O_CLOEXEC);
    close(tree);
    if (dir < 0 || faccessat(dir, "config", F_OK, 0) == 0)
        return dir;
    close(dir);
    return -1;
}

static void resolve(const char *dir, char real[PATH_MAX])
{
    if (!realpath(dir, real))
        (void)snprintf(real, PATH_MAX, "%s", dir);
}

int cover_open_hidden(const char *dir, char mount_point[PATH_MAX])
{
    char real[PATH_MAX], parent[PATH_MAX];
    resolve(dir, real);
    memcpy(parent, real, sizeof parent);
    while (cover_find_mount_point(parent)) {
        memcpy(mount_point, parent, PATH_MAX);
        cut_last_name(parent);
        int hidden = open_beneath(parent, real + strlen(parent) + 1);
        if (hidden >= 0)
            return hidden;
    }
    return -1;
}

bool cover_hides_state(const char *dir, char text[COVER_TEXT_SIZE])
{
    char mount_point[PATH_MAX];
    int hidden = cover_open_hidden(dir, mount_point);
    if (hidden < 0)
        return false;
    close(hidden);
    cover_describe(dir, mount_point, text);
    return true;
}

bool cover_is_stacked(const char *dir, char mount_point[PATH_MAX])
{
    struct mountinfo mount;
    unsigned count = 0;
    resolve(dir, mount_point);
    if (!cover_find_mount_point(mount_point))
        return false;
    for (unsigned i = 0; count < 2 && mountinfo_below(mount_point, i, &mount) == 0; i++)
        count += strcmp(mount.dir, mount_point) == 0 && strcmp(mount.type, "autofs") != 0;
    return count == 2;
}
