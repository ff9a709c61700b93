/* mount-helper/next_daemon.h: the daemon that a holder starts next. A mount ends if its daemon
 * exits and no other daemon can start. */
#ifndef MOUNT_HELPER_NEXT_DAEMON_H
#define MOUNT_HELPER_NEXT_DAEMON_H

#include <sys/types.h>

#include "mount-helper/holder/holder_lock.h"

/* Returns true, after printing an error, if the program of @holder fails to print its version. The
 * program of another user or of another mount namespace is not trusted, and is not tried. */
bool next_daemon_is_broken(pid_t holder);

/* Returns the holder of @state_dir, HOLDER_PID_UNKNOWN, or 0 if there is none. While no daemon
 * listens, that holder is starting one, or is about to exit. */
pid_t next_daemon_holder(const char *state_dir);

#endif
