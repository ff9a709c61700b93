/* mount-helper/next_daemon.h: the daemon that a holder starts next. A mount ends if its daemon
 * exits and no other daemon can start. */
#ifndef MOUNT_HELPER_NEXT_DAEMON_H
#define MOUNT_HELPER_NEXT_DAEMON_H

#include <stdbool.h>
#include <sys/types.h>

/* Returns true, after printing an error, if the program of @holder fails to print its version. The
 * program of another user or of another mount namespace is not trusted, and is not tried. */
bool next_daemon_is_broken(pid_t holder);

/* Returns true if a holder runs with "--state @state_dir", as this user and in this mount
 * namespace. While no daemon runs, that holder is about to start one, or to exit. */
bool next_daemon_is_expected(const char *state_dir);

/* Waits up to 15 s while a daemon is expected but none listens. To stop a host between two daemons,
 * stop the next one: ending the holder would discard the write-behind buffer. */
void next_daemon_await(const char *state_dir);

#endif
