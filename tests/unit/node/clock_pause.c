/* No stale reads after a pause of a virtual machine that its clock did not count. */
#include "node/engine/clock_pause.h"

#include <criterion/criterion.h>

#include "consensus/paxos.h"

#define TICK_NS (10 * NS_PER_MS)

/* A host with a clock and a 3 GHz cycle counter. */
struct host {
    struct clock_pause s;
    struct clock_pause_moment now;
    uint64_t detected_ns; /* the total of the detected pauses */
};

static void pass(struct host *h, uint64_t clock_ns, uint64_t counter_ns)
{
    h->now.clock_ns += clock_ns;
    h->now.ticks += 3 * counter_ns;
}

static void run(struct host *h, uint64_t ns)
{
    for (uint64_t done_ns = 0; done_ns < ns; done_ns += TICK_NS) {
        pass(h, TICK_NS, TICK_NS);
        h->detected_ns += clock_pause_note(&h->s, h->now);
    }
}

static struct host running(void)
{
    struct host h = {.now = {100 * NS_PER_S, UINT64_C(1) << 50}};
    run(&h, 3 * NS_PER_S);
    cr_assert_not(clock_pause_doubts(&h.s, h.now));
    return h;
}

Test(clock_pause, a_pause_that_the_clock_missed_invalidates_earlier_leases)
{
    struct host h = running();
    pass(&h, 1000, 2 * NS_PER_S);
    cr_expect(clock_pause_doubts(&h.s, h.now), "any thread detects it before the loop runs");
    uint64_t stopped_ns = h.now.clock_ns;
    run(&h, TICK_NS);
    cr_expect_eq((h.detected_ns + NS_PER_MS) / NS_PER_S, 2);
    while (h.now.clock_ns < stopped_ns + LEASE_NS) {
        cr_expect(clock_pause_doubts(&h.s, h.now));
        run(&h, TICK_NS);
    }
    run(&h, TICK_NS);
    cr_expect_not(clock_pause_doubts(&h.s, h.now), "all earlier leases have expired");
    uint64_t detected_ns = h.detected_ns;
    run(&h, NS_PER_S);
    cr_expect_eq(h.detected_ns, detected_ns);
    pass(&h, 0, 20 * NS_PER_MS);
    cr_expect(clock_pause_doubts(&h.s, h.now), "a second pause is detected");
}

Test(clock_pause, a_delay_that_the_clock_counts_is_not_a_pause)
{
    struct host h = running();
    pass(&h, 10 * NS_PER_S, 10 * NS_PER_S); /* the process was stopped, or the host is slow */
    cr_expect_not(clock_pause_doubts(&h.s, h.now));
    run(&h, NS_PER_S);
    pass(&h, 10 * NS_PER_S, 9999 * NS_PER_MS); /* ntpd adjusts the clock's rate */
    cr_expect_not(clock_pause_doubts(&h.s, h.now));
    run(&h, NS_PER_S);
    cr_expect_eq(h.detected_ns, 0);
}

/* The rate may change in a migration, which must not block reads forever. */
Test(clock_pause, a_new_counter_rate_is_learned)
{
    struct host h = running();
    for (int i = 0; i < 1000; i++) {
        pass(&h, TICK_NS, 2 * TICK_NS);
        clock_pause_note(&h.s, h.now);
    }
    cr_expect_not(clock_pause_doubts(&h.s, h.now));
    pass(&h, 0, 40 * NS_PER_MS);
    cr_expect(clock_pause_doubts(&h.s, h.now), "pauses are detected at the new rate");
}

Test(clock_pause, a_counter_that_goes_backward_is_no_longer_used)
{
    struct host h = running();
    h.now.ticks -= 3 * NS_PER_S;
    run(&h, TICK_NS);
    pass(&h, 0, 10 * NS_PER_S);
    cr_expect_not(clock_pause_doubts(&h.s, h.now));
    run(&h, 10 * NS_PER_S);
    cr_expect_eq(h.detected_ns, 0);
    cr_expect_not(clock_pause_doubts(&h.s, h.now));
}

Test(clock_pause, a_host_without_a_counter_detects_no_pause)
{
    struct host h = {.now = {.clock_ns = 100 * NS_PER_S}};
    for (int i = 0; i < 500; i++) {
        pass(&h, TICK_NS, 0);
        cr_expect_eq(clock_pause_note(&h.s, h.now), 0);
        cr_expect_not(clock_pause_doubts(&h.s, h.now));
    }
}
