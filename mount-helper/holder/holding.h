/* mount-helper/holder/holding.h: the daemon's side of the holder protocol
 * (mount-helper/holder/holder.h). A daemon that was started by hand has no holder, and most of
 * these functions then do nothing. */
#ifndef MOUNT_HELPER_HOLDER_HOLDING_H
#define MOUNT_HELPER_HOLDER_HOLDING_H

#include <stddef.h>
#include <stdint.h>

/* Returns true unless PAXFS_HOLDER=off, which tests set to observe how a daemon exits. */
bool holding_is_wanted(void);
/* In a service, replaces this process with a holder that runs @argv. Call after holding_begin().
 * Returns if there is already a holder, or if the program cannot be found. */
void holding_exec(char **argv);
/* The resources that the holder passed to this process. A missing descriptor is -1. */
struct held {
    void *memory; /* the takeover state; all zeros for the first daemon */
    int ahead;    /* the memfd of the write-behind buffer; the next daemon inherits it too */
    int device;   /* /dev/fuse of the mount that the previous daemon served */
};
/* Maps @size bytes of shared memory. Call once, before other descriptors are opened. Returns false
 * if there is no holder. */
bool holding_begin(size_t size, struct held *held);
/* Returns true if this process has a holder and the holder is still running. */
bool holding_is_there(void);
/* Returns true if the shared memory would reach the next daemon after a crash: a service manager
 * stores it, or the holder has a mount and therefore outlives the daemon. */
bool holding_preserves_memory(void);
/* Returns true if a holder started this process, even if that holder has exited. */
bool holding_had_holder(void);
/* Returns true if this daemon has no holder, but @state_dir has one. That holder may keep a mount
 * and unsynced changes for its own next daemon. Waits up to 1 s, in case it is exiting. */
bool holding_is_for_other_daemon(const char *state_dir);
/* Passes a copy of @device to the holder, which then holds this mount instead of the previous. */
void holding_keep(int device, const char *state_dir, const char *dir, const char *options);
/* Notifies the holder that the mount is gone. */
void holding_drop(void);
/* Asks the holder to restart a crashed daemon even after the mount has ended. */
void holding_stay(void);
/* Notifies the holder that this daemon is stopping, and must not be restarted even if it crashes.
 */
void holding_leave(void);
/* Continues with the holder at the other end of @socket, and sends it the mount. */
void holding_adopt(int socket);
/* Notifies the holder that this daemon has completed the takeover. */
void holding_report_healthy(void);
/* Asks the holder to end the inherited mount, which cannot be resumed, and to mount again. */
void holding_remount(void);
/* Asks the holder to purge a removed volume for a change that needs @bytes. @output gets the
 * result. The holder of an earlier version neither writes to it nor closes it. */
void holding_purge(uint64_t bytes, int output);
/* Sends @state to the service manager (mount-helper/holder/manager.h), through the holder if there
 * is one. */
void holding_notify(const char *state);

#endif
