/* fs/fuse/frontend_init.h: FUSE_INIT, the first request of a mount, and the kernel features that it
 * negotiates. The kernel sends it only once. A daemon that takes over a mount therefore reads the
 * saved request, and checks that its own reply would agree with the saved one. */
#ifndef FS_FRONTEND_INIT_H
#define FS_FRONTEND_INIT_H

#include "fs/fuse/system/uring_probe.h"
#include "fs/fuse/tables/takeover_mount.h"

/* Shared mappings of descriptors without page cache, since Linux 6.6: linux/fuse.h of Debian 12 is
 * older. */
#define INIT_DIRECT_IO_ALLOW_MMAP (UINT64_C(1) << 36)
#define INIT_HAS_RESEND           (UINT64_C(1) << 39) /* since Linux 6.9 */
/* Mounts with mapped ids, since Linux 6.12. The uid and gid of a request are from then on those of
 * the mount that the caller uses, and come with what makes an inode alone
 * (fs/fuse/system/caller.h). */
#define INIT_ALLOW_IDMAP (UINT64_C(1) << 40)
/* The kernel forwards sync(2) and syncfs(2) as FUSE_SYNCFS, since Linux 7.4. It offers this flag
 * only if /dev/fuse was opened with CAP_SYS_ADMIN. */
#define INIT_HAS_SYNCFS (UINT64_C(1) << 44)

constexpr uint32_t INIT_MINOR = 38; /* the version of the protocol that paxfs speaks */

struct fuse_buf;

/* Constant once the reply is sent. */
struct kernel_features {
    struct takeover_init *kept; /* NULL: no daemon will follow this one */
    enum uring_probe uring_probe;
    _Atomic bool has_reply;
    bool setxattr_ext;     /* SETXATTR has fields that libfuse does not read */
    bool can_repeat;       /* FUSE_NOTIFY_RESEND (Linux 6.9) */
    bool counts_evictions; /* a reply for an inode evicted since the request is not cached (6.14) */
    bool forgets_names;    /* fs/fuse/system/name_probe.h */
    bool maps_direct;      /* direct descriptors can be mapped (Linux 6.6) */
    bool unlocks_written;  /* whole pages are not locked during a cached WRITE (Linux 5.13) */
    bool copies_writeback; /* a drop does not wait for a writeback in progress (before 6.16) */
    bool guards_uring;     /* fs/fuse/system/io_uring.h applies */
    bool guards_o_direct;  /* it applies to reads with O_DIRECT */
};

/* Records the features that @request offers, saves it and its reply for the next daemon, and writes
 * the reply to the device @fd. */
void init_reply(struct kernel_features *k, int fd, const struct fuse_buf *request);
/* Records the features of the saved request. False: this daemon cannot serve that mount. */
[[nodiscard]] bool init_resume(struct kernel_features *k);

#endif
