/* rpc/greeting.c: hello and refuse: who is let in, and what the other side is told. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/level.h"
#include "base/log.h"
#include "rpc/transport_internal.h"

/* Unlike transport_outdated, this does not stop the refused daemon. One host that is upgraded too
 * early must not stop the other members, which can still serve the files. */
static const char below_floor[] =
    "one of the two hosts has a paxfs that is too old for the other; upgrade the older one";

static const char unlisted[] =
    "the key of the refused host is not that member's, according to a member list that may be "
    "outdated";

static struct peer_seen seen_of(const struct transport *t, uint32_t index)
{
    const struct transport_callbacks *cb = &t->config.callbacks;
    return index != NOBODY && cb->get_seen ? cb->get_seen(cb->context, index)
                                           : (struct peer_seen){0};
}

void greeting_send(struct transport *t, struct connection *c)
{
    struct peer_message m = {.kind = PEER_HELLO, .hello.seen = seen_of(t, c->index)};
    if (t->config.fill_hello)
        t->config.fill_hello(t->config.callbacks.context, &m.hello);
    m.hello.cluster_id = t->config.cluster_id;
    m.hello.node_id = t->node_id;
    m.hello.protocol_min = m.hello.protocol_max = PROTOCOL;
    m.hello.level = level_known();
    snprintf(m.hello.program, sizeof m.hello.program, "%s", PAXFS_VERSION);
    memcpy(m.hello.name, t->name, sizeof m.hello.name);
    transport_send_on(c, &m, m.hello.level);
}

/* @index: the refused member, or NOBODY. @level: that the refused side knows. */
static void refuse(struct transport *t, struct connection *c, uint32_t index, const char *reason,
                   uint32_t level)
{
    struct peer_message m = {.kind = PEER_REFUSE,
                             .refuse = {.retired = reason == transport_retired,
                                        .copied = reason == transport_copied,
                                        .outdated = reason == transport_outdated,
                                        .seen = seen_of(t, index)}};
    snprintf(m.refuse.reason, sizeof m.refuse.reason, "%s", reason);
    transport_send_on(c, &m, level);
    transport_part(c);
    if (c->dialled) {
        char text[sizeof t->peers[0].last_error];
        snprintf(text, sizeof text, "refused by this host: %s", reason);
        transport_set_error(t, c->index, text);
        t->peers[c->index].failure = PEER_REFUSED;
    }
}

/* The side that should not dial may all the same when it found nobody for long, if there is no
 * connection yet and none about to be: else both would end each other's. */
static bool may_dial(const struct transport *t, uint32_t index)
{
    const struct peer *p = &t->peers[index];
    if (!seats_dials(t, index))
        return true;
    return !p->live && !(p->dialing && p->dialing->state == CONNECTION_GREETING);
}

/* Why else a host is refused, @reason, counts less than that its program is too old: unless it is
 * to stop for good, which programs of all levels understand. */
static const char *judge_level(const struct transport *t, const struct peer_hello *h,
                               const char *reason)
{
    bool is_outdated = h->level < t->cluster_level;
    bool is_final = reason == transport_retired || reason == transport_copied;
    return is_outdated && !is_final ? transport_outdated : reason;
}

/* NULL and the member's seat, or why not. */
static const char *judge(struct transport *t, const struct connection *c,
                         const struct peer_hello *h, uint32_t *index)
{
    const struct transport_callbacks *cb = &t->config.callbacks;
    if (h->protocol_min > PROTOCOL || h->protocol_max < PROTOCOL)
        return "no common protocol version: upgrade the older host";
    if (h->cluster_id != t->config.cluster_id &&
        !(cb->is_same_cluster && cb->is_same_cluster(cb->context, h)))
        return "the hosts belong to different clusters";
    if (t->self == NOBODY)
        return "the refusing host is not a member";
    uint32_t seat = seats_by_name(t, h->name);
    if (!trust_is_host(t, c, seat, h->node_id))
        return cb->on_unlisted && cb->on_unlisted(cb->context, h) ? transport_retired
                                                                           : unlisted;
    if (h->level < LEVEL_FLOOR) {
        *index = seat == t->self ? NOBODY : seat;
        return judge_level(t, h, below_floor);
    }
    if (seat == NOBODY) {
        const char *reason = cb->on_unknown ? cb->on_unknown(cb->context, h) : NULL;
        return judge_level(t, h, reason ? reason : "not a member of this cluster");
    }
    if (seat == t->self)
        return "both hosts have the same name";
    *index = seat;
    if (c->dialled && seat != c->index)
        return "a different member is listening at this address";
    const char *reason = judge_level(t, h, cb->on_hello(cb->context, seat, h));
    if (reason || t->closing)
        return reason;
    if (seats_by_name(t, h->name) != seat) {
        *index = NOBODY;
        return "the members have just changed";
    }
    if (t->config.members[seat].node_id && t->config.members[seat].node_id != h->node_id)
        return "a different node has that name";
    uint32_t owner = seats_by_id(t, h->node_id);
    if (owner != NOBODY && owner != seat)
        return owner == t->self ? "both hosts have the same node ID"
                                : "the node ID belongs to another member";
    if (!c->dialled && !may_dial(t, seat))
        return "duplicate connection; the one in the other direction is used";
    return NULL;
}

