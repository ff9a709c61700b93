/* rpc/dial_back.c: keeps a host from saying hello until a member has dialled it.
 *
 * Behind address translation, that is the only proof that the host is at its registered address.
 * Instead of a hello, it sends the first message of a probe, which asks the member to dial back.
 * The request is also such a proof for the member, so hosts that start together find each other.
 *
 * A peer that does not know the host as a member refuses the request. It then gets a hello, which
 * it will not accept, so that it can give its reason. */
#include "base/clock.h"
#include "rpc/transport_internal.h"

void transport_await_dial_back(struct transport *t, bool awaits)
{
    for (uint32_t i = 0; i < MEMBERS_MAX && t->dial_back.is_awaited && !awaits; i++) {
        t->peers[i].backoff_ns = BACKOFF_NS_MIN;
        t->peers[i].dial_at_ns = 0;
    }
    t->dial_back = (struct dial_back){.is_awaited = awaits};
}

const struct dial_back *transport_dial_back(const struct transport *t)
{
    return &t->dial_back;
}

bool dial_back_ask(struct transport *t, struct connection *c)
{
    struct peer *p = &t->peers[c->index];
    bool may_greet = !t->dial_back.is_awaited || p->has_refused_probe || p->node_id == 0;
    p->has_refused_probe = false;
    if (may_greet)
        return false;
    c->probed = p->node_id;
    probing_begin(t, c);
    return true;
}

/* A clone may have been given the address of another member. */
void dial_back_on_first_message(struct transport *t, const struct peer_message *m)
{
    if ((m->kind == PEER_HELLO && m->hello.seen.node_id == t->node_id) ||
        (m->kind == PEER_PROBE && m->probe.target == t->node_id)) {
        transport_await_dial_back(t, false);
        port_test_on_reached(t);
    }
}

const char *dial_back_on_end(struct transport *t, const struct connection *c, const char *reason)
{
    if (!c->probed || (c->channel && !channel_trust(c->channel)))
        return reason;
    if (t->dial_back.is_awaited && t->dial_back.asked_ns == 0)
        t->dial_back.asked_ns = clock_now_ns();
    return "asked to connect to this host's advertised address";
}

void dial_back_on_request(struct transport *t, struct connection *c, const struct peer_probe *probe)
{
    uint32_t member = seats_by_id(t, probe->origin);
    if (member == NOBODY) {
        greeting_refuse_probe(t, c);
        return;
    }
    struct peer *p = &t->peers[member];
    /* An attempt from before the host's boot would have to time out. */
    if (p->dialing && p->dialing->state == CONNECTION_DIALLING &&
        p->dialing->since_ns + BACKOFF_NS_MAX < c->since_ns)
        transport_end(t, p->dialing, "connection timed out");
    p->wants_dial = true;
    p->dial_at_ns = 0;
    transport_end(t, c, "asked for a connection");
}

void dial_back_on_refuse(struct transport *t, struct connection *c)
{
    if (c->index != NOBODY)
        t->peers[c->index].has_refused_probe = true;
    transport_end(t, c, "the probe was refused");
}
