#include "node/report/trace/inquiry.h"

#include "node/host/roster.h"
#include "base/clock.h"

void inquiry_begin(struct inquiry *q)
{
    static uint64_t number;
    *q = (struct inquiry){.number = ++number, .sent_ns = clock_now_ns()};
}

void inquiry_send(struct inquiry *q, struct host *h, const struct peer_message *question)
{
    uint32_t to = 0;
    EACH_SEAT (h, seat) {
        struct transport_peer_view peer;
        transport_view(h->transport, seat, &peer);
        q->states[seat] = seat == h->self   ? INQUIRY_ANSWERED
                          : !peer.connected ? INQUIRY_AWAY
                                            : INQUIRY_ASKED;
        to |= (uint32_t)(q->states[seat] == INQUIRY_ASKED) << seat;
    }
    if (to)
        transport_send(h->transport, to, question);
}

bool inquiry_take(struct inquiry *q, uint32_t seat, uint64_t number)
{
    if (number != q->number || q->states[seat] != INQUIRY_ASKED)
        return false; /* too late, or to a former daemon */
    q->states[seat] = INQUIRY_ANSWERED;
    return true;
}

bool inquiry_is_over(const struct inquiry *q)
{
    if (clock_now_ns() - q->sent_ns >= INQUIRY_WAIT_NS)
        return true;
    for (uint32_t seat = 0; seat < MEMBERS_MAX; seat++)
        if (q->states[seat] == INQUIRY_ASKED)
            return false;
    return true;
}

const char *inquiry_missing(const struct inquiry *q, uint32_t seat)
{
    switch (q->states[seat]) {
    case INQUIRY_NOBODY: /* it became a member since */
    case INQUIRY_AWAY:
        return "not connected";
    case INQUIRY_ASKED:
        return "no answer";
    case INQUIRY_ANSWERED:
        break;
    }
    return "answered";
}
