/* Automatic snapshots yield their space and their places, and nothing else does. */
#include <criterion/criterion.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/level.h"
#include "fs/store/read/automatic_snapshots.h"
#include "fs/store/read/job_record.h"
#include "fs/store/read/room_query.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "fs/store/space.h"
#include "tests/support/store_checks.h"
#include "tests/support/store_ops.h"

enum {
    ROOT = FS_ROOT_INO,
    SAME = TREE_SNAPSHOT_KEEP_SAME,
    AUTOMATIC = TREE_SNAPSHOT_KEEP_AUTOMATIC,
    DEFAULT = TREE_SNAPSHOT_KEEP_DEFAULT,
};

static struct store_fixture f;
static const uint8_t data[CHUNK_SIZE] = "data";

static int schedule(uint16_t hourly, uint16_t daily, uint16_t weekly)
{
    uint8_t counts[2 * (TREE_SNAPSHOT_RULES - 1)] = {};
    struct writer w = writer_of(counts, sizeof counts);
    write_u16(&w, hourly);
    write_u16(&w, daily);
    write_u16(&w, weekly);
    struct fs_command c = {.op = FS_SNAPSHOT_SCHEDULE, .data = counts, .data_size = sizeof counts};
    return store_fixture_apply(&f, &c).error;
}

static void setup(void)
{
    cr_assert_eq(setenv("PAXFS_UNFINISHED", "1", 1), 0);
    store_fixture_init_cluster(&f, 3);
    store_fixture_require(&f, LEVEL_AUTOMATIC_SNAPSHOTS);
    cr_assert_eq(schedule(DEFAULT, SAME, SAME), 0);
}

static void teardown(void)
{
    cr_assert_eq(store_fixture_problems(&f), 0);
    store_fixture_deinit(&f);
}

TestSuite(automatic_snapshots, .init = setup, .fini = teardown);

static const struct tree_snapshot_totals *totals(void)
{
    return &f.store->snapshots->totals;
}

static struct fs_outcome named(struct fs_command c, const char *name)
{
    c.name = name;
    c.name_size = (uint32_t)strlen(name);
    return store_fixture_apply(&f, &c);
}

static struct fs_outcome create(enum tree_snapshot_rule rule, const char *name)
{
    return named((struct fs_command){.op = FS_SNAPSHOT, .flags = rule, .number = f.slot}, name);
}

/* Both return the slot. */
static uint64_t hourly(const char *name)
{
    const struct fs_outcome outcome = create(TREE_SNAPSHOT_HOURLY, name);
    cr_assert_eq(outcome.error, 0);
    return outcome.offset;
}

static uint64_t manual(const char *name)
{
    const struct fs_outcome outcome = create(TREE_SNAPSHOT_MANUAL, name);
    cr_assert_eq(outcome.error, 0);
    return outcome.offset;
}

static int keep(const char *name, uint64_t slot)
{
    return named((struct fs_command){.op = FS_SNAPSHOT_KEEP, .slot = slot}, name).error;
}

static bool exists(const char *name)
{
    struct tree_snapshot t;
    cr_assert_eq(store_read_begin(f.reader), 0);
    const int rc = store_snapshot_by_name(f.reader, name, strlen(name), &t);
    store_read_end(f.reader);
    return rc == 0;
}

static uint64_t space(void)
{
    return f.store->meta.space;
}

static uint64_t used(void)
{
    struct store_usage usage;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(store_usage(f.reader, &usage), 0);
    store_read_end(f.reader);
    return store_usage_used(&usage);
}

static void reap(void)
{
    while (store_fixture_has_garbage(&f))
        cr_assert_eq(op_reap(&f, SLOT_DELETIONS_MAX).error, 0);
}

static void set_capacity(uint64_t bytes)
{
    const struct fs_command c = {.op = FS_SET_CAPACITY, .capacity = bytes};
    cr_assert_eq(store_fixture_apply(&f, &c).error, 0);
}

