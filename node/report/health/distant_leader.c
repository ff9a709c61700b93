#include "node/report/health/distant_leader.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "node/host/quorum.h"
#include "node/host/roster.h"

uint64_t distant_leader_of_others(const struct host *h, uint64_t now_ns)
{
    struct ballot highest = {0};
    EACH_SEAT (h, i) {
        const struct peer *p = &h->peers[i];
        bool is_recent = p->refused_ns != 0 && now_ns - p->refused_ns < PEER_IDLE_NS;
        if (is_recent && h->membership.members[i].role == MEMBER_VOTER &&
            ballot_cmp(p->refused_for, highest) > 0)
            highest = p->refused_for;
    }
    return highest.leader;
}

/* A host can follow a leader that it cannot use, over a link that drops only large packets. */
uint64_t distant_leader_find(const struct host *h)
{
    if (!h->driver)
        return 0;
    uint64_t leader = driver_view(h->driver)->leader;
    if (leader == 0)
        leader = distant_leader_of_others(h, clock_now_ns());
    uint32_t index = leader ? membership_seat(&h->membership, leader) : MEMBERS_MAX;
    return index < MEMBERS_MAX && quorum_needs_other_leader(h, index) ? leader : 0;
}

void distant_leader_count(struct distant_leader *d, uint64_t node, uint64_t elapsed_ns)
{
    d->for_ns = node != 0 && node == d->node ? d->for_ns + elapsed_ns : 0;
    d->node = node;
}

static bool is_symptom(const struct reason *r)
{
    return r->impact >= IMPACT_MOUNT &&
           (strcmp(r->code, "no_leader") == 0 || strcmp(r->code, "calls_wait") == 0 ||
            strcmp(r->code, "catching_up") == 0);
}

/* Only a host with a direct connection can forward the command to the leader. The leader chooses
 * its successor. Among five voters, that one can be distant too only after a fifth fault. */
void distant_leader_advise(const struct distant_leader *d, const struct host *h,
                           struct health *health)
{
    const char *name = d->for_ns >= DISTANT_LEADER_NS ? roster_name(h, d->node) : NULL;
    for (uint32_t i = 0; name && i < health->reason_count; i++) {
        struct reason *r = &health->reasons[i];
        if (is_symptom(r))
            (void)snprintf(r->what_to_do, sizeof r->what_to_do,
                           "on %s, run paxfs leader transfer. That host is the leader, and this "
                           "one has no working path to it, directly or through one other host. If "
                           "the next leader is out of reach too, repair the network",
                           name);
    }
}
