#include "node/members/forming.h"

#include <errno.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/level.h"
#include "base/log.h"
#include "node/host/roster.h"
#include "node/members/keys/host_keys.h"
#include "node/members/members.h"

int forming_begin_membership(struct host *h)
{
    struct membership m;
    const struct config *c = &h->config;
    store_membership(h->store, &m);
    if (c->has_joined || !membership_is_empty(&m))
        return 0;
    if (store_applied(h->store) > 0)
        return -EPROTO; /* of a paxfs that kept no members in its state */
    config_begin_membership(c, &m);
    return store_begin_membership(h->store, &m);
}

static int begin(struct host *h)
{
    int rc = config_pin_members(h->state_dir, &h->config);
    if (rc == 0)
        rc = forming_begin_membership(h);
    return rc < 0 ? rc : members_begin(h);
}

static void form(struct host *h)
{
    int rc = begin(h);
    if (rc < 0) {
        host_fail(h, "form the cluster", rc);
        return;
    }
    log_event(LOG_INFO, "event=cluster_formed members=%u", h->config.member_count);
    host_send_status(h);
}

uint32_t forming_other_versions(const struct host *h)
{
    uint64_t met = host_met(h);
    uint32_t others = 0;
    for (uint32_t i = 0; met && i < h->config.member_count; i++) {
        uint64_t difference = h->peers[i].status.met ^ met; /* of the founding levels, if small */
        others |= (uint32_t)(difference != 0 && difference <= UINT8_MAX) << i;
    }
    return others;
}

void forming_on_status(struct host *h)
{
    uint64_t met = host_met(h);
    if (h->driver || met == 0 || atomic_load(&h->failure))
        return;
    for (uint32_t i = 0; i < h->config.member_count; i++)
        if (i != h->config.self && h->peers[i].status.met != met)
            return;
    if (h->config.founding_level >= LEVEL_HOST_KEYS && credentials_are_encrypted(&h->config.keys) &&
        host_keys_unsettled(h))
        return;
    h->config.cluster_id = config_unique_cluster_id(&h->config, NULL);
    form(h);
}

static bool is_anothers_id(const struct host *h, uint32_t seat, uint64_t node_id)
{
    for (uint32_t i = 0; i < h->config.member_count; i++)
        if (i != seat && h->config.members[i].node_id == node_id)
            return true;
    return false;
}

/* Takes over the ids that a member has pinned, as all agreed. The reason to refuse it, or NULL. */
static const char *learn_pins(struct host *h, uint32_t seat, const struct peer_hello *hello)
{
    struct config *c = &h->config;
    if (hello->pinned[c->self] != c->node_id)
        return "this host's name is registered with a different state directory";
    for (uint32_t i = 0; i < c->member_count; i++) {
        if (hello->pinned[i] == 0)
            return "the handshake contains an incomplete member list";
    }
    for (uint32_t i = 0; i < c->member_count; i++)
        c->members[i].node_id = hello->pinned[i];
    c->cluster_id = hello->cluster_id;
    form(h);
    return hello->pinned[seat] == hello->node_id
               ? NULL
               : "a different node ID is registered under this member name";
}

const char *forming_check_hello(struct host *h, uint32_t seat, const struct peer_hello *hello)
{
    struct config *c = &h->config;
    ASSERT(seat < c->member_count); /* as long as the cluster is not formed, a seat is an index */
    if (atomic_load(&h->failure))
        return "this host is stopping";
    if (hello->member_count == 0)
        return "the initial member list is not confirmed yet; waiting for a founding member to "
               "connect";
    if (hello->member_count != c->member_count)
        return "the member lists differ; run paxfs init with the same --cluster on every host";
    if (hello->pinned[c->self])
        return learn_pins(h, seat, hello);
    if (is_anothers_id(h, seat, hello->node_id))
        return "two members have the same node ID because a state directory was copied; move the "
               "copy aside and run paxfs init again";

    c->members[seat].node_id = hello->node_id;
    h->membership.members[seat].node = hello->node_id;
    h->peers[seat].status.met = 0; /* told by another node, or before */
    host_send_status(h);
    return NULL;
}

bool forming_is_same_cluster(void *host, const struct peer_hello *hello)
{
    const struct host *h = host;
    const struct config *c = &h->config;
    if (c->has_joined || hello->member_count != c->member_count)
        return false;
    /* Two formed clusters with the same member list differ in their node IDs. */
    if (h->driver && hello->pinned[c->self] != 0 && hello->pinned[c->self] != c->node_id)
        return false;
    return hello->cluster_id == config_cluster_id(c) ||
           hello->cluster_id == config_unique_cluster_id(c, hello->pinned);
}
