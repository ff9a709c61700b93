/* cli/snapshot/restore/wrappers.h: recognizes the flock of a script that runs this command.
 *
 * With `flock FILE COMMAND`, the locking process is this one or an ancestor. With `flock 9`, it has
 * exited, and this process or an ancestor has the file open. A lock that cannot be traced through
 * /proc counts as another program's. */
#ifndef CLI_SNAPSHOT_RESTORE_WRAPPERS_H
#define CLI_SNAPSHOT_RESTORE_WRAPPERS_H

#include <stdint.h>
#include <sys/types.h>

enum { WRAPPERS_MAX = 64 };

struct wrappers {
    unsigned process_count, file_count;
    pid_t processes[WRAPPERS_MAX];
    uint64_t files[WRAPPERS_MAX]; /* inode numbers */
};

/* Finds this process, its ancestors, and the regular files on @device that they have open. */
void wrappers_find(struct wrappers *w, dev_t device);
/* @pid is the process on this host that took the lock on @ino. */
bool wrappers_own_flock(const struct wrappers *w, uint64_t ino, pid_t pid);

#endif
