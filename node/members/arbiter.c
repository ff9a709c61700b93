#include "node/members/arbiter.h"

#include <string.h>

#include "fs/store/maintenance/placeholder.h"
#include "node/host/roster.h"
#include "node/members/levels.h"
#include "node/members/members.h"

int arbiter_open_placeholder(struct host *h, const struct wal_recovered *log,
                             const struct membership *known)
{
    uint64_t slot = log->decided_through > log->collected ? log->decided_through : log->collected;
    return store_open_placeholder(h->state_dir, false, "", slot, known, &h->store);
}

/* The segment that is being written does not count, because it can never be freed. */
static uint32_t log_percent(const struct host *h)
{
    struct wal_thread_view log;
    wal_thread_view(h->wal_thread, &log);
    const struct paxos_view *v = driver_view(h->driver);
    uint64_t of_bytes = (log.wal.segments - 1) * log.wal.segment_size * 100 / h->room.shares.log;
    uint64_t of_slots = (v->decided - v->collect_through) * 100 / LOG_SLOTS_MAX;
    uint64_t percent = of_bytes > of_slots ? of_bytes : of_slots;
    return percent < 100 ? (uint32_t)percent : 100;
}

void arbiter_tick_core(void *host)
{
    struct host *h = host;
    struct event tick = {.kind = EVENT_TICK, .log_percent = log_percent(h)};
    driver_step(h->driver, &tick);
}

void arbiter_on_members(void *host, uint32_t seat, const struct peer_message *m)
{
    struct host *h = host;
    struct membership next;
    if (!roster_is_guest(h, seat) && h->membership.members[seat].is_light)
        return;
    if (!h->driver || h->has_left || h->stop_phase != STOP_NOT ||
        membership_decode(m->members.bytes, m->members.size, &next) < 0)
        return;
    /* After a restart, the record comes from state/known.h, which omits the invitations. */
    if (next.version == h->membership.version)
        memcpy(h->membership.invitations, next.invitations, sizeof next.invitations);
    /* A removed arbiter receives no records. It stops when the members refuse its connections. */
    if (next.version > h->membership.version &&
        membership_seat(&next, h->config.node_id) < MEMBERS_MAX && levels_note(h, next.level) == 0)
        members_change_to(h, &next);
}

void arbiter_send_members(void *host)
{
    const struct host *h = host;
    uint8_t bytes[MEMBERSHIP_ENCODED_MAX];
    uint32_t arbiters = roster_arbiters(h);
    if (!arbiters || h->config.is_light)
        return;
    struct peer_message m = {
        .kind = PEER_MEMBERS,
        .members = {.size = (uint32_t)membership_encode(&h->membership, bytes), .bytes = bytes}};
    transport_send(h->transport, arbiters, &m);
}
