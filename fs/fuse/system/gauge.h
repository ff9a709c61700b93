/* fs/fuse/system/gauge.h: reads the attributes that the kernel has cached for an inode, and makes
 * the kernel request new ones (docs/internals/settling.md).
 *
 * Both are statx calls on the mount. The process `paxfs-gauge` makes them, because a thread that
 * waits for a FUSE reply would keep a killed daemon from exiting. It has one thread for each
 * socket, so a blocked call delays no other. */
#ifndef FS_FUSE_SYSTEM_GAUGE_H
#define FS_FUSE_SYSTEM_GAUGE_H

#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

#define GAUGE_NAME "paxfs-gauge"

struct gauge;

/* For the mount with the device number 0:*@minor, which is read at the first measurement. Returns
 * nullptr without memory. */
struct gauge *gauge_new(const uint32_t *minor);
void gauge_free(struct gauge *g);
/* Any thread. @thread has sent a request for a running gauge_measure(), which must get an immediate
 * reply. */
[[nodiscard]] bool gauge_is_caller(struct gauge *g, pid_t thread);

/* The following functions are for threads that share one descriptor table. */

struct gauge_target {
    uint64_t node, ino;
    /* Writes the inode's path below the mount point. Called only if the process may not open file
     * handles. Returns 0 or -errno. */
    int (*find_path)(void *context, uint64_t ino, char *path, size_t room);
    void *context;
};
/* With @refreshes, the kernel first sends a GETATTR. Returns 0, or:
 * -ETIMEDOUT      the call is blocked, as when the kernel drops pages after that reply
 * another -errno  the inode cannot be reached */
[[nodiscard]] int gauge_measure(struct gauge *g, const struct gauge_target *target, bool refreshes,
                                struct statx *result);
/* Ends the process. */
void gauge_close(struct gauge *g);

/* The process itself. Returns an exit code. */
int gauge_main(const char *minor);

#endif
