/* node/writebehind/buffer_inquiry.h: finds out whether a claimer still has buffered writes that no
 * majority has confirmed (docs/internals/write-behind.md).
 *
 * Other traffic can delay a buffer for any time, and on a link that this host cannot observe, so no
 * timeout can tell a slow claimer from a failed one. This module requests the claimer's report
 * instead, whose status has the age of its oldest buffer. A host with a hung disk sends its changes
 * but cannot confirm them, so the status also names the last one. Loop thread. */
#ifndef NODE_WRITEBEHIND_BUFFER_INQUIRY_H
#define NODE_WRITEBEHIND_BUFFER_INQUIRY_H

#include "fs/barrier.h"
#include "fs/store/claims.h"
#include "node/host/host.h"

struct buffer_inquiry {
    struct host *host;
    /* By member index. All times are on this host's clock. */
    struct inquired_member {
        uint64_t node;
        uint64_t confirmed_ns; /* its writes that returned before this time are confirmed */
        uint64_t asked_ns;     /* the time and number of the request without a reply; 0: none */
        bool is_repeated;      /* a request shortly before that one had no reply either */
        uint64_t delayed_ns;   /* the last time that the link could explain the missing reply */
        uint64_t next_ns;      /* the earliest time of the next request */
        uint64_t applied, applied_ns; /* its applied slot, and when that was first seen */
        /* From its latest report: this change follows all that returned before `reported_ns`. */
        struct barrier_position last_returned;
        uint64_t reported_ns;
    } members[MEMBERS_MAX];
};

/* Returns true while the host of @t, which can be this host, responds and may have unconfirmed
 * writes that returned before @since_ns. @t is from the local store. Call it several times a
 * second.
 */
bool buffer_inquiry_must_wait(struct buffer_inquiry *q, const struct host_term *t,
                              uint64_t since_ns);
/* A `report` has arrived. @inquiry: a struct buffer_inquiry. */
void buffer_inquiry_on_report(void *inquiry, uint32_t seat, const struct peer_message *m);
/* Every tick. */
void buffer_inquiry_tick(void *inquiry);

#endif
