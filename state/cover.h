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

/* Returns true, with that description in @text, if a mount hides a state at the path @dir. It needs
 * no daemon, but root's privileges, and it cannot look between two mounts on one mount point. */
bool cover_hides_state(const char *dir, char text[COVER_TEXT_SIZE]);

#endif
