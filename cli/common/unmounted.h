/* cli/common/unmounted.h: recognizes a mount point on which nothing is mounted. */
#ifndef CLI_COMMON_UNMOUNTED_H
#define CLI_COMMON_UNMOUNTED_H

#include <limits.h>

/* Finds the state directory that /etc/fstab lists for the mount point @dir, a resolved path. */
bool unmounted_find_source(const char *dir, char state_dir[PATH_MAX]);
/* Returns true if paxfs has marked @dir as a mount point (mount-helper/mountpoint.h). */
bool unmounted_is_marked(const char *dir);

#endif
