/* cli/common/starting.h: the steps of `paxfs start`. All return 0, or -errno
 * after printing an error. */
#ifndef CLI_COMMON_STARTING_H
#define CLI_COMMON_STARTING_H

#define CONNECTS_MS 2000 /* time for a new daemon to connect to its peers */

/* Warns if no daemon runs, and a new one may have to wait for disk space. */
void starting_warn_of_full_disk(const char *state_dir);
/* Starts the daemon of @state_dir, unless it is running. An error is prefixed with @verb. */
int starting_daemon(const char *verb, const char *state_dir);
/* Mounts the entry of @state_dir in /etc/fstab, or replaces its dead mount, and then reports. */
int starting_mount(const char *state_dir);
/* Prints the state of a host that has just started. Fails if every call on its mount fails, or if
 * its address has changed. The daemon and the mount then stay, because the address may return.
 * It also fails if the daemon has learned that this host was removed or is outdated. Otherwise it
 * first prints the line @news, unless that is NULL. */
int starting_report(const char *verb, const char *state_dir, const char *news);

#endif
