#include <criterion/criterion.h>

#include <string.h>

#include "fs/fuse/tables/overlaps.h"

enum { INO = 7, PAGE = OVERLAP_PAGE, SIZE = 2 * PAGE, FROM = PAGE - 10, TO = PAGE + 10 };

static struct overlaps table;
static uint8_t written[TO - FROM], pages[SIZE];
static struct overlap direct, writeback, fill;

static struct overlap entry(enum overlap_kind kind, uint64_t from, uint64_t to, uint8_t *bytes)
{
    return (struct overlap){.kind = kind, .ino = INO, .from = from, .to = to, .bytes = bytes};
}

/* The write of 'w' crosses the end of the first page. The mapping has 'm' in both pages. */
static void setup(void)
{
    overlaps_init(&table, false);
    memset(written, 'w', sizeof written);
    memset(pages, 'm', sizeof pages);
    direct = entry(OVERLAP_DIRECT_WRITE, FROM, TO, written);
    writeback = entry(OVERLAP_WRITEBACK, 0, SIZE, pages);
    fill = entry(OVERLAP_FILL, PAGE, SIZE, NULL);
}

static void teardown(void)
{
    overlaps_deinit(&table);
}

TestSuite(overlaps, .init = setup, .fini = teardown);

static void expect_pages(uint8_t byte, size_t from, size_t to)
{
    for (size_t i = 0; i < SIZE; i++)
        if (pages[i] != (from <= i && i < to ? byte : 'm'))
            cr_assert_fail("byte %zu is %#x", i, pages[i]);
}

static void apply_direct(void)
{
    cr_assert(overlaps_add(&table, &direct));
    cr_assert_null(overlaps_on_applied(&table, &direct, FROM, NULL));
}

Test(overlaps, a_writeback_waits_for_a_write_and_receives_its_bytes)
{
    cr_assert(overlaps_add(&table, &direct));
    cr_assert_not(overlaps_add(&table, &writeback));
    cr_assert_eq(overlaps_on_applied(&table, &direct, FROM, NULL), &writeback);
    expect_pages('w', FROM, TO);
}

Test(overlaps, the_next_daemon_merges_a_writeback_that_has_outlasted_the_drop)
{
    struct current_pages kept = {0};
    cr_assert(overlaps_add(&table, &direct));
    cr_assert_null(overlaps_on_applied(&table, &direct, FROM, &kept));
    cr_assert(overlaps_add(&table, &writeback));
    cr_expect_not(overlaps_on_dropped(&table, &direct));
    cr_expect_eq(kept.bits[0], 0);
    cr_assert_null(overlaps_remove(&table, &writeback));
    cr_expect(overlaps_on_dropped(&table, &direct));
    cr_expect_eq(kept.bits[0], 3);
}

Test(overlaps, a_refused_write_changes_no_writeback)
{
    cr_assert(overlaps_add(&table, &direct));
    cr_assert_not(overlaps_add(&table, &writeback));
    cr_assert_eq(overlaps_remove(&table, &direct), &writeback);
    expect_pages('m', 0, 0);
}

Test(overlaps, a_write_waits_for_an_earlier_writeback)
{
    cr_assert(overlaps_add(&table, &writeback));
    cr_assert_not(overlaps_add(&table, &direct));
    cr_assert_eq(overlaps_remove(&table, &writeback), &direct);
}

Test(overlaps, other_bytes_other_files_and_other_writes_do_not_wait)
{
    struct overlap before = entry(OVERLAP_WRITEBACK, 0, FROM, pages), parallel = direct;
    writeback.ino += OVERLAP_BUCKETS;
    cr_assert(overlaps_add(&table, &direct));
    cr_expect(overlaps_add(&table, &parallel));
    cr_expect(overlaps_add(&table, &before));
    cr_expect(overlaps_add(&table, &writeback));
}

Test(overlaps, an_append_is_merged_where_it_took_effect)
{
    cr_assert(overlaps_add(&table, &direct));
    cr_assert_not(overlaps_add(&table, &writeback));
    cr_assert_eq(overlaps_on_applied(&table, &direct, FROM + 100, NULL), &writeback);
    expect_pages('w', FROM + 100, TO + 100);
}

Test(overlaps, a_page_that_was_filled_after_the_write_keeps_its_stores)
{
    apply_direct();
    cr_assert(overlaps_admit_fill(&table, &fill, overlaps_serial(&table)));
    cr_assert(overlaps_add(&table, &writeback));
    expect_pages('w', FROM, PAGE);
}

