/* The copy of unsynced votes, and its restoration into the log by the next daemon. */
#include <criterion/criterion.h>

#include <string.h>

#include "state/wal/wal_internal.h"
#include "state/wal/wal_mirror.h"
#include "tests/support/memdisk.h"

enum { NODE = 7, LIFE = 3, SEGMENT = 4 << 20, SLOTS = 128, LARGE = 1000 * 1000 };

static struct wal_mirror_memory memory;
static struct wal_mirror mirror;
static struct memdisk *disk;
static struct wal *wal;
static struct wal_recovered recovered;
static uint64_t number;
static uint32_t waits;

static uint8_t bytes[LARGE + SLOTS];
static struct pvalue found[SLOTS]; /* by slot: the log's last value */

static void open_log(void)
{
    struct wal_io io = memdisk_io(disk);
    char error[256];
    cr_assert_eq(wal_open_with(&io, "wal", SEGMENT, &wal, &recovered, error, sizeof error), 0);
}

static void setup(void)
{
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t)(i % 251);
    disk = memdisk_new();
    open_log();
    wal_mirror_init(&mirror, &memory, NODE, LIFE);
    mirror.is_preserved = true;
}

static void teardown(void)
{
    wal_close(wal);
    memdisk_free(disk);
}

TestSuite(wal_mirror, .init = setup, .fini = teardown);

/* Passes @record to the mirror, and to the log's batch if @is_logged. */
static void persist(struct persist record, bool is_logged)
{
    static struct effects effects = {.count = 1};
    record.number = ++number;
    effects.list[0] = (struct effect){.kind = EFFECT_PERSIST, .persist = record};
    wal_mirror_on_step(&mirror, &effects);
    if (is_logged)
        cr_assert_eq(wal_append(wal, &record), 0);
}

/* A vote in @round, or a fetched decision if @round is 0. */
static void vote(uint64_t slot, uint64_t round, uint32_t size, bool is_logged)
{
    struct command c = {
        .size = size, .node = 2, .epoch = 3, .sequence = slot, .low = 4, .bytes = bytes + slot};
    struct pvalue v = {
        .ballot = {round, round ? 1 : 0}, .slot = slot, .time_ns = 10 * slot, .command = &c};
    persist((struct persist){.kind = round ? PERSIST_ACCEPT : PERSIST_DECISION, .pvalue = v},
            is_logged);
}

static void sync_log(void)
{
    cr_assert_eq(wal_sync(wal), 0);
    wal_mirror_on_durable(&mirror, number);
}

static void free_space(void)
{
    if (++waits == 3)
        memdisk_limit_files(disk, 100);
}

static void reopen_log(void)
{
    memdisk_kill(disk);
    wal_close(wal);
    open_log();
}

static int restore_as(uint64_t node, uint64_t life)
{
    struct wal_mirror_restore from = {&memory, node, life, free_space};
    return wal_mirror_restore(&from, wal, &recovered);
}

static int note_found(void *context, const struct pvalue *v)
{
    const struct command *c = v->command;
    (void)context;
    cr_assert(c->node == 2 && c->epoch == 3 && c->sequence == v->slot && c->low == 4);
    cr_assert(v->time_ns == 10 * v->slot && memcmp(c->bytes, bytes + v->slot, c->size) == 0);
    found[v->slot] = *v;
    command_unref(v->command);
    return 0;
}

/* Restores the mirror after a crash, and reads the log as it is after a second crash. */
static int restart(void)
{
    reopen_log();
    int count = restore_as(NODE, LIFE);
    struct wal_recovered updated = recovered;
    reopen_log();
    cr_expect_eq(ballot_cmp(updated.promised, recovered.promised), 0);
    cr_expect_eq(updated.decided_through, recovered.decided_through);
    cr_expect_eq(updated.slot_max, recovered.slot_max);
    memset(found, 0, sizeof found);
    cr_assert_eq(wal_read(wal, 1, UINT64_MAX, UINT64_MAX, note_found, NULL), 0);
    return count;
}

Test(wal_mirror, the_next_daemon_logs_the_unsynced_votes_and_decisions)
{
    vote(1, 1, 100, true);
    sync_log();
    vote(2, 0, 0, false);
    vote(3, 1, 100, false);
    vote(3, 2, LARGE, false);
    cr_expect_eq(wal_mirror_uncovered(&mirror), 0);
    cr_expect_eq(restart(), 3);
    cr_expect(found[1].slot && found[2].slot && found[3].ballot.round == 2);
    cr_expect(recovered.promised.round == 2 && recovered.decided_through == 2);
}

Test(wal_mirror, a_vote_restores_the_decided_mark_that_the_log_had_not_written)
{
    vote(1, 1, 100, true);
    sync_log();
    persist((struct persist){.kind = PERSIST_DECIDED, .slot = 1}, false);
    wal_mirror_on_durable(&mirror, number);
    vote(2, 1, 100, false);
    cr_expect_eq(restart(), 1);
    cr_expect_eq(recovered.decided_through, 1);
}

