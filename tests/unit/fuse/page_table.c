/* When cached file pages are dropped: the decisions of fs/fuse/cache/pages.h, without a kernel. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "fs/fuse/cache/pages.h"
#include "fs/fuse/tables/inode_refs.h"
#include "fs/store/store.h"

enum { INO = 7, READER = 100, OTHER = 101 };

static struct page_table *table;
static struct fs_attr file;
static uint64_t now_ns;

static void start(void)
{
    table = pages_new(false);
    file = (struct fs_attr){.ino = INO, .size = 100, .mode = S_IFREG | 0644, .mtime_ns = 1};
    now_ns = NS_PER_S;
}

static void stop(void)
{
    pages_free(table);
}

TestSuite(page_table, .init = start, .fini = stop);

static uint64_t epoch(void)
{
    return pages_epoch(table);
}

static void open_and_read(int flags)
{
    (void)pages_on_open(table, &file, flags, flags == O_RDONLY);
    pages_on_fill(table, INO, READER, now_ns);
}

static void resize(uint64_t size)
{
    file.size = size;
    file.mtime_ns++;
    file.ctime_ns++;
}

/* Another host's change; with @old_size, a truncation from that size. */
static bool change(uint64_t ino, uint64_t old_size)
{
    struct fs_change c = {.slot = ++file.slot, .ino = ino, .attr = file, .is_shrink = old_size > 0};
    c.offset = file.size;
    c.size = old_size - file.size;
    return pages_on_change(table, &c, now_ns);
}

static enum pages_verdict reply_to(pid_t thread, enum pages_request request)
{
    return pages_on_reply(table, &file, epoch(), request, thread, now_ns);
}

static enum pages_verdict reply(void)
{
    return reply_to(READER, PAGES_FOR_READ);
}

static void drop_for_reply(void)
{
    (void)pages_begin_drop(table, INO, &file);
    pages_end_drop(table, INO, &file, epoch());
}

static void map_file(void)
{
    open_and_read(O_RDWR);
    pages_on_fault(table, INO, PAGES_MAPPED_MIN);
}

static void change_here(bool is_seen, uint64_t slot)
{
    resize(file.size);
    pages_on_own_change(table, &file, is_seen, slot);
}

static uint64_t queued(void)
{
    uint64_t since_ns;
    return pages_poll(table, INO, &since_ns) ? INO : 0;
}

static bool is_queued_late(void)
{
    uint64_t due_ns;
    return pages_poll(table, INO, &due_ns) && due_ns == now_ns + PAGES_LATE_NS;
}

Test(page_table, a_file_that_was_never_read_needs_no_drop)
{
    cr_expect(pages_on_open(table, &file, O_RDWR, false));
    resize(200);
    cr_expect_eq(reply(), PAGES_REPLY);
    cr_expect_not(change(INO, 0));
    uint64_t from = 200;
    cr_expect_not(pages_on_write(table, INO, &from));
}

Test(page_table, an_open_after_a_decided_write_does_not_keep_the_pages)
{
    open_and_read(O_RDONLY);
    cr_expect(pages_on_decided_write(table, INO));
    pages_on_release(table, INO, O_RDONLY);
    cr_expect(pages_on_open(table, &file, O_RDONLY, true));
    pages_on_release(table, INO, O_RDONLY);
    cr_expect_not(pages_on_decided_write(table, INO));
    cr_expect_not(pages_on_open(table, &file, O_RDONLY, true));
}

Test(page_table, a_newer_size_or_mtime_waits_for_a_drop)
{
    open_and_read(O_RDONLY);
    cr_expect_eq(reply(), PAGES_REPLY);
    for (uint64_t size = 100; size <= 101; size++) {
        resize(size);
        cr_expect(pages_are_outdated(table, &file));
        cr_expect_eq(reply(), PAGES_DROP_FIRST);
        cr_expect(pages_begin_drop(table, INO, &file));
        cr_expect_eq(pages_must_extend(table, &file, epoch()), size > 100);
        pages_end_drop(table, INO, &file, epoch());
        pages_on_fill(table, INO, READER, now_ns);
        cr_expect_eq(reply(), PAGES_REPLY);
    }
}

/* The kernel may have a larger size than any that was reported since, and a drop cannot lower it.
 */
