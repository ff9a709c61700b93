/* Random histories of a host that uses write-behind, checked against the filesystem model. Each
 * outcome, each read of the store with the buffer, and the final store must be the same as if all
 * changes had been applied synchronously. PAXFS_SEED=... replays a history. */
#include <criterion/criterion.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/level.h"
#include "fs/store/claims.h"
#include "fs/writebehind/write_buffer.h"
#include "migrate/old_levels.h"
#include "tests/support/fs_history.h"
#include "tests/support/model/fs_model.h"
#include "tests/support/model/fs_model_history.h"
#include "tests/support/model/light_twin.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/store_ops.h"

enum { STEPS = 4000, HOST = 1, DIRS = 4 };

#define REPLAY "replay: PAXFS_SEED=0x%" PRIx64 " model_fs_ahead"

static struct store_fixture f;
static struct model *m;
static struct fs_history h;
static struct write_buffer *buffer;
static struct write_buffer_reader *reader;
static int memory;
static uint64_t seed, now_ns;
static struct {
    uint64_t slots_at_current_level, buffered, buffered_with_mark, file_claims, snapshots;
} reached;

static void open_buffer(void)
{
    cr_assert_eq(write_buffer_open(f.store, HOST, memory, 64 * MIB, &buffer), 0);
    cr_assert_eq(write_buffer_reader_new(buffer, &reader), 0);
}

static void close_buffer(void)
{
    write_buffer_reader_free(reader);
    write_buffer_close(buffer);
}

static void check_outcome(const struct fs_command *c, struct fs_outcome actual,
                          struct fs_outcome expected)
{
    if (actual.attr.blocks > expected.attr.blocks) /* blocks that are not reaped yet */
        actual.attr.blocks = expected.attr.blocks;
    cr_assert(actual.error == expected.error && actual.offset == expected.offset &&
                  same_attr(actual.attr, expected.attr),
              "%s: error %d, but %d in the model (ino %lu, %lu)\n" REPLAY, fs_op_name(c->op),
              actual.error, expected.error, actual.attr.ino, expected.attr.ino, seed);
}

/* Applies @c synchronously to the store and the model. */
static void apply_synchronously(const struct fs_command *c)
{
    struct fs_outcome outcome = store_fixture_apply(&f, c);
    now_ns = store_time_ns(f.store);
    if (!model_is_doomed(m, c->ino))
        check_outcome(c, outcome, model_apply(m, HOST, now_ns, c, outcome.attr.ino));
    fs_history_note(&h, &outcome);
}

static bool exists(void *context, uint64_t ino)
{
    return store_fixture_exists(context, ino);
}

/* Applies the next @count queued changes in one command. */
static void send(uint64_t count)
{
    static uint8_t data[AHEAD_DATA_MAX];
    const void *bytes;
    size_t size;
    const struct host_term *t = claims_find_host(f.store->claims, HOST);
    cr_assert(t != NULL, REPLAY, seed);
    struct fs_command c = {.op = FS_AHEAD, .term = t->number, .number = t->ahead + 1, .data = data};
    for (uint64_t number = c.number; number < c.number + count; number++) {
        cr_assert_eq(write_buffer_command(buffer, number, &bytes, &size), 0, REPLAY, seed);
        if (c.data_size + size > sizeof data)
            break;
        memcpy(data + c.data_size, bytes, size);
        c.data_size += (uint32_t)size;
    }
    int error = store_fixture_apply(&f, &c).error;
    cr_assert(error == 0 || (error == EAGAIN && t->ahead >= c.number),
              "changes from %" PRIu64 " on: error %d\n" REPLAY, c.number, error, seed);
}

static uint64_t unsent(void)
{
    const struct host_term *t = claims_find_host(f.store->claims, HOST);
    struct write_buffer_extent extent = write_buffer_extent(buffer);
    return t && extent.generation == t->number && extent.last > t->ahead ? extent.last - t->ahead
                                                                         : 0;
}

