/* fs/fuse/session/library.h: the session of libfuse, which only decodes requests and writes replies
 * and notifications. paxfs itself mounts, negotiates (fs/fuse/frontend_init.h) and reads the
 * device, so the version and the configuration of the library do not change the mount. */
#ifndef FS_FUSE_SESSION_LIBRARY_H
#define FS_FUSE_SESSION_LIBRARY_H

#include "fs/fuse/frontend_internal.h"

/* Makes f->session, which calls f->handlers and owns the device. Returns 0 or -errno. No
 * other thread may use the device meanwhile. */
[[nodiscard]] int library_begin(struct frontend *f);

#endif
