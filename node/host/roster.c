#include "node/host/roster.h"

#include <stdio.h>

#include "base/clock.h"

/* ---- members and their indexes ---- */

uint32_t roster_everyone(const struct host *h)
{
    uint32_t mask = 0;
    EACH_SEAT (h, i)
        mask |= UINT32_C(1) << i;
    return mask;
}

uint32_t roster_data(const struct host *h)
{
    uint32_t mask = 0;
    EACH_DATA_SEAT (h, i)
        mask |= UINT32_C(1) << i;
    return mask;
}

uint32_t roster_applying(const struct host *h)
{
    uint32_t mask = 0;
    EACH_APPLYING_SEAT (h, i)
        mask |= UINT32_C(1) << i;
    return mask;
}

uint32_t roster_arbiters(const struct host *h)
{
    uint32_t mask = 0;
    EACH_SEAT (h, i)
        mask |= (uint32_t)h->membership.members[i].is_arbiter << i;
    return mask;
}

/* Without a leader, each data voter can still compare itself with the arbiter's base. The base
 * never passes both voters, so that result replaces the last heartbeat's. */
uint32_t roster_outdated(const struct host *h)
{
    uint32_t arbiter = roster_arbiters(h) & roster_voters(h);
    if (!h->driver || !arbiter)
        return 0;
    const struct paxos_view *v = driver_view(h->driver);
    const struct peer *peer = &h->peers[__builtin_ctz(arbiter)];
    uint64_t base = peer->told_ns ? peer->status.checkpointed : positions_base(&h->positions);
    uint32_t voters = roster_voters(h) & ~arbiter, behind = 0;
    EACH_SEAT (h, i) {
        const struct peer_position *p = &h->positions.at[i].last;
        bool is_recent = h->peers[i].told_ns && clock_now_ns() - h->peers[i].told_ns < UP_NS;
        behind |= (uint32_t)(i == h->self ? v->decided < base : is_recent && p->slot < p->base)
                  << i;
    }
    return (behind & voters ? behind : v->standby.outdated) & voters;
}

uint32_t roster_voters(const struct host *h)
{
    uint32_t mask = 0;
    EACH_SEAT (h, i)
        mask |= (uint32_t)(h->membership.members[i].role == MEMBER_VOTER) << i;
    return mask;
}

uint32_t roster_voters_before(const struct host *h)
{
    uint32_t mask = 0;
    EACH_SEAT (h, i)
        mask |= (uint32_t)h->membership.members[i].was_voter << i;
    return mask;
}

const char *roster_name(const struct host *h, uint64_t node_id)
{
    uint32_t seat = membership_seat(&h->membership, node_id);
    return seat < MEMBERS_MAX ? h->membership.members[seat].name : NULL;
}

const char *roster_names(const struct host *h, uint32_t seats, char out[ROSTER_NAMES_SIZE])
{
    size_t size = 0;
    out[0] = '\0';
    EACH_SEAT (h, i)
        if (seats >> i & 1)
            size += (size_t)snprintf(out + size, ROSTER_NAMES_SIZE - size, "%s%s", size ? ", " : "",
                                     h->membership.members[i].name);
    return out;
}

bool roster_is_guest(const struct host *h, uint32_t seat)
{
    return h->guest.member.node_id && h->guest.seat == seat;
}

uint64_t roster_node_at(const struct host *h, uint32_t seat)
{
    return roster_is_guest(h, seat) ? h->guest.member.node_id : h->membership.members[seat].node;
}

uint32_t roster_seat_of(const struct host *h, uint64_t node_id)
{
    if (h->guest.member.node_id && h->guest.member.node_id == node_id)
        return h->guest.seat;
    return membership_seat(&h->membership, node_id);
}

void roster_forget_guest(struct host *h)
{
    h->guest.member = (struct transport_member){.node_id = 0};
    h->guest.is_new = false;
}

/* The time of the last slot does not advance on an idle cluster, so the wall clock counts too. */
uint64_t roster_open_for_s(const struct host *h, const struct invitation *v)
{
    uint64_t slots = store_time_ns(h->store), clock = clock_wall_ns();
    uint64_t now = slots > clock ? slots : clock;
    return v->used_by == 0 && v->expires_ns > now ? (v->expires_ns - now) / NS_PER_S : 0;
}

/* ---- liveness and lag ---- */

void roster_on_status(struct host *h, uint32_t seat, const struct peer_status *status)
{
    uint64_t mine = store_applied(h->store);
    h->peers[seat].status = *status;
    h->peers[seat].told_ns = clock_now_ns();
    /* Compare applied slots on both sides: under load, decided slots run far ahead of applied. */
    bool applies = member_applies_slots(&h->membership.members[seat]);
    h->peers[seat].lag_slots = applies && mine > status->applied ? mine - status->applied : 0;
}

