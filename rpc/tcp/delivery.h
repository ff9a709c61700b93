/* rpc/tcp/delivery.h: follows the data of one TCP connection to its other end, for
 * consensus/links/transit.h. */
#ifndef RPC_TCP_DELIVERY_H
#define RPC_TCP_DELIVERY_H

#include <stdint.h>

enum { DELIVERY_MARKS_MAX = 16 };

struct delivery {
    /* The messages that have left the queue, in groups. */
    struct delivery_mark {
        uint64_t sent_ns; /* of the first message of the group */
        uint64_t end;     /* the position in the stream after its last message */
    } marks[DELIVERY_MARKS_MAX];
    uint32_t first, count;

    /* The incoming stream is divided into laps. A lap ends after as many bytes as the other side
     * can queue, or after a second without a large message. Any reply to a request from before the
     * previous lap has therefore arrived, or is lost. */
    uint64_t lap_ns, previous_lap_ns; /* when they began */
    uint64_t lap_bytes, lap_idle_ns, ticked_ns;

    uint64_t polled_ns;
    uint32_t disordered;    /* packets that had arrived behind a gap at that poll */
    uint64_t disordered_ns; /* when a poll last found more of them */
    uint64_t stall_ns;      /* how long TCP can pause on this path; 0: it is not congested */
};

void delivery_init(struct delivery *d, uint64_t now_ns);
static inline void delivery_count(struct delivery *d, uint64_t received_bytes)
{
    d->lap_bytes += received_bytes;
}
/* @queue_bytes: the most that the other side queues. */
void delivery_tick(struct delivery *d, uint64_t queue_bytes, bool is_amid_message, uint64_t now_ns);

/* A message that was sent at @sent_ns ends at or before the position @end of the stream. */
void delivery_add(struct delivery *d, uint64_t sent_ns, uint64_t end);
/* Forgets the messages that the other end has acknowledged. @written: the bytes that the socket @fd
 * has taken. Returns the `sent_ns` of the oldest remaining message, or 0. */
uint64_t delivery_poll(struct delivery *d, int fd, uint64_t written);
/* Updates `stall_ns`, and `disordered_ns` if nothing was read since the last poll (@is_quiet).
 * While TCP repairs a loss, data arrives that the program cannot read yet. */
void delivery_poll_path(struct delivery *d, int fd, bool is_quiet, uint64_t now_ns);
/* The value that `stall_ns` would get now. */
uint64_t delivery_stall_ns(int fd);

#endif
