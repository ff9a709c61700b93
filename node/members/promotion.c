#include "node/members/promotion.h"

#include "base/clock.h"
#include "base/log.h"
#include "node/host/quorum.h"
#include "node/host/roster.h"
#include "node/members/sizing.h"

#define PROMOTE_AGAIN_NS (10 * NS_PER_S) /* pause after a refusal other than "not yet" */

static void on_promoted(void *context, int error, const struct fs_outcome *outcome)
{
    struct promotion *p = context;
    const struct host *h = p->host;
    uint32_t seat = membership_seat(&h->membership, p->node);
    const char *name = seat < MEMBERS_MAX ? h->membership.members[seat].name : "-";
    p->node = 0;
    if (error)
        return;
    if (outcome->verdict == MEMBERSHIP_DONE) {
        log_event(LOG_INFO, "event=promoted member=%s from=%llu", name,
                  (unsigned long long)outcome->from);
    } else if (outcome->verdict != MEMBERSHIP_ALREADY && outcome->verdict != MEMBERSHIP_BUSY) {
        log_event(LOG_WARN, "event=not_promoted member=%s why=\"%s\"", name,
                  membership_reason(outcome->verdict));
        p->not_before_ns = clock_now_ns() + PROMOTE_AGAIN_NS;
    }
}

/* Returns true if learner @seat has caught up and the new voters would have a quorum. */
static bool may_vote(const struct host *h, uint32_t seat, uint32_t replaced)
{
    uint32_t bit = UINT32_C(1) << seat;
    uint32_t voters = roster_voters(h) | bit;
    if (replaced < MEMBERS_MAX)
        voters &= ~(UINT32_C(1) << replaced);
    /* A learner that has applied nothing has yet to install a snapshot, however short the log. */
    bool has_state = roster_has_copy(h, seat);
    uint32_t ready = roster_ready(h, voters);
    if (h->membership.members[seat].is_arbiter) /* or the files could be left with one copy */
        return ready == voters;
    /* If the present voters already lack their proofs, a new voter may be the rescue. */
    return has_state && ready & bit && configuration_is_majority(ready, voters) &&
           (quorum_would_form(h, voters) || !quorum_would_form(h, roster_voters(h)));
}

static bool promote(struct promotion *p, uint32_t seat)
{
    struct host *h = p->host;
    const struct member *m = &h->membership.members[seat];
    uint32_t replaced = membership_seat(&h->membership, m->replaces);
    if (m->role != MEMBER_LEARNER || !m->wants_vote || !may_vote(h, seat, replaced))
        return false;
    if (!membership_admits_voter(&h->membership, m->is_arbiter, m->replaces))
        return false;
    char why[SIZING_TEXT_SIZE]; /* reported by paxfs status */
    if (!m->is_arbiter && (sizing_capacity_of(h, seat) == 0 || sizing_would_shrink(h, seat, why)))
        return false;
    /* A rejoining host claims that its old node is gone. The leader verifies this: it receives
     * messages from all active members, and never replaces an active member. */
    if (membership_has_returned(&h->membership, seat) && roster_is_up(h, replaced))
        return false;
    if (replaced < MEMBERS_MAX && !recalls_end_host(p->recalls, m->replaces, &p->last_generation))
        return true;
    p->last_generation = 0;
    struct fs_command c = {.op = FS_PROMOTE, .node = m->node};
    if (replaced < MEMBERS_MAX)
        c = (struct fs_command){.op = FS_REPLACE, .node = m->replaces, .learner = m->node};
    p->node = m->node;
    host_submit(h, &c, on_promoted, p);
    return true;
}

/* Promotes one learner at a time, after the previous change has taken effect. */
void promotion_tick(void *promotion)
{
    struct promotion *p = promotion;
    const struct host *h = p->host;
    if (p->node || clock_now_ns() < p->not_before_ns || !host_is_serving(h) || h->has_left ||
        h->stop_phase != STOP_NOT || store_applied(h->store) < h->membership.from)
        return;
    EACH_SEAT (h, i)
        if (promote(p, i))
            return;
}
