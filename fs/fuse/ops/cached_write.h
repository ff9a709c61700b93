/* fs/fuse/ops/cached_write.h: which pages the kernel locks during a write through its cache. */
#ifndef FS_FUSE_OPS_CACHED_WRITE_H
#define FS_FUSE_OPS_CACHED_WRITE_H

#include "fs/fuse/frontend_call.h"

/* @c is a cached write whose pages can be dropped before its reply. Call this before it is applied.
 */
bool write_locks_no_page(const struct call *c, struct look *look);

#endif
