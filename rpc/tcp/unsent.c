#include "rpc/tcp/unsent.h"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

enum {
    BOUND_MIN = 32 << 10,
    BOUND_MAX = 2 << 20, /* as fast as no limit */
};

static uint32_t bound(int fd, uint32_t size)
{
    setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &size, sizeof size);
    return size;
}

uint32_t unsent_init(int fd)
{
    return bound(fd, BOUND_MIN);
}

/* The kernel reports the socket as writable once the unsent data is below half of the limit. */
uint32_t unsent_adapt(int fd, uint32_t before)
{
    int left = 0;
    if (ioctl(fd, SIOCOUTQNSD, &left) < 0)
        return before;
    if (left == 0 && before < BOUND_MAX)
        return bound(fd, before * 2);
    if ((uint32_t)left > before / 4 && before > BOUND_MIN)
        return bound(fd, before / 2);
    return before;
}
