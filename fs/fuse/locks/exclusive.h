/* fs/fuse/locks/exclusive.h: the mount's part in exclusive quotas (node/quota/README.md).
 * fs/fuse/locks/drain.h prepares a take or a release. */
#ifndef FS_FUSE_LOCKS_EXCLUSIVE_H
#define FS_FUSE_LOCKS_EXCLUSIVE_H

#include "fs/fuse/frontend_internal.h"

/* Returns true if @reader shows that this host may not change @ino. */
bool exclusive_excludes(const struct frontend *f, struct store_reader *reader, uint64_t ino);
/* The same, for the current state of the local store. Worker threads. */
bool exclusive_refuses(struct frontend *f, uint64_t ino);

#endif
