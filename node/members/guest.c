#include "node/members/guest.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "node/host/roster.h"
#include "node/members/members.h"

#define NEWS_NS (5 * NS_PER_S)

static bool is_leaderless(const struct host *h)
{
    return h->guest.leaderless_ns && clock_now_ns() - h->guest.leaderless_ns >= NEWS_NS;
}

const char *guest_meet(struct host *h, const struct peer_hello *hello)
{
    if (!h->driver || h->guest.member.node_id || !is_leaderless(h) ||
        hello->version <= h->membership.version)
        return NULL;
    h->guest.member = (struct transport_member){.node_id = hello->node_id};
    memcpy(h->guest.member.name, hello->name, sizeof hello->name);
    h->guest.seat = MEMBERS_MAX; /* until guest_tick() finds one */
    h->guest.is_new = true;
    h->guest.met_ns = clock_now_ns();
    return "this host's member list is outdated and is being updated; retry";
}

/* A guest's seat: that of its name, whose old node is gone, or a free one; MEMBERS_MAX: none. */
static uint32_t find_seat(const struct transport_member members[MEMBERS_MAX], const char *name)
{
    uint32_t free_seat = MEMBERS_MAX;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        if (strcmp(members[i].name, name) == 0)
            return i;
        if (!members[i].name[0] && free_seat == MEMBERS_MAX)
            free_seat = i;
    }
    return free_seat;
}

static void add_guest(struct host *h, struct transport_member members[MEMBERS_MAX])
{
    h->guest.seat = MEMBERS_MAX;
    if (!h->guest.member.node_id)
        return;
    h->guest.seat = find_seat(members, h->guest.member.name);
    if (h->guest.seat == MEMBERS_MAX)
        return;
    struct transport_member *seat = &members[h->guest.seat];
    seat->former_id = seat->node_id;
    seat->node_id = h->guest.member.node_id; /* keep the address: one end has to dial */
    memcpy(seat->name, h->guest.member.name, sizeof seat->name);
}

static void tell_transport(struct host *h)
{
    struct transport_member members[MEMBERS_MAX];
    members_for_transport(h, &h->membership, members);
    add_guest(h, members);
    transport_set_members(h->transport, members);
}

static void seat_guest(struct host *h)
{
    h->guest.is_new = false;
    tell_transport(h);
    log_event(LOG_WARN,
              "event=members_changed_while_away news_from=%s what=\"no member known to this host "
              "is the leader; requesting a state transfer from the current members\"",
              h->guest.member.name);
}

void guest_tick(void *host)
{
    struct host *h = host;
    if (!h->driver || h->has_left || h->stop_phase != STOP_NOT)
        return;
    if (driver_view(h->driver)->leader != 0)
        h->guest.leaderless_ns = 0;
    else if (h->guest.leaderless_ns == 0)
        h->guest.leaderless_ns = clock_now_ns();
    if (h->guest.is_new)
        seat_guest(h);
    if (!h->guest.member.node_id)
        return;
    struct transport_peer_view peer = {0};
    if (h->guest.seat < MEMBERS_MAX)
        transport_view(h->transport, h->guest.seat, &peer);
    if (peer.connected)
        h->guest.met_ns = clock_now_ns();
    if (clock_now_ns() - h->guest.met_ns < NEWS_NS)
        return;
    roster_forget_guest(h); /* it died: the next member that comes may be the guest */
    tell_transport(h);
}

bool guest_snapshot_is_needed(const struct host *h)
{
    return h->guest.member.node_id && is_leaderless(h);
}