bool roster_connected(const struct host *h, uint32_t seat, struct transport_peer_view *peer)
{
    *peer = (struct transport_peer_view){0};
    if (seat == h->self)
        return true;
    transport_view(h->transport, seat, peer);
    return peer->connected;
}

uint32_t roster_listening_at(const struct host *h, uint32_t seats, const char *address)
{
    uint32_t mask = 0;
    EACH_SEAT (h, i) {
        bool is_there = i == h->self
                            ? strcmp(h->config.listen, address) == 0 &&
                                  address_is_here(config_local(&h->config))
                            : roster_is_up(h, i) && transport_is_at(h->transport, i, address);
        mask |= (uint32_t)is_there << i;
    }
    return mask & seats;
}

uint32_t roster_connected_of(const struct host *h, uint32_t voters)
{
    uint32_t mask = 0;
    struct transport_peer_view peer;
    EACH_SEAT (h, i)
        mask |= (uint32_t)roster_connected(h, i, &peer) << i;
    return mask & voters;
}

uint64_t roster_queued_bytes(const struct host *h)
{
    uint64_t sum = 0;
    struct transport_peer_view peer;
    EACH_SEAT (h, i) {
        (void)roster_connected(h, i, &peer);
        sum += peer.queued_bytes;
    }
    return sum;
}

bool roster_may_ask(const struct host *h, uint32_t seat)
{
    struct transport_peer_view peer;
    return seat != h->self && roster_connected(h, seat, &peer);
}

static bool is_recent(uint64_t when_ns)
{
    return when_ns != 0 && clock_now_ns() - when_ns < UP_NS;
}

/* A broken connection is the first sign of a failure. A member whose messages are relayed has no
 * direct connection but is still up. */
static bool is_reached(const struct host *h, uint32_t seat)
{
    struct transport_peer_view peer;
    transport_view(h->transport, seat, &peer);
    return peer.connected || peer.relayed_by;
}

bool roster_is_up(const struct host *h, uint32_t seat)
{
    if (seat == h->self)
        return true;
    if (h->peers[seat].status.disk_short)
        return false;
    bool is_heard = is_recent(h->peers[seat].told_ns) ||
                    (h->driver && is_recent(driver_view(h->driver)->members[seat].heard_ns));
    return is_heard && is_reached(h, seat);
}

/* A new member and a member in quarantine report no applied slots. */
bool roster_has_copy(const struct host *h, uint32_t seat)
{
    return (roster_data(h) >> seat & 1) && h->peers[seat].status.applied > 0;
}

/* Returns a member's lag in slots, or UINT64_MAX if unknown. A relayed member sends no status, but
 * the leader knows its progress from heartbeat replies. */
static uint64_t lag_of(const struct host *h, uint32_t seat)
{
    const struct paxos_view *view = h->driver ? driver_view(h->driver) : NULL;
    if (seat == h->self || !member_applies_slots(&h->membership.members[seat]))
        return 0;
    if (is_recent(h->peers[seat].told_ns))
        return h->peers[seat].lag_slots;
    if (!view || view->role != ROLE_LEADER || !is_recent(view->members[seat].heard_ns))
        return UINT64_MAX;
    uint64_t decided = view->members[seat].decided;
    return view->decided > decided ? view->decided - decided : 0;
}

/* A voter that lags by less than a window votes on new proposals; a learner must prove that it
 * keeps up. */
uint32_t roster_ready(const struct host *h, uint32_t voters)
{
    uint32_t mask = 0;
    EACH_SEAT (h, i) {
        bool is_voter = h->membership.members[i].role == MEMBER_VOTER;
        uint64_t lag_max = is_voter ? WINDOW : CAUGHT_UP_SLOTS;
        bool is_ready = roster_is_up(h, i) && lag_of(h, i) <= lag_max;
        mask |= (uint32_t)is_ready << i;
    }
    return mask & voters;
}

uint64_t roster_missing_slots(const struct host *h)
{
    uint64_t own = store_applied(h->store), most = own;
    EACH_SEAT (h, seat)
        if (seat != h->self && h->peers[seat].status.applied > most)
            most = h->peers[seat].status.applied;
    return h->config.is_arbiter ? 0 : most - own;
}

/* The size of the lag means nothing: a host with a hung disk is behind by only its own calls. */
void roster_count_stalls(struct host *h, uint64_t elapsed_ns)
{
    uint64_t own = store_applied(h->store), most = own + roster_missing_slots(h);
    EACH_SEAT (h, seat) {
        struct peer *p = &h->peers[seat];
        uint64_t applied = seat == h->self ? own : p->status.applied;
        bool is_known = member_applies_slots(&h->membership.members[seat]) &&
                        (seat == h->self || is_recent(p->told_ns));
        bool is_stalled = is_known && applied < most && applied == p->stalled_at;
        p->stalled_ns = is_stalled ? p->stalled_ns + elapsed_ns : 0;
        p->stalled_at = applied;
    }
}