Test(page_table, the_first_reply_after_a_snapshot_precedes_the_drop)
{
    open_and_read(O_RDONLY);
    pages_on_installed(table);
    pages_on_settled(table, 1);
    cr_expect_not(pages_on_open(table, &file, O_RDONLY, true));
    cr_expect_eq(reply(), PAGES_REPLY_UNCACHED);
    cr_expect_eq(reply(), PAGES_DROP_FIRST);
}

Test(page_table, no_reply_overtakes_a_running_drop)
{
    open_and_read(O_RDONLY);
    (void)change(INO, 0);
    cr_assert(pages_begin_drop(table, INO, NULL));
    cr_expect_eq(reply(), PAGES_DROP_FIRST);
    cr_expect_not(pages_on_open(table, &file, O_RDONLY, true));
    pages_end_drop(table, INO, NULL, epoch());
    cr_expect_eq(reply(), PAGES_REPLY);
}

Test(page_table, the_size_is_raised_for_a_cached_descriptor_without_pages)
{
    (void)pages_on_open(table, &file, O_RDONLY, true);
    resize(200);
    cr_expect_eq(reply(), PAGES_DROP_FIRST);
    cr_expect_not(pages_begin_drop(table, INO, &file));
    cr_expect(pages_must_extend(table, &file, epoch()));
}

Test(page_table, a_write_that_keeps_the_mtime_is_still_dropped)
{
    open_and_read(O_RDONLY);
    cr_expect(change(INO, 0));
    cr_expect_eq(reply(), PAGES_DROP_FIRST);
    cr_expect_not(pages_on_open(table, &file, O_RDONLY, true));
}

Test(page_table, only_an_open_file_is_queued_and_only_once)
{
    open_and_read(O_RDONLY);
    cr_expect(change(INO, 0));
    cr_expect_not(change(INO, 0));
    cr_expect_eq(queued(), INO);
    drop_for_reply();
    cr_expect(pages_are_queued(table));
    cr_expect_eq(queued(), 0);
    cr_expect_not(pages_are_queued(table));

    pages_on_fill(table, INO, READER, now_ns);
    pages_on_release(table, INO, O_RDONLY);
    cr_expect_not(change(INO, 0));
    cr_expect_not(pages_on_open(table, &file, O_RDONLY, true));
}

Test(page_table, pages_of_an_unchanged_file_survive_close_and_chmod)
{
    open_and_read(O_RDONLY);
    pages_on_release(table, INO, O_RDONLY);
    file.mode = S_IFREG | 0600;
    file.ctime_ns++;
    cr_expect_eq(reply(), PAGES_REPLY);
    cr_expect(pages_on_open(table, &file, O_RDONLY, true));
}

#define BUFFERED_SLOT UINT64_MAX

struct request_in_flight {
    struct fs_attr attr;
    uint64_t epoch;
};

/* Returns a request that has read the file before its truncation, which moves the ctime. */
static struct request_in_flight shrink_after(int seconds)
{
    file.ctime_ns = 1000 * NS_PER_S;
    file.slot++;
    resize(100);
    open_and_read(O_RDWR);
    struct request_in_flight before = {file, epoch()};
    resize(1);
    file.ctime_ns += (uint64_t)seconds * NS_PER_S;
    return before;
}

static void truncate_here(bool is_buffered)
{
    struct fs_attr outcome = file;
    outcome.slot = 0;
    file.slot++;
    pages_on_truncate(table, &outcome, is_buffered ? 0 : file.slot);
}

static void expect_raise(struct request_in_flight request, bool is_raised)
{
    cr_expect_eq(pages_must_raise(table, &request.attr, request.epoch, true), is_raised);
    cr_expect_eq(pages_must_extend(table, &request.attr, request.epoch), is_raised);
}

static void expect_raise_even_if_buffered(struct request_in_flight request, bool is_raised)
{
    expect_raise(request, is_raised);
    request.attr.slot = BUFFERED_SLOT;
    expect_raise(request, is_raised);
}

Test(page_table, an_overtaken_size_is_not_restored_whatever_its_ctime)
{
    for (int seconds = -60; seconds <= 60; seconds += 6) {
        for (int is_buffered = 0; is_buffered <= 1; is_buffered++) {
            struct request_in_flight before = shrink_after(seconds);
            truncate_here(is_buffered);
            expect_raise_even_if_buffered(before, false);
        }
        struct request_in_flight before = shrink_after(seconds);
        (void)change(INO, 100);
        cr_assert_eq(reply(), PAGES_REPLY_UNCACHED);
        expect_raise_even_if_buffered(before, false);
    }
}

