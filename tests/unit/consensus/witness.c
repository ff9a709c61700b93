/* Reports of unsynced votes and recovery after a restart (consensus/witness.h), on one node that
 * receives handwritten messages. It is node 1 with member index 0. */
#include "consensus/witness.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "consensus/lease.h"
#include "consensus/paxos.h"
#include "tests/support/core_fixture.h"

enum { SELF = 1, LEADER = 2, OTHER = 3 }; /* node IDs; the member index is one less */
enum { UNREPORTED = 63 };                 /* the sequence number of a synchronous command */
enum { SYNCED = 62 };                     /* that of a command that asks for a sync */

static const struct ballot FIRST = {1, LEADER}, SECOND = {2, LEADER}, RIVAL = {3, OTHER};

static struct paxos *node;
static struct effects out;
static uint64_t now_ns, durable, persists;

static void stop(void)
{
    effects_clear(&out);
    if (node)
        paxos_deinit(node);
    free(node);
    node = NULL;
}

TestSuite(witness, .fini = stop);

static bool is_reported(void *context, const struct command *command)
{
    (void)context;
    return command->sequence != UNREPORTED;
}

static bool asks_sync(const struct command *command)
{
    return command->sequence == SYNCED;
}

static struct configuration voters(uint32_t count)
{
    return configuration_of((uint64_t[]){1, 2, 3, 4, 5}, count);
}

static struct paxos_config config_of(struct configuration configuration)
{
    return (struct paxos_config){.configuration = configuration,
                                 .node = SELF,
                                 .life = 1,
                                 .is_reported = is_reported,
                                 .asks_sync = asks_sync,
                                 .may_have_reported = true};
}

static void boot(struct paxos_config config, struct paxos_recovered recovered, bool fresh)
{
    stop();
    now_ns = 10 * NS_PER_S;
    durable = persists = 0;
    node = paxos_init(calloc(1, paxos_size()), &config, &recovered, fresh, now_ns);
}

/* The node restarts with a promise of FIRST on its disk. */
static void restart(struct configuration configuration)
{
    boot(config_of(configuration), (struct paxos_recovered){.promised = FIRST}, false);
}

static void step(struct event event)
{
    event.now_ns = event.wall_ns = now_ns;
    event.durable = durable;
    effects_clear(&out);
    paxos_step(node, &event, &out);
    for (uint32_t i = 0; i < out.count; i++)
        persists += out.list[i].kind == EFFECT_PERSIST;
}

static void receive(uint64_t sender, struct message m)
{
    step((struct event){.kind = EVENT_MESSAGE,
                        .message = {.from = (uint32_t)sender - 1, .message = &m}});
}

static const struct send *sent(enum message_kind kind)
{
    for (uint32_t i = 0; i < out.count; i++) {
        const struct effect *e = &out.list[i];
        if (e->kind == EFFECT_SEND && e->send.message.kind == kind)
            return &e->send;
    }
    return NULL;
}

static struct command *command_of(uint64_t author, uint64_t sequence)
{
    struct command *command = fixture_command(sequence);
    command->node = author;
    return command;
}

static void propose_command(struct ballot ballot, uint64_t slot, struct command *command)
{
    struct pvalue proposal = {.ballot = ballot, .slot = slot, .command = command};
    receive(ballot.leader, fixture_p2a(ballot, &proposal, 1));
}

static void propose(struct ballot ballot, uint64_t slot, uint64_t author)
{
    propose_command(ballot, slot, command_of(author, slot % UNREPORTED));
}

static void report(uint64_t sender, struct ballot ballot, uint64_t through)
{
    receive(sender, (struct message){.kind = MESSAGE_HELD, .held = {ballot, through, false}});
}

/* Flushes. Returns `through` of the report that is sent, or 0. */
static uint64_t reported(void)
{
    step((struct event){.kind = EVENT_FLUSH});
    const struct send *s = sent(MESSAGE_HELD);
    return s ? s->message.held.through : 0;
}

static uint64_t passed(void)
{
    struct paxos_view view;
    paxos_view(node, &view);
    return view.passed;
}

static bool would_promise(void)
{
    receive(OTHER, (struct message){.kind = MESSAGE_PREVOTE, .prevote = {.ballot = RIVAL}});
    return sent(MESSAGE_PREVOTE_ACK)->message.prevote_ack.would_promise;
}

