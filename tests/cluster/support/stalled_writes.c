/* For LD_PRELOAD: a worker that is preempted just after it has received a WRITE, except at offset
 * 0. It waits while the directory $STALLS/INO exists, and creates "waiting" in it. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE // NOLINT(bugprone-reserved-identifier,cert-dcl51-cpp)
#endif
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <linux/fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t read(int fd, void *buf, size_t nbytes)
{
    struct {
        struct fuse_in_header header;
        struct fuse_write_in write;
    } in;
    ssize_t size = syscall(SYS_read, fd, buf, nbytes);
    if (size < (ssize_t)sizeof in)
        return size;
    memcpy(&in, buf, sizeof in);
    if (in.header.len == size && in.header.opcode == FUSE_WRITE && in.write.offset > 0) {
        char path[PATH_MAX];
        (void)snprintf(path, sizeof path, "%s/%" PRIu64 "/waiting", getenv("STALLS"),
                       in.header.nodeid);
        while (mkdir(path, 0700) == 0 || errno == EEXIST)
            usleep(50000);
    }
    return size;
}