/* Applied changes may be dropped from the buffer at any time. */
static void drop_sent(void)
{
    const struct host_term *t = claims_find_host(f.store->claims, HOST);
    if (t && t->number == write_buffer_extent(buffer).generation)
        cr_assert_eq(write_buffer_drop(buffer, t->ahead), 0, REPLAY, seed);
}

static void send_all(void)
{
    while (unsent() > 0)
        send(1 + prng_below(&h.prng, unsent()));
}

/* Returns false if the change must be synchronous. */
static bool try_write_behind(const struct fs_command *c)
{
    static uint8_t change[COMMAND_SIZE_MAX], bytes[COMMAND_SIZE_MAX];
    struct store *on;
    struct fs_outcome outcome;
    if (write_buffer_begin(buffer, &on))
        return false;
    size_t size = fs_command_encode(c, change, sizeof change);
    cr_assert_eq(write_buffer_apply(on, ++now_ns, change, size, &outcome), 0, REPLAY, seed);
    if (outcome.error) {
        write_buffer_abort(buffer);
        if (outcome.error == ERESTART || outcome.error == ENOSPC)
            return false;
    } else {
        size = fs_ahead_put(bytes, 0, sizeof bytes, now_ns, change, size);
        cr_assert_eq(write_buffer_commit(buffer, bytes, size), 0, REPLAY, seed);
        reached.buffered++;
        reached.buffered_with_mark += outcome.attr.mark != 0;
    }
    check_outcome(c, outcome, model_apply(m, HOST, now_ns, c, outcome.attr.ino));
    fs_history_note(&h, &outcome);
    return true;
}

/* Compares @ino with the model, or all inodes if it is 0. */
static void compare(uint64_t ino)
{
    char why[256];
    struct store_reader *combined;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(write_buffer_read_begin(reader, f.reader, &combined), 0);
    bool is_same = model_compare_files(m, combined, ino, true, why, sizeof why);
    write_buffer_read_end(reader);
    store_read_end(f.reader);
    cr_assert(is_same, "%s, %" PRIu64 " unsent\n" REPLAY, why, unsent(), seed);
}

static void yield(void)
{
    const struct host_term *t = claims_find_host(f.store->claims, HOST);
    send_all();
    drop_sent();
    if (t)
        cr_assert_eq(op_yield(&f, t->number, t->ahead + 1).error, 0, REPLAY, seed);
}

/* Ends the generation, and begins a new one with a random set of directories. */
static void begin_generation(void)
{
    yield();
    for (size_t i = 0; i < ARRAY_COUNT(h.dirs); i++)
        if (prng_below(&h.prng, 4))
            (void)op_claim(&f, h.dirs[i]);
}

/* Snapshots have no effect on the live files, whether they come or go. */
static void change_snapshots(void)
{
    const char name[] = {(char)('a' + prng_below(&h.prng, 3))};
    struct fs_command c = {.op = FS_SNAPSHOT, .name = name, .name_size = sizeof name};
    int error = store_fixture_apply(&f, &c).error;
    reached.snapshots += error == 0;
    if (error != EEXIST)
        return;
    c.op = FS_SNAPSHOT_DELETE;
    cr_assert_eq(store_fixture_apply(&f, &c).error, 0, REPLAY, seed);
}

static void claim_inode(uint64_t ino)
{
    int error = op_claim(&f, ino).error;
    reached.file_claims += error == 0 && S_ISREG(store_fixture_attr(&f, ino).mode);
}

