/* node/report/mounted.h: checks whether this host's expected mount is present.
 *
 * A mount can outlive its daemon, and then fails every call with ENOTCONN. A daemon that starts
 * later has no record of it, so this module reads the system's mount tables. */
#ifndef NODE_REPORT_MOUNTED_H
#define NODE_REPORT_MOUNTED_H

#include "base/linux/mountinfo.h"
#include "node/host/host.h"

enum mounted {
    MOUNTED_FINE,      /* this daemon serves the mount, or no mount is expected */
    MOUNTED_DEAD,      /* a mount exists that this daemon does not serve */
    MOUNTED_MISSING,   /* /etc/fstab lists a mount that does not exist */
    MOUNTED_ELSEWHERE, /* likewise, but this daemon serves another directory */
    MOUNTED_DETACHED,  /* the mount point was unmounted, but a bind mount remains */
    MOUNTED_BIND_DEAD, /* a bind mount of a previous mount remains */
};

/* Whether the daemon's last mount point is still mounted, even if the connection has ended. */
bool mounted_is_listed(const struct host *h);

/* Sets @dir to the affected directory, unless the result is MOUNTED_FINE. Loop thread. */
enum mounted mounted_check(const struct host *h, char dir[MOUNT_DIR_SIZE]);

/* For mountinfo_find(): @mount is one of @state_dir, and has the option `sync` or `dirsync`. */
bool mounted_has_sync_option(const struct mountinfo *mount, const void *state_dir);

#endif
