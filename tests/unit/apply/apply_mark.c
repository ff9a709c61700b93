#include <criterion/criterion.h>

#include <fcntl.h>

#include "fs/mark.h"
#include "migrate/old_levels.h"
#include "tests/support/store_ops.h"

#define HOUR_NS (3600 * NS_PER_S)

static struct store_fixture f;
static uint64_t file;

static void setup_at(uint32_t level)
{
    store_fixture_init_at(&f, 1, level);
    file = made(op_create(&f, FS_ROOT_INO, "file", 0644, 0));
}

static void setup(void)
{
    setup_at(test_level(LEVEL_MARKS));
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(apply_mark, .init = setup, .fini = teardown);

static enum mark_kind kind_after(uint64_t hours)
{
    return mark_kind_at(store_fixture_attr(&f, file).mark,
                        store_time_ns(f.store) + hours * HOUR_NS);
}

Test(apply_mark, the_previous_level_stores_no_mark)
{
    teardown();
    setup_at(LEVEL_MARKS - 1);
    made(op_write(&f, file, 0, "line", 4, FS_WRITE_APPEND));
    made(op_truncate(&f, file, 1));
    cr_expect_eq(store_fixture_attr(&f, file).mark, 0);
}

Test(apply_mark, only_appends_and_truncations_mark_a_file_each_for_its_period)
{
    made(op_truncate(&f, file, 0));
    made(op_write(&f, file, 0, "data", 4, 0));
    made(op_truncate(&f, file, 100));
    cr_expect_eq(store_fixture_attr(&f, file).mark, 0);
    made(op_write(&f, file, 0, "line", 4, FS_WRITE_APPEND));
    cr_expect_eq(kind_after(1), MARK_LOG);
    cr_expect_eq(kind_after(2), MARK_NONE);
    made(op_create(&f, FS_ROOT_INO, "file", 0644, O_WRONLY | O_TRUNC));
    made(op_write(&f, file, 0, "line", 4, FS_WRITE_APPEND));
    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    cr_expect_eq(kind_after(192), MARK_SHRUNK);
    cr_expect_eq(kind_after(193), MARK_NONE);
    cr_expect(store_fixture_is_sound(&f));
}

Test(apply_mark, an_append_replaces_a_mark_that_is_ending_or_far_ahead)
{
    uint32_t shrunk = mark_renew(0, MARK_SHRUNK, 1000 * HOUR_NS);
    cr_expect_eq(shrunk, 2 * 1192 + 1);
    cr_expect_eq(mark_renew(shrunk, MARK_LOG, 1191 * HOUR_NS), shrunk);
    cr_expect_eq(mark_renew(shrunk, MARK_LOG, 1192 * HOUR_NS), 2 * 1193);
    cr_expect_eq(mark_kind_at(shrunk, 999 * HOUR_NS), MARK_SHRUNK);
    cr_expect_eq(mark_kind_at(shrunk, 10 * HOUR_NS), MARK_NONE);
    cr_expect_eq(mark_renew(shrunk, MARK_LOG, 10 * HOUR_NS), 2 * 11);
}
