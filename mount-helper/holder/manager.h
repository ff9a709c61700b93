/* mount-helper/holder/manager.h: the sd_notify(3) interface to a service manager such as systemd. The
 * manager receives the state of the service, and stores descriptors across its restarts. If
 * $NOTIFY_SOCKET is not set, there is no manager and these functions do nothing. */
#ifndef MOUNT_HELPER_HOLDER_MANAGER_H
#define MOUNT_HELPER_HOLDER_MANAGER_H

/* The descriptors that the next holder (mount-helper/holder/holder.h) needs. */
enum manager_keeps { KEEPS_MEMORY, KEEPS_TEXTS, KEEPS_DEVICE, KEEPS_AHEAD, KEEPS_COUNT };

bool manager_is_there(void);
/* Returns true if the manager leaves the daemon running when the service's main process exits. */
bool manager_spares_daemon(void);
/* Returns the watchdog timeout in milliseconds, or 0 if the watchdog is disabled. */
int manager_watchdog_ms(void);
/* Sends @state, such as "READY=1". Never blocks, and never resends a lost message. */
void manager_notify(const char *state);

/* Adds @fd to the manager's descriptor store. */
void manager_keep(enum manager_keeps what, int fd);
void manager_drop(enum manager_keeps what);
/* Gets the descriptors stored by the previous process; -1 for each missing descriptor. Call once,
 * before other descriptors are opened. */
void manager_take(int fds[KEEPS_COUNT]);

#endif
