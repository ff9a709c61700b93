/* mount-helper/cli/common/starting.h: the two steps of `paxfs start`. Both return 0, or -errno
 * after printing an error. */
#ifndef MOUNT_HELPER_STARTING_H
#define MOUNT_HELPER_STARTING_H

/* Starts the daemon of @state_dir, unless it is running. An error is prefixed with @verb. */
int starting_daemon(const char *verb, const char *state_dir);
/* Mounts the entry of @state_dir in /etc/fstab, if any, and prints the state of the host. */
int starting_mount(const char *state_dir);

#endif
