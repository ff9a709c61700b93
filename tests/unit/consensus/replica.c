#include <criterion/criterion.h>

#include "consensus/paxos.h"
#include "consensus/reader.h"
#include "consensus/replica.h"
#include "tests/support/core_fixture.h"

static struct pvalue_table held;
static struct replica replica;
static struct outbox *out;

static void setup(void)
{
    out = fixture_outbox(3);
    pvalue_table_clear(&held);
    held.base = 0;
    replica_init(&replica, &held, 0);
}

TestSuite(replica, .init = setup);
TestSuite(reader, .init = setup);

static void hold(struct ballot ballot, uint64_t slot, uint64_t sequence)
{
    struct pvalue p = fixture_pvalue(ballot, slot, sequence);
    pvalue_table_put(&held, &p);
}

Test(replica, decides_as_held_only_what_it_holds_at_the_announced_ballot)
{
    struct ballot announced = {2, 1};
    struct ballot others[] = {{1, 1}, {3, 1}}; /* either vote may have lost */
    for (uint32_t i = 0; i < ARRAY_COUNT(others); i++) {
        setup();
        hold(announced, 1, 1);
        hold(others[i], 2, 2);
        hold(announced, 3, 3);
        replica_on_decided(&replica, 1, announced, 3, out);
        cr_expect_eq(replica.decided, 1);
        replica_on_proposal(&replica, 3, 0); /* nothing of it is on its way any more */
        replica_fetch(&replica, 1, 0, out);
        cr_assert_not_null(fixture_send(MESSAGE_FETCH, 0));
        cr_expect_eq(fixture_send(MESSAGE_FETCH, 0)->message.fetch.first, 2);
        struct pvalue fetched = fixture_pvalue((struct ballot){0}, 2, 9);
        struct message m = {.kind = MESSAGE_DECISIONS, .decisions = {0, 1, &fetched}};
        replica_on_decisions(&replica, 1, &m, out);
        cr_expect_eq(replica.decided, 3, "and the held one after it");
        cr_expect_eq(fixture_effects(EFFECT_DECIDE), 3);
        cr_expect_eq(fixture_effects(EFFECT_PERSIST), 1);
        cr_expect_eq(fixture_effect(EFFECT_DECIDE, 1)->decide.command, fetched.command);
    }
}

Test(replica, is_not_stuck_while_the_driver_withholds_the_slots)
{
    struct ballot ballot = {2, 1};
    uint64_t now_ns = 0;
    hold(ballot, 1, 1);
    replica_on_decided(&replica, 1, ballot, 1, out);
    for (; now_ns < 3 * STUCK_NS; now_ns += 10 * NS_PER_MS)
        replica_on_tick(&replica, UINT64_MAX, true, now_ns);
    for (; now_ns < 3 * STUCK_NS + STUCK_NS / 2; now_ns += 10 * NS_PER_MS)
        replica_on_tick(&replica, UINT64_MAX, false, now_ns);
    cr_expect_not(replica_is_stuck(&replica));
    for (; now_ns <= 4 * STUCK_NS; now_ns += 10 * NS_PER_MS)
        replica_on_tick(&replica, UINT64_MAX, false, now_ns);
    cr_expect(replica_is_stuck(&replica));
}

Test(replica, serves_a_fetched_slot_only_once_it_is_in_the_log)
{
    hold((struct ballot){1, 1}, 1, 1); /* lost: what the disk has of slot 1 */
    struct pvalue fetched = fixture_pvalue((struct ballot){0}, 1, 9);
    struct message m = {.kind = MESSAGE_DECISIONS, .decisions = {0, 1, &fetched}};
    replica_on_decisions(&replica, 1, &m, out);
    struct message fetch = {.kind = MESSAGE_FETCH, .fetch = {1, 1}};
    replica_on_fetch(&replica, 2, &fetch, out);
    const struct effect *e = fixture_effect(EFFECT_FETCH, 0);
    cr_assert_not_null(e);
    cr_expect_eq(e->fetch.after, 1);
}

