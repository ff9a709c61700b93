#include "fs/fuse/cache/pages.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <sys/stat.h>

enum { INO = 10, PAGE = 4096 };

static struct page_table *t;
static struct fs_attr attr = {.ino = INO, .mode = S_IFREG | 0755, .nlink = 1, .mtime_ns = 1};
static bool has_taken_over;

static bool is_inherited(void *, uint64_t)
{
    return has_taken_over;
}

static void setup()
{
    t = pages_new(is_inherited, nullptr);
    cr_assert_not_null(t);
}

static void teardown()
{
    pages_free(t);
}

TestSuite(cached_pages, .init = setup, .fini = teardown);

static void drop(bool drops_all)
{
    cr_assert(pages_begin_drop(t, INO, drops_all));
    pages_end_drop(t, INO);
}

Test(cached_pages, pages_outlast_their_descriptor_until_the_inode_is_forgotten)
{
    pages_on_open(t, &attr, O_RDONLY, true);
    cr_expect(pages_are_used(t, INO));
    cr_expect_not(pages_exist(t, INO) || pages_begin_drop(t, INO, true));
    pages_on_fill(t, INO, PAGES_FROM_READ, PAGE);
    pages_on_forget(t, INO); /* an earlier lookup's */
    cr_expect(pages_are_readable(t, INO));
    pages_on_release(t, INO, O_RDONLY);
    pages_on_open(t, &attr, O_WRONLY, false);
    cr_expect(pages_exist(t, INO));
    cr_expect_not(pages_are_readable(t, INO));
    pages_on_release(t, INO, O_WRONLY);
    pages_on_forget(t, INO);
    cr_expect_not(pages_exist(t, INO) || pages_are_used(t, INO));
}

Test(cached_pages, only_the_end_of_a_whole_drop_removes_the_pages)
{
    pages_on_fill(t, INO, PAGES_FROM_READ, PAGE);
    drop(false);
    cr_expect(pages_are_droppable(t, INO));
    cr_assert(pages_begin_drop(t, INO, true));
    cr_expect(pages_exist(t, INO));
    cr_expect_not(pages_are_droppable(t, INO));
    pages_end_drop(t, INO);
    cr_expect_not(pages_exist(t, INO));
}

Test(cached_pages, a_page_that_is_filled_during_a_drop_remains)
{
    pages_on_fill(t, INO, PAGES_FROM_READ, PAGE);
    cr_assert(pages_begin_drop(t, INO, true));
    pages_on_fill(t, INO, PAGES_FROM_READ, PAGE);
    pages_end_drop(t, INO);
    cr_expect(pages_exist(t, INO));
}

Test(cached_pages, only_a_read_can_undo_a_cached_write)
{
    pages_on_fill(t, INO, PAGES_FROM_WRITE, PAGE);
    cr_expect_not(pages_on_cached_write(t, INO));
    pages_on_fill(t, INO, PAGES_FROM_READ, PAGE);
    cr_expect(pages_on_cached_write(t, INO));
    cr_expect_not(pages_on_cached_write(t, INO));
}

Test(cached_pages, only_a_read_write_descriptor_can_leave_modified_pages)
{
    pages_on_open(t, &attr, O_RDONLY, true);
    pages_on_open(t, &attr, O_WRONLY, true);
    pages_on_fill(t, INO, PAGES_FROM_READ, PAGE);
    cr_expect_not(pages_may_be_dirty(t, INO));
    pages_on_open(t, &attr, O_RDWR, false);
    cr_expect(pages_may_be_dirty(t, INO));
    pages_on_release(t, INO, O_RDWR);
    cr_expect_not(pages_may_be_dirty(t, INO));
}

Test(cached_pages, a_file_has_a_mapper_only_while_one_service_opens_it)
{
    static const uint16_t services[] = {5, 5, 6, 5}, mappers[] = {5, 5, 0, 0};
    for (size_t i = 0; i < sizeof services / sizeof *services; i++) {
        pages_on_open(t, &attr, O_RDWR, false);
        pages_on_mapper(t, &attr, services[i]);
        cr_expect_eq(pages_mapper(t, INO), mappers[i], "open %zu", i);
    }
}

Test(cached_pages, a_large_mapping_is_kept_if_only_the_mtime_is_new)
{
    pages_on_open(t, &attr, O_RDWR, false);
    pages_on_fill(t, INO, PAGES_FROM_FAULT, PAGES_MAPPED_MIN - 1);
    attr.mtime_ns++;
    cr_expect_not(pages_are_only_mapped(t, INO) || pages_are_worth_keeping(t, &attr));
    pages_on_fill(t, INO, PAGES_FROM_FAULT, 1);
    cr_expect(pages_are_only_mapped(t, INO) && pages_are_worth_keeping(t, &attr));
    attr.nlink++;
    cr_expect_not(pages_are_worth_keeping(t, &attr));
    pages_on_attributes(t, &attr);
    cr_expect_not(pages_are_worth_keeping(t, &attr));
    pages_on_open(t, &attr, O_RDONLY, false);
    cr_expect_not(pages_are_only_mapped(t, INO));
    attr.mtime_ns++;
    cr_expect(pages_are_worth_keeping(t, &attr));
    drop(true);
    cr_expect_not(pages_are_worth_keeping(t, &attr));
}

Test(cached_pages, each_lost_set_id_bit_is_reported_once)
{
    attr.mode |= S_ISUID | S_ISGID;
    pages_on_open(t, &attr, O_WRONLY, false);
    cr_expect_not(pages_lose_set_id(t, &attr));
    attr.mode ^= S_ISUID;
    pages_on_attributes(t, &attr); /* the kernel may discard it */
    cr_expect(pages_lose_set_id(t, &attr));
    cr_expect_not(pages_lose_set_id(t, &attr));
    attr.mode ^= S_ISGID;
    cr_expect(pages_lose_set_id(t, &attr));
}

Test(cached_pages, a_sync_covers_no_later_writeback)
{
    pages_on_open(t, &attr, O_RDWR, false);
    cr_expect_eq(pages_unsynced(t, INO), 0);
    pages_on_written_back(t, INO);
    uint64_t first = pages_unsynced(t, INO);
    pages_on_written_back(t, INO);
    pages_on_synced(t, INO, first);
    cr_assert_neq(pages_unsynced(t, INO), 0);
    pages_on_synced(t, INO, pages_unsynced(t, INO));
    cr_expect_eq(pages_unsynced(t, INO), 0);
}

Test(cached_pages, after_a_takeover_any_file_may_be_open_and_cached)
{
    has_taken_over = true;
    cr_assert(pages_are_readable(t, INO) && pages_may_be_dirty(t, INO) && pages_are_used(t, INO));
    cr_expect(pages_on_cached_write(t, INO) && pages_lose_set_id(t, &attr));
    cr_expect_neq(pages_unsynced(t, INO), 0);
    pages_on_release(t, INO, O_RDWR); /* it was never counted */
    cr_expect(pages_are_readable(t, INO));
    drop(true);
    cr_expect_not(pages_exist(t, INO));
}
