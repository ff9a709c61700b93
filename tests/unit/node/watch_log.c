/* The history of change events returns the right events or -ESTALE, whatever happened to its file.
 */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/prng.h"
#include "node/watch/watch_log.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/store_fixture.h"

enum { CLUSTER = 77, BLOCKS = 4, SHARE = BLOCKS * WATCH_BLOCK_SIZE, PAGE = 4096 };
enum { PER_SLOT = 7, SLOTS_PER_BLOCK = 40 /* about */ };

static char dir[] = "/tmp/paxfs-watch-XXXXXX", path[64];
static struct watch_log *history;
static struct watch_block scratch;

static void reopen(uint64_t cluster_id, uint64_t share)
{
    watch_log_close(history);
    history = watch_log_open(dir, cluster_id, share);
    cr_assert_not_null(history);
}

static void setup(void)
{
    cr_assert_not_null(mkdtemp(dir));
    snprintf(path, sizeof path, "%s/watch-history", dir);
    reopen(CLUSTER, SHARE);
}

static void teardown(void)
{
    watch_log_close(history);
    remove_tree(dir);
}

TestSuite(watch_log, .init = setup, .fini = teardown);

/* The content of an event follows from its position. */
static struct fs_event event_at(uint64_t slot, uint32_t index)
{
    static char text[FILE_NAME_MAX];
    memset(text, 'a' + (int)(slot % 26), sizeof text);
    return (struct fs_event){.position = {slot, index},
                             .kind = FS_EVENT_CREATE,
                             .ino = slot * PER_SLOT + index,
                             .name = {slot, text, 180}};
}

static void record(uint64_t first, uint64_t last)
{
    struct fs_event_sink *sink = watch_log_sink(history);
    for (uint64_t slot = first; slot <= last; slot++) {
        for (uint32_t index = 1; index <= PER_SLOT; index++) {
            struct fs_event e = event_at(slot, index);
            sink->on_event(sink->context, &e);
        }
        sink->on_slot_end(sink->context, slot);
    }
}

static bool check_next(void *context, const struct fs_event *e)
{
    struct fs_position *at = context;
    *at = at->index == PER_SLOT ? (struct fs_position){at->slot + 1, 1}
                                : (struct fs_position){at->slot, at->index + 1};
    struct fs_event wanted = event_at(at->slot, at->index);
    if (e->position.slot != at->slot || e->position.index != at->index || e->ino != wanted.ino ||
        e->name.size != wanted.name.size ||
        memcmp(e->name.text, wanted.name.text, e->name.size) != 0)
        cr_assert_fail("a wrong event instead of %lu.%u", at->slot, at->index);
    return true;
}

/* Returns false for -ESTALE. Fails the test if an event is wrong, repeated or skipped. */
static bool has(uint64_t first, uint64_t last)
{
    struct fs_position at = {first, 0};
    struct watch_range range = {at, fs_position_after_slot(last)};
    int rc = watch_log_read(history, range, &scratch, check_next, &at);
    cr_assert(rc == -ESTALE || (rc == 0 && at.slot == last && at.index == PER_SLOT));
    return rc == 0;
}

static uint64_t file_size(void)
{
    struct stat status;
    cr_assert_eq(stat(path, &status), 0);
    return (uint64_t)status.st_size;
}

Test(watch_log, keeps_the_latest_events_within_its_share)
{
    record(1, 100);
    cr_expect(has(1, 100));
    cr_expect(has(41, 43));
    cr_expect_not(has(99, 101), "the future");
    record(101, 1000);
    cr_expect_not(has(1, 1000));
    cr_expect(has(900, 1000));
    cr_expect_leq(file_size(), SHARE);
    cr_expect_eq(watch_log_bytes(history), file_size());
    reopen(CLUSTER, SHARE / 2);
    cr_expect_leq(file_size(), SHARE / 2);
}

Test(watch_log, records_a_replayed_slot_once)
{
    record(1, 50);
    record(45, 60); /* an aborted batch */
    watch_log_flush(history);
    record(61, 100); /* ends in the middle of a slot in the file */
    reopen(CLUSTER, SHARE);
    record(55, 110);
    cr_expect(has(1, 110));
}

Test(watch_log, starts_again_after_missing_slots)
{
    record(1, 50);
    record(52, 60);
    cr_expect_not(has(50, 60));
    cr_expect_not(has(51, 60));
    cr_expect(has(52, 60));
}

Test(watch_log, ignores_the_file_of_another_cluster)
{
    record(1, 100);
    watch_log_flush(history);
    reopen(CLUSTER + 2, SHARE);
    record(101, 110);
    cr_expect_not(has(90, 110));
    cr_expect(has(101, 110));
}

Test(watch_log, continues_after_a_failed_write)
{
    struct rlimit before;
    cr_assert_eq(getrlimit(RLIMIT_FSIZE, &before), 0);
    (void)signal(SIGXFSZ, SIG_IGN);
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &(struct rlimit){PAGE, before.rlim_max}), 0);
    record(1, SLOTS_PER_BLOCK + 10);
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &before), 0);
    record(SLOTS_PER_BLOCK + 11, 120);
    cr_expect_not(has(1, 120));
    cr_expect(has(SLOTS_PER_BLOCK + 10, 120));
}

/* After a power cut, each page has one of the contents that were written to it, or zeros. */
Test(watch_log, returns_no_wrong_event_after_a_power_cut)
{
    static uint8_t disk[SHARE], cache[SHARE];
    struct prng prng = {test_seed()};
    uint64_t slot = 0, checkpoint = 0;
    struct {
        uint64_t lost_pages, replays, complete_reads, stale_reads;
    } reached = {0};
    int fd = open(path, O_RDWR | O_CLOEXEC);
    for (int cut = 0; cut < 300; cut++) {
        uint64_t lost_percent = prng_below(&prng, 3) * 10;
        for (int step = 0; step < 4; step++) {
            uint64_t count = 1 + prng_below(&prng, SLOTS_PER_BLOCK);
            record(slot + 1, slot + count);
            slot += count;
            if (prng_below(&prng, 2)) {
                watch_log_flush(history);
                checkpoint = slot;
            }
            ssize_t size = pread(fd, cache, sizeof cache, 0);
            cr_assert_geq(size, 0);
            for (ssize_t at = 0; at < size; at += PAGE)
                if (prng_below(&prng, 100) >= lost_percent)
                    memcpy(disk + at, cache + at, PAGE);
        }
        for (size_t at = 0; at < SHARE; at += PAGE)
            reached.lost_pages += memcmp(disk + at, cache + at, PAGE) != 0;
        reached.replays += checkpoint < slot;
        cr_assert_eq(pwrite(fd, disk, sizeof disk, 0), SHARE);
        reopen(CLUSTER, SHARE);
        record(checkpoint + 1, slot); /* the replay of the log */
        for (uint64_t back = 0; back < 100 && back < slot; back += 9)
            ++*(has(slot - back, slot) ? &reached.complete_reads : &reached.stale_reads);
    }
    close(fd);
    EXPECT_REACHED(lost_pages, 50);
    EXPECT_REACHED(replays, 40);
    EXPECT_REACHED(complete_reads, 101);
    EXPECT_REACHED(stale_reads, 101);
    cr_assert(reached_all());
}