Test(overlaps, a_fill_that_was_concurrent_with_a_write_is_repeated)
{
    uint64_t serial = overlaps_serial(&table);
    cr_assert(overlaps_add(&table, &direct));
    cr_assert_not(overlaps_admit_fill(&table, &fill, serial));
    cr_assert_not(overlaps_add(&table, &fill));
    cr_assert_eq(overlaps_on_applied(&table, &direct, FROM, NULL), &fill);
    cr_assert_not(overlaps_admit_fill(&table, &fill, serial));
    cr_assert(overlaps_add(&table, &writeback));
    expect_pages('w', FROM, TO);
}

Test(overlaps, a_direct_read_waits_until_the_write_has_ended)
{
    struct overlap read = entry(OVERLAP_DIRECT_READ, FROM, FROM + 1, NULL);
    apply_direct();
    cr_assert(overlaps_delay_read(&table, &read));
    cr_assert_not(overlaps_add(&table, &read));
    cr_assert_eq(overlaps_remove(&table, &direct), &read);
    cr_expect_not(overlaps_delay_read(&table, &read));
}

Test(overlaps, zeroing_is_merged_until_its_drop)
{
    direct = entry(OVERLAP_ZEROING, FROM, UINT64_C(1) << 40, NULL);
    apply_direct();
    cr_assert(overlaps_add(&table, &writeback));
    expect_pages(0, FROM, SIZE);
    cr_assert_null(overlaps_remove(&table, &writeback));
    cr_assert(overlaps_on_dropped(&table, &direct));
    memset(pages, 'm', sizeof pages);
    cr_assert(overlaps_add(&table, &writeback));
    expect_pages('m', 0, 0);
}

Test(overlaps, the_next_daemon_knows_which_pages_were_filled)
{
    struct current_pages kept = {0};
    const struct overlap resent = direct;
    cr_assert(overlaps_add(&table, &direct));
    cr_assert_null(overlaps_on_applied(&table, &direct, FROM, &kept));
    cr_assert(overlaps_admit_fill(&table, &fill, overlaps_serial(&table)));
    overlaps_deinit(&table);
    overlaps_init(&table, true);
    direct = resent;
    direct.is_inherited = writeback.is_inherited = true;
    cr_assert_not(overlaps_add(&table, &writeback));
    cr_assert(overlaps_add(&table, &direct));
    cr_assert_null(overlaps_on_applied(&table, &direct, FROM, &kept));
    cr_assert_eq(overlaps_on_resumed(&table), &writeback);
    expect_pages('w', FROM, PAGE);
}

Test(overlaps, a_resent_write_follows_a_writeback_that_was_submitted_before_the_restart)
{
    overlaps_deinit(&table);
    overlaps_init(&table, true);
    writeback.is_inherited = true;
    cr_assert_not(overlaps_admit_fill(&table, &fill, 0));
    cr_assert_not(overlaps_add(&table, &direct));
    cr_assert_not(overlaps_add(&table, &writeback));
    cr_assert_eq(overlaps_on_resumed(&table), &writeback);
    cr_assert_null(writeback.next_ready);
    cr_assert_eq(overlaps_remove(&table, &writeback), &direct);
}

Test(overlaps, only_direct_reads_wait_for_the_drop_of_another_hosts_change)
{
    struct overlap foreign = entry(OVERLAP_FOREIGN, FROM, TO, NULL);
    struct overlap read = entry(OVERLAP_DIRECT_READ, 0, PAGE, NULL);
    overlaps_add_foreign(&table, &foreign);
    cr_expect(overlaps_admit_fill(&table, &fill, overlaps_serial(&table)));
    cr_expect(overlaps_add(&table, &writeback));
    cr_expect_not(overlaps_add(&table, &read));
    cr_expect(overlaps_have_uncompared(&table, INO));
    writeback.is_compared = true;
    cr_expect_not(overlaps_have_uncompared(&table, INO));
    cr_expect_eq(overlaps_remove(&table, &foreign), &read);
}

Test(overlaps, a_held_writeback_keeps_its_place)
{
    table.holds_writebacks = true;
    cr_expect_not(overlaps_add(&table, &writeback));
    cr_expect_not(overlaps_add(&table, &direct));
    cr_expect_eq(overlaps_release_writebacks(&table), &writeback);
    cr_expect_eq(overlaps_remove(&table, &writeback), &direct);
}