/* Returns the number of freed files. */
static uint64_t reclaim(uint64_t target, uint64_t last_slot)
{
    const struct fs_command c = {.op = FS_RECLAIM, .size = target, .slot = last_slot};
    return store_fixture_apply(&f, &c).offset;
}

static uint64_t file_of(const char *name, uint64_t chunks)
{
    const uint64_t ino = made(op_create(&f, ROOT, name, 0644, 0));
    for (uint64_t i = 0; i < chunks; i++)
        made(op_write(&f, ino, i * CHUNK_SIZE, data, CHUNK_SIZE, 0));
    return ino;
}

static void delete_file(const char *name)
{
    char path[32];
    snprintf(path, sizeof path, "/%s", name);
    const uint64_t ino = store_fixture_find(&f, path);
    cr_assert_eq(op_unlink(&f, ROOT, name).error, 0);
    for (uint64_t node = 3; node >= 1; node--) {
        if (session_find(f.store->sessions, node)->is_expired)
            continue;
        store_fixture_as(&f, node);
        op_forget(&f, ino);
    }
    reap();
}

/* Leaves the automatic snapshot @name, which alone holds @chunks. */
static uint64_t hourly_holding(const char *name, uint64_t chunks)
{
    file_of(name, chunks);
    const uint64_t slot = hourly(name);
    delete_file(name);
    return slot;
}

/* Repeats the write as a host does, and returns its last error. */
static int write_patiently(uint64_t ino, uint64_t index)
{
    for (int attempt = 0; attempt < 100; attempt++) {
        const struct fs_outcome outcome =
            op_write(&f, ino, index * CHUNK_SIZE, data, CHUNK_SIZE, 0);
        if (outcome.error != ENOSPC || outcome.from == 0)
            return outcome.error;
        reclaim(outcome.from, 0);
        reap();
    }
    return EAGAIN;
}

/* ---- space ---- */

Test(automatic_snapshots, their_space_counts_as_free)
{
    const uint64_t empty = used();
    hourly_holding("a", 10);
    hourly_holding("b", 10);
    cr_expect_gt(space(), empty + UINT64_C(20) * CHUNK_SIZE);
    cr_expect_eq(used(), empty);
    reclaim(0, UINT64_MAX);
    cr_expect_eq(used(), empty, "also during the sweep");
    reap();
    cr_expect_eq(space(), empty);
}

Test(automatic_snapshots, the_oldest_yield_and_only_as_many_as_are_needed)
{
    const uint64_t ino = file_of("live", 0);
    hourly("empty");
    hourly_holding("a", 10);
    hourly_holding("b", 10);
    set_capacity(space());
    cr_expect_eq(write_patiently(ino, 0), 0);
    cr_expect(!exists("empty") && !exists("a") && exists("b"));
}

Test(automatic_snapshots, a_change_is_told_to_wait_until_the_last_one_is_swept)
{
    const uint64_t ino = file_of("live", 0);
    hourly_holding("a", 10);
    set_capacity(space() - CHUNK_SIZE);
    reclaim(0, UINT64_MAX);
    cr_assert(!exists("a"));
    cr_expect_neq(op_write(&f, ino, 0, data, CHUNK_SIZE, 0).from, 0);
}

Test(automatic_snapshots, an_overwrite_succeeds_on_a_full_filesystem)
{
    const uint64_t ino = file_of("live", 4), full = space();
    hourly("a");
    set_capacity(full);
    cr_expect_eq(write_patiently(ino, 0), 0);
    cr_expect_eq(space(), full);
    cr_expect_eq(write_patiently(ino, 4), ENOSPC);
}

Test(automatic_snapshots, their_reserve_yields_beside_an_ordinary_snapshot)
{
    manual("kept");
    file_of("live", 100);
    const uint64_t before = space();
    hourly("a");
    hourly("b");
    cr_assert_gt(space(), before);
    cr_expect_eq(used(), before);
    reclaim(0, UINT64_MAX);
    reap();
    cr_expect_eq(space(), before);
}

