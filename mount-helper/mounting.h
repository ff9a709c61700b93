/* mount-helper/mounting.h: a paxfs mount comes and goes: mount(2), and its descriptor handed to the
 * daemon. Nothing here waits for a quorum: what has to ask a mount does it in a child, which is
 * ended when it waits. No connection is aborted whose daemon may be alive. */
#ifndef MOUNT_HELPER_MOUNTING_H
#define MOUNT_HELPER_MOUNTING_H

#include <stdbool.h>

#include "base/exit_codes.h"
#include "mount-helper/daemon.h"
#include "mount-helper/options.h"

struct mounting {
    struct daemon_launch launch; /* its state_dir: resolved */
    const char *dir;             /* resolved */
    struct mount_options options;
    bool fake, verbose;
    bool has_made_dir;
    bool guards_dir; /* against writes while it is not mounted (mount-helper/mountpoint.h) */
};

/* Is there a state directory, and may the caller use it? Complains by itself. Returns a mount_exit.
 */
int mounting_check_state(const char *state_dir);
/* Mount @m->launch.state_dir at @m->dir; starts the daemon unless one runs; takes away what a dead
 * one left there. Complains by itself. Returns a mount_exit. */
int mounting_mount(const struct mounting *m);

enum mount_state {
    MOUNT_NONE,  /* no paxfs mount at the directory */
    MOUNT_DEAD,  /* its daemon is gone: every call there fails */
    MOUNT_OURS,  /* served, of the asked state directory */
    MOUNT_OTHER, /* served, of another state directory */
};
enum mount_state mounting_state(const char *dir, const char *state_dir);

/* Fails all calls on the paxfs mount at @dir, whose daemon was killed. The mount stays attached. */
void mounting_abort(const char *dir);
/* Detach every dead paxfs mount at @dir, also one that processes still stand in. 0 or -errno. */
int mounting_detach_dead(const char *dir);
/* Unmount @dir; @lazily: also when it is in use. 0; -EINVAL: no paxfs mount there; -EBUSY; -errno.
 */
int mounting_unmount(const char *dir, bool lazily);
/* Ask the mount for its root and its space. 0; -ETIMEDOUT: calls wait, for a quorum mostly; -errno.
 */
int mounting_await_usable(const char *dir, int timeout_ms);
/* Calls fsync on the root of the mount, which waits until the write-behind buffer is on the disks
 * of a majority. 0, -ETIMEDOUT or -errno. */
int mounting_sync(const char *dir, int timeout_ms);

/* Reports that the source of a mount could not be resolved, with the -errno @rc. */
void mounting_complain_of_source(const char *source, int rc);

enum daemon_mount {
    DAEMON_UNMOUNTED, /* the daemon has no FUSE connection, or does not reply */
    DAEMON_MOUNTED,
    DAEMON_DETACHED, /* its mount point was unmounted, but the connection is still in use */
};
/* Asks the daemon for its mount point, because a bind mount looks the same in the mount table.
 * @dir has PATH_MAX bytes. */
enum daemon_mount mounting_of_daemon(const char *state_dir, char *dir);

#endif
