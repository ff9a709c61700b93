#include "rpc/tcp/round_trip.h"

#include <linux/tcp.h> /* not netinet/tcp.h, which lacks tcpi_min_rtt */
#include <netinet/in.h>
#include <sys/socket.h>

uint64_t round_trip_us(int fd)
{
    struct tcp_info info = {.tcpi_min_rtt = UINT32_MAX};
    socklen_t size = sizeof info;
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) < 0 || info.tcpi_min_rtt == UINT32_MAX)
        return 0;
    return info.tcpi_min_rtt;
}
