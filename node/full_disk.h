/* node/full_disk.h: waits for disk space when a start has failed without it.
 *
 * A start normally allocates nothing, and the daemon then suspends itself (node/space/capacity.h).
 * It does need space after an upgrade, after a crash that lost the end of the store, on a
 * copy-on-write filesystem, and on XFS, which cannot even create a socket without free blocks. If
 * the daemon exited, its holder would give up the mount. */
#ifndef NODE_FULL_DISK_H
#define NODE_FULL_DISK_H

#include "node/host/host.h"

struct full_disk {
    struct host *host;
    uv_work_t work;
    bool is_working;  /* a worker thread owns lacks_spare */
    bool lacks_spare; /* the filesystem needs the file start.spare, and it may be missing */
};

/* After a start on XFS or Btrfs, reserves space for a later one, unless the disk is nearly full. */
void full_disk_prepare(struct full_disk *f, struct host *h);
/* Makes up for that in a worker thread when the disk has room again. Twice a second. */
void full_disk_tick(void *full_disk);
/* Frees that reserve if it exists. Otherwise logs @error, and returns when the disk has enough
 * space for another attempt. */
void full_disk_wait(struct host *h, const char *error);

#endif