Test(automatic_snapshots, ordinary_snapshots_never_yield)
{
    const uint64_t ino = file_of("live", 0);
    cr_assert_eq(schedule(SAME, 5, SAME), 0);
    hourly_holding("a", 3);
    manual("manual");
    cr_assert_eq(keep("source", hourly_holding("source", 3)), 0);
    cr_assert_eq(create(TREE_SNAPSHOT_DAILY, "scheduled").error, 0);
    hourly_holding("permanent", 3);
    cr_assert_eq(keep("permanent", 0), 0);
    hourly_holding("b", 3);
    set_capacity(UINT64_C(2) * CHUNK_SIZE);
    cr_expect_eq(write_patiently(ino, 0), ENOSPC);
    reclaim(0, UINT64_MAX);
    cr_expect(exists("manual") && exists("source") && exists("scheduled") && exists("permanent"));
    cr_expect_eq(totals()->count, 4);
}

Test(automatic_snapshots, they_go_before_the_files_of_absent_hosts_which_never_go_early)
{
    const uint64_t ino = file_of("live", 0), waiting = file_of("waiting", 10);
    const struct session *session = session_find(f.store->sessions, 3);
    cr_assert_eq(op_expire(&f, 3, session->epoch, UINT64_MAX).error, 0);
    delete_file("waiting");
    cr_assert_eq(op_write(&f, ino, 0, "x", 1, 0).error, 0);
    const uint64_t other = file_of("other", 5);
    hourly("a");
    for (uint64_t i = 0; i < 5; i++)
        made(op_write(&f, other, i * CHUNK_SIZE, "new", 3, 0));
    set_capacity(space());
    cr_expect_eq(write_patiently(ino, 1), 0);
    cr_expect(!exists("a") && store_fixture_exists(&f, waiting));
    cr_expect_eq(reclaim(0, UINT64_MAX), 0);
    for (uint64_t i = 2; i < 10; i++)
        cr_expect_eq(write_patiently(ino, i), 0);
    cr_expect(!store_fixture_exists(&f, waiting));
}

Test(automatic_snapshots, a_late_or_limited_request_deletes_no_more_than_it_should)
{
    const uint64_t first = hourly_holding("a", 3);
    hourly_holding("b", 3);
    reclaim(space(), UINT64_MAX);
    cr_expect(exists("a"));
    for (int repeat = 0; repeat < 2; repeat++) {
        reclaim(0, first);
        reap();
    }
    cr_expect(!exists("a") && exists("b"));
}

Test(automatic_snapshots, an_allocation_that_can_never_fit_costs_none)
{
    const uint64_t ino = file_of("live", 0), room = 16 * MIB;
    file_of("large", room / CHUNK_SIZE);
    hourly_holding("a", 3);
    set_capacity(space() + room);
    const struct fs_command c = {.op = FS_FALLOCATE, .ino = ino, .size = room + room / 2};
    const struct fs_outcome outcome = store_fixture_apply(&f, &c);
    cr_expect(outcome.error == ENOSPC && outcome.from == 0);
}

Test(automatic_snapshots, nothing_is_reclaimed_for_a_new_one)
{
    hourly_holding("a", 10);
    file_of("live", 10);
    set_capacity(space());
    const struct fs_outcome automatic = create(TREE_SNAPSHOT_HOURLY, "b");
    cr_expect(automatic.error == ENOSPC && automatic.from == 0);
    cr_expect_neq(create(TREE_SNAPSHOT_MANUAL, "c").from, 0);
}

Test(automatic_snapshots, forecasts_ignore_them)
{
    struct store_room rooms[2];
    struct store_file_room files[2];
    manual("kept");
    const uint64_t ino = file_of("live", 4);
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(store_read_begin(f.reader), 0);
        cr_assert_eq(store_room(f.reader, &rooms[i]), 0);
        cr_assert_eq(store_file_room(f.reader, ino, 0, UINT64_C(4) * CHUNK_SIZE, &files[i]), 0);
        store_read_end(f.reader);
        hourly(i ? "b" : "a");
    }
    cr_expect_arr_eq(&rooms[1], &rooms[0], sizeof rooms[0]);
    cr_expect(files[1].is_new && files[1].freed > 0 && files[1].freed == files[0].freed);
}

