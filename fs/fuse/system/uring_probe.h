/* fs/fuse/system/uring_probe.h: tests whether io_uring advances its offset on a direct descriptor.
 *
 * The fault of fs/fuse/system/io_uring.h began in Linux 6.13, which has the FUSE version of 6.12.
 * Neither a backport of the fault nor a fix would show in any version number. */
#ifndef FS_FUSE_SYSTEM_URING_PROBE_H
#define FS_FUSE_SYSTEM_URING_PROBE_H

#include <stdint.h>

/* The values are sent to the daemon, and kept in the takeover state. */
enum uring_probe { URING_PROBE_UNKNOWN, URING_PROBE_FAILED, URING_PROBE_PASSED };

/* Takes a few milliseconds. The result is unknown without the rights to mount and to use io_uring.
 * Starts a process, so the caller must have only one thread. */
enum uring_probe uring_probe_run(void);
/* Whether the kernel is Linux 6.13 or later. An older one always has the fault with O_DIRECT. */
bool uring_probe_is_recent(const char *release, uint32_t fuse_minor);
/* Whether the kernel counts as faulty. If @result is unknown, its @release and the minor version
 * of its FUSE protocol decide. */
bool uring_probe_needs_guard(enum uring_probe result, const char *release, uint32_t fuse_minor);

#endif
