/* cli/backup/inner_path.h: removes the mount point from a path.
 *
 * A backup knows its files by their paths from the root of the filesystem, and does not record
 * where that was mounted. The mount points of this host are used instead: those of its paxfs
 * mounts, including bind mounts, and those in /etc/fstab, because the cluster may be lost. */
#ifndef CLI_BACKUP_INNER_PATH_H
#define CLI_BACKUP_INNER_PATH_H

#include <limits.h>

/* Returns @out, or nullptr if @given does not lead to such a mount point. It looks up no name
 * inside a mount, which could wait for a quorum. */
[[nodiscard]] const char *inner_path(const char *given, char out[PATH_MAX]);

#endif
