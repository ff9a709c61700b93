#include "fs/fuse/system/mount_target.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/libc.h"
#include "base/limits.h"
#include "base/linux/mountinfo.h"
#include "fs/fuse/system/caller.h"

enum { LINKS_MAX = 40 }; /* as in the kernel */

struct target {
    uint32_t device;
    const char *parent, *name;
};

static bool is_same_filesystem(const struct mountinfo *mount, const struct target *t)
{
    return mount->major == 0 && mount->minor == t->device;
}

/* The parent can have symbolic links and "..", so only the last component is compared. */
static bool has_name(const struct mountinfo *mount, const void *target)
{
    const struct target *t = target;
    const char *slash = strrchr(mount->dir, '/');
    return is_same_filesystem(mount, t) && slash && strcmp(slash + 1, t->name) == 0;
}

static bool contains_parent(const struct mountinfo *mount, const void *target)
{
    const struct target *t = target;
    return is_same_filesystem(mount, t) && mountinfo_is_below(t->parent, mount->dir);
}

/* A lookup in @dir cannot wait for a server or, as through overlayfs, for this daemon. A line of
 * @mounts is "ID ... - TYPE ...". fstatfs() could wait itself. */
static bool is_local(int dir, const char *mounts)
{
    static const char *const types[] = {" - ext2 ",  " - ext3 ", " - ext4 ", " - xfs ",
                                        " - btrfs ", " - f2fs ", " - zfs ",  " - tmpfs "};
    char file[32];
    snprintf(file, sizeof file, "fdinfo/%d", dir);
    char *info = caller_read_file(gettid(), file);
    const char *field = info ? strstr(info, "mnt_id:") : NULL, *line = field ? mounts : NULL;
    while (line && strtol(line, NULL, 10) != strtol(field + strlen("mnt_id:"), NULL, 10))
        line = strchr(line + 1, '\n');
    free(info);
    const char *type = line ? strstr(line, " - ") : NULL;
    for (size_t i = 0; type && i < ARRAY_COUNT(types); i++)
        if (strncmp(type, types[i], strlen(types[i])) == 0)
            return true;
    return false;
}

static void replace_descriptor(int *fd, int next)
{
    close(*fd);
    *fd = next;
}

/* Returns an O_PATH descriptor of @path below @root, or -1 if the way there is not local. The
 * systemd unit forbids openat2(), through RestrictSUIDSGID. */
static int open_locally(const char *root, const char *path, const char *mounts)
{
    char names[CALLER_PATH_SIZE], link[CALLER_PATH_SIZE], *rest = names;
    snprintf(names, sizeof names, "%s", path);
    int fd = open(root, O_PATH | O_CLOEXEC), links = 0;
    while (fd >= 0 && rest) {
        const char *name = strsep(&rest, "/");
        if (!name[0])
            continue;
        int next = is_local(fd, mounts) ? openat(fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC) : -1;
        ssize_t size = is_local(next, mounts) ? readlinkat(next, "", link, PATH_MAX) : -1;
        if (size <= 0) {
            replace_descriptor(&fd, next);
            continue;
        }
        close(next);
        if (snprintf(link + size, PATH_MAX, "/%s", rest ? rest : "") >= PATH_MAX ||
            ++links > LINKS_MAX)
            replace_descriptor(&fd, -1);
        else if (link[0] == '/')
            replace_descriptor(&fd, open(root, O_PATH | O_CLOEXEC));
        rest = memcpy(names, link, strlen(link) + 1);
    }
    return fd;
}

static bool links_to_mount_point(pid_t thread, const char *path, uint32_t device)
{
    struct statx st;
    char root[32], *mounts = caller_read_file(thread, "mountinfo");
    snprintf(root, sizeof root, "/proc/%d/root", (int)thread);
    int fd = mounts ? open_locally(root, path, mounts) : -1;
    free(mounts);
    if (fd < 0)
        return false;
    int rc = statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st);
    close(fd);
    return rc == 0 && st.stx_dev_major == 0 && st.stx_dev_minor == device &&
           (st.stx_attributes & STATX_ATTR_MOUNT_ROOT);
}

enum mount_target mount_target_of(pid_t thread, uint32_t device)
{
    char path[CALLER_PATH_SIZE];
    struct mountinfo mount;
    if (!caller_examined_path(thread, path))
        return MOUNT_TARGET_NONE;
    for (size_t size = strlen(path); size > 1 && path[size - 1] == '/'; size--)
        path[size - 1] = '\0';
    char *slash = strrchr(path, '/');
    if (!slash)
        return MOUNT_TARGET_NONE;
    *slash = '\0';
    const struct target t = {device, path, slash + 1};
    uint64_t before = privileges_raise(CALLER_PRIVILEGES);
    enum mount_target target = MOUNT_TARGET_NONE;
    bool is_below = mountinfo_find_of(thread, contains_parent, &t, &mount) == 0;
    *slash = '/';
    if (is_below) {
        if (mountinfo_at_of(thread, path, &mount) == 0 && !is_same_filesystem(&mount, &t))
            target = MOUNT_TARGET_OTHER;
    } else if (mountinfo_find_of(thread, has_name, &t, &mount) == 0 ||
               links_to_mount_point(thread, path, device)) {
        target = MOUNT_TARGET_OWN;
    }
    privileges_restore(before);
    return target;
}
