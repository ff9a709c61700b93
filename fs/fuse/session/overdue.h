/* fs/fuse/session/overdue.h: keeps a mount that cannot serve reads from stopping its host.
 *
 * Two kinds of read are served from the local store (fs/fuse/stale_read.h) once they have waited
 * for longer than any failover, and then without a wait until the outage ends:
 *
 * - A statfs, or a request for the attributes of a mount point (fs/fuse/system/mount_target.h).
 *   df, du -x, updatedb and `ls -l` of the parent directory make these for every mount. So the
 *   path to a filesystem that is mounted below this one is served too.
 * - Any read by systemd's process 1 or its generators, for which logins and all units would wait.
 *
 * The kernel does not cache these replies. If the mount point is a file, the request instead fails
 * for df, du and ls. Others wait, because they could mistake an error for its absence. */
#ifndef FS_FUSE_SESSION_OVERDUE_H
#define FS_FUSE_SESSION_OVERDUE_H

#include "fs/fuse/frontend_internal.h"

/* Loop thread, about ten times a second. */
void overdue_tick(struct frontend *f, uint64_t now_ns);

#endif
