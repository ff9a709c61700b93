/* tests/unit/rpc/submitted.c: a p2a names the commands that its receiver submitted. */
#include "rpc/submitted.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <string.h>

#include "tests/support/net.h"

enum { LEADER, AUTHOR, THIRD, SIZE = 4 * SUBMITTED_SIZE_MIN };

static struct net net;
static uint8_t bytes[SIZE], other_bytes[SIZE];
static struct command own;
static struct command *at_leader;             /* the last command that was submitted */
static struct command *proposed[MEMBERS_MAX]; /* in the last p2a that each node received */
static uint64_t ends[MEMBERS_MAX];            /* see propose() */

#define TURN_UNTIL(condition)                                                                      \
    while (!(condition))                                                                           \
    net_turn(&net)

static void keep(struct command **place, struct command *c)
{
    if (*place)
        command_unref(*place);
    *place = c ? command_ref(c) : NULL;
}

static void on_message(struct net_node *n, uint32_t from, const struct peer_message *m)
{
    (void)from;
    if (m->paxos.kind == MESSAGE_SUBMIT)
        keep(&at_leader, m->paxos.submit.commands[0]);
    else if (m->paxos.kind == MESSAGE_P2A)
        keep(&proposed[n->index], m->paxos.p2a.pvalues[0].command);
    else
        ends[n->index]++;
}

static void release_own(struct command *c)
{
    cr_expect_eq(c, &own);
}

static void connect_all(void)
{
    memset(bytes, 7, sizeof bytes);
    own = (struct command){.refs = 1,
                           .size = SIZE,
                           .node = AUTHOR + 1,
                           .epoch = 2,
                           .sequence = 3,
                           .bytes = bytes,
                           .release = release_own};
    net_init(&net, 3);
    for (uint32_t i = 0; i < 3; i++) {
        net.nodes[i].on_message = on_message;
        net_open(&net, i);
    }
    TURN_UNTIL(net_is_up(&net, LEADER, AUTHOR) && net_is_up(&net, LEADER, THIRD));
}

static void close_all(void)
{
    keep(&at_leader, NULL);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        keep(&proposed[i], NULL);
    net_deinit(&net);
}

/* The time limit only ends a test that waits for a message that never comes. */
TestSuite(submitted, .init = connect_all, .fini = close_all, .timeout = 300);

static void submit(void)
{
    struct command *list[] = {&own};
    const struct peer_message m = {
        .kind = PEER_PAXOS,
        .paxos = {.kind = MESSAGE_SUBMIT, .submit = {.count = 1, .commands = list}}};
    keep(&at_leader, NULL);
    net_send(&net, AUTHOR, 1U << LEADER, &m);
    TURN_UNTIL(at_leader);
}

static struct message p2a_of(struct pvalue *v, struct command *c)
{
    *v = (struct pvalue){.ballot = {1, LEADER + 1}, .slot = 1, .command = c};
    return (struct message){.kind = MESSAGE_P2A,
                            .p2a = {.ballot = v->ballot, .count = 1, .pvalues = v}};
}

/* Sends a p2a, and waits until its receivers have delivered or dropped it. Urgent messages can
 * overtake a p2a, so a `decisions` message marks the end. */
static void propose(struct command *c)
{
    struct pvalue v;
    const struct peer_message m = {.kind = PEER_PAXOS, .paxos = p2a_of(&v, c)};
    const struct peer_message end = {
        .kind = PEER_PAXOS,
        .paxos = {.kind = MESSAGE_DECISIONS, .decisions = {.count = 1, .pvalues = &v}}};
    uint64_t goal = ends[THIRD] + 1;
    keep(&proposed[AUTHOR], NULL);
    keep(&proposed[THIRD], NULL);
    net_send(&net, LEADER, 1U << AUTHOR | 1U << THIRD, &m);
    v.command = command_noop();
    net_send(&net, LEADER, 1U << AUTHOR | 1U << THIRD, &end);
    TURN_UNTIL(ends[AUTHOR] == goal && ends[THIRD] == goal);
}

static void expect_copy(uint32_t node, const struct command *of)
{
    cr_assert(proposed[node]);
    cr_expect_neq(proposed[node], &own);
    cr_expect(command_is_same(proposed[node], of) && command_has_same_bytes(proposed[node], of));
}

Test(submitted, only_the_author_gets_a_name_and_only_once)
{
    submit();
    propose(at_leader);
    cr_expect_eq(proposed[AUTHOR], &own);
    expect_copy(THIRD, &own);
    propose(at_leader);
    expect_copy(AUTHOR, &own);
}

Test(submitted, a_small_command_is_sent_in_full)
{
    own.size = SUBMITTED_SIZE_MIN - 1;
    submit();
    propose(at_leader);
    expect_copy(AUTHOR, &own);
}

Test(submitted, a_command_that_references_do_not_keep_alive_is_not_kept)
{
    own.release = NULL;
    submit();
    cr_expect_eq(own.refs, 1);
}

Test(submitted, an_author_without_the_command_drops_the_p2a_and_gets_the_resend_in_full)
{
    submit();
    command_unref(&own);
    TURN_UNTIL(own.refs == 0);
    propose(at_leader);
    cr_expect_null(proposed[AUTHOR]);
    cr_expect_eq(net.nodes[AUTHOR].downs, 0);
    propose(at_leader);
    expect_copy(AUTHOR, &own);
}

Test(submitted, a_command_with_the_same_numbers_and_other_bytes_is_never_substituted)
{
    submit();
    own.bytes = other_bytes;
    propose(at_leader);
    cr_expect_null(proposed[AUTHOR]);
    propose(at_leader);
    expect_copy(AUTHOR, at_leader);
}

Test(submitted, a_restarted_author_gets_the_command_in_full)
{
    submit();
    net_close(&net, AUTHOR);
    TURN_UNTIL(net.nodes[LEADER].downs == 1);
    net_open(&net, AUTHOR);
    TURN_UNTIL(net_is_up(&net, LEADER, AUTHOR));
    propose(at_leader);
    expect_copy(AUTHOR, &own);
}

Test(submitted, a_name_is_malformed_in_other_messages)
{
    static struct abridged_p2a abridged;
    static struct peer_message m = {.kind = PEER_PAXOS}, decoded;
    const struct submitted mine = {.count = 1, .commands = {&own}};
    struct submitted received = {.count = 1, .commands = {command_ref(&own)}};
    struct pvalue v;
    m.paxos = p2a_of(&v, &own);
    cr_assert(submitted_abridge(&received, &m.paxos, &abridged));
    m.paxos = (struct message){.kind = MESSAGE_DECISIONS,
                               .decisions = {.count = 1, .pvalues = abridged.pvalues}};
    struct frame *f = wire_frame(&m);
    struct decoder *d = decoder_new();
    decoder_set_submitted(d, &mine);
    cr_expect_eq(codec_decode(d, f, &decoded), -EBADMSG);
    decoder_free(d);
    frame_unref(f);
}
