#include <criterion/criterion.h>

#include "consensus/acceptor.h"
#include "tests/support/core_fixture.h"

static struct pvalue_table held;
static struct acceptor acceptor;
static struct outbox *out;

static void promise(struct ballot promised)
{
    pvalue_table_clear(&held);
    held.base = 0;
    acceptor_init(&acceptor, &held, promised, 0);
    acceptor.ahead_max = SLOTS_HELD_MAX;
}

static void setup(void)
{
    out = fixture_outbox(3);
    promise((struct ballot){1, 1});
}

TestSuite(acceptor, .init = setup);

static struct message p1a(struct ballot ballot, uint64_t first)
{
    return (struct message){.kind = MESSAGE_P1A, .p1a = {ballot, first}};
}

Test(acceptor, accepts_a_p2a_only_in_a_ballot_not_below_its_promise) /* A2 */
{
    static const struct {
        const char *name;
        struct ballot promised, offered;
        bool accepted;
    } cases[] = {
        {"older", {2, 1}, {1, 9}, false},
        {"lower leader", {2, 2}, {2, 1}, false},
        {"same", {2, 1}, {2, 1}, true},
        {"newer", {2, 1}, {3, 1}, true},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        promise(cases[i].promised);
        out = fixture_outbox(3);
        struct pvalue p = fixture_pvalue(cases[i].offered, 1, 1);
        struct message m = fixture_p2a(cases[i].offered, &p, 1);
        acceptor_on_p2a(&acceptor, 1, &m, 0, out);
        cr_expect_eq(pvalue_table_get(&held, 1) != NULL, cases[i].accepted, "%s", cases[i].name);
        cr_expect_eq(fixture_effects(EFFECT_PERSIST), cases[i].accepted, "%s", cases[i].name);
        cr_expect_geq(ballot_cmp(acceptor.promised, cases[i].promised), 0, "%s", cases[i].name);
    }
}

Test(acceptor, sends_a_repeated_p2b_only_after_the_newest_persist)
{
    struct pvalue p = fixture_pvalue((struct ballot){1, 1}, 1, 1);
    struct message m = fixture_p2a(p.ballot, &p, 1);
    acceptor_on_p2a(&acceptor, 1, &m, 0, out);
    acceptor_flush(&acceptor, 1, out);
    fixture_clear();
    acceptor_on_p2a(&acceptor, 1, &m, 0, out); /* the disk has not answered yet */
    acceptor_flush(&acceptor, 1, out);
    cr_assert_not_null(fixture_send(MESSAGE_P2B, 0));
    cr_expect_eq(fixture_effects(EFFECT_PERSIST), 0);
    cr_expect_eq(fixture_send(MESSAGE_P2B, 0)->after, 1);
}

Test(acceptor, does_not_vote_again_on_what_is_known_decided)
{
    struct pvalue p = fixture_pvalue((struct ballot){1, 1}, 5, 1);
    struct message m = fixture_p2a(p.ballot, &p, 1);
    acceptor_on_p2a(&acceptor, 1, &m, 5, out); /* slot 5 was fetched */
    acceptor_flush(&acceptor, 1, out);
    cr_expect_eq(fixture_effects(EFFECT_PERSIST), 0, "it would replace the decision in the log");
    cr_expect_null(fixture_send(MESSAGE_P2B, 0));
}

/* Offered at ballot (1, 1): whether @slot is accepted, with a command of @size bytes. */
static bool accepts(uint64_t slot, uint32_t size)
{
    static struct command commands[16];
    commands[slot] = (struct command){.size = size, .node = 1};
    atomic_init(&commands[slot].refs, 1);
    struct pvalue p = {{1, 1}, slot, slot, &commands[slot]};
    struct message m = fixture_p2a(p.ballot, &p, 1);
    acceptor_on_p2a(&acceptor, 1, &m, held.base, out);
    return pvalue_table_get(&held, slot) != NULL;
}

