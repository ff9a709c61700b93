/* tests/unit/node/distant_leader.c: the advice for a host that is too far from the leader. */
#include <criterion/criterion.h>
#include <string.h>

#include "node/report/health/distant_leader.h"

#define NOW_NS (100 * NS_PER_S)

enum { N1 = 11, N2, N3, N4 }; /* node IDs */

static struct host h;
static struct health health;

static void setup(void)
{
    for (uint32_t i = 0; i < 4; i++) {
        struct member *m = &h.membership.members[i];
        memcpy(m->name, (char[]){'n', (char)('1' + i), '\0'}, 3);
        m->node = N1 + i;
        m->role = MEMBER_VOTER;
    }
    h.self = 3;
}

TestSuite(distant_leader, .init = setup);

static void refuse(uint32_t index, uint64_t round, uint64_t leader)
{
    h.peers[index].refused_ns = NOW_NS;
    h.peers[index].refused_for = (struct ballot){round, leader};
}

static bool advises_transfer(const struct distant_leader *d, enum impact impact, const char *code)
{
    health = (struct health){0};
    const struct reason *r = health_add_reason(&health, impact, code, "wait");
    distant_leader_advise(d, &h, &health);
    cr_expect_eq(health.impact, impact);
    cr_expect_str_eq(r->code, code);
    return strstr(r->what_to_do, "on n1, run paxfs leader transfer") == r->what_to_do;
}

Test(distant_leader, the_highest_recent_refusal_of_a_voter_names_the_leader)
{
    cr_expect_eq(distant_leader_of_others(&h, NOW_NS), 0);
    refuse(1, 7, N1);
    refuse(2, 6, N3);
    cr_expect_eq(distant_leader_of_others(&h, NOW_NS), N1);
    cr_expect_eq(distant_leader_of_others(&h, NOW_NS + PEER_IDLE_NS), 0);
    h.membership.members[1].role = MEMBER_LEARNER;
    cr_expect_eq(distant_leader_of_others(&h, NOW_NS), N3);
}

Test(distant_leader, the_same_leader_must_stay_distant_for_longer_than_an_election)
{
    struct distant_leader d = {0};
    distant_leader_count(&d, N2, NS_PER_S);
    distant_leader_count(&d, N2, DISTANT_LEADER_NS);
    distant_leader_count(&d, N1, NS_PER_S);
    distant_leader_count(&d, N1, DISTANT_LEADER_NS - 1);
    cr_expect_not(advises_transfer(&d, IMPACT_HOST, "no_leader"));
    distant_leader_count(&d, N1, 1);
    cr_expect(advises_transfer(&d, IMPACT_HOST, "no_leader"));
    distant_leader_count(&d, 0, NS_PER_S);
    cr_expect_not(advises_transfer(&d, IMPACT_HOST, "no_leader"));
}

Test(distant_leader, other_problems_keep_their_advice)
{
    const struct distant_leader d = {N1, DISTANT_LEADER_NS};
    cr_expect(advises_transfer(&d, IMPACT_MOUNT, "calls_wait"));
    cr_expect(advises_transfer(&d, IMPACT_HOST, "catching_up"));
    cr_expect_not(advises_transfer(&d, IMPACT_DEGRADED, "catching_up"));
    cr_expect_not(advises_transfer(&d, IMPACT_HOST, "no_majority"));
    cr_expect_not(advises_transfer(&d, IMPACT_HOST, "disk_short"));
}
