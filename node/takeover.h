/* node/takeover.h: takes over the mount and the session of the previous daemon.
 *
 * When the daemon crashes or is restarted, paxfs-holder keeps /dev/fuse and the takeover state
 * (node/host/takeover_state.h) open, so that programs keep their open files and locks. The next
 * daemon must resume the FUSE session, and must invalidate any kernel cache entries that the
 * previous daemon left stale.
 *
 * 1. Before the log is replayed, takeover_open() checks whether there is a mount to take over.
 * 2. During the replay, takeover_on_replayed() collects the changes for which the previous daemon
 *    may not have notified the kernel.
 * 3. Once all threads run, and before the core can decide anything, takeover_resume() serves the
 *    mount again and sends the notifications.
 *
 * If the kernel cannot resend requests, the FUSE_INIT replies do not agree, a write could be
 * executed twice, or the mount is from below the floor (node/takeover_floor.h), the old mount is
 * ended and the filesystem is mounted again. Call before the loop runs, or on the loop. */
#ifndef NODE_TAKEOVER_H
#define NODE_TAKEOVER_H

#include "mount-helper/holder/holding.h"
#include "node/node.h"

void takeover_open(struct node *n, const struct held *held);
/* Appends the previous daemon's unsynced votes to @wal (state/wal/wal_mirror.h). Call before the
 * log is read and the next incarnation begins. Waits while the disk is full. Returns 0 or -errno.
 */
int takeover_restore_votes(struct node *n, struct wal *wal, char *error, size_t error_size);
/* Updates whether this daemon's unsynced votes would survive its crash. Every tick; @node: a struct
 * node. */
void takeover_check_holder(void *node);
/* @node: a struct node. */
void takeover_on_replayed(void *node, const struct fs_change *change);
void takeover_resume(struct node *n);
/* Notifies the holder once the takeover has succeeded. Twice a second; @node: a struct node. */
void takeover_tick(void *node);

#endif