Test(page_table, a_file_grows_after_the_clocks_were_set_back)
{
    for (int is_buffered = 0; is_buffered <= 1; is_buffered++) {
        (void)shrink_after(0);
        truncate_here(is_buffered);
        resize(50);
        file.ctime_ns -= 6 * NS_PER_S;
        expect_raise_even_if_buffered((struct request_in_flight){file, epoch()}, true);
        struct fs_attr streamed = {.ino = INO, .size = 50};
        cr_expect(pages_must_extend(table, &streamed, epoch()));
    }
}

Test(page_table, a_size_from_before_a_transfer_is_not_restored)
{
    struct request_in_flight before = shrink_after(0);
    pages_on_installed(table);
    file.slot = 0;
    cr_assert_eq(reply_to(READER, PAGES_FOR_SETATTR), PAGES_REPLY_UNCACHED);
    expect_raise_even_if_buffered(before, false);
}

Test(page_table, the_size_of_a_closed_file_is_not_restored_after_its_next_open)
{
    file.slot++;
    struct request_in_flight before = {file, epoch()};
    resize(1);
    truncate_here(false);
    open_and_read(O_RDWR);
    expect_raise_even_if_buffered(before, false);
}

Test(page_table, an_overtaken_reply_with_a_later_ctime_hides_no_truncation)
{
    struct request_in_flight before = shrink_after(-60);
    before.attr.size = 0;
    (void)change(INO, 100);
    (void)pages_on_reply(table, &before.attr, before.epoch, PAGES_FOR_READ, OTHER, now_ns);
    cr_expect(pages_are_truncated(table, &file));
}

Test(page_table, a_slot_proves_that_an_earlier_request_includes_a_truncation)
{
    struct request_in_flight request = shrink_after(0);
    truncate_here(false);
    resize(50);
    file.slot++;
    request.attr = file;
    expect_raise(request, true);
}

Test(page_table, a_smaller_size_is_reported_without_a_notification)
{
    open_and_read(O_RDONLY);
    resize(10);
    (void)change(INO, 0);
    cr_expect_eq(reply(), PAGES_REPLY_UNCACHED);
    cr_expect(is_queued_late());
    cr_expect_eq(reply(), PAGES_DROP_FIRST, "the kernel may not have dropped the pages yet");
}

Test(page_table, an_older_snapshot_is_not_taken_for_a_truncation)
{
    open_and_read(O_RDONLY);
    struct fs_attr older = file;
    resize(200);
    drop_for_reply();
    pages_on_fill(table, INO, READER, now_ns);
    cr_expect_eq(pages_on_reply(table, &older, 0, PAGES_FOR_READ, OTHER, now_ns), PAGES_DROP_FIRST);
}

Test(page_table, a_late_drop_does_not_extend_a_truncated_file)
{
    open_and_read(O_RDONLY);
    resize(200);
    struct fs_attr longer = file;
    resize(0);
    pages_on_truncate(table, &file, 0);
    (void)pages_begin_drop(table, INO, &longer);
    cr_expect_not(pages_must_extend(table, &longer, 0));
    pages_end_drop(table, INO, &longer, 0);
    resize(50);
    cr_expect_eq(reply(), PAGES_DROP_FIRST);
    cr_expect(pages_must_extend(table, &file, epoch()));
}

Test(page_table, new_permissions_reach_the_kernel_unless_another_thread_reads)
{
    open_and_read(O_RDONLY);
    file.mode = S_IFREG | 0600;
    resize(200);
    cr_expect_eq(reply_to(READER, PAGES_FOR_READ), PAGES_DROP_FIRST);
    cr_expect_eq(reply_to(OTHER, PAGES_FOR_OTHER), PAGES_DROP_FIRST);
    cr_expect_eq(reply_to(READER, PAGES_FOR_OTHER), PAGES_REPLY_UNCACHED);
    cr_expect_eq(reply_to(READER, PAGES_FOR_OTHER), PAGES_DROP_FIRST, "the kernel has them now");

    file.uid++;
    now_ns += PAGES_READING_NS;
    cr_expect_eq(reply_to(OTHER, PAGES_FOR_OTHER), PAGES_REPLY_UNCACHED);
}

