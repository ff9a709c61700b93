/* The transfer of stubs from `donor` to `receiver`. The light store `follower` applies each slot of
 * the donor instead. The messages are tested in tests/unit/node/snapshot.c. */
#include <criterion/criterion.h>

#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/disk.h"
#include "base/prng.h"
#include "fs/store/maintenance/placeholder.h"
#include "fs/store/maintenance/record_header.h"
#include "fs/store/records/chunk_stub.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/tree.h"
#include "fs/store/stub_transfer/stub_stream.h"
#include "migrate/old_levels.h"
#include "rpc/frame.h"
#include "tests/support/random/reached.h"
#include "tests/support/store_checks.h"
#include "tests/support/store_diff.h"
#include "tests/support/store_ops.h"
#include "tests/support/stub_copy.h"
#include "tests/support/tree_backup.h"
#include "tests/support/tree_snapshot_history.h"

enum { CHUNKS = 8, PIECE_SIZE = 4000, SMALL_SIZE = 300, MARK_SIZE = 16 };

static const char target[] = "the target of a link", small_xattr[] = "a small attribute";
static struct store_fixture donor, follower, receiver;
static struct store_copy stream;
static uint64_t old_file, large_file, small_file;
static bool receiver_follows;
static struct {
    uint8_t old[2 * CHUNK_SIZE], large[CHUNKS * CHUNK_SIZE], small[SMALL_SIZE];
    uint8_t xattr[XATTR_VALUE_SIZE_MAX];
} noise;

static void follow(void *context, uint64_t slot, const struct command *command)
{
    (void)context, (void)slot;
    const struct fs_outcome expected = store_fixture_apply_bytes(&follower, command).outcome;
    if (!receiver_follows)
        return;
    const struct fs_outcome outcome = store_fixture_apply_bytes(&receiver, command).outcome;
    ASSERT(outcome.error == expected.error && same_attr(outcome.attr, expected.attr));
}

static void apply(struct fs_command c)
{
    cr_assert_eq(store_fixture_apply(&donor, &c).error, 0, "operation %d", c.op);
}

static uint64_t add_file(const char *name, const void *bytes, size_t size)
{
    const uint64_t ino = made(op_create(&donor, FS_ROOT_INO, name, 0666, 0));
    cr_assert_eq(op_write(&donor, ino, 0, bytes, size, 0).error, 0);
    return ino;
}

static void add_xattr(uint64_t ino, const char *name, const void *bytes, size_t size)
{
    cr_assert_eq(op_setxattr(&donor, ino, name, bytes, size, 0).error, 0);
}

static void add_garbage(void)
{
    const uint64_t deletions_max = donor.store->deletions_max;
    const uint64_t truncated = add_file("truncated", noise.large, sizeof noise.large);
    (void)add_file("orphan", noise.large, sizeof noise.large);
    store_fixture_limit(&donor, 2);
    store_fixture_limit(&follower, 2);
    cr_assert_eq(op_truncate(&donor, truncated, 10).error, 0);
    cr_assert_eq(op_unlink(&donor, FS_ROOT_INO, "orphan").error, 0);
    store_fixture_limit(&donor, deletions_max);
    store_fixture_limit(&follower, deletions_max);
}

static void add_each_kind_of_record(void)
{
    old_file = add_file("old", noise.old, sizeof noise.old); /* its records have no bodies */
    add_xattr(old_file, "user.old", noise.xattr, 12 * KIB);
    store_fixture_raise(&donor, test_level(LEVEL_FOURTEENTH));
    large_file = add_file("large", noise.large, sizeof noise.large);
    small_file = add_file("small", noise.small, sizeof noise.small);
    const uint64_t copy = add_file("copy", "x", 1);
    (void)made(op_symlink(&donor, FS_ROOT_INO, "link", target));
    add_xattr(large_file, "user.large", noise.xattr, sizeof noise.xattr);
    add_xattr(large_file, "user.small", small_xattr, sizeof small_xattr);
    add_xattr(large_file, "user.empty", "", 0);
    apply((struct fs_command){.op = FS_COPY,
                              .ino = copy,
                              .from_ino = large_file,
                              .from_offset = CHUNK_SIZE,
                              .size = 2 * CHUNK_SIZE});
    (void)tree_backup_snapshot(&donor, "snapshot");
    cr_assert_eq(op_write(&donor, large_file, 3 * CHUNK_SIZE - 1, "new", 3, 0).error, 0);
    add_xattr(old_file, "user.old", noise.xattr, 8 * KIB);
    apply((struct fs_command){.op = FS_LOCK, .ino = small_file, .lock = {.handle = 1, .id = 1}});
    apply((struct fs_command){.op = FS_QUOTA_SET,
                              .ino = made(op_mkdir(&donor, FS_ROOT_INO, "limited", 0777)),
                              .flags = FS_QUOTA_BYTES,
                              .size = MIB});
    cr_assert_eq(op_claim(&donor, made(op_mkdir(&donor, FS_ROOT_INO, "claimed", 0777))).error, 0);
    add_garbage();
}

