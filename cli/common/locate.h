/* cli/common/locate.h: which state directory a person means, and which file. */
#ifndef MOUNT_HELPER_LOCATE_H
#define MOUNT_HELPER_LOCATE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/linux/mountinfo.h"

/**
 * @given  a state directory, a paxfs mount point, or NULL: as locate_default(true, out)
 * @out    PATH_MAX bytes: the state directory, absolute
 *
 * Returns 0 or -errno, after complaining.
 */
int locate_state_dir(const char *given, char *out);
/* The same for a command that itself follows and reports a displaced directory
 * (mount-helper/holder/displaced.h). */
int locate_path(const char *given, char *out);
/* Finds the caller's only paxfs mount, or otherwise HOST_STATE_DIR. With @uses_current, the current
 * directory selects one of several mounts. Returns 0, or -errno after printing an error. */
int locate_default(bool uses_current, char *out);
/* Like realpath(), but does not look up the names inside a paxfs mount, which could wait, or recall
 * the claims of other hosts. Returns 0 or -errno. */
int locate_lazily(const char *given, char path[PATH_MAX]);
/* Finds the paxfs mount that contains the resolved @path. */
bool locate_mount(const char *path, struct mountinfo *mount);
/* Call this before an access to @path, which would wait indefinitely in a mount without a quorum.
 * Only the mount's first quorum is awaited without a limit, because hosts boot at different times.
 * Returns 0, or -ETIMEDOUT after printing an error. */
int locate_await_quorum(const char *path);
/* Finds the paxfs mount that contains the current directory, without a call into that mount. */
bool locate_current(struct mountinfo *mount);
/* The state directory of the caller's one paxfs that is mounted here or, without one, of the one
 * they may look into. Quiet. 0; -ENOENT: none; -EEXIST: there are several. */
int locate_mounted(char *out);

/**
 * What a person names by a number (digits alone, not 0), or as a file, which must be on a paxfs
 * mount.
 *
 * @verb    in whose name it complains
 * @what    NULL: nothing, then *number is 0
 * @given   as above; with a file: NULL, or the state directory of its mount
 * @follow  of a symlink, what it leads to
 *
 * Returns 0; 1: *number is a file's inode; or -errno.
 */
int locate_named(const char *verb, const char *what, const char *given, bool follow,
                 char *state_dir, uint64_t *number);

#endif