Test(page_table, a_write_of_this_host_drops_from_the_kernels_end_of_file)
{
    open_and_read(O_RDONLY);
    uint64_t from = 5000;
    cr_expect(pages_on_write(table, INO, &from));
    cr_expect_eq(from, 100);
    pages_on_extended(table, INO, 5010);
    from = 5010;
    cr_expect(pages_on_write(table, INO, &from));
    cr_expect_eq(from, 5010);
}

Test(page_table, pages_can_be_dirty_only_while_the_file_is_open_for_both)
{
    open_and_read(O_RDONLY);
    cr_expect_not(pages_may_be_dirty(table, INO));
    (void)pages_on_open(table, &file, O_RDWR, false);
    cr_expect(pages_may_be_dirty(table, INO));
    pages_on_release(table, INO, O_RDWR);
    cr_expect_not(pages_may_be_dirty(table, INO));
}

Test(page_table, after_a_takeover_any_file_may_be_open_and_cached)
{
    pages_free(table);
    table = pages_new(true);
    pages_on_settled(table, 1);
    cr_expect_eq(reply(), PAGES_REPLY_UNCACHED, "the kernel may have a larger size");
    cr_expect_eq(reply(), PAGES_DROP_FIRST);
    struct inode_refs *refs = inode_refs_new();
    cr_assert_eq(inode_refs_suppose(refs, INO + 1), 0);
    pages_on_swept(table, refs);
    cr_expect(change(INO + 1, 0));
    cr_expect(pages_may_be_dirty(table, INO + 1));
    cr_expect_not(pages_may_be_dirty(table, INO + 2));
    inode_refs_deny(refs, INO + 1);
    pages_on_forget(table, INO + 1);
    cr_expect_eq(queued(), 0);
    inode_refs_free(refs);
}

Test(page_table, a_truncation_below_a_size_that_was_never_reported_is_noticed)
{
    file.size = 0;
    (void)pages_on_open(table, &file, O_RDONLY, true);
    resize(500);
    (void)change(INO, 1000);
    cr_expect_eq(reply(), PAGES_REPLY_UNCACHED);
}

Test(page_table, a_truncated_file_is_not_queued_until_it_has_its_old_size)
{
    open_and_read(O_RDONLY);
    (void)change(INO, 0);
    resize(0);
    (void)change(INO, 100);
    cr_expect_eq(queued(), 0);
    resize(99);
    cr_expect_not(change(INO, 0));
    resize(100);
    cr_expect(change(INO, 0));
    cr_expect(pages_must_extend(table, &file, epoch()), "a short READ may have lowered the size");
}

Test(page_table, a_change_that_a_reply_has_conveyed_is_dropped_late)
{
    open_and_read(O_RDONLY);
    file.mode = S_IFREG | 0600;
    resize(200);
    file.slot++;
    cr_assert_eq(reply_to(READER, PAGES_FOR_OTHER), PAGES_REPLY_UNCACHED);
    file.slot--;
    cr_expect(change(INO, 0));
    cr_expect(is_queued_late());
    (void)change(INO, 0);
    cr_expect_not(is_queued_late(), "a further change");
}

Test(page_table, a_drop_leaves_time_for_a_reply_with_new_permissions)
{
    uint64_t due_ns;
    open_and_read(O_RDONLY);
    file.mode = S_IFREG | 0600;
    (void)change(INO, 0);
    cr_expect(pages_poll(table, INO, &due_ns));
    cr_expect_eq(due_ns, now_ns + PAGES_DELAY_NS);
}

Test(page_table, a_write_to_a_truncated_file_is_queued_if_a_mapping_could_undo_it)
{
    open_and_read(O_RDWR);
    resize(99);
    cr_expect_not(change(INO, 100));
    cr_expect(change(INO, 0));
}

static void take_over(void)
{
    pages_free(table);
    table = pages_new(true);
}

static void expect_drop_and_extension(void)
{
    cr_expect_eq(reply(), PAGES_DROP_FIRST);
    cr_expect(pages_must_extend(table, &file, epoch()));
    drop_for_reply();
    cr_expect_eq(reply(), PAGES_REPLY);
}

Test(page_table, a_read_does_not_depend_on_a_reply_that_a_sweep_can_void)
{
    take_over();
    expect_drop_and_extension();
    pages_on_installed(table);
    pages_on_settled(table, 1); /* only the takeover */
    expect_drop_and_extension();
}

Test(page_table, a_read_does_not_depend_on_a_reply_that_a_queued_drop_can_void)
{
    take_over();
    pages_on_settled(table, 1);
    cr_assert(change(INO, 0));
    expect_drop_and_extension();
}

