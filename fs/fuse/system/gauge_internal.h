/* fs/fuse/system/gauge_internal.h: the messages between the daemon and the process of gauge.h. */
#ifndef FS_FUSE_SYSTEM_GAUGE_INTERNAL_H
#define FS_FUSE_SYSTEM_GAUGE_INTERNAL_H

#include <limits.h>
#include <sys/socket.h>

#include "fs/fuse/system/gauge.h"

/* The descriptor on which the process receives further sockets. */
enum { GAUGE_CONTROL = 3 };

/* It is sent up to the end of its path. */
struct gauge_request {
    uint64_t node; /* 0: use the path */
    bool refreshes;
    char path[PATH_MAX];
};

struct gauge_result {
    int error; /* 0 or -errno. -EPERM: the process may not open file handles */
    struct statx attributes;
};

/* A message on the control socket. */
struct gauge_delivery {
    struct msghdr header;
    struct iovec part;
    char byte;
    alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
};

static inline void gauge_delivery_init(struct gauge_delivery *d)
{
    *d = (struct gauge_delivery){.header = {.msg_iov = &d->part,
                                            .msg_iovlen = 1,
                                            .msg_control = d->control,
                                            .msg_controllen = sizeof d->control},
                                 .part = {&d->byte, 1}};
}

#endif
