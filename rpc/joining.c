/* rpc/joining.c: who asks to become a member, and waits for the answer. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/level.h"
#include "base/log.h"
#include "rpc/transport_internal.h"

struct join_request {
    struct join_request *next;
    struct connection *connection; /* NULL: gone */
    bool is_by_token;
    struct key_id key;
};

/* A refused host may not support the cluster's feature level. */
static void answer_on(const struct transport *t, struct connection *c,
                      const struct peer_joined *answer)
{
    struct peer_message m = {.kind = PEER_JOINED, .joined = *answer};
    bool is_stranger = answer->refused[0] && answer->member_keys.count == 0;
    transport_send_on(c, &m, is_stranger ? LEVEL_FLOOR : transport_level(t));
    transport_part(c);
}

static bool is_by_token(const struct transport *t, const struct connection *c,
                        const struct peer_join *join)
{
    bool is_listed = key_list_find(&t->config.keys.members, join->node_id);
    return !trust_is_node(t, c, is_listed || !join->former ? join->node_id : join->former);
}

/* NULL: it is for the node to say. */
static const char *judge(const struct transport *t, const struct connection *c,
                         const struct peer_join *join)
{
    if (join->protocol_min > PROTOCOL || join->protocol_max < PROTOCOL)
        return "no common protocol version: upgrade the older host";
    if (join->level < transport_level(t))
        return transport_outdated;
    if (join->cluster_id != t->config.cluster_id)
        return "the host at this address belongs to a different cluster";
    if (join->former && c->channel && channel_trust(c->channel) == CHANNEL_INVITED)
        return "an invitation admits only a new host; rejoining requires the cluster key";
    if (t->self == NOBODY || !t->config.callbacks.on_join)
        return "this node does not accept join requests; try a different member";
    if (t->join_count >= JOINS_MAX) /* also of those who hung up since */
        return "too many join requests are pending; try again";
    return NULL;
}

void joining_on_join(struct transport *t, struct connection *c, const struct peer_join *join)
{
    const char *reason = judge(t, c, join);
    struct join_request *r = reason ? NULL : calloc(1, sizeof *r);
    if (!reason && !r)
        reason = "out of memory";
    if (reason) {
        struct peer_joined answer = {0};
        snprintf(answer.refused, sizeof answer.refused, "%s", reason);
        strangers_note(t, c, join->name, reason);
        answer_on(t, c, &answer);
        return;
    }
    *r = (struct join_request){.next = t->joins, .connection = c, .is_by_token = is_by_token(t, c, join)};
    if (c->channel)
        r->key = *channel_peer_key(c->channel);
    t->joins = r;
    t->join_count++;
    c->state = CONNECTION_JOINING;
    c->since_ns = clock_now_ns();
    log_event(LOG_DEBUG, "event=join_asked remote=%s name=\"%s\"", c->remote, join->name);
    t->config.callbacks.on_join(t->config.callbacks.context, r, join);
}

bool transport_join_is_by_token(const struct join_request *r)
{
    return r->is_by_token;
}

const struct key_id *transport_join_key(const struct join_request *r)
{
    return &r->key;
}

void transport_answer_join(struct transport *t, struct join_request *r,
                           const struct peer_joined *answer)
{
    struct join_request **at = &t->joins;
    while (*at && *at != r)
        at = &(*at)->next;
    ASSERT(*at == r);
    *at = r->next;
    t->join_count--;
    if (r->connection)
        answer_on(t, r->connection, answer);
    free(r);
}

void joining_forget(struct transport *t, const struct connection *c)
{
    for (struct join_request *r = t->joins; r; r = r->next)
        if (r->connection == c)
            r->connection = NULL;
}

void joining_deinit(struct transport *t)
{
    while (t->joins) {
        struct join_request *r = t->joins;
        t->joins = r->next;
        free(r);
    }
    t->join_count = 0;
}
