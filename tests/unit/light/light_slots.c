/* The form in which each member receives a message with slots. */
#include "node/engine/light_slots.h"

#include <criterion/criterion.h>
#include <string.h>

#include "fs/command.h"
#include "fs/stripped.h"

enum { VOTER, ARBITER, LEARNER, WRITER, READER, LAST_WRITER = MEMBERS_MAX - 1 }; /* indexes */
enum { DATA_SIZE = 4, FORMER_NODE = 99 };

static const struct configuration members = {.members = {[VOTER] = 11,
                                                         [ARBITER] = 12,
                                                         [LEARNER] = 13,
                                                         [WRITER] = 14,
                                                         [READER] = 15,
                                                         [LAST_WRITER] = 16},
                                             .voters = 1 << VOTER | 1 << ARBITER,
                                             .arbiters = 1 << ARBITER,
                                             .light = 1 << WRITER | 1 << READER | 1 << LAST_WRITER};

static uint8_t encoded_write[64], encoded_other[64];
static struct command commands[ENTRIES_MAX];
static struct pvalue slots[ENTRIES_MAX];
static uint32_t reached, calls;

/* The slots have writes of several authors, but for one other command and one no-op. */
static void setup(void)
{
    const uint64_t authors[] = {members.members[VOTER], members.members[WRITER], FORMER_NODE,
                                members.members[LAST_WRITER]};
    struct fs_command c = {.op = FS_WRITE, .ino = 5, .data = "data", .data_size = DATA_SIZE};
    const size_t size = fs_command_encode(&c, encoded_write, sizeof encoded_write);
    for (uint32_t i = 0; i < ENTRIES_MAX; i++) {
        commands[i] = (struct command){.refs = 1,
                                       .size = (uint32_t)size,
                                       .node = authors[i % ARRAY_COUNT(authors)],
                                       .epoch = 1,
                                       .sequence = i + 1,
                                       .bytes = encoded_write};
        slots[i] = (struct pvalue){{2, 11}, 100 + i, 1000 + i, &commands[i]};
    }
    c.op = FS_VERIFY;
    commands[4].bytes = encoded_other;
    commands[4].size = (uint32_t)fs_command_encode(&c, encoded_other, sizeof encoded_other);
    slots[5].command = command_noop();
}

TestSuite(light_slots, .init = setup);

static bool is_form_for(uint32_t member, const struct pvalue *got, const struct pvalue *sent)
{
    const struct command *c = sent->command;
    if (got->slot != sent->slot || got->time_ns != sent->time_ns ||
        ballot_cmp(got->ballot, sent->ballot) != 0)
        return false;
    if (!(members.light >> member & 1) || c->node == members.members[member] ||
        c->bytes != encoded_write)
        return got->command == c;
    return command_is_same(got->command, c) && stripped_bytes(got->command) == DATA_SIZE;
}

static void check_slots(uint32_t to, const struct pvalue *got, uint32_t count)
{
    for (uint32_t member = 0; member < MEMBERS_MAX; member++)
        for (uint32_t i = 0; (to >> member & 1) && i < count; i++)
            cr_assert(is_form_for(member, &got[i], &slots[i]), "member %u, entry %u", member, i);
}

static void on_send(void *original, uint32_t to, const struct message *m)
{
    const struct message *sent = original;
    cr_assert(to != 0 && (to & reached) == 0, "receivers %#x after %#x", to, reached);
    reached |= to;
    calls++;
    cr_assert_eq(m->kind, sent->kind);
    if (m->kind == MESSAGE_P2A) {
        cr_assert(m->p2a.count == sent->p2a.count && m->p2a.deciders == sent->p2a.deciders);
        check_slots(to, m->p2a.pvalues, m->p2a.count);
    } else if (m->kind == MESSAGE_DECISIONS) {
        cr_assert_eq(m->decisions.count, sent->decisions.count);
        cr_assert_eq(m->decisions.slot_first, sent->decisions.slot_first);
        check_slots(to, m->decisions.pvalues, m->decisions.count);
    } else {
        cr_assert_eq(m, sent);
    }
}

/* Returns the number of messages. */
static uint32_t send_to(uint32_t to, struct message m)
{
    reached = calls = 0;
    light_slots_send(&members, to, &m, on_send, &m);
    cr_assert_eq(reached, to);
    cr_assert_not(light_slots_are_stripped(&m));
    for (size_t i = 0; i < ENTRIES_MAX; i++)
        cr_assert_eq(commands[i].refs, 1);
    return calls;
}

static struct message p2a(uint32_t count)
{
    return (struct message){.kind = MESSAGE_P2A,
                            .p2a = {.count = count, .pvalues = slots, .deciders = 1 << WRITER}};
}

static struct message decisions(uint32_t count)
{
    return (struct message){.kind = MESSAGE_DECISIONS,
                            .decisions = {.slot_first = 7, .count = count, .pvalues = slots}};
}

Test(light_slots, each_receiver_gets_its_form_once)
{
    static const uint32_t counts[] = {1, 2, ENTRIES_MAX};
    const uint32_t everyone = configuration_everyone(&members);
    for (uint32_t to = everyone; to != 0; to = (to - 1) & everyone) { /* each subset */
        for (size_t i = 0; i < ARRAY_COUNT(counts); i++) {
            send_to(to, p2a(counts[i]));
            send_to(to, decisions(counts[i]));
        }
    }
}

Test(light_slots, receivers_of_the_same_form_share_a_message)
{
    const uint32_t everyone = configuration_everyone(&members);
    cr_expect_eq(send_to(everyone, decisions(0)), 1);
    cr_expect_eq(send_to(everyone, p2a(1)), 2);
    cr_expect_eq(send_to(everyone, p2a(2)), 3);
}

Test(light_slots, a_stripped_command_is_detected_in_each_kind_of_message)
{
    struct command *submitted[] = {&commands[0], &commands[1], &commands[2]};
    enum { COUNT = ARRAY_COUNT(submitted) };
    const struct message messages[] = {
        p2a(COUNT),
        decisions(COUNT),
        {.kind = MESSAGE_P1B, .p1b = {.count = COUNT, .pvalues = slots}},
        {.kind = MESSAGE_SUBMIT, .submit = {.count = COUNT, .commands = submitted}},
    };
    for (const struct message *m = messages; m < messages + ARRAY_COUNT(messages); m++) {
        cr_expect_not(light_slots_are_stripped(m));
        for (size_t i = 0; i < COUNT; i++) {
            slots[i].command = submitted[i] = stripped_copy(&commands[i]);
            cr_expect(light_slots_are_stripped(m), "kind %d, entry %zu", m->kind, i);
            command_unref(submitted[i]);
            slots[i].command = submitted[i] = &commands[i];
        }
    }
}

Test(light_slots, the_fields_of_other_messages_are_not_read_as_slots)
{
    struct message m;
    memset(&m, 1, sizeof m);
    m.p1b.count = ENTRIES_MAX; /* as a p1b, it would need several forms */
    m.p1b.pvalues = slots;
    for (m.kind = 0; m.kind < MESSAGE_KIND_COUNT; m.kind++)
        if (m.kind != MESSAGE_P2A && m.kind != MESSAGE_DECISIONS && m.kind != MESSAGE_P1B &&
            m.kind != MESSAGE_SUBMIT)
            cr_expect_eq(send_to(configuration_everyone(&members), m), 1);
}
