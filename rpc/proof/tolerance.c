#include "rpc/proof/tolerance.h"

#include "consensus/configuration.h"

static uint32_t reached_by(const struct topology *t, uint32_t member, uint32_t lost)
{
    uint32_t reached = t->links[member] | UINT32_C(1) << member;
    uint32_t relays = t->links[member] & t->relays & ~lost;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (relays >> i & 1)
            reached |= t->links[i];
    return reached & ~lost;
}

uint32_t tolerance_served(const struct topology *t, uint32_t lost)
{
    uint32_t leaders = (t->voters | t->voters_before) & t->candidates & t->able & ~lost;
    uint32_t served = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        if (!(leaders >> i & 1))
            continue;
        uint32_t reached = reached_by(t, i, lost), votes = reached & t->able;
        if (configuration_is_majority(votes & t->voters, t->voters) &&
            configuration_is_majority(votes & t->voters_before, t->voters_before))
            served |= reached;
    }
    return served;
}

uint32_t tolerance_may_fail(const struct topology *t)
{
    uint32_t all = t->voters | t->voters_before;
    int fatal = __builtin_popcount(all); /* the smallest number of failures that ends the quorum */
    for (uint32_t lost = all; lost != 0; lost = (lost - 1) & all)
        if (__builtin_popcount(lost) < fatal && tolerance_served(t, lost) == 0)
            fatal = __builtin_popcount(lost);
    return fatal > 0 ? (uint32_t)fatal - 1 : 0;
}

bool tolerance_needs_other_leader(const struct topology *t, uint32_t member, uint32_t leader)
{
    bool is_near = member == leader || t->links[member] >> leader & 1 ||
                   (t->links[member] & t->links[leader]) != 0;
    return !is_near && tolerance_served(t, 0) >> member & 1;
}