/* The member restarted, or its end of the old connection is gone: the new one is the one it uses.
 */
static void replace(struct transport *t, const struct connection *c, uint32_t index)
{
    struct peer *p = &t->peers[index];
    struct connection *dialing = p->dialing;
    if (p->live)
        transport_end(t, p->live, "replaced by a newer connection");
    p->dialing = NULL;
    if (dialing && dialing != c && !t->closing)
        transport_end(t, dialing, "the peer connected first");
}

static void establish(struct transport *t, struct connection *c, const struct peer_hello *h,
                      uint32_t index)
{
    replace(t, c, index);
    if (t->closing)
        return;
    struct peer *p = &t->peers[index];
    if (!c->dialled)
        strangers_leave(t, c);
    p->live = c;
    p->last_received_ns = c->last_received_ns;
    p->node_id = h->node_id;
    p->keys_refused = 0;
    p->alive = (struct peer_alive){1, {t->node_id}}; /* of others it has yet to tell */
    p->proof = (struct link_proof){};
    c->established = true;
    c->index = c->lane = index;
    c->state = CONNECTION_UP;
    c->since_ns = clock_now_ns();
    c->reader.size_max = 0;
    c->reader.takes_parts = true;
    if (!c->dialled)
        greeting_send(t, c);
    relaying_on_connected(t, index, c->since_ns);
    t->config.callbacks.on_state(t->config.callbacks.context, index, true, "");
}

static void note_program(struct transport *t, uint32_t index, const struct peer_hello *h)
{
    struct peer *p = &t->peers[index];
    bool is_outdated = h->level < transport_level(t) && !p->live;
    const char *program = h->program[0] ? h->program : "unknown";
    snprintf(p->outdated_program, sizeof p->outdated_program, "%s", is_outdated ? program : "");
}

void greeting_on_hello(struct transport *t, struct connection *c, const struct peer_hello *h)
{
    uint32_t index = NOBODY;
    const char *reason = judge(t, c, h, &index);
    if (t->closing || c->state != CONNECTION_GREETING)
        return;
    if (index != NOBODY)
        note_program(t, index, h);
    if (!reason) {
        establish(t, c, h, index);
        return;
    }
    if (!c->dialled) {
        strangers_note(t, c, h->name, reason);
        if (index == NOBODY && reason != transport_retired && reason != unlisted)
            strangers_note_foreigner(t, c);
        if (index != NOBODY && !t->peers[index].live) {
            t->peers[index].failure = PEER_REFUSED;
            snprintf(t->peers[index].last_error, sizeof t->peers[index].last_error,
                     "refused by this host: %s", reason);
        }
    }
    refuse(t, c, index, reason, h->level);
}

void greeting_refuse_probe(struct transport *t, struct connection *c)
{
    refuse(t, c, NOBODY, "not a member of this cluster", LEVEL_FLOOR);
}

void greeting_on_outsider(struct transport *t, struct connection *c, const struct peer_message *m)
{
    const struct transport_callbacks *cb = &t->config.callbacks;
    const char *reason = m->kind == PEER_HELLO ? cb->on_outsider(cb->context, &m->hello) : NULL;
    if (m->kind == PEER_PROBE && !c->dialled) {
        greeting_refuse_probe(t, c);
    } else if (m->kind == PEER_JOIN && c->channel && key_id_is_set(channel_peer_key(c->channel))) {
        refuse(t, c, NOBODY, CHANNEL_KEY_REJECTED, m->join.level);
    } else if (reason) {
        strangers_note(t, c, m->hello.name, reason);
        refuse(t, c, NOBODY, reason, m->hello.level);
    } else {
        transport_end_bad(t, c, c->channel ? "has the key of another cluster" : CHANNEL_PLAIN_TEXT);
    }
}

static enum peer_failure failure_of(const struct peer_refuse *r)
{
    if (strncmp(r->reason, RECOVERY_REFUSAL, strlen(RECOVERY_REFUSAL)) == 0)
        return PEER_WAS_RECOVERED;
    return strcmp(r->reason, HELLO_LOST_LOG) == 0 ? PEER_HAS_LOST_LOG : PEER_REFUSED;
}

void greeting_on_refuse(struct transport *t, struct connection *c, const struct peer_refuse *r)
{
    char reason[sizeof t->peers[0].last_error];
    uint32_t index = c->index;
    snprintf(reason, sizeof reason, "refused by the peer: %.138s", r->reason);
    bool was_probe = c->probed && (!c->channel || channel_trust(c->channel));
    transport_end(t, c, reason);
    if (index != NOBODY && !was_probe && !t->peers[index].live)
        t->peers[index].failure = failure_of(r);
    if (index == NOBODY || t->closing || !t->config.callbacks.on_refused)
        return; /* a stranger's word counts for nothing */
    t->config.callbacks.on_refused(t->config.callbacks.context, index,
                                   r->retired    ? transport_retired
                                   : r->copied   ? transport_copied
                                   : r->outdated ? transport_outdated
                                                 : r->reason,
                                   &r->seen);
}
