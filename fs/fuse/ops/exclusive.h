/* fs/fuse/ops/exclusive.h: the mount's part in exclusive quotas (docs/internals/quotas.md).
 *
 * Before its host takes or releases a quota, the mount is drained: the quota's modified pages are
 * written back, and all earlier calls end. The end of a fence needs the same steps, so
 * fs/fuse/ops/fencing.c performs them, in rounds. This module keeps the quotas of each round. */
#ifndef FS_FUSE_OPS_EXCLUSIVE_H
#define FS_FUSE_OPS_EXCLUSIVE_H

#include "fs/fuse/frontend_internal.h"

/* Loop thread. Returns false if no quota waits for a round. */
bool exclusive_begin_round(struct frontend *f);
void exclusive_end_round(struct frontend *f);
/* Returns true if the current round must write back @ino. */
bool exclusive_round_covers(struct frontend *f, uint64_t ino);

/* Returns true if the local store shows that this host may not change @ino. Worker threads. */
bool exclusive_refuses(struct frontend *f, uint64_t ino);

#endif