/* ---- places ---- */

Test(automatic_snapshots, they_yield_their_places)
{
    char name[16];
    hourly("a");
    hourly("b");
    store_fixture_begin(&f);
    for (int i = 0; i < TREE_SNAPSHOTS_MAX - 1; i++) {
        snprintf(name, sizeof name, "m%d", i);
        manual(name);
    }
    store_fixture_commit(&f);
    cr_expect(!exists("a") && exists("b"));
    hourly("c");
    cr_expect(!exists("b") && exists("c"));
    manual("last");
    cr_expect_eq(totals()->count, TREE_SNAPSHOTS_MAX);
    cr_expect_eq(totals()->automatic.count, 0);
    cr_expect_eq(create(TREE_SNAPSHOT_MANUAL, "more").error, EOVERFLOW);
    cr_expect_eq(create(TREE_SNAPSHOT_HOURLY, "more").error, EOVERFLOW);
}

Test(automatic_snapshots, a_pin_protects_only_one_that_has_become_ordinary)
{
    char name[16];
    uint8_t bytes[512];
    struct writer w = writer_of(bytes, sizeof bytes);
    struct pin_set pins = {};
    pin_set_add(&pins, hourly("read"));
    const uint64_t source = hourly("source");
    pin_set_add(&pins, source);
    cr_expect_eq(keep("source", source + 1), ENOENT);
    cr_assert_eq(keep("source", source), 0);
    cr_assert_eq(keep("unused", hourly("unused")), 0);
    pin_set_encode(&w, &pins);
    const struct fs_command c = {
        .op = FS_SNAPSHOT_PIN, .data = bytes, .data_size = (uint32_t)w.size};
    cr_assert_eq(store_fixture_apply(&f, &c).error, 0);
    for (unsigned i = 0; i < tree_snapshot_automatic_count(TREE_SNAPSHOT_HOURLY); i++) {
        snprintf(name, sizeof name, "h%u", i);
        hourly(name);
    }
    cr_expect(!exists("read") && exists("source") && !exists("unused") && exists("h0"));
}

/* ---- the schedule ---- */

Test(automatic_snapshots, the_default_leaves_a_rule_that_was_set)
{
    cr_assert_eq(schedule(0, SAME, 4), 0);
    cr_assert_eq(schedule(DEFAULT, DEFAULT, 4), 0);
    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    cr_assert_eq(create(TREE_SNAPSHOT_HOURLY, "a").error, EALREADY);
    cr_expect_eq(totals()->keep[TREE_SNAPSHOT_DAILY], 7);
    cr_expect_eq(totals()->automatic.rules, 1U << TREE_SNAPSHOT_DAILY);
    cr_expect_eq(schedule(AUTOMATIC, SAME, TREE_SNAPSHOTS_MAX), 0, "they count toward no limit");
    cr_expect_eq(totals()->keep[TREE_SNAPSHOT_HOURLY], 24);
    cr_expect_eq(schedule(SAME, SAME, AUTOMATIC), EOVERFLOW);
}

Test(automatic_snapshots, a_rule_that_is_set_creates_ordinary_ones)
{
    hourly("before");
    cr_assert_eq(schedule(24, SAME, SAME), 0);
    hourly("after");
    reclaim(0, UINT64_MAX);
    cr_expect(!exists("before") && exists("after"));
}

Test(automatic_snapshots_level, the_previous_level_has_none, .fini = teardown)
{
    store_fixture_init_at(&f, 1, LEVEL_AUTOMATIC_SNAPSHOTS - 1);
    cr_expect_eq(schedule(AUTOMATIC, 0, 0), EOVERFLOW);
    cr_expect_eq(schedule(DEFAULT, 0, 0), EOVERFLOW);
    cr_assert_eq(schedule(1, 0, 0), 0);
    cr_expect_eq(keep("a", hourly("a")), EINVAL);
    cr_expect_eq(totals()->automatic.set_rules, 0);
}
