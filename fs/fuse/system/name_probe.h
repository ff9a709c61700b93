/* fs/fuse/system/name_probe.h: tests whether the kernel invalidates cached names reliably.
 *
 * The kernel may cache names only if FUSE_NOTIFY_INVAL_ENTRY drops a negative dentry, and waits for
 * a lookup in progress. Linux 6.19 to 7.1.3 do neither, and distributions backport both the fault
 * and its fix. */
#ifndef FS_FUSE_SYSTEM_NAME_PROBE_H
#define FS_FUSE_SYSTEM_NAME_PROBE_H

#include <stdint.h>

/* The values are sent to the daemon, and kept in the takeover state. */
enum name_probe { NAME_PROBE_UNKNOWN, NAME_PROBE_PASSED, NAME_PROBE_FAILED };

/* Takes a few milliseconds. The result is unknown without the right to mount. Starts processes, so
 * the caller must have only one thread. */
enum name_probe name_probe_run(void);
/* Returns the flags that the kernel offers in the FUSE_INIT of such a connection, or 0 without the
 * right to mount. */
uint64_t name_probe_init_flags(void);
/* Whether names may be cached. If @result is unknown, the kernel's @release decides. */
bool name_probe_allows_caching(enum name_probe result, const char *release);

#endif