static void export_again(void)
{
    store_copy_free(&stream);
    stream = stub_copy_of(donor.store);
}

/* The donor's scan has not begun, and the receiver is at slot 1. */
static void setup(void)
{
    struct prng prng = {1};
    for (size_t i = 0; i < sizeof noise; i++)
        ((uint8_t *)&noise)[i] = (uint8_t)prng_next(&prng);
    store_fixture_init_at(&donor, 1, LEVEL_FIRST);
    store_fixture_init_at_with(&follower, 1, LEVEL_FIRST, STORE_LIGHT);
    store_fixture_init_at_with(&receiver, 1, LEVEL_FIRST, STORE_LIGHT);
    store_fixture_checkpoint(&receiver);
    donor.on_applied = follow;
    add_each_kind_of_record();
    export_again();
}

static void teardown(void)
{
    disk_hook = NULL;
    store_copy_free(&stream);
    store_fixture_deinit(&donor);
    store_fixture_deinit(&follower);
    store_fixture_deinit(&receiver);
}

static void reset_receiver(unsigned flags)
{
    store_fixture_deinit(&receiver);
    store_fixture_init_at_with(&receiver, 1, LEVEL_FIRST, flags);
    store_fixture_checkpoint(&receiver);
}

/* Adds at least @size bytes to the stream, as large attributes and as stubs. */
static void enlarge(size_t size)
{
    for (size_t i = 0; i < size / sizeof noise.xattr; i++) {
        char name[32];
        snprintf(name, sizeof name, "file%zu", i);
        add_xattr(add_file(name, "x", 1), "user.large", noise.xattr, sizeof noise.xattr);
    }
    export_again();
}

static int install(void)
{
    return stub_copy_install(&stream, PIECE_SIZE, &receiver);
}

static void expect_new_store(void)
{
    cr_expect(same_digest(store_fixture_digest(&receiver), store_fixture_digest(&follower)));
    cr_expect_not(store_fixture_has_damage(&donor) || store_fixture_has_damage(&receiver));
    cr_expect_eq(store_fixture_problems(&receiver), 0);
}

static void expect_transfer(void)
{
    cr_assert_eq(install(), 0);
    expect_new_store();
}

static bool has_only_old_store(void)
{
    return store_applied(receiver.store) == 1 && store_fixture_is_sound(&receiver) &&
           !store_fixture_has_damage(&receiver) && !has_file(receiver.dir, "store.2");
}

static struct record_header header_at(size_t offset)
{
    struct cursor c = cursor_of(stream.bytes + offset, stream.size - offset);
    return record_header_read(&c);
}

static size_t next_record(size_t offset)
{
    const struct record_header h = header_at(offset);
    return offset + RECORD_HEADER_SIZE + h.key_size + h.value_size;
}

static size_t first_record(unsigned table)
{
    size_t offset = 0;
    while (offset < stream.size && header_at(offset).table != table)
        offset = next_record(offset);
    cr_assert_lt(offset, stream.size, "table %u has no record", table);
    return offset;
}

/* ---- successful transfers ---- */

TestSuite(transfer, .init = setup, .fini = teardown);

/* The successful random commands. */
static struct {
    uint64_t writes, copies, snapshots;
} reached;

static void apply_random_commands(uint64_t seed)
{
    static struct tree_snapshot_history h;
    tree_snapshot_history_init(&h, seed);
    for (int i = 0; i < 150; i++) {
        const struct fs_command c = tree_snapshot_history_next(&h);
        const struct fs_outcome o = store_fixture_apply(&donor, &c);
        tree_snapshot_history_note(&h, &c, &o);
        if (o.error)
            continue;
        reached.writes += c.op == FS_WRITE;
        reached.copies += c.op == FS_COPY || c.op == FS_SNAPSHOT_COPY;
        reached.snapshots += c.op == FS_SNAPSHOT;
    }
}