Test(page_table, a_cached_descriptor_without_pages_depends_on_the_reply_after_a_truncation)
{
    (void)pages_on_open(table, &file, O_RDWR, false);
    resize(50);
    (void)change(INO, 100);
    cr_expect_not(pages_depend_on_reply(table, &file), "no descriptor uses the cache");
    (void)pages_on_open(table, &file, O_RDONLY, true);
    cr_expect(pages_depend_on_reply(table, &file));
    (void)reply_to(READER, PAGES_FOR_READ);
    cr_expect_not(pages_depend_on_reply(table, &file));
}

Test(page_table, a_first_reply_is_not_assumed_to_have_raised_the_size)
{
    take_over();
    cr_expect_eq(reply_to(OTHER, PAGES_FOR_OTHER), PAGES_REPLY_UNCACHED);
    expect_drop_and_extension();
}

Test(page_table, a_sweep_omits_the_files_that_a_read_has_updated)
{
    take_over();
    cr_expect(pages_on_sweep(table, INO, PAGES_PROBE));
    expect_drop_and_extension();
    cr_expect_not(pages_on_sweep(table, INO, PAGES_PROBE));
    pages_on_fill(table, INO, READER, now_ns);
    pages_on_installed(table);
    cr_expect(pages_on_sweep(table, INO, PAGES_DROP));
    expect_drop_and_extension();
    cr_expect_not(pages_on_sweep(table, INO, PAGES_DROP));
}

Test(page_table, the_next_daemon_reports_a_truncation_first_unless_it_has_probed_the_file)
{
    static struct pages_truncations shared;
    pages_share_truncations(table, &shared);
    open_and_read(O_RDONLY);
    for (int probes = 0; probes < 2; probes++) {
        resize(file.size / 2);
        (void)change(INO, file.size * 2);
        take_over();
        pages_share_truncations(table, &shared);
        if (probes)
            cr_expect(pages_on_sweep(table, INO, PAGES_PROBE));
        cr_expect_eq(reply(), probes ? PAGES_DROP_FIRST : PAGES_REPLY_UNCACHED);
        cr_expect_eq(shared.at[INO].ino, 0);
    }
}

Test(page_table, a_mapped_file_keeps_its_pages_after_their_writeback)
{
    map_file();
    change_here(true, 0);
    cr_expect(pages_on_open(table, &file, O_RDONLY, true));
    cr_expect(pages_need_notification(table, &file));
    cr_expect_eq(reply(), PAGES_KEEP);
    cr_expect(pages_must_raise(table, &file, epoch(), true), "the kernel's size was only assumed");
    pages_on_raised(table, &file, epoch());
    cr_expect_eq(reply(), PAGES_KEEP);
    cr_expect_not(pages_must_raise(table, &file, epoch(), true));
    cr_expect_not(pages_must_extend(table, &file, epoch()));
    cr_expect_eq(reply_to(READER, PAGES_FOR_SETATTR), PAGES_DROP_FIRST);
    pages_on_release(table, INO, O_RDWR);
    cr_expect_eq(reply(), PAGES_DROP_FIRST);
}

Test(page_table, a_mapped_file_is_dropped_for_a_change_that_its_pages_lack)
{
    map_file();
    change_here(true, 0);
    resize(file.size);
    cr_expect_eq(reply(), PAGES_DROP_FIRST, "another host's write, before its announcement");
    (void)change(INO, 0);
    change_here(true, 0);
    cr_expect_eq(reply(), PAGES_DROP_FIRST, "the same, followed by a writeback");
    drop_for_reply();

    map_file();
    change_here(false, 0);
    change_here(true, 0);
    cr_expect_eq(reply(), PAGES_DROP_FIRST, "a punched hole, followed by a writeback");
    drop_for_reply();

    map_file();
    change_here(true, 7);
    cr_expect_eq(reply(), PAGES_DROP_FIRST, "an earlier slot is not announced yet");
    pages_on_announced(table, 7);
    cr_expect_eq(reply(), PAGES_KEEP);
}

Test(page_table, a_mapped_file_keeps_its_pages_only_after_the_drop_of_a_written_range)
{
    map_file();
    for (int is_dropped = 1; is_dropped >= 0; is_dropped--) {
        uint64_t from = 0;
        cr_assert(pages_on_write(table, INO, &from));
        change_here(true, 0);
        cr_expect_eq(reply(), PAGES_DROP_FIRST);
        pages_end_write(table, INO, is_dropped);
        cr_expect_eq(reply(), is_dropped ? PAGES_KEEP : PAGES_DROP_FIRST);
    }
}

