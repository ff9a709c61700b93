/* mount-helper/service.h: control the systemd units paxfsd and paxfsd@NAME. On a host with systemd,
 * a unit owns the daemon of the state directory in its ExecStart. Commands start and stop that
 * daemon through the unit, so that a second daemon never competes with it. */
#ifndef MOUNT_HELPER_SERVICE_H
#define MOUNT_HELPER_SERVICE_H

#include <stddef.h>
#include <sys/types.h>

struct service {
    char unit[128]; /* the name for systemctl */
};

/* Finds the unit that manages the daemon of @state_dir (a resolved path). Returns false if there is
 * none, for an unprivileged user, and for a caller whose root directory or mount namespace differs
 * from systemd's. */
bool service_find(const char *state_dir, struct service *s);
/* Start the unit and wait until the daemon is ready. Returns 0; -ENOENT if systemctl succeeded but
 * the unit is not up; -ECHILD if the daemon exited (@line is its last log line); or -ETIMEDOUT if
 * it is still starting. */
int service_start(const struct service *s, char *line, size_t line_size);
/* Enable the unit at boot. Returns 0 or -EIO. */
int service_enable(const struct service *s);
/* Whether the unit is running, starting or waiting to restart. */
bool service_is_up(const struct service *s);
/* Stop the unit and wait for it. Returns 0 or -EIO. */
int service_stop(const struct service *s);
/* Whether the unit's main process, @holder, is older than the installed version and can be replaced
 * while the daemon serves the mount. */
bool service_has_old_holder(const struct service *s, pid_t holder);
/* Replaces such a holder, which also restarts the daemon. May return before the new daemon is
 * ready. Returns 0 or -EIO. */
int service_restart(const struct service *s);
/* Sets @value to the @property of any @unit. Returns false if systemd does not run, or does not
 * reply within 2 s, as while it waits for a mount. */
bool service_property(const char *unit, const char *property, char *value, size_t room);

#endif
