#include "volumes/csi/target.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <linux/magic.h>
#include <linux/mount.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>

/* The parent of the volumes. Removed volumes are in a directory whose name begins with a dot. */
#define VOLUMES_ROOT "/volumes/"

/* UMOUNT_NOFOLLOW. Its header conflicts with <linux/mount.h> in some C libraries. */
enum { UNMOUNT_NO_FOLLOW = 8 };

/* Resolves all of @path but its last component, whose lookup could wait for a quorum. */
static int resolve(const char *path, char out[PATH_MAX])
{
    char name_copy[PATH_MAX], parent_copy[PATH_MAX], parent[PATH_MAX];
    snprintf(name_copy, sizeof(name_copy), "%s", path);
    snprintf(parent_copy, sizeof(parent_copy), "%s", path);
    const char *name = basename(name_copy);
    if (*path != '/' || *name == '/' || strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
        return -EINVAL;
    if (!realpath(dirname(parent_copy), parent)) {
        int rc = errno == ENOENT ? 0 : -errno;
        snprintf(out, PATH_MAX, "%s", path);
        return rc;
    }
    int size = snprintf(out, PATH_MAX, "%s/%s", parent[1] ? parent : "", name);
    return size < PATH_MAX ? 0 : -ENAMETOOLONG;
}

static enum csi_target_state classify(const struct mount_content *mount, const char *volume)
{
    if (!mount->is_fuse || strncmp(mount->root, VOLUMES_ROOT, strlen(VOLUMES_ROOT)) != 0)
        return CSI_TARGET_OTHER;
    const char *name = mount->root + strlen(VOLUMES_ROOT);
    if (*name == '.')
        return CSI_TARGET_REMOVED;
    size_t size = strcspn(name, "/");
    return strncmp(name, volume, size) == 0 && !volume[size] ? CSI_TARGET_VOLUME : CSI_TARGET_OTHER;
}

int csi_target_inspect(const char *path, const char *volume, struct csi_target *target)
{
    int rc = resolve(path, target->path);
    if (rc < 0)
        return rc;
    rc = mount_query_content(target->path, &target->mount);
    target->state = rc == 0 ? classify(&target->mount, volume) : CSI_TARGET_FREE;
    return rc == -ENOENT ? 0 : rc;
}

/* The mount gets its attributes before it becomes visible, so a read-only volume is never writable,
 * not even in another mount namespace or after a crash of the driver. */
static int attach_tree(int tree, const char *path, uint64_t attributes)
{
    struct statfs filesystem;
    if (fstatfs(tree, &filesystem) < 0)
        return -errno;
    if (filesystem.f_type != FUSE_SUPER_MAGIC)
        return -ENODEV;
    struct mount_attr change = {
        .attr_set = attributes,
        .attr_clr = attributes & MOUNT_ATTR__ATIME ? MOUNT_ATTR__ATIME : 0,
        .propagation = MS_PRIVATE, /* the mounts of one pod must not appear in other pods */
    };
    if (syscall(SYS_mount_setattr, tree, "", AT_EMPTY_PATH, &change, sizeof(change)) < 0 ||
        (mkdir(path, 0750) < 0 && errno != EEXIST))
        return -errno;
    int dir = open(path, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (dir < 0)
        return -errno;
    unsigned flags = MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH;
    int rc = syscall(SYS_move_mount, tree, "", dir, "", flags) < 0 ? -errno : 0;
    close(dir);
    return rc;
}

int csi_target_mount(const struct csi_target *target, const char *source, uint64_t attributes)
{
    int tree = (int)syscall(SYS_open_tree, AT_FDCWD, source,
                            OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_SYMLINK_NOFOLLOW);
    if (tree < 0)
        return -errno;
    int rc = attach_tree(tree, target->path, attributes);
    close(tree);
    return rc;
}

int csi_target_unmount(const struct csi_target *target)
{
    return syscall(SYS_umount2, target->path, UNMOUNT_NO_FOLLOW) < 0 ? -errno : 0;
}
