/* node/full_disk.h: waits for disk space when a start has failed without it.
 *
 * A start normally allocates nothing, and the daemon then suspends itself (node/upkeep/capacity.h).
 * It does need space after an upgrade, after a crash that lost the end of the store, or on a
 * copy-on-write filesystem. If the daemon exited, its holder would give up the mount. */
#ifndef NODE_FULL_DISK_H
#define NODE_FULL_DISK_H

#include "node/host/host.h"

/* Logs @error, and returns when the disk has enough space for another attempt. */
void full_disk_wait(struct host *h, const char *error);

#endif
