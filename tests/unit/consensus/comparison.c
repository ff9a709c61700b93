/* The result of one comparison. Member 0 leads, and member 1 is the only peer. */
#include <criterion/criterion.h>

#include "consensus/links/comparison.h"

#define BEAT_NS  (100 * NS_PER_MS)
#define DELAY_NS (300 * NS_PER_MS)
#define PAGE     (64 * KIB)

enum { PEER = 1, PEERS = 1 << PEER };

struct voter {
    struct comparison c;
    struct comparison_view view;
    uint64_t page_ns; /* how long the peer takes for a page */
};

static struct voter voter(uint64_t page_ns)
{
    return (struct voter){.view = {.peers = PEERS, .receivers = 2, .now_ns = NS_PER_S},
                          .page_ns = page_ns};
}

/* Handles one heartbeat, and the peer's replies until the next. */
static void beat(struct voter *v, uint64_t delay_ns)
{
    uint64_t now_ns = v->view.now_ns, first, last;
    v->view.delay_ns = delay_ns;
    if (comparison_on_heartbeat(&v->c, &v->view) & PEERS)
        comparison_on_pong(&v->c, PEER, 1000, now_ns);
    v->view.now_ns += BEAT_NS;
    while (now_ns < v->view.now_ns && comparison_next_fetch(&v->c, PEER, now_ns, &first, &last)) {
        now_ns += v->page_ns;
        comparison_on_page(&v->c, PEER, PAGE, 1, now_ns);
    }
}

static void beat_for(struct voter *v, uint64_t ns, uint64_t delay_ns)
{
    for (uint64_t end_ns = v->view.now_ns + ns; v->view.now_ns < end_ns;)
        beat(v, delay_ns);
}

/* The leader delivers nothing until the last heartbeat, and then @burst bytes. */
static struct voter compared(uint64_t page_ns, uint64_t burst)
{
    struct voter v = voter(page_ns);
    beat_for(&v, COMPARISON_NS, DELAY_NS);
    comparison_on_leader_bytes(&v.c, burst);
    beat(&v, DELAY_NS);
    cr_assert_eq(v.c.end_ns, 0, "the comparison has not ended");
    return v;
}

Test(comparison, finds_a_fast_peer_although_the_leaders_bytes_arrive_last)
{
    cr_expect_eq(compared(NS_PER_MS, MIB).c.faster, PEERS);
}

/* At 50 ms for each page, the peer supplies 3.75 MiB in a whole comparison. */
Test(comparison, needs_four_times_the_leaders_rate)
{
    cr_expect_eq(compared(50 * NS_PER_MS, 900 * KIB).c.faster, PEERS);
    cr_expect_eq(compared(50 * NS_PER_MS, MIB).c.faster, 0);
}

Test(comparison, rejects_a_peer_whose_low_rate_ends_it_early)
{
    struct voter v = voter(50 * NS_PER_MS);
    uint64_t end_ns = v.view.now_ns + COMPARISON_NS;
    do {
        comparison_on_leader_bytes(&v.c, 60 * KIB);
        beat(&v, DELAY_NS);
    } while (v.c.end_ns != 0);
    cr_expect_lt(v.view.now_ns, end_ns);
    cr_expect_eq(v.c.faster, 0);
}

/* The peer supplies @pages immediately. The reply to the next fetch has no slots, or never arrives.
 */
static uint32_t result_of_burst(uint64_t pages, bool is_answered, uint64_t leader_bytes)
{
    struct voter v = voter(0);
    uint64_t now_ns = v.view.now_ns, first, last;
    v.view.delay_ns = DELAY_NS;
    comparison_on_heartbeat(&v.c, &v.view);
    comparison_on_pong(&v.c, PEER, 1000, now_ns);
    comparison_on_leader_bytes(&v.c, leader_bytes);
    for (uint64_t i = 0; i <= pages; i++) {
        cr_assert(comparison_next_fetch(&v.c, PEER, now_ns, &first, &last));
        if (i < pages || is_answered)
            comparison_on_page(&v.c, PEER, i < pages ? PAGE : 0, 1, now_ns);
    }
    v.view.now_ns += COMPARISON_NS;
    comparison_on_heartbeat(&v.c, &v.view);
    return v.c.faster;
}

Test(comparison, needs_more_than_the_burst_of_a_rate_limiter)
{
    cr_expect_eq(result_of_burst(7, true, 0), 0);
    cr_expect_eq(result_of_burst(8, true, 0), PEERS);
}

Test(comparison, counts_the_time_of_an_unanswered_fetch)
{
    cr_expect_eq(result_of_burst(16, true, MIB), PEERS);
    cr_expect_eq(result_of_burst(16, false, MIB), 0);
}

/* The replica's own fetches have the same replies. */
Test(comparison, ignores_pages_that_it_has_not_timed)
{
    struct voter v = voter(50 * NS_PER_MS);
    beat_for(&v, COMPARISON_NS, DELAY_NS);
    comparison_on_page(&v.c, PEER, 2 * MIB, 1, v.view.now_ns);
    comparison_on_leader_bytes(&v.c, MIB);
    beat(&v, DELAY_NS);
    cr_expect_eq(v.c.faster, 0);
}

Test(comparison, keeps_its_result_while_the_next_one_runs)
{
    struct voter v = compared(NS_PER_MS, 0);
    while (v.c.end_ns == 0)
        beat(&v, DELAY_NS);
    beat(&v, 0);
    cr_expect_eq(v.c.faster, PEERS);
}

Test(comparison, keeps_its_result_between_intermittent_delays)
{
    struct voter v = compared(NS_PER_MS, 0);
    beat_for(&v, 4 * NS_PER_S, 0);
    cr_expect_eq(v.c.faster, PEERS);
    beat_for(&v, 2 * NS_PER_S, 0);
    cr_expect_eq(v.c.faster, 0, "the result has outlasted the delays by 6 s");
}

Test(comparison, forgets_its_result_when_the_voter_cannot_lead)
{
    struct voter v = compared(NS_PER_MS, 0);
    cr_assert_eq(v.c.faster, PEERS);
    v.view.peers = 0;
    beat(&v, 0);
    cr_expect_eq(v.c.faster, 0);
}
