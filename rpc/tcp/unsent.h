/* rpc/tcp/unsent.h: limits the unsent data that the kernel queues on a TCP socket.
 *
 * Without a limit (TCP_NOTSENT_LOWAT), urgent messages wait behind megabytes of data. With a low
 * limit, a fast link idles between writes, and every small write costs a wakeup. So the limit
 * starts low, and doubles whenever the queue has drained before the next write. Data in flight does
 * not count. */
#ifndef RPC_TCP_UNSENT_H
#define RPC_TCP_UNSENT_H

#include <stdint.h>

/* Sets the initial limit of a new connection and returns it, in bytes. */
uint32_t unsent_init(int fd);
/* Adjusts and returns the limit when a full socket becomes writable. @before is the current
 * limit. */
uint32_t unsent_adapt(int fd, uint32_t before);

#endif
