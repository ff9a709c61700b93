/* mount-helper/holder/holder.h: the protocol between a daemon and its supervisor, paxfs-holder.
 *
 * A FUSE mount stays alive as long as any process has its /dev/fuse descriptor open. The holder
 * (mount-helper/holder/paxfs-holder.c) is a small process that starts the daemon and keeps a copy
 * of that descriptor. When the daemon crashes or exits to restart, the holder starts the next
 * daemon and passes it the descriptor and the shared memory. */
#ifndef MOUNT_HELPER_HOLDER_HOLDER_H
#define MOUNT_HELPER_HOLDER_HOLDER_H

/* Set for a daemon that has a holder: "mount" if HOLDER_DEVICE is open, otherwise "none". */
#define HOLDER_VARIABLE "PAXFS_HELD"

/* Set to "process" by a unit with KillMode=process, whose daemon outlives the holder. The next
 * holder then adopts that daemon (node/adoption.h), and /dev/fuse is never left to the service
 * manager. */
#define HOLDER_KILL_MODE_VARIABLE "PAXFS_KILL_MODE"

/* Set for a holder that starts with an adopted daemon: "SOCKET PID". */
#define HOLDER_ADOPTED_VARIABLE "PAXFS_ADOPTED"
/* Set if the daemon's state directory is no longer at its path: a descriptor of it. */
#define HOLDER_DISPLACED_VARIABLE "PAXFS_DISPLACED"

/* Descriptors that the daemon starts with. */
enum {
    HOLDER_SOCKET = 3, /* connects to the holder; closes when the daemon exits */
    HOLDER_MEMORY,     /* the takeover state, shared by all daemons; opaque to the holder */
    HOLDER_DEVICE,     /* /dev/fuse of the mount that the previous daemon served */
    HOLDER_AHEAD,      /* the write-behind buffer */
};

/* A daemon exits with this code to be restarted immediately. A holder exits with it so that the
 * service manager starts a new holder, which takes over. */
#define HOLDER_EXIT_RESTART 111 /* also in packaging/paxfsd.service.in */

/* In a service, the daemon of a removed member or of a copied state directory exits with this code,
 * so that it is not restarted. */
#define HOLDER_EXIT_REMOVED 78 /* also in packaging/paxfsd.service.in */

/* Requests a restart of the daemon, like `paxfs restart`. SIGUSR1 is used to wake its threads. */
#define HOLDER_SIGNAL_RESTART SIGUSR2

enum holder_message {
    /* Hold the attached /dev/fuse descriptor instead of the previous descriptor. */
    HOLDER_KEEP = 'k',
    HOLDER_DROP = 'd',    /* the mount is gone */
    HOLDER_MOUNT = 'm',   /* end the held mount and mount again */
    HOLDER_HEALTHY = 'w', /* the takeover succeeded */
    HOLDER_STAY = 'y',    /* from now on, restart a crashed daemon even if no mount is held */
    HOLDER_LEAVE = 'l',   /* the daemon is stopping: cancels HOLDER_STAY */
    HOLDER_PURGE = 'p',   /* run HOLDER_PURGER_NAME, with the attached descriptor as its stdout */
    HOLDER_NOTIFY =
        't' /* forward a notification to the service manager (mount-helper/holder/manager.h) */
};

/* Maximum size of a message: one type byte, then NUL-terminated strings. HOLDER_KEEP carries the
 * state directory, the mount point and the mount options, or no strings if they are unchanged;
 * HOLDER_NOTIFY carries the notification, and HOLDER_PURGE a number of bytes. */
#define HOLDER_MESSAGE_MAX 16384

/* Under this name, `paxfs` takes the state directory and that number, and purges a removed volume.
 * It prints one byte if there may be more space afterwards. */
#define HOLDER_PURGER_NAME "paxfs-purge"

#endif