Test(wal_mirror, an_entry_never_replaces_a_later_record_of_the_log)
{
    vote(1, 1, 100, true);
    vote(2, 1, 100, true);
    mirror.memory = NULL; /* the later records are only in the log, as when the ring is full */
    vote(1, 0, 100, true);
    cr_assert_eq(wal_sync(wal), 0);
    restart();
    cr_expect(found[1].slot && found[1].ballot.round == 0);
    vote(2, 2, 100, true);
    cr_assert_eq(wal_sync(wal), 0);
    cr_expect_eq(restart(), 0);
    cr_expect_eq(found[2].ballot.round, 2);
}

Test(wal_mirror, a_full_ring_omits_records_until_they_are_durable)
{
    uint64_t fit = WAL_MIRROR_BYTES / LARGE;
    for (uint64_t slot = 1; slot <= fit; slot++)
        vote(slot, 1, LARGE, true);
    cr_expect_eq(wal_mirror_uncovered(&mirror), 0);
    vote(fit + 1, 1, LARGE, true);
    cr_expect_eq(wal_mirror_uncovered(&mirror), fit + 1);
    wal_mirror_on_durable(&mirror, fit);
    vote(fit + 2, 1, 1, true);
    cr_expect_eq(wal_mirror_uncovered(&mirror), fit + 2, "a copy would follow a gap");
    sync_log();
    vote(fit + 3, 1, 1, false);
    cr_expect_eq(wal_mirror_uncovered(&mirror), 0);
    cr_expect_eq(restart(), 1);
}

Test(wal_mirror, records_wrap_around_the_end_of_a_ring_that_is_never_empty)
{
    uint64_t last = WAL_MIRROR_BYTES / LARGE + 2;
    for (uint64_t slot = 1; slot <= last; slot++) {
        vote(slot, 1, LARGE, false);
        if (slot > 4)
            wal_mirror_on_durable(&mirror, slot - 4);
        cr_assert_eq(wal_mirror_uncovered(&mirror), 0);
    }
    cr_assert(memory.first < WAL_MIRROR_BYTES && memory.end > WAL_MIRROR_BYTES);
    cr_expect_eq(restart(), 4);
    cr_expect(found[last - 3].slot && found[last].slot);
}

Test(wal_mirror, memory_that_no_process_preserves_covers_no_vote)
{
    vote(1, 1, 100, true);
    mirror.is_preserved = false;
    cr_expect_eq(wal_mirror_uncovered(&mirror), 1);
    sync_log();
    cr_expect_eq(wal_mirror_uncovered(&mirror), 0);

    wal_mirror_init(&mirror, NULL, NODE, LIFE);
    mirror.is_preserved = true;
    vote(2, 1, 100, true);
    cr_expect_eq(wal_mirror_uncovered(&mirror), 2);
}

Test(wal_mirror, only_the_memory_of_the_last_incarnation_is_restored)
{
    vote(1, 1, 100, false);
    cr_expect_eq(restore_as(NODE + 1, LIFE), 0);
    cr_expect_eq(restore_as(NODE, LIFE + 1), 0);
    memory.layout++;
    cr_expect_eq(restore_as(NODE, LIFE), 0);
    memory.layout--;
    cr_expect_eq(restore_as(NODE, LIFE), 1);
}

Test(wal_mirror, the_restoration_ends_before_a_corrupt_entry)
{
    vote(1, 1, 100, false);
    uint64_t first = memory.end;
    vote(2, 1, 8, false);
    uint64_t end = memory.end;
    vote(3, 1, 100, false);
    for (uint64_t at = first; at < end; at++) {
        memory.ring[at] ^= 0x10;
        cr_assert_eq(restart(), 1, "byte %lu", at);
        memory.ring[at] ^= 0x10;
    }
    cr_expect(found[1].slot && !found[2].slot && !found[3].slot);
}

Test(wal_mirror, the_restoration_waits_for_disk_space)
{
    for (uint64_t slot = 1; slot <= 10; slot++)
        vote(slot, 1, LARGE, false);
    memdisk_limit_files(disk, 0);
    cr_expect_eq(restore_as(NODE, LIFE), 10);
    cr_expect_eq(waits, 3);
    reopen_log();
    cr_expect_eq(recovered.slot_max, 10);
}

Test(wal_mirror, a_crash_at_any_point_of_the_restoration_loses_nothing)
{
    for (uint64_t slot = 1; slot <= 5; slot++)
        vote(slot, 1, LARGE, false);
    vote(1, 0, 100, false);
    vote(2, 2, LARGE, false);
    for (uint64_t operation = 1, is_done = false; !is_done; operation++) {
        teardown();
        disk = memdisk_new();
        open_log();
        memdisk_die_at(disk, memdisk_operations(disk) + operation);
        is_done = restore_as(NODE, LIFE) >= 0;
        cr_assert_geq(restart(), 0);
        cr_assert(found[1].slot && found[1].ballot.round == 0 && found[2].ballot.round == 2);
        cr_assert(found[3].slot && found[4].slot && found[5].slot);
    }
}
