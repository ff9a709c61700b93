/* rpc/tracking.c: tells the layers above which data is in transit (consensus/links/transit.h). */
#include "rpc/relay.h"
#include "rpc/transport_internal.h"

/* The messages for a relayed member are followed only to the relay. */
static struct connection *path_to(const struct transport *t, uint32_t member, uint64_t now_ns)
{
    const struct peer *p = &t->peers[member];
    struct connection *c = p->relay >= 0 ? t->peers[p->relay].live : p->live;
    return c && now_ns <= connection_heard_ns(c) + HEARS_NS ? c : NULL;
}

const struct transit *transport_transit(struct transport *t, bool polls, uint64_t now_ns)
{
    t->transit.congested = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        struct connection *c = path_to(t, i, now_ns);
        t->transit.arriving_ns[i] = c ? connection_arriving_ns(c) : 0;
        t->transit.congested |= (uint32_t)(c && connection_is_congested(c)) << i;
        if (polls)
            t->transit.sending_ns[i] = c ? connection_sending_ns(c) : 0;
    }
    return &t->transit;
}
