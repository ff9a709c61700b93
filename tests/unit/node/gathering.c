/* Batching of decided slots before they are passed to the store. */
#include <criterion/criterion.h>

#include "fs/command.h"
#include "node/engine/gathering.h"

enum { SELF = 1, OTHER = 2, FILE_INO = 5, DIR_INO = 6 };

static struct gathering g;
static uint8_t data[GATHERING_BYTES_MAX];
static const struct fs_command small = {
    .op = FS_WRITE, .ino = FILE_INO, .data = data, .data_size = 1};

/* Decides @c from @node. Returns true if the store gets it immediately. */
static bool is_flushed(uint64_t node, struct fs_command c)
{
    static uint8_t bytes[sizeof data + KIB];
    struct command command = {.node = node, .bytes = bytes};
    command.size = (uint32_t)fs_command_encode(&c, bytes, sizeof bytes);
    cr_assert_gt(command.size, 0);
    gathering_add(&g, &command, SELF);
    return gathering_take(&g);
}

static void begin_stream(void)
{
    for (int i = 0; i < GATHERING_STREAM; i++)
        cr_assert(is_flushed(OTHER, small), "change %d is delayed before a stream has begun", i);
    cr_assert_not(is_flushed(OTHER, small));
}

/* An FS_AHEAD of @count changes. */
static struct fs_command write_behind(int count)
{
    uint8_t change[KIB];
    size_t size = 0, change_size = fs_command_encode(&small, change, sizeof change);
    for (int i = 0; i < count; i++)
        size = fs_ahead_put(data, size, sizeof data, 1, change, change_size);
    return (struct fs_command){
        .op = FS_AHEAD, .term = 1, .number = 1, .data = data, .data_size = (uint32_t)size};
}

TestSuite(gathering, .init = begin_stream);

Test(gathering, only_file_changes_of_other_hosts_are_delayed)
{
    const struct {
        uint64_t node;
        struct fs_command command;
        bool waits;
    } cases[] = {
        {OTHER, write_behind(1), true},
        {OTHER, {.op = FS_WRITE, .ino = FILE_INO, .through = 9}, true},
        {OTHER, {.op = FS_UNLINK, .parent = DIR_INO, .name = "f", .name_size = 1}, true},
        {OTHER, {.op = FS_FORGET, .flags = FS_ASKS_SYNC}, true},
        {SELF, small, false},
        {SELF, write_behind(1), false},
        {OTHER, {.op = FS_LOCK_BREAK, .ino = FILE_INO}, false},
        {OTHER, {.op = FS_CLAIM, .ino = DIR_INO}, false},
        {OTHER, {.op = FS_WANT, .term = 1, .parent = DIR_INO}, false},
        {OTHER, {.op = FS_YIELD, .term = 1, .number = 1}, false},
        {OTHER, {.op = FS_VERIFY}, false},
        {OTHER, small, true}, /* the cases above did not end the stream */
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
        cr_expect_neq(is_flushed(cases[i].node, cases[i].command), cases[i].waits, "case %zu", i);
    gathering_add(&g, command_noop(), SELF);
    cr_expect(gathering_take(&g));
}

Test(gathering, lock_commands_are_delayed_only_on_a_host_without_a_recent_request)
{
    struct fs_command lock = {.op = FS_LOCK, .ino = FILE_INO}, unlock = lock;
    unlock.op = FS_UNLOCK;
    cr_expect_not(is_flushed(OTHER, lock));
    cr_expect_not(is_flushed(OTHER, unlock));
    cr_expect(is_flushed(SELF, lock));
    for (int i = 0; i < GATHERING_LOCK_TICKS; i++) {
        cr_assert(is_flushed(OTHER, unlock));
        gathering_on_tick(&g);
        cr_assert(gathering_take(&g));
    }
    cr_expect_not(is_flushed(OTHER, unlock));
    cr_expect(is_flushed(SELF, (struct fs_command){.op = FS_LOCK_STANDS, .ino = FILE_INO}));
    cr_expect(is_flushed(OTHER, lock), "a non-blocking request waits for this host's reply");
}

Test(gathering, an_urgent_slot_is_not_delayed_by_later_slots_of_the_same_step)
{
    gathering_add(&g, command_noop(), SELF);
    cr_expect(is_flushed(OTHER, small));
}

Test(gathering, a_batch_is_limited_in_changes_and_bytes)
{
    cr_expect_not(is_flushed(OTHER, write_behind(GATHERING_CHANGES_MAX - 2)));
    cr_expect(is_flushed(OTHER, small));
    struct fs_command half = small;
    half.data_size = GATHERING_BYTES_MAX / 2;
    cr_expect_not(is_flushed(OTHER, half));
    cr_expect(is_flushed(OTHER, half));
}

Test(gathering, a_tick_flushes_the_batch_and_a_pause_ends_the_stream)
{
    gathering_on_tick(&g);
    cr_expect(gathering_take(&g));
    cr_expect_not(is_flushed(OTHER, small));
    gathering_on_tick(&g);
    gathering_on_tick(&g);
    begin_stream();
}

Test(gathering, a_waiting_read_ends_the_stream)
{
    gathering_on_read(&g);
    cr_expect(gathering_take(&g));
    begin_stream();
}
