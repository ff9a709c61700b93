#include "rpc/proof/tolerance.h"

#include <criterion/criterion.h>

enum { A = 1, B = 2, C = 4, D = 8, E = 16 };

static struct topology mesh(uint32_t voters, uint32_t learners)
{
    uint32_t all = voters | learners;
    struct topology t = {voters, voters, all, all, all, {0}};
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        t.links[i] = all >> i & 1 ? all : 0;
    return t;
}

static void cut(struct topology *t, uint32_t side, uint32_t other)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        t->links[i] &= ~((side >> i & 1 ? other : 0) | (other >> i & 1 ? side : 0));
}

Test(tolerance, a_minority_may_fail_less_the_voters_that_cannot_sync)
{
    for (uint32_t count = 1; count <= 9; count++) {
        struct topology t = mesh((UINT32_C(1) << count) - 1, 0);
        cr_expect_eq(tolerance_may_fail(&t), (count - 1) / 2);
        t.able ^= A;
        cr_expect_eq(tolerance_may_fail(&t), count < 3 ? 0 : (count - 3) / 2);
        cr_expect_eq(tolerance_served(&t, 0) != 0, count >= 3);
    }
}

Test(tolerance, a_cut_makes_the_third_voter_essential_unless_a_learner_relays)
{
    struct topology t = mesh(A | B | C, D);
    cut(&t, B, C);
    cr_expect_eq(tolerance_may_fail(&t), 1);
    t.relays ^= D;
    cr_expect_eq(tolerance_may_fail(&t), 0);
    cr_expect_eq(tolerance_served(&t, A), 0);
    cr_expect_eq(tolerance_served(&t, B), A | C | D);
}

Test(tolerance, a_message_is_relayed_only_once)
{
    struct topology t = mesh(A | B, C | D); /* A - C - D - B */
    cut(&t, A, B | D);
    cut(&t, C, B);
    cr_expect_eq(tolerance_served(&t, 0), 0);
}

Test(tolerance, a_minority_is_served_through_a_single_link)
{
    struct topology t = mesh(A | B | C | D | E, 0);
    cut(&t, E, B | C | D);
    cr_expect_eq(tolerance_served(&t, 0), t.voters);
    cr_expect_eq(tolerance_served(&t, A), B | C | D);
    cr_expect_eq(tolerance_may_fail(&t), 1);
}

static struct topology chain(void) /* A - B - C - D, and E is down */
{
    struct topology t = mesh(A | B | C | D | E, 0);
    cut(&t, E, t.voters);
    cut(&t, A, C | D);
    cut(&t, B, D);
    return t;
}

Test(tolerance, only_a_member_two_relays_from_the_leader_needs_another_one)
{
    struct topology t = chain();
    for (uint32_t member = 0; member < 4; member++)
        for (uint32_t leader = 0; leader < 4; leader++)
            cr_expect_eq(tolerance_needs_other_leader(&t, member, leader),
                         member + 3 == leader || leader + 3 == member);
    t.relays ^= B; /* a member with a failed disk forwards messages while it runs */
    cr_expect_not(tolerance_needs_other_leader(&t, 2, 0));
}

Test(tolerance, another_leader_does_not_help_without_a_quorum_or_a_candidate_within_reach)
{
    struct topology t = chain();
    cr_expect_not(tolerance_needs_other_leader(&t, 4, 0), "E has no link");
    t.candidates = A;
    cr_expect_not(tolerance_needs_other_leader(&t, 3, 0));
    t = chain();
    t.able ^= B | C;
    cr_expect_not(tolerance_needs_other_leader(&t, 3, 0));
}

Test(tolerance, an_arbiter_and_an_outdated_host_have_no_leader)
{
    struct topology t = mesh(A | B | C, 0);
    t.candidates = A | B;
    cr_expect_eq(tolerance_may_fail(&t), 1);
    t.candidates = A;
    cr_expect_eq(tolerance_may_fail(&t), 0);
    cr_expect_eq(tolerance_served(&t, B), A | C);
}

Test(tolerance, a_pending_change_needs_both_majorities)
{
    struct topology t = mesh(A | B | C, 0);
    t.voters_before = A | B;
    cr_expect_eq(tolerance_may_fail(&t), 0);
    cr_expect_eq(tolerance_served(&t, C), A | B);
}
