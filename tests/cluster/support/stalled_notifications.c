/* For LD_PRELOAD: a kernel that blocks the notifications for an inode, as it does while a page or a
 * directory is locked. They wait while the directory $STALLS/INO exists, and report that by
 * creating "waiting" in it. An invalidation of only the attributes never waits. */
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

/* The inode whose locks the message needs, or 0. */
static uint64_t locked_inode(const struct iovec *iov, int count)
{
    if (count < 2 || iov[0].iov_len != sizeof(struct fuse_out_header))
        return 0;
    const struct fuse_out_header *header = iov[0].iov_base;
    if (header->unique != 0)
        return 0;
    if (header->error == FUSE_NOTIFY_INVAL_ENTRY || header->error == FUSE_NOTIFY_DELETE)
        return *(const uint64_t *)iov[1].iov_base;
    const struct fuse_notify_inval_inode_out *inode = iov[1].iov_base;
    return header->error == FUSE_NOTIFY_INVAL_INODE && inode->off >= 0 ? inode->ino : 0;
}

ssize_t writev(int fd, const struct iovec *iovec, int count)
{
    uint64_t ino = locked_inode(iovec, count);
    if (ino != 0) {
        char path[PATH_MAX];
        (void)snprintf(path, sizeof path, "%s/%" PRIu64 "/waiting", getenv("STALLS"), ino);
        while (mkdir(path, 0700) == 0 || errno == EEXIST)
            usleep(50000);
    }
    return syscall(SYS_writev, fd, iovec, count);
}
