/* volumes/mount_query.h: examines one mount point, without a call into its filesystem. From Linux
 * 6.8 on, the cost does not depend on the number of mounts. */
#ifndef VOLUMES_MOUNT_QUERY_H
#define VOLUMES_MOUNT_QUERY_H

#include <limits.h>
#include <stdint.h>
#include <sys/types.h>

struct mount_identity {
    dev_t device;
    uint64_t id; /* never reused; 0 before Linux 6.8 */
};

struct mount_content {
    dev_t device;
    bool is_fuse;
    char root[PATH_MAX]; /* the mounted directory, from the root of its filesystem */
};

/* Both return 0, -ENOENT if @dir is not a mount point, or another -errno. */
int mount_query_identity(const char *dir, struct mount_identity *identity);
/* @dir is absolute, and has no symbolic links. */
int mount_query_content(const char *dir, struct mount_content *content);

#endif
