/* rpc/tracking.c: tells the layers above which data is in transit (consensus/links/transit.h). */
#include "rpc/relay.h"
#include "rpc/transport_internal.h"

#define SECOND_HOP_NS (8 * NS_PER_S) /* two commands of 1 MiB at 2 Mbit/s */

static struct connection *working_connection(const struct peer *p, uint64_t now_ns)
{
    return p->live && now_ns <= connection_heard_ns(p->live) + HEARS_NS ? p->live : NULL;
}

static void note_arrivals(struct transit *transit, uint32_t member, const struct connection *c)
{
    transit->arriving_ns[member] = c ? connection_arriving_ns(c) : 0;
    transit->congested |= (uint32_t)(c && connection_is_congested(c)) << member;
}

/* The link beyond a relay cannot be observed. While bulk data flows, a message and its reply
 * therefore count as in transit for one or two SECOND_HOP_NS after it has reached the relay. */
static void add_second_hop(struct transport *t, uint32_t member, bool polls, uint64_t now_ns)
{
    struct peer *p = &t->peers[member];
    uint64_t *sending_ns = &t->transit.sending_ns[member];
    uint64_t *arriving_ns = &t->transit.arriving_ns[member];
    if (polls && now_ns >= p->relayed.noted_ns + SECOND_HOP_NS) {
        p->relayed.older_ns = p->relayed.newer_ns;
        if (*sending_ns == 0 || *sending_ns > p->relayed.newer_ns)
            p->relayed.newer_ns = *sending_ns ? *sending_ns : now_ns;
        p->relayed.noted_ns = now_ns;
    }
    if (t->loaded_until_ns == 0 || now_ns >= t->loaded_until_ns + 2 * SECOND_HOP_NS)
        return;
    *sending_ns = p->relayed.older_ns;
    t->transit.presumed |= (uint32_t)(*arriving_ns == 0) << member;
    if (*arriving_ns == 0 || *arriving_ns > p->relayed.older_ns)
        *arriving_ns = p->relayed.older_ns;
}

const struct transit *transport_transit(struct transport *t, bool polls, uint64_t now_ns)
{
    t->transit.congested = t->transit.presumed = 0;
    t->transit.is_supplying = false;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        const struct peer *p = &t->peers[i];
        struct connection *c = working_connection(p->relay >= 0 ? &t->peers[p->relay] : p, now_ns);
        note_arrivals(&t->transit, i, c);
        if (polls)
            t->transit.sending_ns[i] = c ? connection_sending_ns(c) : 0;
        if (c && p->relay >= 0)
            add_second_hop(t, i, polls, now_ns);
        t->transit.is_supplying |= transit_is_sending(&t->transit, i, t->supplied_ns);
    }
    return &t->transit;
}

const struct transit *transport_direct_arrivals(struct transport *t, uint64_t now_ns)
{
    t->direct.congested = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        note_arrivals(&t->direct, i, working_connection(&t->peers[i], now_ns));
    return &t->direct;
}

uint64_t transport_stall_ns(const struct transport *t, uint32_t member)
{
    const struct connection *c = t->peers[member].live;
    int fd;
    return c && uv_fileno((const uv_handle_t *)&c->tcp, &fd) == 0 ? delivery_stall_ns(fd) : 0;
}