static void expect_enough_commands(void)
{
    EXPECT_REACHED(writes, 6);
    EXPECT_REACHED(copies, 1);
    EXPECT_REACHED(snapshots, 3);
    cr_expect(reached_all());
}

Test(transfer, gives_the_state_of_the_log_and_continues_like_it)
{
    cr_assert_eq(install(), 0);
    receiver_follows = true;
    cr_assert_eq(op_removexattr(&donor, large_file, "user.large").error, 0);
    for (uint64_t seed = 1; seed <= 2; seed++) { /* before and after a restart */
        apply_random_commands(seed);
        expect_new_store();
    }
    store_diff_build_sums(&donor);
    store_diff_build_sums(&receiver);
    cr_expect(same_light_digest(&donor, &receiver));
    expect_enough_commands();
}

Test(transfer, is_durable_and_stores_large_values_in_bodies)
{
    MDB_stat xattrs;
    cr_assert_eq(install(), 0);
    cr_expect_not(has_file(receiver.dir, "store.1"));
    store_fixture_reopen(&receiver);
    expect_new_store();
    cr_assert_eq(store_read_begin(receiver.reader), 0);
    cr_assert_eq(mdb_stat(receiver.reader->txn, receiver.store->dbis[DB_XATTRS], &xattrs), 0);
    store_read_end(receiver.reader);
    cr_expect_eq(xattrs.ms_overflow_pages, 0);
}

Test(transfer, has_all_tables_in_order_and_no_file_data)
{
    const void *const data[] = {noise.old, noise.large, noise.small, target};
    for (size_t i = 0; i < ARRAY_COUNT(data); i++)
        cr_expect_null(memmem(stream.bytes, stream.size, data[i], MARK_SIZE), "case %zu", i);
    cr_expect_not_null(memmem(stream.bytes, stream.size, noise.xattr, sizeof noise.xattr));
    for (unsigned table = DB_META + 1; table < DB_COUNT; table++)
        cr_expect_lt(first_record(table), first_record((table + 1) % DB_COUNT));
    const size_t last = first_record(DB_META);
    cr_expect_eq(next_record(last), stream.size);
    cr_expect_arr_eq(stream.bytes + last, "\0\4\0\x91\0\0\0meta", RECORD_HEADER_SIZE + 4);
}

Test(transfer, accepts_any_split_of_the_stream)
{
    const size_t sizes[] = {1, 2, 6, 7, 8, next_record(0), stream.size - 1, stream.size};
    for (size_t i = 0; i < ARRAY_COUNT(sizes); i++) {
        reset_receiver(STORE_LIGHT);
        cr_assert_eq(stub_copy_install(&stream, sizes[i], &receiver), 0, "size %zu", sizes[i]);
        expect_new_store();
    }
}

/* ---- the donor ---- */

TestSuite(donor, .init = setup, .fini = teardown);

static void expect_same_stream(void (*meanwhile)(void))
{
    struct store_copy again;
    cr_assert_eq(store_copy_export(donor.store, stub_copy_export, meanwhile, &again), 0);
    cr_expect(again.size == stream.size && memcmp(again.bytes, stream.bytes, stream.size) == 0);
    cr_expect_not(store_fixture_has_damage(&donor));
    store_copy_free(&again);
}

Test(donor, does_not_depend_on_its_scan)
{
    store_fixture_scan(&donor, CHUNKS);
    cr_assert_not(store_fixture_is_scanned(&donor));
    expect_same_stream(NULL);
    store_diff_build_sums(&donor);
    expect_same_stream(NULL);
    store_fixture_begin(&donor);
    donor.store->meta.light.difference[1]++;
    store_fixture_commit(&donor);
    expect_same_stream(NULL);
}

/* The checkpoints let LMDB reuse all pages that the export does not hold. */
static void change_donor(void)
{
    donor.on_applied = NULL;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        add_xattr(store_fixture_find(&donor, "/file15"), "user.large", noise.large + seed,
                  sizeof noise.xattr);
        apply_random_commands(seed);
        store_fixture_checkpoint(&donor);
    }
}

Test(donor, sends_one_commit_while_it_is_written_to)
{
    enlarge(2 * MIB);
    expect_same_stream(change_donor);
    expect_enough_commands();
}

static void compact_donor(void)
{
    store_copy_compact(donor.store);
    change_donor();
    store_copy_compact(donor.store);
}

Test(donor, sends_one_commit_while_it_is_compacted)
{
    enlarge(2 * MIB);
    expect_same_stream(compact_donor);
    expect_enough_commands();
}

