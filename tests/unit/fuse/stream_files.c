/* Tests of fs/fuse/tables/stream_files.h. */
#include <criterion/criterion.h>
#include <fcntl.h>

#include "fs/fuse/tables/stream_files.h"

enum { INO = 7, HANDLE = 100, PAGE = 4096, LEAD_PAGES = STREAM_LEAD_MIN / PAGE };

static struct stream_files files;
static uint64_t offset, now_ns = NS_PER_S, pause_ns;
static int flags = O_WRONLY;

static void start(void)
{
    stream_files_init(&files, true);
}

static void stop(void)
{
    stream_files_deinit(&files);
}

TestSuite(stream_files, .init = start, .fini = stop);

static void open_as(uint64_t handle, int open_flags, uint64_t size)
{
    stream_files_on_open(&files, &(struct fs_attr){.ino = INO, .size = size}, handle, open_flags);
}

/* Makes @count writes, each of which takes 1 s. Returns how many may be buffered. */
static int count_buffered(int count, uint32_t size)
{
    int buffered = 0;
    for (; count > 0; count--, offset += size) {
        const struct fs_command c = {
            .ino = INO, .through = HANDLE, .offset = offset, .data_size = size};
        now_ns += pause_ns;
        buffered += stream_files_on_write(&files, &c, flags, 0, now_ns).role != STREAM_NONE;
        now_ns += NS_PER_S;
        stream_files_on_reply(&files, INO, now_ns);
    }
    return buffered;
}

Test(stream_files, a_quick_writer_is_buffered_even_on_a_slow_link_until_it_pauses_or_reads)
{
    open_as(HANDLE, flags, 0);
    cr_expect_eq(count_buffered(100, PAGE), 100 - LEAD_PAGES);
    now_ns += NS_PER_S;
    cr_expect_eq(count_buffered(100, PAGE), 100 - LEAD_PAGES);
    stream_files_on_read(&files, INO);
    cr_expect_eq(count_buffered(100, PAGE), 100 - LEAD_PAGES);
    cr_expect_eq(count_buffered(1, STREAM_WRITE_MAX + 1), 0);
}

Test(stream_files, a_log_of_1000_lines_per_second_is_not_buffered)
{
    open_as(HANDLE, flags, 0);
    pause_ns = NS_PER_MS;
    cr_expect_eq(count_buffered(100000, 200), 0);
}

Test(stream_files, other_flags_prevent_buffering_also_if_they_are_set_later)
{
    const int others[] = {O_RDWR, O_WRONLY | O_APPEND, O_WRONLY | O_SYNC, O_WRONLY | O_DIRECT};
    for (size_t i = 0; i < 2 * ARRAY_COUNT(others); i++) {
        open_as(HANDLE, i % 2 ? O_WRONLY : others[i / 2], offset = 0);
        flags = i % 2 ? others[i / 2] : O_WRONLY;
        cr_expect_eq(count_buffered(100, PAGE), 0, "case %zu", i);
        stream_files_on_release(&files, INO, HANDLE);
    }
    cr_expect_eq(files.count, 0);
}

Test(stream_files, a_file_must_be_filled_from_empty_and_sequentially)
{
    open_as(HANDLE, flags, 1);
    cr_expect_eq(count_buffered(100, PAGE), 0);
    stream_files_on_emptied(&files, INO);
    offset = 0;
    cr_expect_gt(count_buffered(100, PAGE), 0);
    offset++;
    cr_expect_eq(count_buffered(100, PAGE), 0);
}

Test(stream_files, a_second_descriptor_suspends_buffering_and_a_lock_ends_it)
{
    open_as(HANDLE + 2, O_RDONLY, 0);
    open_as(HANDLE, flags, 0);
    cr_expect_eq(count_buffered(100, PAGE), 0);
    stream_files_on_release(&files, INO, HANDLE + 2);
    cr_expect_eq(count_buffered(100, PAGE), 100);
    stream_files_exclude(&files, INO);
    cr_expect_eq(count_buffered(100, PAGE), 0);
}

Test(stream_files, without_the_option_only_a_core_dump_is_buffered)
{
    files.has_option = false;
    open_as(HANDLE, flags, 0);
    cr_expect_eq(count_buffered(100, PAGE), 0);
    stream_files_on_core(&files, INO, HANDLE);
    stream_files_on_release(&files, INO, HANDLE + 2);
    cr_expect_eq(count_buffered(100, PAGE), 100);
    stream_files_on_release(&files, INO, HANDLE);
    cr_expect_eq(files.count, 0);
}
