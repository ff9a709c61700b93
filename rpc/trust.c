/* rpc/trust.c: ties each connection to the node whose key it has proved. */
#include "base/assert.h"
#include "rpc/transport_internal.h"

bool trust_is_node(const struct transport *t, const struct connection *c, uint64_t node)
{
    if (!c->channel)
        return !t->security;
    const struct key_id *key = channel_peer_key(c->channel);
    if (key_id_is_set(key))
        return key_list_holds(&t->config.keys.members, node, key);
    return t->config.keys.shared.count > 0 && channel_trust(c->channel) == CHANNEL_MEMBER;
}

bool trust_is_host(const struct transport *t, const struct connection *c, uint32_t index,
                   uint64_t node)
{
    if (index == NOBODY)
        return trust_is_node(t, c, node);
    const struct transport_member *m = &t->config.members[index];
    uint64_t owner = m->former_id ? m->former_id : m->node_id;
    return trust_is_node(t, c, key_list_find(&t->config.keys.members, owner) ? owner : node);
}

bool trust_is_excluded(const struct transport *t, uint32_t index)
{
    return key_list_excludes(&t->config.keys.members, t->peers[index].node_id);
}

/* A member has reported its own key over its connection with the shared key. That connection is as
 * good as the report, so it can outlast the shared key, and the rise interrupts nothing. */
static void bind_to_reported_key(const struct transport *t, const struct peer *p)
{
    const struct public_keys *keys = key_list_find(&t->config.keys.members, p->node_id);
    if (keys && !key_id_is_set(channel_peer_key(p->live->channel)))
        channel_set_peer_key(p->live->channel, &keys->key);
}

void transport_set_keys(struct transport *t, const struct credentials *keys)
{
    ASSERT(t->security && credentials_are_encrypted(keys));
    t->config.keys = *keys;
    security_set_keys(t->security, keys);
    for (uint32_t i = 0; i < MEMBERS_MAX && !t->closing; i++) {
        struct peer *p = &t->peers[i];
        if (p->live && keys->shared.count == 0)
            bind_to_reported_key(t, p);
        if (p->live && !trust_is_host(t, p->live, i, p->node_id)) {
            connection_flush(p->live);
            transport_end(t, p->live, "its key is no longer valid");
            p->dial_at_ns = 0;
        }
    }
}