Test(donor, needs_no_intact_file_data)
{
    store_fixture_flip(&donor, noise.old + 10000, MARK_SIZE, 0);
    store_fixture_flip(&donor, noise.large + 10000, MARK_SIZE, 0);
    expect_same_stream(NULL);
    cr_expect_geq(store_fixture_scrub(&donor), 2);
}

static void expect_corrupt_donor(const char *description)
{
    struct store_damage damage;
    store_copy_free(&stream);
    cr_expect_eq(store_copy_export(donor.store, stub_copy_export, NULL, &stream), -EBADMSG);
    cr_assert(store_damage(donor.store, &damage));
    cr_expect(strstr(damage.first, description), "%s", damage.first);
    cr_expect_eq(install(), -EBADMSG);
    cr_expect(has_only_old_store());
}

Test(donor, reports_corrupt_metadata)
{
    store_fixture_flip(&donor, small_xattr, sizeof small_xattr, 0);
    expect_corrupt_donor("extended attribute");
}

Test(donor, reports_a_corrupt_body_of_metadata)
{
    store_fixture_flip(&donor, noise.xattr + 30000, MARK_SIZE, 0);
    expect_corrupt_donor("extended attribute");
}

/* The data ID of these files is their inode number. */
static MDB_val first_chunk_key(uint64_t ino)
{
    static uint8_t key[CHUNK_KEY_SIZE];
    record_key_u64(key, ino);
    return record_val(key, sizeof key);
}

Test(donor, reports_a_corrupt_head_of_a_chunk)
{
    MDB_val chunk;
    cr_assert_eq(store_read_begin(donor.reader), 0);
    cr_assert_eq(
        record_get(donor.store, donor.reader->txn, DB_CHUNKS, first_chunk_key(large_file), &chunk),
        0);
    store_fixture_flip(&donor, chunk.mv_data, CHUNK_HEAD_SIZE, CHUNK_HEAD_SIZE - 1);
    store_read_end(donor.reader);
    expect_corrupt_donor("file data");
}

Test(donor, reports_a_lost_record)
{
    MDB_val key = first_chunk_key(small_file);
    store_fixture_begin(&donor);
    cr_assert_eq(tree_del(donor.store, donor.store->dbis[DB_CHUNKS], &key), 0);
    store_fixture_commit(&donor);
    expect_corrupt_donor("missing");
}

Test(donor, reports_a_stub_that_it_has_not_counted)
{
    uint8_t bytes[CHUNK_STUB_SIZE];
    const MDB_val stub = chunk_stub_encode(SMALL_SIZE, donor.slot, bytes);
    store_fixture_begin(&donor);
    cr_assert_eq(record_put(donor.store, DB_CHUNKS, first_chunk_key(small_file), stub), 0);
    donor.store->meta.stubs = 0;
    store_fixture_commit(&donor);
    expect_corrupt_donor("file data");
}

Test(donor, fails_without_damage_if_the_reader_is_gone)
{
    int ends[2];
    (void)signal(SIGPIPE, SIG_IGN);
    cr_assert_eq(pipe(ends), 0);
    close(ends[0]);
    cr_expect_eq(stub_copy_export(donor.store, ends[1]), -EPIPE);
    reset_receiver(0); /* its stream fits into the buffer */
    cr_expect_eq(stub_copy_export(receiver.store, ends[1]), -EPIPE);
    cr_expect_eq(close(ends[1]), 0);
    expect_same_stream(NULL);
}

Test(donor, sends_nothing_if_it_is_light_or_in_quarantine)
{
    store_copy_free(&stream);
    cr_expect_eq(store_copy_export(follower.store, stub_copy_export, NULL, &stream), -EREMOTE);
    cr_expect(stream.size == 0 && !store_fixture_has_damage(&follower));
    store_copy_free(&stream);
    store_refuse(donor.store);
    cr_expect_eq(store_copy_export(donor.store, stub_copy_export, NULL, &stream), -EBADMSG);
    cr_expect_eq(stream.size, 0);
}

/* ---- invalid streams ---- */

TestSuite(refuses, .init = setup, .fini = teardown);

/* Replaces the bytes from @from to @end of the stream with @bytes. */
static void expect_refusal(size_t from, size_t end, const void *bytes, size_t size)
{
    struct buffer b = {0};
    buffer_append(&b, stream.bytes, from);
    buffer_append(&b, bytes, size);
    buffer_append(&b, stream.bytes + end, stream.size - end);
    const struct store_copy edited = {b.bytes, b.size, stream.node};
    const int rc = stub_copy_install(&edited, PIECE_SIZE, &receiver);
    buffer_deinit(&b);
    cr_assert_eq(rc, -EBADMSG, "%d for %zu bytes at %zu to %zu", rc, size, from, end);
    cr_assert(has_only_old_store());
}

