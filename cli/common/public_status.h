/* cli/common/public_status.h: `paxfs status` for a user who may not connect to the
 * daemon. The status is read from MNT/.paxfs, where every user of the mount can read it. */
#ifndef CLI_COMMON_PUBLIC_STATUS_H
#define CLI_COMMON_PUBLIC_STATUS_H

#include <limits.h>
#include <stdio.h>

/* Finds the mount point of the filesystem that @given (the value of --state, or NULL) selects.
 * Returns 0; -ENOENT if the caller should contact the daemon instead; -EEXIST, after printing an
 * error, if there are several filesystems. */
int public_status_find(const char *given, char dir[PATH_MAX]);
/* Prints the status of the mount on @dir, and returns the exit code of `paxfs status`. */
int public_status_print(FILE *out, const char *dir, bool json);

#endif
