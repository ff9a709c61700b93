/* base/anchor.h: keeps a process in one state directory, whatever its path leads to later.
 *
 * A filesystem can be mounted over a state directory or over one of its parents, and the directory
 * can be renamed or replaced. Open files stay where they are, but a new log segment would be
 * created in the other directory, and neither directory would have the whole state.
 *
 * The daemon and its holder therefore keep a descriptor of the directory. Messages and mount tables
 * still need its name, so paths are built from the name, and every system call on such a path gets
 * ANCHORED(path). The functions of base/disk.h and base/note.h do that themselves. */
#ifndef BASE_ANCHOR_H
#define BASE_ANCHOR_H

#include <limits.h>
#include <sys/types.h>

enum { ANCHOR_LINK_SIZE = 48 };

/* Opens ANCHORED(@dir), and anchors @dir there. @dir is absolute, without symbolic links. Without
 * /proc, paths stay as they are. Call it once, before there are threads. Returns 0 or -errno. */
int anchor_hold(const char *dir);
/* Like anchor_hold(), for a directory that is already open. Takes ownership of @opened. */
void anchor_take(const char *dir, int opened);
/* Returns true if the anchored directory has been deleted. */
bool anchor_was_deleted(void);
/* Undoes anchor_hold() or anchor_take(), in a process without threads. */
void anchor_release(void);
/* Anchors @dir in the directory that @process holds, for as long as that process runs. */
void anchor_share(const char *dir, pid_t process);
/* Returns @link: the path in /proc of the directory that @process holds. */
const char *anchor_link(pid_t process, char link[ANCHOR_LINK_SIZE]);

/* Returns @path, or its replacement in @buffer if it begins with the anchored directory. Keeps
 * errno. Any thread. */
const char *anchor_path(const char *path, char buffer[PATH_MAX]);
#define ANCHORED(path) anchor_path(path, (char[PATH_MAX]){0})

#endif
