/* fs/fuse/session/dispatch.h: reads a request, and chooses the code that serves it.
 *
 * Requests for snapshots, for .paxfs and of the replayer are diverted from the ordinary operations.
 * libfuse sees them as ACCESS, which the kernel never sends to a mount with default_permissions. */
#ifndef FS_DISPATCH_H
#define FS_DISPATCH_H

#include "fs/fuse/frontend_internal.h"

/* Reads and serves one request. Returns its size, 0 if the session has ended, or -errno. */
int dispatch_next(struct worker *w);
/* The operation for ACCESS. */
void dispatch_diverted(fuse_req_t fuse, fuse_ino_t node, int mask);

#endif
