#include "fs/writebehind/send_delay.h"

#include <criterion/criterion.h>

#include "fs/command.h"

enum { LEADER = 0, NODE_FIRST = 11 };

static struct send_delay d;
static uint32_t flags; /* of the proposed command */

static struct configuration voters(uint32_t count)
{
    uint64_t nodes[MEMBERS_MAX];
    for (uint32_t i = 0; i < count; i++)
        nodes[i] = NODE_FIRST + i;
    return configuration_of(nodes, count);
}

/* The members that immediately need a proposal of @op by the member @author. */
static uint32_t needed(const struct configuration *c, uint32_t author, enum fs_op op)
{
    uint8_t change[64], data[128], bytes[256];
    size_t size = fs_command_encode(&(struct fs_command){.op = FS_WRITE, .ino = 5}, change, 64);
    struct fs_command decoded = {.op = op, .term = 1, .number = 1, .data = data, .flags = flags};
    decoded.data_size = (uint32_t)fs_ahead_put(data, 0, sizeof data, 1, change, size);
    struct command command = {.node = NODE_FIRST + author, .bytes = bytes};
    command.size = (uint32_t)fs_command_encode(&decoded, bytes, sizeof bytes);
    struct pvalue proposal = {.slot = 9, .command = &command};
    const struct message p2a = {.kind = MESSAGE_P2A, .p2a = {.count = 1, .pvalues = &proposal}};
    return send_delay_needed(&d, c, LEADER, &p2a) & configuration_everyone(c);
}

Test(send_delay, delays_no_synchronous_change)
{
    const struct configuration c = voters(3);
    cr_expect_eq(needed(&c, 1, FS_WRITE), 0x7);
}

Test(send_delay, needs_only_the_author_if_it_forms_a_majority_with_the_leader)
{
    const struct configuration three = voters(3), five = voters(5);
    cr_expect_eq(needed(&three, 1, FS_AHEAD), 0x3);
    cr_expect_eq(needed(&five, 1, FS_AHEAD), 0x1f);
}

Test(send_delay, needs_all_voters_for_the_change_of_a_learner)
{
    struct configuration c = voters(3);
    c.members[3] = NODE_FIRST + 3;
    c.members[4] = NODE_FIRST + 4;
    cr_expect_eq(needed(&c, 3, FS_AHEAD), 0xf);
}

Test(send_delay, sends_own_changes_to_the_majority_that_reported_first)
{
    const struct configuration c = voters(5);
    cr_expect_eq(needed(&c, LEADER, FS_AHEAD), 0x1f, "before any report");
    for (uint32_t from = 4; from > 0; from--)
        send_delay_on_report(&d, &c, LEADER, from, 7, false);
    cr_expect_eq(needed(&c, LEADER, FS_AHEAD), 0x19);
    send_delay_on_report(&d, &c, LEADER, 3, 8, false);
    send_delay_on_report(&d, &c, LEADER, 2, 7, false);
    cr_expect_eq(needed(&c, LEADER, FS_AHEAD), 0x19, "no majority has reported slot 8");
    send_delay_on_report(&d, &c, LEADER, 1, 8, false);
    cr_expect_eq(needed(&c, LEADER, FS_AHEAD), 0xb, "member 1 has replaced member 4");
}

Test(send_delay, sends_a_sync_request_to_the_majority_that_synced_first)
{
    const struct configuration c = voters(3);
    send_delay_on_report(&d, &c, LEADER, 1, 7, false);
    send_delay_on_report(&d, &c, LEADER, LEADER, 8, true);
    send_delay_on_report(&d, &c, LEADER, 2, 7, true);
    send_delay_on_report(&d, &c, LEADER, 1, 7, true);
    cr_expect_eq(needed(&c, LEADER, FS_AHEAD), 0x3);
    flags = FS_ASKS_SYNC;
    cr_expect_eq(needed(&c, LEADER, FS_AHEAD), 0x5);
    cr_expect_eq(needed(&c, LEADER, FS_FORGET), 0x5);
}
