#include "base/descriptor.h"

#include <sys/resource.h>
#include <errno.h>
#include <string.h>
#include <sys/socket.h>

ssize_t descriptor_receive(int socket, void *bytes, size_t room, int *fd)
{
    alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof *fd)];
    struct iovec piece = {bytes, room};
    struct msghdr message = {.msg_iov = &piece,
                             .msg_iovlen = 1,
                             .msg_control = control,
                             .msg_controllen = CMSG_LEN(sizeof *fd)}; /* no room for a second one */
    ssize_t size = recvmsg(socket, &message, MSG_CMSG_CLOEXEC);
    const struct cmsghdr *c = size < 0 ? NULL : CMSG_FIRSTHDR(&message);
    *fd = -1;
    if (c && c->cmsg_level == SOL_SOCKET && c->cmsg_type == SCM_RIGHTS)
        memcpy(fd, CMSG_DATA(c), sizeof *fd);
    return size < 0 ? -errno : size;
}

void descriptor_raise_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}