Test(refuses, a_truncated_stream)
{
    for (unsigned table = 0; table < DB_COUNT; table++) {
        const size_t at = first_record(table);
        const size_t sizes[] = {at, at + 1, at + RECORD_HEADER_SIZE, next_record(at) - 1};
        for (size_t i = 0; i < ARRAY_COUNT(sizes); i++)
            expect_refusal(sizes[i], stream.size, "", 0);
    }
    expect_transfer();
}

Test(refuses, trailing_bytes)
{
    expect_refusal(stream.size, stream.size, stream.bytes, 1);
    expect_refusal(stream.size, stream.size, stream.bytes, RECORD_HEADER_SIZE);
    expect_refusal(stream.size, stream.size, stream.bytes, stream.size);
}

Test(refuses, a_dropped_record)
{
    for (size_t at = 0; at < stream.size; at = next_record(at))
        expect_refusal(at, next_record(at), "", 0);
}

Test(refuses, a_duplicated_record)
{
    for (size_t at = 0; at < stream.size; at = next_record(at))
        expect_refusal(at, at, stream.bytes + at, next_record(at) - at);
}

Test(refuses, reordered_records)
{
    for (size_t at = 0; next_record(at) < stream.size; at = next_record(at)) {
        const size_t middle = next_record(at), end = next_record(middle);
        struct buffer swapped = {0};
        buffer_append(&swapped, stream.bytes + middle, end - middle);
        buffer_append(&swapped, stream.bytes + at, middle - at);
        expect_refusal(at, end, swapped.bytes, swapped.size);
        buffer_deinit(&swapped);
    }
}

static void expect_refused_flip(size_t offset)
{
    const uint8_t flipped = stream.bytes[offset] ^ 1;
    expect_refusal(offset, offset + 1, &flipped, 1);
}

/* Only the hash of the whole transfer covers the counters in `meta`. */
Test(refuses, a_flipped_bit)
{
    for (unsigned table = 0; table < DB_COUNT; table++) {
        const size_t at = first_record(table);
        const size_t value = at + RECORD_HEADER_SIZE + header_at(at).key_size;
        for (size_t i = 0; i < RECORD_HEADER_SIZE; i++)
            expect_refused_flip(at + i);
        expect_refused_flip(value - 1);
        expect_refused_flip(table == DB_META ? value + META_NUMBERS_SIZE : next_record(at) - 1);
    }
}

static int write_header(struct record_header h)
{
    uint8_t bytes[RECORD_HEADER_SIZE];
    struct store_import *import;
    struct stub_import *stubs;
    record_header_encode(h, bytes);
    ASSERT(store_import_begin(receiver.store, &import) == 0);
    ASSERT(stub_import_begin(import, &stubs) == 0);
    const int rc = stub_import_write(stubs, bytes, sizeof bytes);
    stub_import_free(stubs);
    store_import_abort(import);
    return rc;
}

Test(refuses, a_malformed_header_before_its_record_arrives)
{
    static const struct record_header headers[] = {
        {DB_COUNT, 8, 8},
        {DB_XATTRS, 0, 8},
        {DB_XATTRS, RECORD_KEY_MAX + 1, 8},
        {DB_XATTRS, 8, BODY_SIZE_MAX + 1},
        {DB_XATTRS, UINT16_MAX, UINT32_MAX},
        {DB_CHUNKS, CHUNK_KEY_SIZE - 1, CHUNK_STUB_SIZE},
        {DB_CHUNKS, CHUNK_KEY_SIZE, CHUNK_STUB_SIZE - 1},
        {DB_CHUNKS, CHUNK_KEY_SIZE, CHUNK_STUB_SIZE + 1},
    };
    for (size_t i = 0; i < ARRAY_COUNT(headers); i++)
        cr_expect_eq(write_header(headers[i]), -EBADMSG, "case %zu", i);
    cr_expect_eq(write_header((struct record_header){DB_XATTRS, RECORD_KEY_MAX, BODY_SIZE_MAX}), 0);
    cr_expect(has_only_old_store());
}

