#include "node/host/quorum.h"

#include <string.h>

#include "node/host/roster.h"
#include "rpc/proof/tolerance.h"

static uint32_t stuck_members(const struct host *h, const struct proofs *p)
{
    uint32_t stuck = 0;
    EACH_SEAT (h, i) {
        enum disk_proof disk = p->disks[i];
        bool is_suspended = i == h->self ? h->room.is_short : h->peers[i].status.disk_short;
        if (is_suspended || disk == DISK_HUNG || disk == DISK_FAILED || disk == DISK_READ_ONLY ||
            disk == DISK_FULL)
            stuck |= UINT32_C(1) << i;
    }
    return stuck;
}

uint32_t quorum_stuck(const struct host *h)
{
    struct proofs p;
    transport_proofs(h->transport, &p);
    return stuck_members(h, &p);
}

bool quorum_is_reachable(const struct host *h)
{
    struct proofs p;
    transport_proofs(h->transport, &p);
    struct topology t = {.voters = roster_voters(h),
                         .voters_before = roster_voters(h),
                         .able = ~stuck_members(h, &p),
                         .candidates = roster_data(h),
                         .relays = roster_everyone(h)};
    memcpy(t.links, p.connected, sizeof t.links);
    return tolerance_served(&t, 0) >> h->self & 1;
}

static struct topology proved_topology(const struct host *h)
{
    struct proofs p;
    transport_proofs(h->transport, &p);
    uint32_t before = roster_voters_before(h);
    struct topology t = {.voters = roster_voters(h),
                         .voters_before = before ? before : roster_voters(h),
                         .candidates = roster_data(h) & p.with_store & ~roster_outdated(h)};
    /* A member whose store has stalled stops voting once its unapplied slots fill its memory. */
    EACH_SEAT (h, i)
        if (p.disks[i] == DISK_PROVED && h->peers[i].stalled_ns < STALL_REPORT_NS)
            t.able |= UINT32_C(1) << i;
    t.able &= ~stuck_members(h, &p);
    t.relays = t.able; /* a daemon whose disk has failed stops at its next write */
    memcpy(t.links, p.proved, sizeof t.links);
    return t;
}

uint32_t quorum_may_fail(const struct host *h)
{
    struct topology t = proved_topology(h);
    return tolerance_may_fail(&t);
}

bool quorum_can_spare_self(const struct host *h)
{
    struct topology t = proved_topology(h);
    return tolerance_served(&t, UINT32_C(1) << h->self) != 0;
}

bool quorum_can_stop_self(const struct host *h)
{
    struct topology t = proved_topology(h);
    t.able &= roster_ready(h, roster_everyone(h)) & ~roster_outdated(h);
    EACH_SEAT (h, i) {
        const struct peer *p = &h->peers[i];
        t.able &= ~((uint32_t)(p->stalled_ns > UP_NS) << i);
        t.candidates &= ~((uint32_t)(p->diverged || p->status.is_damaged) << i);
    }
    return h->driver && tolerance_served(&t, UINT32_C(1) << h->self) != 0;
}

bool quorum_would_form(const struct host *h, uint32_t voters)
{
    struct topology t = proved_topology(h);
    uint32_t leaving = t.voters & ~voters;
    t.voters = t.voters_before = voters;
    t.able &= roster_ready(h, voters);
    return tolerance_served(&t, leaving) != 0;
}

bool quorum_needs_other_leader(const struct host *h, uint32_t leader)
{
    struct topology t = proved_topology(h);
    return !(quorum_stuck(h) >> h->self & 1) && tolerance_needs_other_leader(&t, h->self, leader);
}

bool quorum_is_proving(const struct host *h)
{
    struct proofs p;
    transport_proofs(h->transport, &p);
    uint32_t up = roster_connected_of(h, roster_voters(h));
    EACH_SEAT (h, i)
        if (up >> i & 1 && (up & ~(p.proved[i] | p.failing[i] | UINT32_C(1) << i)))
            return true;
    return false;
}