Test(replica, asks_the_leader_first_then_the_others)
{
    replica_on_others_decided(&replica, 1, 5);
    replica_on_proposal(&replica, 5, 0);
    replica_fetch(&replica, 2, 0, out);
    replica_fetch(&replica, 2, 1, out); /* too early */
    cr_assert_null(fixture_send(MESSAGE_FETCH, 1));
    cr_expect_eq(fixture_send(MESSAGE_FETCH, 0)->to, 1 << 2);
    replica_fetch(&replica, 2, RETRY_NS, out);
    cr_assert_not_null(fixture_send(MESSAGE_FETCH, 1));
    cr_expect_eq(fixture_send(MESSAGE_FETCH, 1)->to, 1 << 1);
}

Test(replica, waits_for_proposals_that_came_before_what_it_had_asked_for)
{
    replica_on_proposal(&replica, 4, 1000);
    replica.decided = 4;
    struct pvalue late = fixture_pvalue((struct ballot){0}, 4, 4);
    struct message in_vain = {.kind = MESSAGE_DECISIONS, .decisions = {0, 1, &late}};
    replica_on_decisions(&replica, 2, &in_vain, out);
    replica_on_decided(&replica, 2, (struct ballot){1, 1}, 6,
                       out); /* its word overtook its proposals */
    replica_fetch(&replica, 2, 2000, out);
    cr_expect_null(fixture_send(MESSAGE_FETCH, 0));
    replica_fetch(&replica, 2, NS_PER_S, out);
    cr_expect_not_null(fixture_send(MESSAGE_FETCH, 0), "or it was lost");
}

Test(replica, serves_only_what_it_knows_decided)
{
    hold((struct ballot){1, 1}, 1, 1);
    hold((struct ballot){1, 1}, 2, 2);
    replica_on_decided(&replica, 1, (struct ballot){1, 1}, 1, out);
    struct message fetch = {.kind = MESSAGE_FETCH, .fetch = {1, 2}};
    replica_on_fetch(&replica, 2, &fetch, out);
    cr_assert_not_null(fixture_effect(EFFECT_FETCH, 0));
    cr_expect_eq(fixture_effect(EFFECT_FETCH, 0)->fetch.last, 1);
    fetch.fetch.first = 2;
    replica_on_fetch(&replica, 2, &fetch, out);
    cr_expect_eq(fixture_effects(EFFECT_FETCH), 1);
}

Test(replica, hints_before_the_log_holds_more_than_a_restart_can)
{
    replica.decided = 10;
    replica_hint_for(&replica, SLOTS_HELD_MAX, out);
    cr_expect_eq(fixture_effects(EFFECT_PERSIST), 0);
    replica_hint_for(&replica, SLOTS_HELD_MAX + 1, out);
    cr_assert_eq(fixture_effects(EFFECT_PERSIST), 1);
    cr_expect_eq(fixture_effect(EFFECT_PERSIST, 0)->persist.slot, 10);
}

Test(replica, keeps_a_request_until_its_own_decision)
{
    struct requests *q = &replica.requests;
    requests_submit(q, fixture_command(1));
    requests_submit(q, fixture_command(2));
    requests_sent(q, 5);
    requests_decided(q, fixture_command(3));
    cr_expect_eq(q->count, 2);
    requests_resend_all(q);
    cr_expect_eq(requests_peek(q), fixture_command(1), "the older one first again");
    requests_decided(q, fixture_command(1));
    cr_expect_eq(q->count, 1);
}

Test(replica, sends_a_request_again_once_a_later_one_is_decided)
{
    struct requests *q = &replica.requests;
    for (uint64_t i = 1; i <= 3; i++) {
        requests_submit(q, fixture_command(i));
        requests_sent(q, i);
    }
    requests_resend_lost(q, false, 10);
    cr_expect_null(requests_peek(q), "they may be on their way");
    requests_decided(q, fixture_command(2));
    requests_resend_lost(q, false, 11);
    cr_expect_eq(requests_peek(q), fixture_command(1));
    requests_sent(q, 11);
    cr_expect_null(requests_peek(q), "the third is none of those");
}

