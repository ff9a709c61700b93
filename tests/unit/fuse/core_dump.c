#include <criterion/criterion.h>

#include <elf.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "fs/fuse/tables/core_dump.h"

enum { PAGE = 4096, HANDLE = 7, INO = 9, PAGES_HELD = WRITE_SIZE_MAX / PAGE };

static struct core_dumps *dumps;

static void start(void)
{
    dumps = core_dumps_new(NULL, false);
}

static void stop(void)
{
    core_dumps_free(dumps);
}

TestSuite(core_dump, .init = start, .fini = stop);

/* A write of one page, filled with the low byte of its number. */
static struct fs_command page(uint64_t number)
{
    static uint8_t bytes[PAGE];
    memset(bytes, (uint8_t)number, sizeof bytes);
    return (struct fs_command){.op = FS_WRITE,
                               .ino = INO,
                               .through = HANDLE,
                               .offset = number * PAGE,
                               .size = PAGE,
                               .data = bytes,
                               .data_size = PAGE};
}

static void expect_pages(const struct fs_command *write, uint64_t first, uint64_t count)
{
    const uint8_t *bytes = write->data;
    cr_expect_eq(write->offset, first * PAGE);
    cr_assert_eq(write->data_size, count * PAGE);
    for (uint64_t i = 0; i < count * PAGE; i++)
        cr_assert_eq(bytes[i], (uint8_t)(first + i / PAGE), "byte %lu", i);
}

/* Writes pages from @first on. Returns the number of the first page that is not buffered. */
static uint64_t write_until_ordered(uint64_t first, struct fs_command *write)
{
    do
        *write = page(first);
    while (core_dumps_hold(dumps, write) && ++first);
    return first;
}

static void begin(void)
{
    struct fs_command write = page(0);
    core_dumps_begin(dumps, &write);
}

Test(core_dump, pages_are_merged_into_maximal_writes)
{
    struct fs_command write;
    begin();
    uint64_t held = 0, next = 0;
    for (int i = 0; i < 3; i++) {
        next = write_until_ordered(next, &write);
        cr_expect_eq(write.size, PAGE, "the size in the reply to the kernel");
        expect_pages(&write, held, PAGES_HELD);
        core_dumps_written(dumps, INO);
        held = next++;
    }
    cr_assert(core_dumps_end(dumps, HANDLE, &write));
    expect_pages(&write, held, 1);
    free((void *)write.data);
    cr_expect_not(core_dumps_end(dumps, HANDLE, &write));
}

Test(core_dump, a_short_hole_is_filled_with_zeros_and_a_long_one_stays)
{
    begin();
    struct fs_command write = page(1);
    cr_expect(core_dumps_hold(dumps, &write));
    write = page(3);
    cr_expect(core_dumps_hold(dumps, &write));
    write = page(1000);
    cr_expect_not(core_dumps_hold(dumps, &write));
    const uint8_t *bytes = write.data;
    cr_expect_eq(write.offset, 0);
    cr_expect_eq(write.data_size, 4 * PAGE);
    for (size_t i = 0; i < 4; i++)
        cr_expect_eq(bytes[i * PAGE], i % 2 ? i : 0);
    core_dumps_written(dumps, INO);
    cr_assert(core_dumps_end(dumps, HANDLE, &write));
    expect_pages(&write, 1000, 1);
    free((void *)write.data);
}

Test(core_dump, nothing_is_written_after_a_failed_write)
{
    struct fs_command write;
    begin();
    write_until_ordered(0, &write);
    cr_assert(core_dumps_end(dumps, HANDLE, &write));
    cr_expect_eq(write.data_size, 0);
    free((void *)write.data);
}

Test(core_dump, other_files_are_not_buffered)
{
    begin();
    struct fs_command write = page(0);
    write.through = HANDLE + 1;
    cr_expect_not(core_dumps_hold(dumps, &write));
    expect_pages(&write, 0, 1);
    cr_expect_not(core_dumps_end(dumps, HANDLE + 1, &write));
}

Test(core_dump, begins_with_an_elf_header)
{
    struct fs_command write = page(0);
    cr_expect_not(core_may_begin(&write, O_NOFOLLOW));
    memcpy((void *)write.data, ELFMAG, SELFMAG);
    cr_expect(core_may_begin(&write, O_NOFOLLOW));
    cr_expect_not(core_may_begin(&write, 0));
    write.offset = PAGE;
    cr_expect_not(core_may_begin(&write, O_NOFOLLOW));
}

/* A hole in the middle of a core dump would look like zeros in the program's memory. */
Test(core_dump, a_dump_is_truncated_if_the_daemon_exits_with_buffered_pages)
{
    static struct takeover_mount kept;
    struct fs_command write = page(0);
    core_dumps_free(dumps);
    dumps = core_dumps_new(&kept, false);
    cr_expect(!core_dumps_is_any(dumps));
    begin();
    cr_expect(core_dumps_hold(dumps, &write));
    cr_expect(!core_dumps_is_cut(dumps, HANDLE));

    core_dumps_free(dumps);
    dumps = core_dumps_new(&kept, true);
    cr_expect(core_dumps_is_cut(dumps, HANDLE));
    cr_expect(!core_dumps_is_cut(dumps, HANDLE + 1));
    cr_expect(!core_dumps_end(dumps, HANDLE, &write), "there is nothing to write");
    cr_expect(!core_dumps_is_cut(dumps, HANDLE), "a new open file has a different handle");
    cr_expect_eq(kept.cores[0], 0);
}

/* A dump that the next daemon inherits delays each planned restart until its handle is closed. */
Test(core_dump, a_dump_of_an_earlier_mount_is_not_inherited)
{
    static struct takeover_mount kept = {.cores = {HANDLE}};
    core_dumps_free(core_dumps_new(&kept, false));
    core_dumps_free(dumps);
    dumps = core_dumps_new(&kept, true);
    cr_expect(!core_dumps_is_any(dumps));
}
