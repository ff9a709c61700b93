/* volumes/csi/target.h: the bind mount of a volume at a path that the orchestrator has chosen.
 * A symbolic link at that path is never followed. Functions return 0 or -errno. */
#ifndef VOLUMES_CSI_TARGET_H
#define VOLUMES_CSI_TARGET_H

#include <stdint.h>

#include "volumes/mount_query.h"

enum csi_target_state {
    CSI_TARGET_FREE,    /* nothing is mounted */
    CSI_TARGET_VOLUME,  /* the volume is mounted */
    CSI_TARGET_REMOVED, /* a volume is mounted that has since been removed */
    CSI_TARGET_OTHER,
};

struct csi_target {
    char path[PATH_MAX]; /* without symbolic links */
    enum csi_target_state state;
    struct mount_content mount; /* unless the target is free */
};

/* Needs no quorum. Returns -EINVAL unless @path is absolute and ends
 * with a name. The target need not exist. */
int csi_target_inspect(const char *path, const char *volume, struct csi_target *target);
/* Creates the directory, and mounts @source there with the MOUNT_ATTR_* flags in @attributes.
 * Returns -ENODEV if @source is on a local filesystem. */
int csi_target_mount(const struct csi_target *target, const char *source, uint64_t attributes);
/* Returns -EBUSY if a process uses the mount. */
int csi_target_unmount(const struct csi_target *target);

#endif