Test(replica, sends_only_the_oldest_requests_again_where_nothing_is_decided)
{
    struct requests *q = &replica.requests;
    static struct command large[3];
    for (uint64_t i = 0; i < ARRAY_COUNT(large); i++) {
        large[i] =
            (struct command){.refs = 1, .size = 64 * KIB, .node = 1, .epoch = 1, .sequence = i + 1};
        requests_submit(q, &large[i]);
        requests_sent(q, i + 1);
    }
    requests_resend_lost(q, false, 2 * NS_PER_S);
    cr_expect_eq(requests_peek(q), &large[0]);
    requests_sent(q, 2 * NS_PER_S);
    cr_expect_null(requests_peek(q), "they may stand in line on a narrow link");
}

Test(replica, repeats_no_large_request_for_a_small_one_whose_reply_may_be_queued)
{
    struct requests *q = &replica.requests;
    static struct command large = {.refs = 1, .size = MIB, .node = 1, .epoch = 1, .sequence = 2};
    requests_submit(q, fixture_command(1));
    requests_submit(q, &large);
    requests_sent(q, 1);
    requests_sent(q, 2);
    requests_resend_lost(q, true, 2 * NS_PER_S);
    cr_expect_eq(requests_peek(q), fixture_command(1));
    requests_sent(q, 2 * NS_PER_S);
    cr_expect_null(requests_peek(q));
    requests_decided(q, fixture_command(1));
    requests_resend_lost(q, true, 2 * NS_PER_S + 1);
    cr_expect_null(requests_peek(q), "the decision can belong to the first copy");
}

Test(reader, an_answer_covers_only_reads_that_began_before_it_was_asked_for)
{
    struct reader r;
    reader_init(&r, 1000);
    reader_on_read(&r, 1);
    reader_flush(&r, 1, 0, out);
    reader_on_read(&r, 2);
    reader_flush(&r, 1, 1, out);
    cr_assert_null(fixture_send(MESSAGE_READ, 1), "one question at a time");
    struct message ack = {
        .kind = MESSAGE_READ_ACK,
        .read_ack = {.id = fixture_send(MESSAGE_READ, 0)->message.read.id, .slot = 7, .ok = true}};
    reader_on_ack(&r, &ack, 2, out);
    cr_expect_eq(fixture_effect(EFFECT_READ_READY, 0)->read_ready.read, 1);
    reader_on_ack(&r, &ack, 2, out);
    cr_expect_eq(fixture_effects(EFFECT_READ_READY), 1, "a repeated answer");
    reader_flush(&r, 1, 3, out);
    cr_expect_not_null(fixture_send(MESSAGE_READ, 1));
}

Test(reader, an_answer_to_a_former_life_matches_nothing)
{
    struct reader r;
    reader_init(&r, UINT64_MAX);
    reader_on_read(&r, 1);
    reader_flush(&r, 1, 0, out);
    struct message ack = {.kind = MESSAGE_READ_ACK, .read_ack = {.id = 1, .slot = 7, .ok = true}};
    reader_on_ack(&r, &ack, 2, out);
    cr_expect_eq(fixture_effects(EFFECT_READ_READY), 0);
}

static const struct effect *asked_for_snapshot(uint32_t leader, uint64_t now_ns)
{
    out = fixture_outbox(3);
    replica_fetch(&replica, leader, now_ns, out);
    cr_expect_null(fixture_send(MESSAGE_FETCH, 0), "it fetches nothing meanwhile");
    return fixture_effect(EFFECT_SNAPSHOT, 0);
}

static void told_that_its_log_begins(uint32_t from, uint64_t slot)
{
    struct message m = {.kind = MESSAGE_DECISIONS, .decisions = {.slot_first = slot}};
    replica_on_decisions(&replica, from, &m, fixture_outbox(3));
}

