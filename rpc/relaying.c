/* rpc/relaying.c: sends consensus messages for an unreachable member through a third member, and
 * forwards such messages for other members. */
#include <errno.h>

#include "base/clock.h"
#include "base/log.h"
#include "rpc/relay.h"
#include "rpc/transport_internal.h"
#include "rpc/urgent.h"

/* The other end can begin its relay later, and its replies are lost until then. The messages of
 * this time are therefore not presumed to be in transit (rpc/tracking.c). */
#define SETTLING_NS NS_PER_S

static void send_to(const struct transport *t, struct peer *p, const struct peer_message *m,
                    uint64_t sent_ns, bool is_urgent)
{
    struct outgoing *o = p->live ? transport_encode(m, transport_level(t)) : NULL;
    if (!o)
        return;
    o->sent_ns = sent_ns;
    o->is_urgent &= is_urgent;
    if (!connection_send(p->live, o))
        p->dropped_frames++;
    outgoing_unref(o);
}

void relaying_send(struct transport *t, uint32_t target, const struct outgoing *o)
{
    if (trust_is_excluded(t, target))
        return;
    struct peer_message m = {.kind = PEER_RELAY,
                             .relay = {.origin = t->node_id, .target = t->peers[target].node_id}};
    m.relay.bytes = outgoing_frame(o, &m.relay.size);
    send_to(t, &t->peers[t->peers[target].relay], &m, o->sent_ns, o->is_urgent);
}

/* A small command that overtook a large one would make its sender repeat the large one. */
static bool wraps_urgent(struct transport *t, const struct peer_message *m)
{
    struct peer_message inner = *m;
    return urgent_is(m) && codec_unwrap(t->decoder, &inner) == 0 && urgent_is(&inner);
}

/* Forwards a relayed message directly to its target. It is never relayed a second time. */
static void forward(struct transport *t, const struct peer_message *m)
{
    uint32_t member = seats_by_id(t, m->relay.target);
    if (member != NOBODY)
        send_to(t, &t->peers[member], m, clock_now_ns(), wraps_urgent(t, m));
}

void relaying_on_relay(struct transport *t, struct connection *c, struct peer_message *m)
{
    uint64_t origin = m->relay.origin;
    bool is_for_us = m->relay.target == t->node_id;
    if (origin == t->node_id || is_for_us == (origin == t->peers[c->index].node_id)) {
        transport_end_bad(t, c, "relayed a message with an invalid origin or target");
        return;
    }
    if (!is_for_us) {
        forward(t, m);
        return;
    }
    uint32_t member = seats_by_id(t, origin);
    if (member == NOBODY ||
        trust_is_excluded(t, member)) /* the relay has a different member list */
        return;
    int rc = codec_unwrap(t->decoder, m);
    if (rc == -ENOENT) /* see rpc/submitted.h */
        return;
    if (rc < 0)
        transport_end_bad(
            t, c, rc == -ENOMEM ? "out of memory for a message" : "relayed a malformed message");
    else
        t->config.callbacks.on_message(t->config.callbacks.context, member, m);
}

void relaying_set(struct transport *t, uint32_t index, int relay)
{
    struct peer *p = &t->peers[index];
    if (relay == p->relay)
        return;
    p->relay = relay;
    p->relayed.noted_ns = clock_now_ns();
    p->relayed.older_ns = p->relayed.newer_ns = p->relayed.noted_ns + SETTLING_NS;
    if (relay >= 0)
        log_event(LOG_WARN, "event=relay_started peer=%s by=%s", transport_name_of(t, index),
                  transport_name_of(t, (uint32_t)relay));
    else
        log_event(LOG_INFO, "event=relay_ended peer=%s", transport_name_of(t, index));
}

static void send_alive(struct transport *t, uint32_t hears)
{
    struct peer_message m = {.kind = PEER_ALIVE};
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (hears & UINT32_C(1) << i)
            m.alive.hears[m.alive.count++] = t->peers[i].node_id;
    transport_send(t, UINT32_MAX, &m);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (t->peers[i].live)
            connection_flush(t->peers[i].live);
}

/* Silence counts from the start of this host, so that its connections can come first. */
static uint64_t heard_ns_of(const struct transport *t, const struct peer *p)
{
    if (p->live)
        return connection_heard_ns(p->live);
    return p->last_received_ns ? p->last_received_ns : t->opened_ns;
}

static void describe_links(const struct transport *t, struct relay_link links[MEMBERS_MAX])
{
    struct proofs proofs;
    transport_proofs(t, &proofs);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        const struct peer *p = &t->peers[i];
        links[i] = (struct relay_link){
            .is_up = p->live != NULL,
            .heard_ns = heard_ns_of(t, p),
            .hears = seats_mask(t, &p->alive),
            .is_light = t->config.members[i].is_light,
            .proved = proofs.proved[i],
            .is_failing = t->self != NOBODY && proofs.failing[t->self] >> i & 1,
        };
    }
}

bool transport_is_heard_by_others(const struct transport *t, uint32_t member, uint64_t now_ns)
{
    struct relay_link links[MEMBERS_MAX];
    describe_links(t, links);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (i != member && relay_is_witness(&links[i], member, now_ns))
            return true;
    return false;
}

uint32_t transport_mutual(const struct transport *t, uint64_t now_ns, uint32_t *heard_by_others)
{
    struct relay_link links[MEMBERS_MAX];
    uint32_t mutual = 0;
    describe_links(t, links);
    *heard_by_others = 0;
    for (uint32_t heard = relay_hears(links, MEMBERS_MAX, now_ns); heard; heard &= heard - 1) {
        uint32_t member = (uint32_t)__builtin_ctz(heard);
        *heard_by_others |= links[member].hears & ~(UINT32_C(1) << member);
        if (t->self != NOBODY && (links[member].hears >> t->self & 1))
            mutual |= UINT32_C(1) << member;
    }
    return mutual;
}

void relaying_on_connected(struct transport *t, uint32_t index, uint64_t now)
{
    struct relay_link links[MEMBERS_MAX];
    int relay = t->peers[index].relay;
    if (relay < 0)
        return;
    describe_links(t, links);
    relaying_set(t, index, relay_choose(links, MEMBERS_MAX, t->self, index, relay, now));
}

void relaying_tend(struct transport *t, uint64_t now)
{
    struct relay_link links[MEMBERS_MAX];
    describe_links(t, links);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        relaying_set(t, i, relay_choose(links, MEMBERS_MAX, t->self, i, t->peers[i].relay, now));
    if (now < t->alive_at_ns)
        return;
    t->alive_at_ns = now + ALIVE_NS;
    send_alive(t, relay_hears(links, MEMBERS_MAX, now));
}
