/* mount-helper/next_daemon.h: the daemon that a holder starts next. A mount ends if its daemon
 * exits and no other daemon can start. */
#ifndef MOUNT_HELPER_NEXT_DAEMON_H
#define MOUNT_HELPER_NEXT_DAEMON_H

#include <sys/types.h>

/* Returns true, after printing an error, if the program of @holder fails to print its version. The
 * program of another user or of another mount namespace is not trusted, and is not tried. */
bool next_daemon_is_broken(pid_t holder);

#endif