static bool sends_p1b(struct ballot ballot)
{
    receive(ballot.leader,
            (struct message){.kind = MESSAGE_P1A, .p1a = {.ballot = ballot, .slot_first = 1}});
    return sent(MESSAGE_P1B) != NULL;
}

static void end_recovery(void)
{
    now_ns += WITNESS_RECOVERY_NS;
}

/* ---- the acceptor ---- */

Test(witness, a_vote_is_reported_to_its_author_once_and_before_the_sync)
{
    restart(voters(5));
    propose(FIRST, 1, OTHER);
    cr_assert_eq(reported(), 1);
    cr_expect_eq(sent(MESSAGE_HELD)->to, 1U << (OTHER - 1));
    cr_expect_eq(sent(MESSAGE_HELD)->after, 0);
    cr_expect_eq(ballot_cmp(sent(MESSAGE_HELD)->message.held.ballot, FIRST), 0);
    cr_expect_eq(sent(MESSAGE_P2B)->after, 1, "the vote itself still waits for the disk");
    propose(FIRST, 1, OTHER);
    cr_expect_eq(reported(), 0);
}

Test(witness, synchronous_commands_and_no_ops_are_not_reported)
{
    restart(voters(3));
    propose_command(FIRST, 1, command_of(LEADER, UNREPORTED));
    propose_command(FIRST, 2, command_noop());
    cr_expect_eq(reported(), 0);
    propose(FIRST, 3, LEADER);
    cr_expect_eq(reported(), 3);
}

Test(witness, nothing_is_reported_without_the_callback)
{
    struct paxos_config config = config_of(voters(3));
    config.is_reported = NULL;
    boot(config, (struct paxos_recovered){.promised = FIRST}, false);
    propose(FIRST, 1, LEADER);
    cr_expect_eq(reported(), 0);
}

Test(witness, the_third_of_three_voters_does_not_report_to_a_follower)
{
    restart(voters(3));
    propose(FIRST, 1, OTHER);
    cr_expect_eq(reported(), 0);
}

Test(witness, a_report_ends_before_a_missing_slot)
{
    restart(voters(3));
    propose(FIRST, 1, LEADER);
    propose(FIRST, 3, LEADER);
    cr_expect_eq(reported(), 1);
    propose(FIRST, 2, OTHER);
    cr_expect_eq(reported(), 3);
}

Test(witness, a_report_ends_before_a_vote_at_a_lower_ballot)
{
    restart(voters(3));
    propose(FIRST, 1, LEADER);
    propose(SECOND, 2, LEADER);
    cr_expect_eq(reported(), 0);
    propose(SECOND, 1, LEADER);
    cr_expect_eq(reported(), 2);
}

Test(witness, a_vote_is_not_reported_after_a_higher_promise)
{
    restart(voters(3));
    end_recovery();
    propose(FIRST, 1, LEADER);
    cr_assert(sends_p1b(RIVAL));
    cr_expect_eq(reported(), 0);
}

Test(witness, a_report_ends_where_the_voters_are_not_known)
{
    restart(voters(3));
    for (uint64_t slot = 1; slot <= WINDOW + 1; slot++)
        propose(FIRST, slot, LEADER);
    cr_expect_eq(reported(), WINDOW);
}

Test(witness, nothing_is_reported_before_the_first_promise_is_on_disk)
{
    boot(config_of(voters(3)), (struct paxos_recovered){.applied = 0}, true);
    propose(FIRST, 1, LEADER);
    cr_expect_eq(reported(), 0);
    durable = persists;
    cr_expect_eq(reported(), 1);
}

Test(witness, nothing_is_reported_before_a_change_of_voters_is_on_disk)
{
    struct configuration changing = voters(3);
    changing.voters_before = 0x3;
    changing.from = 3;
    restart(changing);
    for (uint64_t slot = 1; slot <= 3; slot++)
        propose(FIRST, slot, LEADER);
    cr_expect_eq(reported(), 0, "slots of the old voters are undecided");
    receive(LEADER, (struct message){.kind = MESSAGE_HEARTBEAT,
                                     .heartbeat = {.ballot = FIRST, .decided_through = 2}});
    cr_expect_eq(reported(), 0, "a restart would find two voters, and skip recovery");
    durable = persists;
    cr_expect_eq(reported(), 3);
}

