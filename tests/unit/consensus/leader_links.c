#include <criterion/criterion.h>

#include "consensus/links/leader_links.h"

#define LATE_NS (300 * NS_PER_MS)

/* Takes the samples of 4 s, which replace all earlier ones. */
static void sample(struct leader_links *l, uint64_t waited_ns, bool is_supplying)
{
    struct transit transit = {.is_supplying = is_supplying};
    for (int i = 0; i < 40; i++)
        leader_links_sample(l, waited_ns, 0, &transit, l->delay.next_ns);
}

Test(leader_links, waits_while_supplying_start_no_comparison)
{
    struct leader_links l = {0};
    sample(&l, LATE_NS, true);
    cr_expect_eq(reply_delay_ns(&l.delay), 0);
    sample(&l, LATE_NS, false);
    cr_expect_gt(reply_delay_ns(&l.delay), 0);
}

Test(leader_links, results_count_while_supplying_but_not_after_a_recovery)
{
    struct leader_links l = {0};
    sample(&l, LATE_NS, false);
    leader_links_on_comparison(&l, 1, true);
    sample(&l, LATE_NS, true);
    cr_expect_eq(leader_links_faster(&l), 1 << 1);
    sample(&l, 0, true);
    cr_expect_eq(leader_links_faster(&l), 0);
}
