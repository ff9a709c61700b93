/* cli/path/given_path.h: lets a command accept a path with or without its mount point.
 *
 * The daemon knows a file by its path from the root of the filesystem, so `snapshot diff`,
 * `quota list`, `ps`, `top` and the JSON of `status` print "/www" for "/srv/shared/www". The mount
 * point is added to an absolute path only if that path would otherwise be an error:
 *
 * - A path that leads into a paxfs mount, or to an unused mount point, keeps its meaning.
 * - So does a path whose first component exists on this host, but neither in the filesystem nor in
 *   a snapshot. The command can then report that it is not in a mount.
 *
 * The filesystem is that of @state, the value of --state. If that is null, it is the caller's only
 * mounted one, or otherwise root's. The current directory selects one of several.
 *
 * The functions return @given, which may be null, or @out. They print a hint if the path cannot be
 * used because no mount is selected. After a wrong @state, or if a lookup has no quorum, they print
 * the error and end the program. */
#ifndef CLI_PATH_GIVEN_PATH_H
#define CLI_PATH_GIVEN_PATH_H

#include <limits.h>

/* For a file that must be in paxfs. It need not exist. */
[[nodiscard]] const char *given_path(const char *given, const char *state, char out[PATH_MAX]);
/* For a directory that may be on any filesystem, so that one on this host takes precedence. */
[[nodiscard]] const char *given_path_anywhere(const char *given, const char *state,
                                              char out[PATH_MAX]);
/* The same for a new copy of @original, a file in paxfs as it was given. The directory of the copy
 * must exist. If both paths name the same directory, the copy is beside the original. */
[[nodiscard]] const char *given_path_of_copy(const char *given, const char *original,
                                             const char *state, char out[PATH_MAX]);

#endif