Test(witness, an_author_that_has_left_gets_no_report)
{
    struct configuration configuration = voters(3);
    configuration.members[3] = 4; /* a learner */
    restart(configuration);
    propose(FIRST, 1, 4);
    configuration.members[3] = 0;
    step((struct event){.kind = EVENT_CONFIGURE, .configure = &configuration});
    cr_expect_eq(reported(), 0);
}

/* ---- the author ---- */

Test(witness, a_slot_passes_when_a_majority_of_the_voters_holds_it)
{
    restart(voters(5));
    propose(FIRST, 1, SELF);
    propose(FIRST, 2, SELF);
    report(OTHER, FIRST, 2);
    report(OTHER, FIRST, 2);
    cr_expect_eq(passed(), 0, "neither a p2a nor a repeated report is another vote");
    cr_expect_null(paxos_command(node, 1));
    report(LEADER, FIRST, 1);
    cr_expect_eq(passed(), 1);
    cr_expect_eq(paxos_command(node, 1), fixture_command(1));
    cr_expect_null(paxos_command(node, 2));
}

Test(witness, a_slot_passes_only_after_the_author_holds_it_and_all_earlier_slots)
{
    restart(voters(3));
    report(LEADER, FIRST, 2);
    report(OTHER, FIRST, 2);
    propose(FIRST, 2, SELF);
    cr_expect_eq(passed(), 0);
    propose(FIRST, 1, SELF);
    cr_expect_eq(passed(), 2);
}

Test(witness, a_late_report_does_not_replace_a_newer_one)
{
    restart(voters(3));
    report(LEADER, SECOND, 2);
    report(LEADER, SECOND, 1);
    report(LEADER, FIRST, 5);
    propose(SECOND, 1, SELF);
    propose(SECOND, 2, SELF);
    cr_expect_eq(passed(), 2);
}

Test(witness, learners_are_not_counted)
{
    struct configuration configuration = voters(5);
    configuration.voters = configuration.voters_before = 0x1a; /* nodes 2, 4 and 5 */
    restart(configuration);
    propose(FIRST, 1, SELF);
    report(OTHER, FIRST, 1);
    report(LEADER, FIRST, 1);
    cr_expect_eq(passed(), 0);
    report(4, FIRST, 1);
    cr_expect_eq(passed(), 1);
}

Test(witness, a_higher_ballot_needs_new_reports)
{
    restart(voters(3));
    propose(FIRST, 1, SELF);
    report(LEADER, FIRST, 1);
    cr_assert_eq(passed(), 1);
    propose(SECOND, 1, SELF);
    cr_expect_eq(passed(), 0);
    report(LEADER, SECOND, 1);
    cr_expect_eq(passed(), 1);
}

Test(witness, a_slot_is_counted_against_the_voters_that_govern_it)
{
    struct configuration configuration = voters(4);
    restart(configuration);
    propose(FIRST, 1, SELF);
    configuration.voters = 0x7;
    configuration.from = WINDOW;
    step((struct event){.kind = EVENT_CONFIGURE, .configure = &configuration});
    report(LEADER, FIRST, 1);
    cr_expect_eq(passed(), 0);
    report(4, FIRST, 1);
    cr_expect_eq(passed(), 1);
}

Test(witness, a_decided_slot_passes_without_reports)
{
    restart(voters(3));
    propose(FIRST, 1, SELF);
    receive(LEADER, (struct message){.kind = MESSAGE_DECIDED, .decided = {FIRST, 1}});
    cr_expect_eq(passed(), 1);
    cr_expect_eq(paxos_command(node, 1), fixture_command(1));
}

/* ---- recovery ---- */

Test(witness, a_restarted_voter_promises_only_after_it_has_recovered)
{
    restart(voters(3));
    now_ns += LEASE_GIVEN_NS;
    cr_expect_not(would_promise());
    cr_expect_not(sends_p1b(RIVAL));
    cr_expect_eq(persists, 0);
    step((struct event){.kind = EVENT_RECOVERED});
    cr_expect(would_promise());
    cr_expect(sends_p1b(RIVAL));
}

Test(witness, recovery_does_not_shorten_the_wait_for_a_forgotten_lease)
{
    restart(voters(3));
    step((struct event){.kind = EVENT_RECOVERED});
    cr_expect_not(sends_p1b(RIVAL));
}

Test(witness, recovery_ends_at_its_timeout)
{
    restart(voters(3));
    now_ns += WITNESS_RECOVERY_NS - 1;
    cr_expect_not(would_promise());
    now_ns++;
    cr_expect(would_promise());
}

