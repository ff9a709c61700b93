/* state/cover.h: a filesystem that is mounted over a state directory, or over one of its
 * parents.
 */
#ifndef STATE_COVER_H
#define STATE_COVER_H

#include <limits.h>

enum { COVER_TEXT_SIZE = 1024 };

/* Replaces the absolute @path by the nearest mount point on its way, even if the rest of it does
 * not exist. Returns false if that is the root. */
bool cover_find_mount_point(char path[PATH_MAX]);

/* Returns @text, which names the mount on @mount_point as the cause, and the remedy. */
const char *cover_describe(const char *state_dir, const char *mount_point,
                           char text[COVER_TEXT_SIZE]);

/* Opens the state that a mount hides at the path @dir, and sets that mount's @mount_point. Returns
 * a descriptor with O_PATH, or -1. It needs no daemon, but root's privileges, and it cannot look
 * between two mounts on one mount point. */
[[nodiscard]] int cover_open_hidden(const char *dir, char mount_point[PATH_MAX]);

/* Returns true, with the description above in @text, if there is such a state. */
bool cover_hides_state(const char *dir, char text[COVER_TEXT_SIZE]);

/* Returns true, with its @mount_point, if the mount that has @dir lies on top of another mount. */
[[nodiscard]] bool cover_is_stacked(const char *dir, char mount_point[PATH_MAX]);

#endif
