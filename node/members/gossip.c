#include "node/members/gossip.h"

#include <string.h>

#include "node/host/roster.h"

struct standby_state gossip_load(struct host *h)
{
    positions_read(h->state_dir, h->config.cluster_id, &h->positions);
    return (struct standby_state){.base = positions_base(&h->positions),
                                  .lowest_mark = h->positions.lowest_mark};
}

bool gossip_is_stored(const struct host *h)
{
    return h->driver && h->membership.version != 0;
}

static struct peer_position own_position(const struct host *h, uint64_t base)
{
    const struct paxos_view *v = driver_view(h->driver);
    struct peer_position own = {.node_id = h->config.node_id, .life = h->life, .base = base};
    if (h->config.is_arbiter) {
        own.slot = v->decided;
        own.base = v->collect_through;
    } else if (!h->is_quarantined && store_applied(h->store) > 0) {
        own.slot = v->decided;
        own.time_ns = store_time_ns(h->store);
    }
    return own;
}

/* The status of an arbiter has its base in place of a checkpoint. */
static void take_status(struct member_position *m, const struct peer *peer)
{
    m->last.life = peer->life;
    m->last.base = m->is_arbiter ? peer->status.checkpointed : 0;
    m->last.slot = m->is_arbiter ? m->last.base : peer->status.applied;
}

void gossip_view(const struct host *h, struct positions *out)
{
    *out = (struct positions){.cluster_id = h->config.cluster_id};
    EACH_SEAT (h, i) {
        const struct member *member = &h->membership.members[i];
        struct member_position *m = &out->at[i];
        memcpy(m->name, member->name, sizeof m->name);
        m->is_arbiter = member->is_arbiter;
        m->is_light = member->is_light;
        m->is_voter = member->role == MEMBER_VOTER;
        m->last.node_id = member->node;
        if (h->positions.at[i].last.node_id == member->node)
            m->last = h->positions.at[i].last;
        if (h->peers[i].told_ns && !position_is_known(&m->last))
            take_status(m, &h->peers[i]);
    }
    if (!h->driver)
        return;
    struct peer_position own = own_position(h, positions_base(out));
    (void)positions_merge(out, own.node_id, &own);
    out->lowest_mark = roster_arbiters(h) ? driver_view(h->driver)->standby.lowest_mark : 0;
}

/* Without a leader, the administrator may be about to end this daemon and run `paxfs recover`. */
static enum gossip_write after_change(const struct host *h, bool is_urgent)
{
    if (!gossip_is_stored(h))
        return GOSSIP_NEVER;
    bool is_outdated = roster_outdated(h) >> h->self & 1;
    return is_urgent || is_outdated || driver_view(h->driver)->leader == 0 ? GOSSIP_NOW
                                                                           : GOSSIP_SOON;
}

static bool has_outdated_voter(const struct positions *p)
{
    return p->lowest_mark < positions_base(p);
}

enum gossip_write gossip_refresh(struct host *h)
{
    struct positions now, *before = &h->positions;
    if (!h->driver)
        return GOSSIP_NEVER;
    gossip_view(h, &now);
    bool has_changed = now.lowest_mark != before->lowest_mark;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        has_changed |= now.at[i].last.node_id != before->at[i].last.node_id ||
                       now.at[i].is_voter != before->at[i].is_voter;
    /* After a crash, an older file would hide that a voter has become outdated. */
    bool is_urgent = now.lowest_mark < before->lowest_mark ||
                     (has_outdated_voter(&now) && !has_outdated_voter(before));
    *before = now;
    return has_changed || is_urgent ? after_change(h, is_urgent) : GOSSIP_NEVER;
}

void gossip_fill(const struct host *h, struct peer_progress *out)
{
    struct positions now;
    gossip_view(h, &now);
    out->position_count = 0;
    EACH_SEAT (h, i)
        if (now.at[i].last.node_id != 0 && position_is_known(&now.at[i].last))
            out->positions[out->position_count++] = now.at[i].last;
}

enum gossip_write gossip_on_progress(struct host *h, uint32_t seat, const struct peer_progress *in)
{
    bool has_changed = false;
    for (uint32_t i = 0; i < in->position_count; i++)
        if (in->positions[i].node_id != h->config.node_id)
            has_changed |=
                positions_merge(&h->positions, roster_node_at(h, seat), &in->positions[i]);
    return has_changed ? after_change(h, false) : GOSSIP_NEVER;
}
