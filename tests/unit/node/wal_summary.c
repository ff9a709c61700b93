/* tests/unit/node/wal_summary.c: a restart reads only the log segments that it needs. */
#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "state/wal/wal_internal.h"
#include "tests/support/memdisk.h"

/* Each batch holds one slot and fills one block. Slot 16 begins the second segment. */
enum {
    BLOCKS = 16,
    SEGMENT = BLOCKS * WAL_BLOCK_SIZE,
    SEGMENTS = 20,
    LAST = SEGMENTS * BLOCKS - 8
};

static uint64_t segments(uint64_t count)
{
    return count * SEGMENT;
}

static struct memdisk *disk;
static struct wal *wal;
static struct wal_summaries summaries;
static struct wal_recovered recovered;
static uint64_t bytes_read, segment_size = SEGMENT;

static int counted_read(void *context, int file, void *bytes, size_t size, uint64_t offset)
{
    bytes_read += size;
    return memdisk_io(disk).read(context, file, bytes, size, offset);
}

static int reopen(uint64_t checkpointed)
{
    char error[512];
    struct wal_io io = memdisk_io(disk);
    struct wal_options options = {segment_size, &summaries, checkpointed};
    io.read = counted_read;
    wal_close(wal);
    wal = NULL;
    bytes_read = 0;
    return wal_open_as(&io, "wal", &options, &wal, &recovered, error, sizeof error);
}

static void vote(uint64_t slot, uint64_t round)
{
    struct command command = {.sequence = round};
    struct persist record = {.kind = PERSIST_ACCEPT};
    record.pvalue = (struct pvalue){.ballot = {round, 9}, .slot = slot, .command = &command};
    cr_assert_eq(wal_append(wal, &record), 0);
    cr_assert_eq(wal_sync(wal), 0);
}

static void setup(void)
{
    disk = memdisk_new();
    cr_assert_eq(reopen(0), 0);
    for (uint64_t slot = 1; slot <= LAST; slot++)
        vote(slot, 1);
}

static void teardown(void)
{
    wal_close(wal);
    memdisk_free(disk);
}

TestSuite(wal_summary, .init = setup, .fini = teardown);

struct slots {
    uint64_t first, last, count, last_round;
};

static int on_pvalue(void *context, const struct pvalue *pvalue)
{
    struct slots *slots = context;
    slots->first = slots->count++ ? slots->first : pvalue->slot;
    slots->last = pvalue->slot;
    slots->last_round = pvalue->ballot.round;
    command_unref(pvalue->command);
    return 0;
}

static struct slots read_slots(uint64_t first, uint64_t last)
{
    struct slots slots = {0};
    cr_assert_eq(wal_read(wal, first, last, UINT64_MAX, on_pvalue, &slots), 0);
    return slots;
}

static void corrupt(uint64_t slot)
{
    char path[64];
    size_t size;
    snprintf(path, sizeof path, "wal/segment.%08u", (unsigned)(slot / BLOCKS + 1));
    memdisk_bytes(disk, path, &size)[slot % BLOCKS * WAL_BLOCK_SIZE + BATCH_HEADER_SIZE] ^= 1;
}

Test(wal_summary, a_restart_reads_one_block_of_each_segment_below_the_checkpoint)
{
    cr_assert_eq(reopen(LAST - 2), 0);
    cr_expect_leq(bytes_read, segments(2) + (SEGMENTS + UINT64_C(1)) * WAL_BLOCK_SIZE);
    cr_expect_eq(recovered.slot_max, LAST);
    cr_expect_eq(recovered.promised.round, 1);
    struct wal_view view;
    wal_view(wal, &view);
    cr_expect_eq(view.slot_first, 1);
}

Test(wal_summary, a_start_without_summaries_reads_everything_and_saves_them)
{
    memset(&summaries, 0, sizeof summaries);
    cr_assert_eq(reopen(LAST), 0);
    cr_expect_geq(bytes_read, segments(SEGMENTS));
    cr_assert_eq(reopen(LAST), 0);
    cr_expect_lt(bytes_read, segments(4));
}

Test(wal_summary, a_read_indexes_only_the_segments_that_it_needs)
{
    cr_assert_eq(reopen(LAST), 0);
    bytes_read = 0;
    cr_expect_eq(read_slots(40, 42).count, 3);
    cr_expect_leq(bytes_read, segments(2));
    cr_expect_eq(read_slots(1, UINT64_MAX).count, LAST);
}

Test(wal_summary, a_replay_reads_each_large_batch_about_once)
{
    enum { SLOTS = 40, SIZE = 700 * 1024 };
    static const uint8_t bytes[SIZE];
    struct command command = {.size = SIZE, .bytes = bytes};
    struct persist record = {.kind = PERSIST_ACCEPT};
    teardown();
    wal = NULL;
    disk = memdisk_new();
    segment_size = 32 * MIB;
    cr_assert_eq(reopen(0), 0);
    for (uint64_t slot = 1; slot <= SLOTS; slot++) {
        record.pvalue = (struct pvalue){.ballot = {1, 9}, .slot = slot, .command = &command};
        cr_assert_eq(wal_append(wal, &record), 0);
        cr_assert_eq(wal_sync(wal), 0);
    }
    bytes_read = 0;
    cr_expect_eq(read_slots(1, SLOTS).count, SLOTS);
    cr_expect_lt(bytes_read, SLOTS * SIZE * 3 / 2);
}

Test(wal_summary, the_last_vote_for_a_slot_wins_among_unread_segments)
{
    vote(5, 2);
    for (uint64_t slot = LAST + 1; slot <= LAST + 2 * BLOCKS; slot++)
        vote(slot, 2);
    cr_assert_eq(reopen(UINT64_MAX), 0);
    cr_expect_eq(read_slots(1, 5).last_round, 2);
}

Test(wal_summary, corruption_above_the_checkpoint_fails_the_start)
{
    corrupt(40);
    cr_expect_eq(reopen(46), -EBADMSG, "the segment also holds the vote for slot 47");
    cr_expect_eq(reopen(47), 0);
}

Test(wal_summary, a_corrupt_segment_below_the_checkpoint_is_collected)
{
    corrupt(40);
    cr_assert_eq(reopen(LAST), 0);
    struct slots slots = read_slots(33, UINT64_MAX);
    cr_expect_eq(slots.first, 48);
    cr_expect_eq(slots.count, LAST - 47);
    memset(&summaries, 0, sizeof summaries);
    cr_assert_eq(reopen(0), 0);
    cr_expect_eq(recovered.collected, 47);
}

Test(wal_summary, a_missing_segment_below_the_checkpoint_fails_the_start)
{
    wal_close(wal);
    wal = NULL;
    memdisk_remove_file(disk, "wal/segment.00000003");
    cr_expect_eq(reopen(LAST), -EBADMSG);
}

Test(wal_summary, a_half_written_summary_is_ignored)
{
    summaries.entries[3].summary.slot_max = 1;
    cr_assert_eq(reopen(31), 0);
    cr_expect_eq(read_slots(32, UINT64_MAX).count, LAST - 31);
}

/* A daemon can be killed after it has summarized a segment and before it has begun the next. The
 * next daemon then appends to that segment. */
Test(wal_summary, the_summary_of_a_segment_that_has_grown_is_ignored)
{
    struct wal_summary early = summaries.entries[3].summary;
    early.number_next--;
    early.slot_max--;
    wal_summary_save(&summaries, wal->salt, &early);
    cr_assert_eq(reopen(early.slot_max), 0);
    cr_expect_eq(read_slots(early.slot_max + 1, UINT64_MAX).first, early.slot_max + 1);
}
