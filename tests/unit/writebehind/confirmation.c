/* The scan's predictions, compared with the behaviour of the store. */
#include "fs/writebehind/confirmation.h"

#include <criterion/criterion.h>

#include "base/level.h"
#include "fs/store/claims.h"
#include "tests/support/store_ops.h"

enum { HOST = 1, OTHER = 2 };

static struct store_fixture f;
static struct confirmation scan;
static uint64_t dir, file, generation, used; /* `used`: the host's highest sequence number */

static void setup(void)
{
    store_fixture_init_cluster(&f, 2);
    store_fixture_require(&f, LEVEL_FLOOR);
    dir = made(op_mkdir(&f, FS_ROOT_INO, "dir", 0777));
    file = made(op_create(&f, dir, "file", 0666, 0));
    cr_assert_eq(op_claim(&f, dir).error, 0);
    generation = f.store->claims->last;
    used = f.sequence;
    scan = confirmation_start(f.store, HOST);
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(confirmation, .init = setup, .fini = teardown);

/* If the scan advances over @c, the store applies it and must agree. */
static bool step(uint64_t node, uint64_t epoch, uint64_t sequence, struct fs_command c)
{
    uint8_t bytes[512];
    struct command command = {
        .node = node, .epoch = epoch, .sequence = sequence, .low = 1, .bytes = bytes};
    command.size = (uint32_t)fs_command_encode(&c, bytes, sizeof bytes);
    cr_assert_gt(command.size, 0);
    const struct confirmation before = scan;
    if (!confirmation_step(&scan, &command)) {
        cr_expect(scan.slot == before.slot && scan.number == before.number);
        return false;
    }
    store_fixture_apply_bytes(&f, &command);
    struct confirmation applied = confirmation_start(f.store, HOST);
    cr_expect_eq(scan.slot, applied.slot);
    cr_expect_eq(scan.generation, applied.generation);
    cr_expect_eq(scan.number, applied.number);
    cr_expect_eq(scan.sequence, applied.sequence);
    return true;
}

static struct fs_command list_of(uint64_t of_generation, uint64_t number,
                                 const struct fs_command *list, size_t count)
{
    static uint8_t data[384];
    size_t size = 0;
    for (size_t i = 0; i < count; i++)
        size += fs_ahead_encode(data + size, sizeof data - size, 1, &list[i]);
    cr_assert_gt(size, 0);
    return (struct fs_command){.op = FS_AHEAD,
                               .term = of_generation,
                               .number = number,
                               .data = data,
                               .data_size = (uint32_t)size};
}

static struct fs_command write_byte(void)
{
    return (struct fs_command){.op = FS_WRITE, .ino = file, .data = "x", .data_size = 1};
}

/* An FS_AHEAD with @count writes. */
static struct fs_command changes(uint64_t of_generation, uint64_t number, size_t count)
{
    const struct fs_command writes[] = {write_byte(), write_byte(), write_byte()};
    return list_of(of_generation, number, writes, count);
}

Test(confirmation, counts_consecutive_changes_between_other_commands)
{
    cr_expect(step(HOST, 1, used + 1, changes(generation, 1, 1)));
    cr_expect(
        step(OTHER, 1, 1, (struct fs_command){.op = FS_WANT, .term = generation, .parent = dir}));
    cr_expect(step(OTHER, 1, 2, (struct fs_command){.op = FS_END, .term = generation + 1}));
    cr_expect(step(HOST, 1, used + 2, (struct fs_command){.op = FS_FORGET}));
    cr_expect(step(HOST, 1, used + 3, changes(generation, 2, 1)));
    cr_expect(confirmation_step(&scan, command_noop()));
    cr_expect(scan.number == 2 && scan.slot == f.slot + 1);
}

Test(confirmation, stops_at_a_change_that_may_not_be_applied)
{
    cr_expect_not(step(HOST, 1, used + 1, changes(generation, 2, 1)), "too early");
    cr_expect_not(step(HOST, 1, used + 1, changes(generation + 1, 1, 1)), "another generation");
    cr_expect_not(step(HOST, 2, used + 1, changes(generation, 1, 1)), "another session");
    cr_expect_not(step(HOST, 1, used, changes(generation, 1, 1)), "a used sequence number");
}

Test(confirmation, counts_every_change_of_a_list)
{
    const struct fs_command chmod = {.op = FS_SETATTR, .ino = file, .set = FS_SET_MODE};
    const struct fs_command mixed[] = {write_byte(), chmod};
    cr_expect(step(HOST, 1, used + 1, changes(generation, 1, 3)));
    cr_expect_not(step(HOST, 1, used + 2, changes(generation, 2, 3)), "it repeats two changes");
    cr_expect_not(step(HOST, 1, used + 2, changes(generation, 5, 2)), "too early");
    cr_expect(step(HOST, 1, used + 2, list_of(generation, 4, mixed, 2)));
    cr_expect_eq(scan.number, 5);
}

Test(confirmation, stops_at_a_truncation_that_shares_its_slot)
{
    const struct fs_command cut = {.op = FS_SETATTR, .ino = file, .set = FS_SET_SIZE};
    const struct fs_command list[] = {write_byte(), cut, write_byte()};
    cr_expect_not(step(HOST, 1, used + 1, list_of(generation, 1, list, 2)));
    cr_expect_not(step(HOST, 1, used + 1, list_of(generation, 1, list, 3)));
    cr_expect(step(HOST, 1, used + 1, list_of(generation, 1, &cut, 1)));
}

/* The next daemon consumes an inherited sequence number with a no-op. */
Test(confirmation, stops_at_a_sequence_number_that_a_scanned_command_used)
{
    cr_expect(step(HOST, 1, used + 1, (struct fs_command){.op = FS_FORGET}));
    cr_expect_not(step(HOST, 1, used + 1, changes(generation, 1, 1)));
}

Test(confirmation, stops_at_a_command_that_may_end_the_generation_or_the_session)
{
    struct fs_command expire = {.op = FS_SESSION_EXPIRE, .node = HOST, .epoch = 1};
    cr_expect_not(step(OTHER, 1, 1, expire));
    cr_expect_not(step(OTHER, 1, 1, (struct fs_command){.op = FS_END, .term = generation}));
    cr_expect_not(step(HOST, 1, used + 1,
                       (struct fs_command){.op = FS_YIELD, .term = generation, .number = 1}));
    cr_expect_not(step(HOST, 0, 0, (struct fs_command){.op = FS_SESSION_OPEN, .nonce = 2}));
    struct fs_command named = {.op = FS_FENCE, .node = HOST, .name = "n", .name_size = 1};
    cr_expect_not(step(OTHER, 1, 1, named));
    named.op = FS_RETURN;
    named.former = HOST;
    named.node = 9;
    named.address = "a";
    named.address_size = 1;
    cr_expect_not(step(OTHER, 1, 1, named));
    expire.node = OTHER;
    cr_expect(step(HOST, 1, used + 1, expire));
}

Test(confirmation, does_not_begin_without_a_generation)
{
    cr_assert_eq(op_end(&f, generation, 0).error, 0);
    scan = confirmation_start(f.store, HOST);
    cr_expect_not(confirmation_step(&scan, command_noop()));
}