Test(acceptor, votes_far_ahead_only_on_what_follows_a_vote)
{
    held.bytes_max = 100;
    acceptor.ahead_max = 2;
    cr_expect(accepts(2, 1));
    cr_expect_not(accepts(4, 1), "all that is written before 3 is applied would be kept");
    cr_expect(accepts(3, 1));
    cr_expect(accepts(4, 1));
    cr_expect_not(accepts(5, 100));
    cr_expect_not(accepts(6, 1), "5 found no room");
    cr_expect(accepts(1, 100), "the next to be decided always fits");
    pvalue_table_advance(&held, 5); /* others decided them */
    cr_expect(accepts(6, 1));
}

/* After a restart there may be more than fits. */
Test(acceptor, takes_a_higher_ballot_for_what_it_holds_without_room_for_more)
{
    held.bytes_max = 140;
    cr_expect(accepts(1, 50));
    cr_expect(accepts(2, 50));
    held.bytes_max = 10;
    struct pvalue again = *pvalue_table_get(&held, 2);
    struct message m = fixture_p2a((struct ballot){2, 2}, &again, 1);
    acceptor_on_p2a(&acceptor, 2, &m, 0, out);
    cr_expect_eq(pvalue_table_get(&held, 2)->ballot.round, 2);
}

Test(acceptor, promises_durably_before_it_answers)
{
    struct message m = p1a((struct ballot){2, 2}, 1);
    acceptor_on_p1a(&acceptor, 1, &m, 0, 0, out);
    cr_assert_not_null(fixture_send(MESSAGE_P1B, 0));
    cr_expect_eq(fixture_send(MESSAGE_P1B, 0)->after, 1);
    cr_expect_eq(acceptor.promised.round, 2);
}

Test(acceptor, reports_in_pages_what_is_not_known_decided)
{
    for (uint64_t slot = 1; slot <= 100; slot++) {
        struct pvalue p = fixture_pvalue((struct ballot){1, 1}, slot, 1);
        pvalue_table_put(&held, &p);
    }
    struct message m = p1a((struct ballot){2, 2}, 1);
    acceptor_on_p1a(&acceptor, 1, &m, 10, 0, out);
    const struct message *page = &fixture_send(MESSAGE_P1B, 0)->message;
    cr_expect_eq(page->p1b.count, ENTRIES_MAX);
    cr_expect_eq(page->p1b.collected, 10);
    cr_expect_eq(page->p1b.pvalues[0].slot, 11);
    cr_expect_eq(page->p1b.slot_next, 11 + ENTRIES_MAX);
    m = p1a((struct ballot){2, 2}, page->p1b.slot_next);
    fixture_clear();
    acceptor_on_p1a(&acceptor, 1, &m, 10, 0, out);
    page = &fixture_send(MESSAGE_P1B, 0)->message;
    cr_expect_eq(page->p1b.slot_next, 0);
    cr_expect_eq(page->p1b.pvalues[page->p1b.count - 1].slot, 100);
}

Test(acceptor, reports_nothing_that_the_candidate_has_voted_for_itself)
{
    promise((struct ballot){3, 1});
    for (uint64_t slot = 1; slot <= 4; slot++) {
        struct pvalue p = fixture_pvalue((struct ballot){slot == 2 ? 3 : 2, 1}, slot, 1);
        pvalue_table_put(&held, &p);
    }
    struct message m = p1a((struct ballot){4, 2}, 1);
    m.p1a.run_count = 1;
    m.p1a.runs = &(struct vote_run){.ballot = {2, 1}, .first = 1, .last = 3};
    acceptor_on_p1a(&acceptor, 1, &m, 0, 0, out);
    const struct message *page = &fixture_send(MESSAGE_P1B, 0)->message;
    cr_assert_eq(page->p1b.count, 2);
    cr_expect_eq(page->p1b.pvalues[0].slot, 2, "this vote is of a higher ballot");
    cr_expect_eq(page->p1b.pvalues[1].slot, 4);
}

