/* For LD_PRELOAD: a kernel that blocks the notifications for an inode, as it does while a page or a
 * directory is locked. They wait while the directory $STALLS/INO exists, and report that by
 * creating "waiting" in it. An invalidation of only the attributes never waits.
 *
 * Likewise, as if the sending thread were preempted, $STALLS/INO.reply delays the replies with the
 * inode's attributes, and $STALLS/INO.size the notifications that raise its size. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE // NOLINT(bugprone-reserved-identifier,cert-dcl51-cpp)
#endif
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <linux/fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

/* The inode for which the message can wait, or 0. */
static uint64_t stalled_inode(const struct iovec *iov, int count, const char **suffix)
{
    if (count < 2 || iov[0].iov_len != sizeof(struct fuse_out_header))
        return 0;
    const struct fuse_out_header *header = iov[0].iov_base;
    if (header->unique != 0) {
        const struct fuse_attr_out *reply = iov[1].iov_base;
        *suffix = ".reply";
        return iov[1].iov_len == sizeof *reply ? reply->attr.ino : 0;
    }
    if (header->error == FUSE_NOTIFY_STORE) {
        *suffix = ".size";
        return *(const uint64_t *)iov[1].iov_base;
    }
    if (header->error == FUSE_NOTIFY_INVAL_ENTRY || header->error == FUSE_NOTIFY_DELETE)
        return *(const uint64_t *)iov[1].iov_base;
    const struct fuse_notify_inval_inode_out *inode = iov[1].iov_base;
    return header->error == FUSE_NOTIFY_INVAL_INODE && inode->off >= 0 ? inode->ino : 0;
}

ssize_t writev(int fd, const struct iovec *iovec, int count)
{
    const char *suffix = "";
    uint64_t ino = stalled_inode(iovec, count, &suffix);
    if (ino != 0) {
        char path[PATH_MAX];
        (void)snprintf(path, sizeof path, "%s/%" PRIu64 "%s/waiting", getenv("STALLS"), ino, suffix);
        while (mkdir(path, 0700) == 0 || errno == EEXIST)
            usleep(50000);
    }
    return syscall(SYS_writev, fd, iovec, count);
}
