/* The replicated record of write-behind losses. */
#include <criterion/criterion.h>

#include <errno.h>
#include <string.h>

#include "fs/store/maintenance/fsck.h"
#include "fs/store/read/loss_list.h"
#include "fs/store/maintenance/rebase.h"
#include "migrate/old_levels.h"
#include "tests/support/store_fixture.h"

static struct store_fixture f;

static void setup_at(uint32_t level)
{
    store_fixture_init_at(&f, 1, level);
    store_fixture_session(&f, 1, 7);
}

static void setup(void)
{
    setup_at(test_level(LEVEL_FOURTH));
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(apply_loss, .init = setup, .fini = teardown);

static int record(const char *host, uint64_t generation)
{
    struct fs_command c = {.op = FS_RECORD_LOSS,
                           .name = host,
                           .name_size = (uint32_t)strlen(host),
                           .term = generation,
                           .offset = 1000 + generation,
                           .number = 5};
    return store_fixture_apply(&f, &c).error;
}

static int acknowledge(uint64_t slot)
{
    struct fs_command c = {.op = FS_ACKNOWLEDGE_LOSSES, .slot = slot};
    return store_fixture_apply(&f, &c).error;
}

static struct loss_list stored(void)
{
    struct loss_list list;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(store_losses(f.reader, &list), 0);
    store_read_end(f.reader);
    return list;
}

Test(apply_loss, the_commands_do_not_exist_below_the_fourth_level)
{
    teardown();
    setup_at(LEVEL_THIRD);
    cr_expect_eq(record("n1", 3), EINVAL);
    cr_expect_eq(acknowledge(f.slot), EINVAL);
    cr_expect_eq(stored().count, 0);
}

Test(apply_loss, a_loss_is_recorded_once_even_after_its_acknowledgement)
{
    cr_expect_eq(record("n1", 3), 0);
    cr_expect_eq(record("n1", 3), EALREADY);
    struct loss loss = stored().losses[0];
    cr_expect_str_eq(loss.host, "n1");
    cr_expect(loss.generation == 3 && loss.time_ns == 1003 && loss.changes == 5);
    cr_expect_not(loss.is_closed);
    cr_expect_eq(acknowledge(f.slot), 0);
    cr_expect_eq(acknowledge(f.slot), EALREADY);
    cr_expect_eq(record("n1", 3), EALREADY);
    cr_expect_eq(stored().count, 1);
    cr_expect(stored().losses[0].is_closed);
}

Test(apply_loss, an_acknowledgement_does_not_cover_a_later_loss)
{
    cr_expect_eq(record("n1", 3), 0);
    uint64_t seen = f.slot;
    cr_expect_eq(record("n2", 4), 0);
    cr_expect_eq(acknowledge(seen), 0);
    cr_expect(stored().losses[0].is_closed);
    cr_expect_not(stored().losses[1].is_closed);
}

Test(apply_loss, a_full_list_drops_only_acknowledged_losses)
{
    for (uint64_t generation = 1; generation <= LOSSES_MAX; generation++)
        cr_assert_eq(record("n1", generation), 0);
    cr_expect_eq(record("n1", 100), EOVERFLOW);
    cr_expect_eq(acknowledge(stored().losses[1].slot), 0);
    cr_expect_eq(record("n1", 100), 0);
    struct loss_list list = stored();
    cr_expect_eq(list.count, LOSSES_MAX);
    cr_expect_eq(list.losses[0].generation, 2);
    cr_expect_eq(list.losses[LOSSES_MAX - 1].generation, 100);
}

Test(apply_loss, the_record_is_in_the_digest_passes_fsck_and_survives_a_restore)
{
    struct membership members;
    struct store_fsck fsck = {0};
    cr_assert_eq(record("n1", 3), 0);
    cr_expect(store_fixture_is_sound(&f));
    store_membership(f.store, &members);
    members.members[0].node = 99;
    cr_assert_eq(store_rebase(f.store, &members.members[0]), 0);
    store_fixture_reopen(&f);
    cr_assert_eq(stored().count, 1);
    cr_expect_not(stored().losses[0].is_closed);
    cr_expect_eq(store_fsck(f.dir, &fsck), 0);
    cr_expect_eq(fsck.problems, 0);
}