Test(acceptor, under_a_lease_promises_nobody_else_until_it_ends)
{
    cr_assert(acceptor_on_heartbeat(&acceptor, (struct ballot){1, 1}, 0, 1000, out));
    cr_expect_not(acceptor_would_promise(&acceptor, (struct ballot){2, 2}, 1000 + LEASE_NS));
    cr_expect_not(acceptor_would_promise(&acceptor, (struct ballot){2, 1}, 1000 + LEASE_NS),
                  "same leader");
    cr_expect_not(acceptor_on_heartbeat(&acceptor, (struct ballot){2, 2}, 0, 2000, out));
    cr_expect(acceptor_would_promise(&acceptor, (struct ballot){2, 2}, 1000 + LEASE_GIVEN_NS));
}

Test(acceptor, gives_no_lease_below_its_promise)
{
    promise((struct ballot){3, 2});
    cr_expect_not(acceptor_on_heartbeat(&acceptor, (struct ballot){3, 1}, 0, 1, out));
}

Test(acceptor, a_released_lease_lets_the_successor_in_and_what_is_higher)
{
    struct ballot old = {1, 1}, successor = {2, 2};
    cr_assert(acceptor_on_heartbeat(&acceptor, old, 0, 1000, out));
    struct message m = {.kind = MESSAGE_RELEASE,
                        .release = {.ballot = old, .successor = successor}};
    lease_release(&acceptor.lease, &m, 1500);
    cr_expect(acceptor_would_promise(&acceptor, successor, 2000));
    cr_expect(acceptor_would_promise(&acceptor, (struct ballot){3, 3}, 2000));
    cr_expect_not(acceptor_would_promise(&acceptor, (struct ballot){2, 1}, 2000));
    cr_expect_not(acceptor_on_heartbeat(&acceptor, old, 0, 2000, out), "a late heartbeat");
    cr_expect(acceptor_promise(&acceptor, successor, 2000, out));
    cr_expect(acceptor_on_heartbeat(&acceptor, successor, 0, 2001, out));
}

Test(acceptor, keeps_silent_after_a_restart)
{
    acceptor.silent_until_ns = 5000;
    cr_expect_not(acceptor_would_promise(&acceptor, (struct ballot){2, 2}, 4999));
    cr_expect(acceptor_would_promise(&acceptor, (struct ballot){2, 2}, 5000));
}

Test(acceptor, an_early_promise_tells_of_the_read_leases_that_are_out)
{
    struct holder holders[] = {{7, 3, 100 * NS_PER_MS}, {8, 4, 1 * NS_PER_MS}};
    struct message m = {.kind = MESSAGE_RELEASE,
                        .release = {{1, 1}, {2, 2}, ARRAY_COUNT(holders), holders}};
    cr_assert(acceptor_on_heartbeat(&acceptor, (struct ballot){1, 1}, 0, 1000, out));
    lease_release(&acceptor.lease, &m, 2000);
    m = p1a((struct ballot){2, 2}, 1);
    acceptor_on_p1a(&acceptor, 1, &m, 0, 50 * NS_PER_MS, out);
    cr_assert_not_null(fixture_send(MESSAGE_P1B, 0));
    const struct message *answer = &fixture_send(MESSAGE_P1B, 0)->message;
    cr_assert_eq(answer->p1b.holder_count, 1, "the other has ended");
    cr_expect_eq(answer->p1b.holders[0].node, 7);
    cr_expect_eq(answer->p1b.holders[0].life, 3);
    cr_expect_gt(answer->p1b.holders[0].left_ns, 51 * NS_PER_MS);
    cr_expect_lt(answer->p1b.holders[0].left_ns, 52 * NS_PER_MS);

    acceptor_on_p1a(&acceptor, 1, &m, 0, 60 * NS_PER_MS, out); /* lost: asked again */
    cr_expect_eq(fixture_send(MESSAGE_P1B, 1)->message.p1b.holder_count, 1);
    acceptor_on_p1a(&acceptor, 1, &m, 0, 1000 + LEASE_GIVEN_NS, out);
    cr_expect_eq(fixture_send(MESSAGE_P1B, 2)->message.p1b.holder_count, 0);
}