Test(witness, a_recovering_voter_votes_but_sends_no_p1b_for_that_ballot)
{
    restart(voters(3));
    now_ns += LEASE_GIVEN_NS;
    propose(RIVAL, 1, OTHER);
    cr_expect_eq(reported(), 1);
    cr_expect_not_null(sent(MESSAGE_P2B));
    cr_expect_not(sends_p1b(RIVAL));
    step((struct event){.kind = EVENT_RECOVERED});
    cr_expect(sends_p1b(RIVAL));
}

static bool must_recover(struct paxos_config config, struct paxos_recovered recovered)
{
    boot(config, recovered, false);
    now_ns += LEASE_GIVEN_NS;
    return !would_promise();
}

Test(witness, recovery_is_skipped_where_no_reported_vote_can_be_missed)
{
    struct paxos_recovered promised = {.promised = FIRST};
    struct paxos_config config = config_of(voters(3));
    cr_expect(must_recover(config, promised));
    cr_expect_not(must_recover(config, (struct paxos_recovered){.applied = 0}), "never promised");
    config.may_have_reported = false;
    cr_expect_not(must_recover(config, promised));
    config = config_of(voters(3));
    config.configuration.voters = config.configuration.voters_before = 0x5;
    cr_expect_not(must_recover(config, promised), "two voters");
}

Test(witness, recovery_depends_on_the_voters_of_the_next_slot)
{
    struct paxos_config config = config_of(voters(3));
    config.configuration.voters = 0x5;
    config.configuration.from = 10;
    cr_expect(must_recover(config, (struct paxos_recovered){.promised = FIRST, .applied = 8}));
    cr_expect_not(must_recover(config, (struct paxos_recovered){.promised = FIRST, .applied = 9}));
}

/* ---- chosen slots ---- */

static void report_synced(uint64_t sender, struct ballot ballot, uint64_t through)
{
    receive(sender, (struct message){.kind = MESSAGE_HELD, .held = {ballot, through, true}});
}

static const struct send *flush_synced(void)
{
    step((struct event){.kind = EVENT_FLUSH});
    for (uint32_t i = 0; i < out.count; i++) {
        const struct send *s = &out.list[i].send;
        if (out.list[i].kind == EFFECT_SEND && s->message.kind == MESSAGE_HELD &&
            s->message.held.is_synced)
            return s;
    }
    return NULL;
}

static uint64_t chosen(void)
{
    struct paxos_view view;
    paxos_view(node, &view);
    return view.chosen;
}

Test(witness, a_synced_report_waits_for_the_disk_and_for_earlier_slots)
{
    restart(voters(3));
    propose(FIRST, 1, LEADER);
    cr_expect_null(flush_synced(), "nobody has asked for it");
    propose_command(FIRST, 3, command_of(LEADER, SYNCED));
    cr_expect_null(flush_synced());
    propose(FIRST, 2, LEADER);
    propose(FIRST, 4, LEADER);
    const struct send *s = flush_synced();
    cr_assert_not_null(s);
    cr_expect(s->to == 1U << (LEADER - 1) && s->after == persists && s->message.held.through == 3);
    cr_expect_null(flush_synced());
}

Test(witness, a_slot_is_chosen_by_the_synced_reports_of_a_majority_with_the_author)
{
    restart(voters(3));
    propose_command(FIRST, 1, command_of(SELF, SYNCED));
    cr_expect_eq(flush_synced()->to, 1U << (SELF - 1));
    report_synced(LEADER, FIRST, 1);
    report_synced(OTHER, FIRST, 1);
    cr_expect(passed() == 1 && chosen() == 0);
    report_synced(SELF, FIRST, 1);
    cr_expect_eq(chosen(), 1);
}

Test(witness, only_synced_reports_at_the_promised_ballot_choose_a_slot)
{
    restart(voters(3));
    propose_command(SECOND, 1, command_of(SELF, SYNCED));
    report_synced(SELF, SECOND, 1);
    report(LEADER, SECOND, 1);
    report_synced(OTHER, FIRST, 1);
    cr_expect(passed() == 1 && chosen() == 0);
    report_synced(LEADER, SECOND, 1);
    cr_expect_eq(chosen(), 1);
    propose(RIVAL, 2, SELF);
    cr_expect_eq(chosen(), 0, "it follows `passed`");
}
