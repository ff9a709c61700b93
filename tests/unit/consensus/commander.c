#include <criterion/criterion.h>

#include "consensus/links/commander.h"
#include "consensus/paxos.h"

enum { ONE = 1 << 1, TWO = 1 << 2 };

static struct commanders commanders;

/* Proposes slots 1 to @last to members 1 and 2, each in a separate message. */
static struct commanders *proposed(uint64_t last)
{
    struct commanders *c = &commanders;
    commanders_reset(c);
    for (uint64_t slot = 1; slot <= last; slot++) {
        commanders_begin(c, slot, MIB);
        commanders_sent(c, slot, slot + 1, ONE | TWO, slot);
    }
    return c;
}

static void vote(struct commanders *c, uint32_t from, uint64_t first, uint64_t last,
                 uint64_t now_ns)
{
    for (uint64_t slot = first; slot <= last; slot++)
        commanders_on_vote(c, slot, from, now_ns);
    commanders_on_p2b(c, from, first, last, now_ns);
}

Test(commander, resends_immediately_after_a_vote_for_a_later_slot)
{
    struct commanders *c = proposed(3);
    vote(c, 1, 2, 2, 10 * NS_PER_MS);
    cr_expect_eq(commanders_overdue(c, 1, ONE, 30 * NS_PER_MS), ONE,
                 "the vote for slot 2 has arrived");
    cr_expect_eq(commanders_overdue(c, 3, ONE, 30 * NS_PER_MS), 0,
                 "slot 3 may still be in transit");
}

Test(commander, waits_longer_for_a_slow_member)
{
    struct commanders *c = proposed(3);
    cr_expect_eq(commanders_overdue(c, 1, ONE, RETRY_NS + 1), ONE,
                 "the member's latency is unknown");
    vote(c, 1, 1, 1, 2 * NS_PER_S);
    cr_expect_eq(commanders_overdue(c, 2, ONE, 5 * NS_PER_S), 0, "a slow link, or a slow disk");
    cr_expect_eq(commanders_overdue(c, 2, ONE, 7 * NS_PER_S), ONE);
}

/* The vote is for the first copy. The second copy is still queued behind the proposals sent in
 * between. */
Test(commander, does_not_attribute_a_vote_for_the_first_copy_to_the_second)
{
    struct commanders *c = proposed(3);
    commanders_sent(c, 1, 3, ONE, NS_PER_S);
    vote(c, 1, 1, 1, NS_PER_S + 10 * NS_PER_MS);
    cr_expect_eq(commanders_overdue(c, 3, ONE, NS_PER_S + 40 * NS_PER_MS), 0);
}

Test(commander, resends_the_next_slot_once_a_whole_resend_is_accepted)
{
    struct commanders *c = proposed(3);
    commanders_sent(c, 1, 3, ONE, NS_PER_S);
    vote(c, 1, 1, 2, NS_PER_S + 10 * NS_PER_MS);
    cr_expect_eq(commanders_overdue(c, 3, ONE, NS_PER_S + 40 * NS_PER_MS), ONE,
                 "all first copies were lost");
}

Test(commander, a_dead_member_does_not_delay_resends_to_others)
{
    struct commanders *c = proposed(1);
    uint64_t now_ns = 0;
    for (int i = 0; i < 20; i++)
        commanders_sent(c, 1, 2, TWO, now_ns += NS_PER_S);
    cr_expect_eq(commanders_overdue(c, 1, ONE, now_ns + 1), ONE);
}

Test(commander, latency_includes_outstanding_votes)
{
    struct commanders *c = proposed(2);
    vote(c, 1, 1, 1, 11);
    cr_expect_eq(commanders_latency_ns(c, 1, 1, 2, 100), 10);
    cr_expect_eq(commanders_latency_ns(c, 1, 1, 3, 102), 100, "the vote for slot 2 is outstanding");
}
