#include <criterion/criterion.h>

#include <fcntl.h>
#include <stdlib.h>

#include "migrate/old_levels.h"
#include "migrate/old_marks.h"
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
    setup_at(tests_oldest_levels() ? LEVEL_MARKS : LEVEL_SETTLING - 1);
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(apply_mark, .init = setup, .fini = teardown);

static uint32_t mark(void)
{
    return store_fixture_attr(&f, file).mark;
}

static uint32_t hour(void)
{
    return (uint32_t)(store_time_ns(f.store) / HOUR_NS);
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
    cr_expect_eq(mark(), 2 * (hour() + 1));
    made(op_create(&f, FS_ROOT_INO, "file", 0644, O_WRONLY | O_TRUNC));
    made(op_write(&f, file, 0, "line", 4, FS_WRITE_APPEND));
    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    cr_expect_eq(mark(), 2 * (hour() + 192) + 1);
    cr_expect(store_fixture_is_sound(&f));
}

Test(apply_mark, the_level_of_settling_stores_no_mark)
{
    teardown();
    setenv("PAXFS_UNFINISHED", "1", 1);
    setup_at(LEVEL_SETTLING);
    made(op_write(&f, file, 0, "line", 4, FS_WRITE_APPEND));
    made(op_truncate(&f, file, 1));
    cr_expect_eq(mark(), 0);
}

static uint32_t append_at(uint32_t before, uint64_t hours)
{
    return old_mark_renew(LEVEL_MARKS, before, OLD_MARK_APPEND, hours * HOUR_NS);
}

Test(apply_mark, an_append_replaces_a_mark_that_is_ending_or_far_ahead)
{
    uint32_t shrunk = old_mark_renew(LEVEL_MARKS, 0, OLD_MARK_TRUNCATION, 1000 * HOUR_NS);
    cr_expect_eq(shrunk, 2 * 1192 + 1);
    cr_expect_eq(append_at(shrunk, 1191), shrunk);
    cr_expect_eq(append_at(shrunk, 1192), 2 * 1193);
    cr_expect_eq(append_at(shrunk, 999), shrunk);
    cr_expect_eq(append_at(shrunk, 998), 2 * 999);
    cr_expect_eq(append_at(2 * 1192, 1000), 2 * 1001);
}