Test(page_table, a_mapped_file_keeps_its_pages_only_after_the_kernel_has_new_permissions)
{
    map_file();
    change_here(true, 0);
    file.mode = S_IFREG | 0600;
    cr_expect_eq(reply_to(READER, PAGES_FOR_OTHER), PAGES_REPLY_UNCACHED);
    drop_for_reply();
    map_file();
    cr_expect_eq(reply(), PAGES_REPLY, "the kernel may have discarded the first reply");
    change_here(true, 0);
    cr_expect_eq(reply(), PAGES_KEEP);
    pages_on_new_permissions(table, INO);
    cr_expect_eq(reply(), PAGES_DROP_FIRST);
}

Test(page_table, a_change_of_another_file_costs_a_lock_nothing)
{
    map_file();
    pages_before_change(table, INO + 1);
    cr_expect_not(pages_need_refresh(table, INO));
    pages_before_change(table, INO);
    cr_expect(pages_need_refresh(table, INO));
    pages_on_announced(table, 1);
    cr_expect_not(pages_need_refresh(table, INO));
}

Test(page_table, an_append_can_raise_the_kernels_size_above_any_size_of_the_file)
{
    open_and_read(O_RDONLY);
    resize(0);
    (void)change(INO, 100);
    resize(50);
    pages_on_written(table, &file, epoch(), 150);
    resize(120);
    pages_on_installed(table);
    pages_on_settled(table, 1);
    cr_expect_eq(reply(), PAGES_REPLY_UNCACHED);
}

static bool must_raise(void)
{
    return pages_must_raise(table, &file, epoch(), false);
}

Test(page_table, no_reply_is_assumed_to_have_raised_the_size_of_an_open_file)
{
    (void)pages_on_open(table, &file, O_WRONLY, false);
    cr_expect_not(must_raise());
    resize(200);
    cr_expect_eq(reply(), PAGES_REPLY);
    cr_expect(must_raise());
    pages_on_raised(table, &file, epoch());
    cr_expect_not(must_raise());
    resize(300);
    pages_on_release(table, INO, O_WRONLY);
    cr_expect_not(must_raise());
}

Test(page_table, the_size_at_an_open_is_not_assumed_after_a_change)
{
    (void)pages_on_open(table, &file, O_RDWR, false);
    (void)change(INO, 0);
    cr_expect(must_raise(), "announced after the open");
    pages_on_release(table, INO, O_RDWR);
    (void)pages_on_open(table, &(struct fs_attr){.ino = INO + 4096}, O_RDONLY, false);
    (void)pages_on_open(table, &file, O_RDWR, false);
    cr_expect(must_raise(), "announced before the open");
}

Test(page_table, raising_the_size_voids_no_reply_that_the_kernel_needs)
{
    (void)pages_on_open(table, &file, O_RDWR, false);
    resize(200);
    file.uid++;
    cr_expect_not(must_raise(), "new permissions");
    file.uid--;
    pages_on_fill(table, INO, READER, now_ns);
    cr_expect_not(must_raise(), "old pages");
    cr_expect(pages_must_raise(table, &file, epoch(), true));
    pages_on_installed(table);
    cr_expect_not(must_raise());
    cr_assert(pages_on_sweep(table, INO, PAGES_DROP));
    cr_expect(must_raise(), "the sweep has dropped them");
}

Test(page_table, a_drop_raises_the_size_of_an_earlier_reply_up_to_a_truncation)
{
    take_over();
    struct fs_attr longer = file;
    cr_assert_eq(reply_to(OTHER, PAGES_FOR_OTHER), PAGES_REPLY_UNCACHED);
    resize(50);
    (void)change(INO, 100);
    cr_expect_not(pages_must_raise(table, &longer, 0, true));
    cr_expect_eq(pages_take_reported_size(table, INO), 50);
    cr_expect_eq(pages_take_reported_size(table, INO), 0);
}

Test(page_table, only_a_read_request_can_undo_a_cached_write)
{
    map_file();
    cr_expect_not(pages_on_cached_write(table, INO));
    pages_on_read_request(table, INO);
    cr_expect(pages_on_cached_write(table, INO));
    cr_expect_not(pages_on_cached_write(table, INO));
}