Test(refuses, an_added_record_of_the_least_or_greatest_size)
{
    static uint8_t bytes[RECORD_HEADER_SIZE + RECORD_KEY_MAX + BODY_SIZE_MAX];
    for (unsigned table = 0; table < DB_COUNT; table++) {
        const size_t at = first_record(table);
        record_header_encode((struct record_header){table, 1, 0}, bytes);
        expect_refusal(at, at, bytes, RECORD_HEADER_SIZE + 1);
        record_header_encode((struct record_header){table, RECORD_KEY_MAX, BODY_SIZE_MAX}, bytes);
        expect_refusal(at, at, bytes, sizeof bytes);
    }
}

Test(refuses, a_stale_stream)
{
    cr_expect_eq(stub_copy_install(&stream, PIECE_SIZE, &follower), -ESTALE);
    (void)add_file("later", "x", 1);
    cr_expect_eq(stub_copy_install(&stream, PIECE_SIZE, &follower), -ESTALE);
    cr_expect(follower.slot == donor.slot && !has_file(follower.dir, "store.2"));
    stream.node = 2; /* it has not joined yet */
    cr_expect_eq(install(), -ESTALE);
    cr_expect(has_only_old_store());
}

Test(refuses, the_transfer_for_the_other_kind_of_store)
{
    struct store_copy file = store_copy_of(donor.store);
    expect_refusal(0, stream.size, file.bytes, file.size);
    store_copy_free(&file);
    reset_receiver(0);
    cr_expect_eq(install(), -EREMOTE);
    cr_expect_eq(store_copy_install(&stream, receiver.store), -EBADMSG);
    cr_expect(has_only_old_store());
}

/* ---- the receiver's disk ---- */

TestSuite(disk, .init = setup, .fini = teardown);

static unsigned steps, first_failure, last_failure;
static int step_error;

static int count_batches(const char *step, const char *path)
{
    (void)path;
    steps += strcmp(step, "room") == 0;
    return 0;
}

Test(disk, a_long_stream_is_committed_in_batches)
{
    enlarge(9 * MIB);
    disk_hook = count_batches;
    cr_assert_eq(install(), 0);
    cr_expect_eq(steps, 3);
    expect_new_store();
}

static int fail_steps(const char *step, const char *path)
{
    (void)step, (void)path;
    steps++;
    return steps >= first_failure && steps <= last_failure ? step_error : 0;
}

/* After a kill, no later step happens either, so nothing is cleaned up. */
static void fail_each_step(int error, bool is_kill)
{
    unsigned old_stores = 0;
    enlarge(4 * MIB);
    step_error = error;
    do {
        first_failure++;
        last_failure = is_kill ? UINT_MAX : first_failure;
        steps = 0;
        reset_receiver(STORE_LIGHT);
        disk_hook = fail_steps;
        const int rc = install();
        disk_hook = NULL;
        cr_assert(rc == 0 || rc == error || rc == -EIO, "%d at step %u", rc, first_failure);
        cr_expect(rc != -ENOSPC || has_only_old_store(), "step %u", first_failure);
        store_fixture_reopen(&receiver);
        if (rc && has_only_old_store())
            old_stores++;
        else
            expect_new_store();
    } while (steps >= first_failure);
    cr_expect_geq(old_stores, 8);
}

Test(disk, a_kill_at_any_step_leaves_the_old_or_the_new_store)
{
    fail_each_step(-EIO, true);
}

Test(disk, a_lack_of_space_at_any_step_leaves_the_old_or_the_new_store)
{
    fail_each_step(-ENOSPC, false);
}

static void set_receiver_aside(void)
{
    store_reader_free(receiver.reader);
    store_close(receiver.store);
    cr_assert_eq(store_open_placeholder(receiver.dir, true, "store.1", donor.slot,
                                        &donor.store->membership, &receiver.store),
                 0);
    cr_assert_eq(placeholder_replace(receiver.store), 0);
    cr_assert_eq(store_reader_new(receiver.store, &receiver.reader), 0);
}

Test(disk, a_placeholder_takes_a_stream_of_its_own_slot)
{
    set_receiver_aside();
    expect_transfer();
    cr_expect(has_file(receiver.dir, "store.1.bad"));
}

static int lack_room_for_both(const char *step, const char *path)
{
    (void)path;
    return strcmp(step, "room") == 0 && has_file(receiver.dir, "store.1.bad") ? -ENOSPC : 0;
}

Test(disk, the_corrupt_store_is_removed_if_there_is_no_room_for_both)
{
    set_receiver_aside();
    disk_hook = lack_room_for_both;
    expect_transfer();
    cr_expect_not(has_file(receiver.dir, "store.1.bad"));
}
