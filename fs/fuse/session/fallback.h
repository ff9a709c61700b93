/* fs/fuse/session/fallback.h: the mount option fallback=SECONDS.
 *
 * If neither a lease nor a probe (fs/fuse/session/outage.h) has confirmed the store for the set
 * time, the mount falls back: reads are stale (fs/fuse/stale_read.h), and new changes fail with
 * EROFS. The next confirmation ends that.
 *
 * A change that already waits holds kernel locks that reads need, so it must end too. It fails with
 * EIO, as after timeo, because it may still take effect. The writeback of a mapping continues to
 * wait, because the kernel discards the pages after an error. */
#ifndef FS_FUSE_SESSION_FALLBACK_H
#define FS_FUSE_SESSION_FALLBACK_H

#include "fs/fuse/frontend_internal.h"

/* Called before the workers start. */
void fallback_begin(struct frontend *f);
/* Loop thread, about ten times a second. */
void fallback_tick(struct frontend *f, uint64_t now_ns);

#endif
