/* mount-helper/holder/holder_lock.h: the lock that a holder keeps on STATE/holder.lock while it runs.
 *
 * Between two daemons, nothing else shows that the state directory is in use. The lock does so
 * under any path, for any user and in any namespace. It is a POSIX record lock, because no child
 * inherits that kind, and because F_GETLK names its owner without taking it. The daemon's file
 * `lock` is not used: on some filesystems, its flock() would conflict with a record lock. */
#ifndef MOUNT_HELPER_HOLDER_HOLDER_LOCK_H
#define MOUNT_HELPER_HOLDER_HOLDER_LOCK_H

#include <sys/types.h>

#define HOLDER_NAME "paxfs-holder"

enum {
    HOLDER_PID_UNKNOWN = -1, /* the holder is outside the caller's PID namespace */
    HOLDER_LABEL_SIZE = 48,
};

/* Takes the lock until this process exits. Returns 0, -EWOULDBLOCK if another holder has it, or
 * -errno. Only the first call on a state directory writes to the disk, and other directories are
 * left unchanged. */
int holder_lock_take(const char *state_dir);

/* Returns the process ID of the lock's owner, HOLDER_PID_UNKNOWN, or 0 if there is none. While no
 * daemon listens, that holder is starting one, or is about to exit. The owner must not call this
 * function, which would release its lock. */
pid_t holder_lock_owner(const char *state_dir);

/* Returns true if the lock has an owner. Waits up to 1 s, in case that holder is exiting. */
bool holder_lock_stays(const char *state_dir);

/* Returns @out, which names @holder for a message. */
const char *holder_label(pid_t holder, char out[HOLDER_LABEL_SIZE]);

#endif
