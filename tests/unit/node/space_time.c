/* Clocks that are hours apart, made one by the messages between their hosts. */
#include "node/report/trace/space_time.h"

#include <criterion/criterion.h>

#include "base/limits.h"

#define HOUR (3600 * NS_PER_S)

/* True times of one slot, of which each host has its own idea. */
static const uint64_t offsets[3] = {0, 5 * HOUR, 2 * HOUR};
static const struct ballot ballot = {4, 10};
static struct account accounts[MEMBERS_MAX];
static struct space_time s;

static uint64_t at(uint32_t host, uint64_t true_ns)
{
    return 10 * HOUR + true_ns + offsets[host];
}

/* Host 0 leads, host 2 is the author; the question came a second later. */
static void setup(void)
{
    static const uint64_t times[3][TRACE_POINTS] = {
        {0, 0, 100, 110, 300, 340, 400, 0},
        {0, 0, 0, 180, 500, 420, 600, 0},
        {1, 20, 0, 170, 260, 400, 450, 460},
    };
    static const uint64_t votes[3] = {300, 580, 330};
    for (uint32_t i = 0; i < 3; i++) {
        struct account *a = &accounts[i];
        *a = (struct account){.is_there = true, .node = 10 + i};
        a->sent_ns = at(0, NS_PER_S);
        a->received_ns = at(0, NS_PER_S + 200000);
        a->trace = (struct peer_trace){
            .is_known = true, .ballot = ballot, .author = 12, .now_ns = at(i, NS_PER_S + 90000)};
        for (uint32_t p = 0; p < TRACE_POINTS; p++)
            a->trace.at_ns[p] = times[i][p] ? at(i, times[i][p]) : 0;
        accounts[0].trace.votes[i].node = 10 + i;
        accounts[0].trace.votes[i].at_ns = at(0, votes[i]);
    }
    accounts[0].trace.vote_count = 3;
}

TestSuite(space_time, .init = setup);

static void solve(void)
{
    space_time_of(accounts, 0, at(0, NS_PER_S + 200000), &s);
}

static int64_t when(uint32_t host, enum trace_point point)
{
    int64_t ns = INT64_MIN;
    cr_expect(space_time_at(&s, accounts, host, point, &ns), "%u %d", host, point);
    return ns;
}

Test(space_time, no_message_arrives_before_it_was_sent)
{
    solve();
    cr_expect_eq(s.proposer, 0);
    cr_expect_eq(s.passage_count, 1 + 2 + 2 + 2, "submit, p2a, p2b, decided");
    for (uint32_t i = 0; i < s.passage_count; i++)
        cr_expect_leq(s.passages[i].sent_ns, s.passages[i].received_ns, "%s", s.passages[i].what);
    cr_expect(s.has_times);
    cr_expect_eq(s.begin_ns, when(2, TRACE_ASKED));
}

Test(space_time, a_clock_is_as_exact_as_the_messages_were_fast)
{
    solve();
    for (uint32_t i = 1; i < 3; i++) {
        int64_t error = s.clocks[i].ahead_ns - (int64_t)offsets[i];
        cr_expect_leq((uint64_t)(error < 0 ? -error : error), s.clocks[i].exact_ns);
        cr_expect_leq(s.clocks[i].exact_ns, 200);
    }
}

Test(space_time, the_question_alone_tells_too)
{
    accounts[0].trace.ballot = (struct ballot){5, 10}; /* nothing of the slot goes together */
    accounts[0].trace.author = 99;
    solve();
    cr_expect_eq(s.passage_count, 0);
    for (uint32_t i = 1; i < 3; i++) {
        int64_t error = s.clocks[i].ahead_ns - (int64_t)offsets[i];
        cr_expect(s.clocks[i].is_known && s.clocks[i].exact_ns < 3 * NS_PER_MS);
        cr_expect_leq((uint64_t)(error < 0 ? -error : error), s.clocks[i].exact_ns);
    }
}

Test(space_time, where_the_question_contradicts_the_votes_these_are_believed)
{
    accounts[1].trace.now_ns += HOUR; /* it was suspended, and its clock set, since */
    solve();
    cr_expect(s.clocks[1].is_known);
    cr_expect_leq(when(0, TRACE_PROPOSED), when(1, TRACE_RECEIVED));
    cr_expect_leq(when(1, TRACE_RECEIVED), when(1, TRACE_ACCEPTED));
}

Test(space_time, clocks_that_contradict_themselves_are_not_used)
{
    accounts[1].trace.at_ns[TRACE_ACCEPTED] += HOUR;
    accounts[1].trace.now_ns += HOUR;
    int64_t ns;
    solve();
    cr_expect_not(space_time_at(&s, accounts, 1, TRACE_APPLIED, &ns));
    cr_expect(space_time_at(&s, accounts, 0, TRACE_APPLIED, &ns));
}

Test(space_time, who_is_not_there_has_no_times)
{
    int64_t ns;
    accounts[0].is_there = false;
    space_time_of(accounts, 2, at(2, NS_PER_S), &s);
    cr_expect_eq(s.proposer, MEMBERS_MAX);
    cr_expect_not(space_time_at(&s, accounts, 0, TRACE_PROPOSED, &ns));
    cr_expect_eq(when(2, TRACE_ASKED), (int64_t)at(2, 1));
}
