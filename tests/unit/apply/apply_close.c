#include <criterion/criterion.h>

#include <stdlib.h>

#include "fs/store/read/writers.h"
#include "migrate/old_levels.h"
#include "tests/support/store_ops.h"

static struct store_fixture f;
static uint64_t file;

static int report(uint64_t slot, uint32_t flags)
{
    uint8_t inos[8];
    struct writer w = writer_of(inos, sizeof inos);
    write_u64(&w, file);
    const struct fs_command c = {
        .op = FS_CLOSE, .slot = slot, .flags = flags, .inos = inos, .ino_count = 1};
    return store_fixture_apply(&f, &c).error;
}

static bool is_listed(uint64_t ino, uint64_t node)
{
    struct store_reader *reader;
    struct node_set set;
    cr_assert_eq(store_look(f.store, &reader), 0);
    cr_assert_eq(writers_read(reader, ino, &set), 0);
    store_look_end(reader);
    return node_set_has(&set, node);
}

/* Node 1 wants close events, and node 2 has written the file. */
static void setup(void)
{
    store_fixture_init_at(&f, 3, LEVEL_FOURTEENTH);
    file = made(op_create(&f, FS_ROOT_INO, "file", 0644, 0));
    cr_assert_eq(report(0, FS_CLOSE_WANTED), EINVAL);
    store_fixture_raise(&f, test_level(LEVEL_CLOSE_EVENTS));
    made(op_write(&f, file, 0, "data", 4, 0));
    cr_assert_not(is_listed(file, 1));
    cr_assert_eq(report(0, FS_CLOSE_WANTED), 0);
    store_fixture_as(&f, 2);
    made(op_write(&f, file, 0, "data", 4, 0));
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(apply_close, .init = setup, .fini = teardown);

Test(apply_close, a_report_that_a_write_has_overtaken_has_no_effect)
{
    uint64_t examined = store_applied(f.store);
    made(op_write(&f, file, 4, "more", 4, 0));
    report(examined, 0);
    cr_expect(is_listed(file, 2));
    cr_expect(store_fixture_is_sound(&f));
    report(store_applied(f.store), 0);
    cr_expect_not(is_listed(file, 2));
}

Test(apply_close, the_record_of_a_freed_file_is_removed_even_without_an_audience)
{
    made(op_unlink(&f, FS_ROOT_INO, "file"));
    for (uint64_t node = 1; node <= 3; node++) {
        store_fixture_as(&f, node);
        report(0, 0);
        op_forget(&f, file);
    }
    cr_expect_not(is_listed(WRITERS_AUDIENCE, 1));
    cr_expect(is_listed(file, 2));
    cr_expect(store_fixture_is_sound(&f));
    store_fixture_as(&f, 2);
    report(0, 0);
    cr_expect_not(is_listed(file, 2));
}

Test(apply_close, a_host_keeps_its_files_open_when_it_rejoins)
{
    const struct fs_command rejoin = {.op = FS_RETURN,
                                      .level = store_level(f.store),
                                      .node = 10,
                                      .former = 2,
                                      .name = "n02",
                                      .name_size = 3,
                                      .address = "h:2",
                                      .address_size = 3};
    report(0, FS_CLOSE_WANTED);
    store_fixture_as(&f, 1);
    store_fixture_apply(&f, &rejoin);
    report(store_applied(f.store), FS_CLOSE_WANTED);
    cr_expect(is_listed(file, 10));
    cr_expect(is_listed(WRITERS_AUDIENCE, 10));
    cr_expect_not(is_listed(file, 2));
}

/* Returns true if the report of node 1 ends the write of node 2, whose session has expired. */
static bool closes_after_expiry(void)
{
    store_fixture_as(&f, 1);
    op_expire(&f, 2, 1, UINT64_MAX);
    report(store_applied(f.store), FS_CLOSE_WANTED);
    return !is_listed(file, 2);
}

Test(apply_close, an_expiry_is_a_close_only_at_older_levels)
{
    cr_expect_eq(closes_after_expiry(), store_level(f.store) < LEVEL_ABSENT_FILES);
}

Test(apply_close, the_removal_of_an_absent_host_closes_its_files)
{
    cr_assert_eq(setenv("PAXFS_UNFINISHED", "1", 1), 0);
    store_fixture_require(&f, LEVEL_ABSENT_FILES);
    cr_expect_not(closes_after_expiry());
    op_remove(&f, 2);
    for (int i = 0; i < 10000 && is_listed(file, 2); i++) /* until it has left */
        report(store_applied(f.store), FS_CLOSE_WANTED);
    cr_expect_not(is_listed(file, 2));
}

Test(apply_close, a_removed_member_no_longer_wants_events)
{
    op_remove(&f, 1);
    for (int i = 0; i < 10000 && is_listed(WRITERS_AUDIENCE, 1); i++) /* until it has left */
        report(0, 0);
    cr_expect_not(is_listed(WRITERS_AUDIENCE, 1));
}
