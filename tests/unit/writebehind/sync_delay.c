#include "fs/writebehind/sync_delay.h"

#include <criterion/criterion.h>

#include "fs/command.h"

static struct sync_delay d;
static const uint8_t zeros[SYNC_DELAY_BYTES];
static const struct command small = {.bytes = zeros, .size = 100};

Test(sync_delay, applies_only_to_write_behind_changes)
{
    uint8_t change[64], data[128], bytes[256];
    struct command command = {.node = 1, .bytes = change};
    command.size = (uint32_t)fs_command_encode(&(struct fs_command){.op = FS_WRITE, .ino = 5},
                                               change, sizeof change);
    cr_expect_not(sync_delay_applies(&command));
    cr_expect_not(sync_delay_applies(command_noop()));
    struct fs_command c = {.op = FS_AHEAD, .term = 1, .number = 1, .data = data};
    c.data_size = (uint32_t)fs_ahead_put(data, 0, sizeof data, 1, change, command.size);
    command.bytes = bytes;
    command.size = (uint32_t)fs_command_encode(&c, bytes, sizeof bytes);
    cr_expect(sync_delay_applies(&command));
}

Test(sync_delay, ends_when_the_oldest_vote_is_due)
{
    for (uint64_t from_ns = NS_PER_S; from_ns <= 2 * NS_PER_S; from_ns += NS_PER_S) {
        sync_delay_add(&d, &small, from_ns);
        sync_delay_add(&d, &small, from_ns + SYNC_DELAY_NS - 1);
        cr_expect_not(sync_delay_take(&d, from_ns + SYNC_DELAY_NS - 1));
        cr_expect(sync_delay_take(&d, from_ns + SYNC_DELAY_NS));
    }
}

Test(sync_delay, ends_with_enough_votes)
{
    for (int i = 1; i <= 2 * SYNC_DELAY_VOTES; i++) {
        sync_delay_add(&d, &small, 0);
        cr_expect_eq(sync_delay_take(&d, 0), i % SYNC_DELAY_VOTES == 0);
    }
}

Test(sync_delay, counts_a_vote_for_each_change_of_a_list)
{
    static uint8_t data[SYNC_DELAY_VOTES * 64], bytes[sizeof data + 64];
    const struct fs_command write = {.op = FS_WRITE, .ino = 5};
    struct fs_command c = {.op = FS_AHEAD, .term = 1, .number = 1, .data = data};
    for (int i = 1; i < SYNC_DELAY_VOTES; i++)
        c.data_size +=
            (uint32_t)fs_ahead_encode(data + c.data_size, sizeof data - c.data_size, 1, &write);
    size_t size = fs_command_encode(&c, bytes, sizeof bytes);
    sync_delay_add(&d, &(struct command){.node = 1, .bytes = bytes, .size = (uint32_t)size}, 0);
    cr_expect_not(sync_delay_take(&d, 0));
    sync_delay_add(&d, &small, 0);
    cr_expect(sync_delay_take(&d, 0));
}

Test(sync_delay, ends_with_enough_bytes)
{
    sync_delay_add(&d, &(struct command){.bytes = zeros, .size = SYNC_DELAY_BYTES - 1}, 0);
    cr_expect_not(sync_delay_take(&d, 0));
    sync_delay_add(&d, &small, 0);
    cr_expect(sync_delay_take(&d, 0));
}

Test(sync_delay, counts_a_stripped_command_at_its_original_size)
{
    uint8_t change[64], data[128], bytes[256];
    const struct fs_command write = {
        .op = FS_WRITE, .ino = 5, .data_size = SYNC_DELAY_BYTES, .is_stripped = true};
    struct fs_command c = {.op = FS_AHEAD, .term = 1, .number = 1, .data = data};
    size_t size = fs_command_encode(&write, change, sizeof change);
    c.data_size = (uint32_t)fs_ahead_put(data, 0, sizeof data, 1, change, size);
    size = fs_command_encode(&c, bytes, sizeof bytes);
    sync_delay_add(&d, &(struct command){.node = 1, .bytes = bytes, .size = (uint32_t)size}, 0);
    cr_expect_eq(d.bytes, size + write.data_size);
    cr_expect(sync_delay_take(&d, 0));
}

Test(sync_delay, ends_with_an_urgent_record_and_needs_a_vote)
{
    cr_expect(sync_delay_take(&d, 0));
    sync_delay_add(&d, &small, 0);
    d.is_urgent = true;
    cr_expect(sync_delay_take(&d, 0));
    sync_delay_add(&d, &small, 0);
    cr_expect_not(sync_delay_take(&d, 0));
}