static void step(void)
{
    uint64_t chance = prng_below(&h.prng, 400);
    struct fs_command c = fs_history_next(&h);
    if (chance < 2)
        begin_generation();
    else if (chance < 6) {
        close_buffer(); /* the daemon is killed */
        open_buffer();
    } else if (chance < 20)
        drop_sent();
    else if (chance < 24)
        compare(0);
    else if (chance < 34 && store_level(f.store) >= LEVEL_SIXTH)
        change_snapshots();
    else if (chance < 200 && c.ino && store_level(f.store) >= LEVEL_FILE_CLAIMS)
        claim_inode(chance % 2 ? c.ino : model_choose_file(m, &h.prng));
    if (unsent() > 0 && chance % 6 == 0)
        send(1 + prng_below(&h.prng, unsent()));
    if (c.op == FS_REAP) { /* may run at any time, and has no visible effect */
        (void)store_fixture_apply(&f, &c);
        model_reconcile(m, exists, &f);
    } else if (prng_below(&h.prng, 8) == 0 || !try_write_behind(&c)) {
        send_all();
        apply_synchronously(&c);
        model_reconcile(m, exists, &f);
    }
    compare(c.parent);
    compare(h.inos[0]);
}

static void raise_level(uint32_t level)
{
    uint64_t time_ns = store_fixture_time(f.slot + 1);
    store_fixture_raise(&f, level);
    model_raise_level(m, level, time_ns);
}

/* The cluster begins at the feature level @first. In the first half of the history, it rises
 * through the levels up to LEVEL_SIXTH, and then to @last. */
static void run(uint32_t first, uint32_t last)
{
    seed = test_seed();
    fprintf(stderr, "fs_ahead seed=0x%" PRIx64 "\n", seed);
    store_fixture_init_at(&f, 1, LEVEL_FIRST);
    light_twin_attach(&f, seed);
    m = model_new();
    model_session(m, HOST, f.epoch, true);
    fs_history_init(&h, seed + first);
    raise_level(first);
    if (prng_below(&h.prng, 3)) /* a low deletion limit leaves garbage of every kind */
        store_fixture_limit(&f, 1 + prng_below(&h.prng, 6));
    memory = memfd_create("ahead", MFD_CLOEXEC);
    open_buffer();
    for (char name[] = "d0"; name[1] < '0' + DIRS; name[1]++) {
        struct fs_command c = {.op = FS_MKDIR, .parent = FS_ROOT_INO, .name = name, .mode = 0777};
        c.name_size = 2;
        apply_synchronously(&c);
        for (size_t i = 0; i < ARRAY_COUNT(h.dirs); i++) /* few changes are in the root */
            h.dirs[i] =
                i % DIRS < (size_t)(name[1] - '0') ? h.dirs[i] : store_fixture_find(&f, name);
    }
    begin_generation();
    for (int i = 1; i <= STEPS; i++) {
        uint64_t slot = f.slot;
        uint32_t level = store_level(f.store);
        step();
        reached.slots_at_current_level += level == level_known() ? f.slot - slot : 0;
        if (level < last && i % (STEPS / 6) == 0) {
            yield();
            raise_level(level < LEVEL_SIXTH ? level + 1 : last);
            begin_generation();
        }
    }
    compare(0);
    send_all();
    compare(0);
    cr_expect(store_fixture_is_sound(&f), REPLAY, seed);
    if (!tests_oldest_levels())
        EXPECT_REACHED(slots_at_current_level, STEPS / 8);
    EXPECT_REACHED(buffered, STEPS / 40 + 1);
    EXPECT_REACHED(snapshots, 8);
    if (last >= LEVEL_MARKS && last < LEVEL_SETTLING)
        EXPECT_REACHED(buffered_with_mark, 15);
    if (last >= LEVEL_FILE_CLAIMS)
        EXPECT_REACHED(file_claims, 25);
    cr_expect(reached_all(), REPLAY, seed);
    close_buffer();
    close(memory);
    light_twin_detach();
    model_free(m);
    store_fixture_deinit(&f);
}

Test(fs_ahead, matches_synchronous_execution)
{
    run(LEVEL_FOURTH, test_level(LEVEL_SIXTH));
}

Test(fs_ahead, matches_synchronous_execution_with_claims_of_files)
{
    run(test_level(LEVEL_FILE_CLAIMS), test_level(LEVEL_FILE_CLAIMS));
}
