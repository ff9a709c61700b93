/* node/report/trace/inquiry.h: sends one question to all other members that can be asked, for a person
 * who waits. They have a second to answer. Loop thread. */
#ifndef NODE_REPORT_INQUIRY_H
#define NODE_REPORT_INQUIRY_H

#include "node/host/host.h"

#define INQUIRY_WAIT_NS NS_PER_S

enum inquiry_state { INQUIRY_NOBODY, INQUIRY_ASKED, INQUIRY_ANSWERED, INQUIRY_AWAY };

struct inquiry {
    uint64_t number; /* in the question, and in its answers */
    uint64_t sent_ns;
    enum inquiry_state states[MEMBERS_MAX]; /* this host's: ANSWERED */
};

/* Gives @q a new number; the caller puts it into @question, and sends that by inquiry_send(). */
void inquiry_begin(struct inquiry *q);
void inquiry_send(struct inquiry *q, struct host *h, const struct peer_message *question);
/* True: the answer @number from @seat is the first to this question. */
bool inquiry_take(struct inquiry *q, uint32_t seat, uint64_t number);
/* All members have answered, or have had their time. */
bool inquiry_is_over(const struct inquiry *q);
/* Why the member in @seat has not answered, as a person reads it. */
const char *inquiry_missing(const struct inquiry *q, uint32_t seat);

#endif