/* Whom it asks now, a mask; 0: nobody. */
static uint32_t asked_for_slots(uint32_t leader, uint64_t now_ns)
{
    replica_fetch(&replica, leader, now_ns, fixture_outbox(3));
    const struct send *fetch = fixture_send(MESSAGE_FETCH, 0);
    return fetch ? fetch->to : 0;
}

Test(replica, asks_the_others_at_once_where_one_log_begins_later)
{
    replica_on_others_decided(&replica, 1, 100);
    replica_on_proposal(&replica, 100, 0);
    cr_expect_eq(asked_for_slots(2, 1000), 1 << 2);
    told_that_its_log_begins(2, 50);
    cr_expect_eq(asked_for_slots(2, 2000), 1 << 1);
    cr_expect_not(replica_needs_snapshot(&replica));
    cr_expect_eq(asked_for_slots(2, 2000 + RETRY_NS), 1 << 1, "it may be slow");
    for (uint64_t now_ns = 2 * RETRY_NS; now_ns < 5 * NS_PER_S; now_ns += RETRY_NS)
        asked_for_slots(2, now_ns);
    cr_assert_not_null(asked_for_snapshot(2, 10 * NS_PER_S), "or not be there");
}

Test(replica, needs_a_snapshot_where_all_logs_begin_later)
{
    replica_on_others_decided(&replica, 1, 100);
    replica_on_proposal(&replica, 100, 0);
    told_that_its_log_begins(2, 1);
    told_that_its_log_begins(1, 50);
    cr_expect_eq(asked_for_slots(1, 0), 1 << 2);
    told_that_its_log_begins(2, 50);
    const struct effect *e = asked_for_snapshot(1, 1000);
    cr_assert_not_null(e);
    cr_expect(replica_needs_snapshot(&replica));
    cr_expect_eq(e->snapshot.from, 2);
    cr_expect_null(asked_for_snapshot(1, 2000), "said once in a while");
    e = asked_for_snapshot(1, 10 * NS_PER_S);
    cr_assert_not_null(e);
    cr_expect_eq(e->snapshot.from, 1, "another one in turn");
}

Test(replica, a_blank_one_decides_nothing_before_it_is_installed)
{
    replica.is_blank = true;
    cr_expect_null(asked_for_snapshot(MEMBERS_MAX, 1000), "of whom?");
    cr_assert_not_null(asked_for_snapshot(2, 1000));
    cr_expect_eq(fixture_effect(EFFECT_SNAPSHOT, 0)->snapshot.from, 2);
    out = fixture_outbox(3);
    hold((struct ballot){1, 1}, 1, 1);
    replica_on_decided(&replica, 2, (struct ballot){1, 1}, 1, out);
    replica_advance(&replica, out);
    struct pvalue p = fixture_pvalue((struct ballot){0}, 1, 9);
    struct message m = {.kind = MESSAGE_DECISIONS, .decisions = {0, 1, &p}};
    replica_on_decisions(&replica, 2, &m, out);
    cr_expect_eq(replica.decided, 0);
    replica_on_installed(&replica, 1, 5, out);
    cr_expect_eq(replica.decided, 1);
    cr_expect_eq(replica.applied, 1);
    cr_expect_not(replica_needs_snapshot(&replica));
    cr_expect_eq(fixture_effects(EFFECT_DECIDE), 0);
}

Test(replica, gives_others_no_slot_that_it_has_only_as_a_snapshot)
{
    hold((struct ballot){1, 1}, 3, 1); /* a vote that lost */
    replica_on_installed(&replica, 10, 5, out);
    struct message fetch = {.kind = MESSAGE_FETCH, .fetch = {3, 12}};
    replica_on_fetch(&replica, 2, &fetch, out);
    cr_expect_null(fixture_effect(EFFECT_FETCH, 0));
    cr_assert_not_null(fixture_send(MESSAGE_DECISIONS, 0));
    cr_expect_eq(fixture_send(MESSAGE_DECISIONS, 0)->message.decisions.slot_first, 11);
}
