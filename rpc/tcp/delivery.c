#include "rpc/tcp/delivery.h"

#include <linux/sockios.h>
#include <linux/tcp.h> /* not netinet/tcp.h, which lacks tcpi_rcv_ooopack */
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "base/limits.h"

#define QUEUEING_NS_MIN (60 * NS_PER_MS) /* exceeds the delay of an acknowledgement */
#define STALL_NS_MAX    (2 * NS_PER_S)

enum { STALL_TRIPS = 12 }; /* two retransmission timeouts, the second twice as long */

/* A full queue drops packets, and sometimes their retransmissions too. */
static uint64_t stall_ns(const struct tcp_info *info)
{
    uint64_t trip_ns = info->tcpi_rtt * UINT64_C(1000);
    if (trip_ns < info->tcpi_min_rtt * UINT64_C(1000) + QUEUEING_NS_MIN)
        return 0;
    return STALL_TRIPS * trip_ns < STALL_NS_MAX ? STALL_TRIPS * trip_ns : STALL_NS_MAX;
}

uint64_t delivery_stall_ns(int fd)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof info;
    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) < 0 ? 0 : stall_ns(&info);
}

/* Without room, the message joins the last group, and counts as delivered a little late. */
void delivery_add(struct delivery *d, uint64_t sent_ns, uint64_t end)
{
    if (d->count < DELIVERY_MARKS_MAX)
        d->marks[(d->first + d->count++) % DELIVERY_MARKS_MAX].sent_ns = sent_ns;
    d->marks[(d->first + d->count - 1) % DELIVERY_MARKS_MAX].end = end;
}

uint64_t delivery_poll(struct delivery *d, int fd, uint64_t written)
{
    int unacknowledged = 0;
    if (d->count > 0 && ioctl(fd, SIOCOUTQ, &unacknowledged) < 0)
        unacknowledged = 0;
    while (d->count > 0 && d->marks[d->first].end + (uint64_t)unacknowledged <= written) {
        d->first = (d->first + 1) % DELIVERY_MARKS_MAX;
        d->count--;
    }
    return d->count > 0 ? d->marks[d->first].sent_ns : 0;
}

void delivery_init(struct delivery *d, uint64_t now_ns)
{
    *d = (struct delivery){.lap_ns = now_ns, .previous_lap_ns = now_ns, .ticked_ns = now_ns};
}

void delivery_tick(struct delivery *d, uint64_t queue_bytes, bool is_amid_message, uint64_t now_ns)
{
    d->lap_idle_ns += is_amid_message ? 0 : now_ns - d->ticked_ns;
    d->ticked_ns = now_ns;
    if (d->lap_bytes <= queue_bytes && d->lap_idle_ns < NS_PER_S)
        return;
    d->lap_bytes = d->lap_idle_ns = 0;
    d->previous_lap_ns = d->lap_ns;
    d->lap_ns = now_ns;
}

void delivery_poll_path(struct delivery *d, int fd, bool is_quiet, uint64_t now_ns)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof info;
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) < 0)
        return;
    if (is_quiet && info.tcpi_rcv_ooopack != d->disordered)
        d->disordered_ns = now_ns;
    d->disordered = info.tcpi_rcv_ooopack;
    d->polled_ns = now_ns;
    d->stall_ns = stall_ns(&info);
}
