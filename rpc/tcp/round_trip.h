/* rpc/tcp/round_trip.h: the round-trip time of a TCP connection. */
#ifndef RPC_TCP_ROUND_TRIP_H
#define RPC_TCP_ROUND_TRIP_H

#include <stdint.h>

/* The minimum of the last 5 minutes in microseconds; 0: unknown. The kernel's smoothed estimate is
 * not used, because delayed ACKs dominate it on an idle connection. At least one message per minute
 * gets an immediate reply (node/report/clocks.h), which keeps the minimum accurate. */
uint64_t round_trip_us(int fd);

#endif
