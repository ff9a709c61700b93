/* Shared chunks are charged once, and stored once on every host. fsck runs after each test. */
#include <criterion/criterion.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/prng.h"
#include "fs/store/maintenance/fsck.h"
#include "fs/store/maintenance/repair.h"
#include "fs/store/overhead.h"
#include "fs/store/records/chunk_reference.h"
#include "fs/store/records/counter.h"
#include "fs/store/records/kind_key.h"
#include "fs/store/space.h"
#include "fs/writebehind/write_buffer.h"
#include "migrate/old_levels.h"
#include "tests/support/backup_files.h"
#include "tests/support/model/tree_image.h"
#include "tests/support/store_checks.h"
#include "tests/support/store_copy.h"
#include "tests/support/store_diff.h"
#include "tests/support/store_ops.h"

enum { CHUNKS = 16, SIZE = CHUNKS * CHUNK_SIZE, FILES = 400, NAME_SIZE = 16 };

static struct store_fixture f, other;
static uint8_t data[SIZE];
static char first_problem[512];

static void note_problem(void *context, const char *sentence)
{
    (void)context;
    if (!first_problem[0])
        (void)snprintf(first_problem, sizeof first_problem, "%s", sentence);
}

static const char *fsck(void)
{
    struct store_fsck check = {.say = note_problem, .checks_snapshots = true};
    first_problem[0] = '\0';
    store_fixture_checkpoint(&f);
    cr_assert_eq(store_fsck(f.dir, &check), 0);
    store_fixture_reopen(&f);
    return first_problem;
}

static void begin(uint32_t level)
{
    struct prng random = {.state = 1};
    for (size_t i = 0; i < SIZE; i++)
        data[i] = (uint8_t)prng_below(&random, 256);
    store_fixture_init_at(&f, 1, level);
    store_fixture_init_blank(&other);
}

static void end(void)
{
    cr_expect_str_empty(fsck(), "fsck: %s", first_problem);
    store_fixture_deinit(&f);
    store_fixture_deinit(&other);
}

static uint64_t space(void)
{
    return f.store->meta.space;
}

static uint64_t create(const char *name, size_t size)
{
    struct fs_outcome o = op_create(&f, FS_ROOT_INO, name, 0644, 0);
    cr_assert_eq(o.error, 0, "%s: %s", name, strerror(o.error));
    cr_assert(size == 0 || op_write(&f, o.attr.ino, 0, data, size, 0).error == 0);
    return o.attr.ino;
}

/* Copies from the snapshot of @slot, or from the live file if that is 0. */
static int copy(uint64_t slot, uint64_t from, uint64_t to)
{
    const struct fs_command c = {.op = slot ? FS_SNAPSHOT_COPY : FS_COPY,
                                 .slot = slot,
                                 .from_ino = from,
                                 .ino = to,
                                 .size = SIZE};
    return store_fixture_apply(&f, &c).error;
}

static uint64_t copy_as(uint64_t from, const char *name)
{
    uint64_t to = create(name, 0);
    cr_assert_eq(copy(0, from, to), 0);
    return to;
}

static void remove_file(const char *name, uint64_t ino)
{
    cr_assert_eq(op_unlink(&f, FS_ROOT_INO, name).error, 0);
    cr_assert_eq(op_forget(&f, ino).error, 0);
}

static bool has_data(struct store_fixture *in, uint64_t ino, size_t size)
{
    static uint8_t found[SIZE];
    return store_fixture_read(in, ino, found, SIZE) == size && memcmp(found, data, size) == 0;
}

/* The pages in use exceed the accounted space by no more than the roots of the trees. */
static void expect_stored_as_charged(struct store_fixture *in)
{
    overhead_measure(in->store);
    cr_expect_leq(store_overhead(in->store), 64 * KIB, "%" PRIu64 " bytes beyond %" PRIu64,
                  store_overhead(in->store), in->store->meta.space);
}

static const char *name_of(int number)
{
    static char name[NAME_SIZE];
    (void)snprintf(name, sizeof name, "file%d", number);
    return name;
}

Test(shared_chunks, a_copy_costs_only_its_references_from_level_8_on)
{
    begin(LEVEL_SEVENTH);
    uint64_t a = create("a", SIZE), b = create("b", 0), c = create("c", 0), d = create("d", 0);
    uint64_t before = space();
    cr_assert_eq(copy(0, a, b), 0);
    cr_expect_eq(space() - before, CHUNKS * space_of_chunk(CHUNK_SIZE));
    store_fixture_raise(&f, test_level(LEVEL_EIGHTH));
    uint64_t needed = space() + (uint64_t)CHUNKS * SPACE_FIRST_CLONE;
    op_set_capacity(&f, needed - 1);
    cr_expect_eq(copy(0, a, c), ENOSPC);
    op_set_capacity(&f, needed + (uint64_t)CHUNKS * SPACE_REFERENCE);
    cr_expect(copy(0, a, c) == 0 && copy(0, c, d) == 0);
    cr_expect_eq(space(), f.store->meta.capacity);
    cr_expect_eq(store_fixture_attr(&f, d).blocks, SIZE / 512);
    cr_expect(has_data(&f, a, SIZE) && has_data(&f, b, SIZE) && has_data(&f, d, SIZE));
    end();
}

Test(shared_chunks, a_full_store_refuses_changes_only_while_the_chunk_is_shared)
{
    begin(test_level(LEVEL_EIGHTH));
    uint64_t empty = space(), a = create("a", SIZE), b = copy_as(a, "b"), c = copy_as(a, "c");
    op_set_capacity(&f, 1);
    cr_expect_eq(op_write(&f, a, 5, "x", 1, 0).error, ENOSPC);
    cr_expect_eq(op_truncate(&f, b, SIZE - 1).error, ENOSPC);
    cr_expect_eq(op_truncate(&f, c, 0).error, 0);
    remove_file("a", a);
    cr_expect(has_data(&f, b, SIZE));
    cr_expect_eq(op_write(&f, b, 5, "x", 1, 0).error, 0);
    remove_file("b", b);
    remove_file("c", c);
    cr_expect_eq(space(), empty);
    cr_expect_eq(f.store->snapshots->totals.saved_chunks, 0);
    end();
}

/* Makes @change in a write buffer, and reads the file @ino through that buffer. */
static void read_after_buffered(const struct fs_command *change, uint64_t ino, uint8_t found[SIZE])
{
    struct write_buffer *buffer;
    struct write_buffer_reader *reader;
    struct store_reader *both;
    struct store *on;
    struct fs_outcome outcome;
    uint8_t bytes[256];
    size_t size = fs_command_encode(change, bytes, sizeof bytes);
    int memory = memfd_create("buffer", MFD_CLOEXEC);
    cr_assert_eq(write_buffer_open(f.store, 1, memory, 16 * MIB, &buffer), 0);
    cr_assert_eq(write_buffer_begin(buffer, &on), 0);
    cr_assert(write_buffer_apply(on, 1, bytes, size, &outcome) == 0 && outcome.error == 0);
    cr_assert_eq(write_buffer_commit(buffer, bytes, size), 0);
    cr_assert_eq(write_buffer_reader_new(buffer, &reader), 0);
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(write_buffer_read_begin(reader, f.reader, &both), 0);
    cr_expect_eq(tree_image_read(both, ino, found, SIZE), 0);
    write_buffer_read_end(reader);
    store_read_end(f.reader);
    write_buffer_reader_free(reader);
    write_buffer_close(buffer);
    close(memory);
}

Test(shared_chunks, a_confirmed_write_is_applied_although_the_store_has_become_full)
{
    begin(test_level(LEVEL_EIGHTH));
    uint64_t a = create("a", SIZE), dir = made(op_mkdir(&f, FS_ROOT_INO, "dir", 0755));
    uint64_t b = made(op_create(&f, dir, "b", 0644, 0));
    cr_assert(copy(0, a, b) == 0 && op_claim(&f, dir).error == 0);
    op_set_capacity(&f, 1);
    const uint8_t byte = data[0] ^ 1;
    const struct fs_command write = {.op = FS_WRITE, .ino = b, .data = &byte, .data_size = 1};
    static uint8_t buffered[SIZE];
    read_after_buffered(&write, b, buffered);
    cr_expect_eq(op_ahead(&f, 1, 1, &write).error, 0);
    cr_expect(has_data(&f, a, SIZE));
    data[0] = byte;
    cr_expect_eq(memcmp(buffered, data, SIZE), 0);
    cr_expect(has_data(&f, b, SIZE));
    end();
}

Test(shared_chunks, a_quota_counts_exactly_the_blocks_of_a_copy)
{
    begin(test_level(LEVEL_EIGHTH));
    uint64_t a = create("a", 8 * KIB), dir = made(op_mkdir(&f, FS_ROOT_INO, "dir", 0755));
    cr_assert_eq(op_truncate(&f, a, SIZE).error, 0);
    const struct fs_command set = {
        .op = FS_QUOTA_SET, .ino = dir, .flags = FS_QUOTA_BYTES, .size = 12 * KIB};
    cr_assert_eq(store_fixture_apply(&f, &set).error, 0);
    cr_expect_eq(copy(0, a, made(op_create(&f, dir, "b", 0644, 0))), 0);
    cr_expect_eq(copy(0, a, made(op_create(&f, dir, "c", 0644, 0))), EDQUOT);
    end();
}

/* The files are written at @level, and deleted after a snapshot. They fill the whole store. */
static void restore_files(uint32_t level, size_t size, uint64_t percent_used)
{
    uint64_t inos[FILES];
    begin(level);
    store_fixture_begin(&f);
    for (int i = 0; i < FILES; i++)
        inos[i] = create(name_of(i), size);
    store_fixture_commit(&f);
    if (level < LEVEL_SIXTH)
        store_fixture_raise(&f, LEVEL_SIXTH);
    uint64_t slot = tree_backup_snapshot(&f, "good").watermark.slot;
    store_fixture_begin(&f);
    for (int i = 0; i < FILES; i++)
        remove_file(name_of(i), inos[i]);
    store_fixture_commit(&f);
    if (level < LEVEL_EIGHTH)
        store_fixture_raise(&f, test_level(LEVEL_EIGHTH));
    uint64_t capacity = space() * 100 / percent_used;
    op_set_capacity(&f, capacity);
    (void)tree_backup_snapshot(&f, "undo");
    for (int i = 0; i < FILES; i++) {
        uint64_t ino = create(name_of(i), 0);
        cr_assert_eq(copy(slot, inos[i], ino), 0, "file %d of %zu bytes", i, size);
        cr_assert(has_data(&f, ino, size));
    }
    cr_expect_leq(space(), size && percent_used < 100 ? capacity * 96 / 100 : capacity);
    expect_stored_as_charged(&f);
    end();
}

Test(shared_chunks, small_files_are_restored_without_filling_the_store)
{
    static const size_t sizes[] = {0, 100, 1000, 3000, 4200};
    for (size_t i = 0; i < ARRAY_COUNT(sizes); i++)
        restore_files(test_level(LEVEL_EIGHTH), sizes[i], 95);
    restore_files(test_level(LEVEL_EIGHTH), 1000, 100);
}

Test(shared_chunks, snapshots_from_before_the_upgrade_are_restored)
{
    restore_files(LEVEL_FOURTH, 9000, 95);
    restore_files(LEVEL_SEVENTH, 500, 95);
}

Test(shared_chunks, the_restore_reserve_leaves_room_and_is_not_for_writes)
{
    begin(test_level(LEVEL_EIGHTH));
    uint64_t ino = 0;
    for (int i = 0; i < FILES; i++)
        ino = create(name_of(i), 0);
    uint64_t before = space(), capacity = 4 * before;
    op_set_capacity(&f, capacity);
    (void)tree_backup_snapshot(&f, "s");
    cr_expect_eq(space(), capacity - capacity / 20);
    op_set_capacity(&f, space());
    cr_expect_eq(op_write(&f, ino, 0, "x", 1, 0).error, ENOSPC);
    tree_backup_delete(&f, "s");
    cr_expect_eq(space(), before);
    end();
}

static size_t leaves_of_chunks(void)
{
    MDB_stat tree;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(mdb_stat(f.reader->txn, f.store->dbis[DB_CHUNKS], &tree), 0);
    store_read_end(f.reader);
    return tree.ms_leaf_pages;
}

Test(shared_chunks, sharing_small_chunks_frees_their_leaves)
{
    uint64_t inos[FILES];
    begin(test_level(LEVEL_EIGHTH));
    for (int i = 0; i < FILES; i++)
        inos[i] = create(name_of(i), 1200);
    size_t before = leaves_of_chunks();
    for (int i = 0; i < FILES; i++)
        (void)copy_as(inos[i], name_of(FILES + i));
    cr_expect_lt(leaves_of_chunks(), before + before / 2);
    expect_stored_as_charged(&f);
    end();
}

Test(shared_chunks, transfers_and_repairs_keep_the_sharing)
{
    static struct store_diff diff;
    static uint8_t value[2 * CHUNK_SIZE];
    begin(test_level(LEVEL_EIGHTH));
    uint64_t a = create("a", SIZE), b = copy_as(a, "b");
    store_fixture_install(&other, &f);
    expect_stored_as_charged(&other);
    for (int i = 0; i < 10; i++)
        b = copy_as(b, name_of(i));
    store_diff_build_sums(&f);
    store_diff_build_sums(&other);
    cr_assert_eq(store_diff_run(&diff, &f, &other), 0);
    cr_expect_lt(diff.bytes, CHUNK_SIZE);
    expect_stored_as_charged(&other);

    struct damaged record;
    struct iovec parts[STORE_IOV_MAX];
    int count = STORE_IOV_MAX;
    store_fixture_flip(&f, data, 64, 3);
    cr_assert(store_read_begin(f.reader) == 0 && store_read_begin(other.reader) == 0);
    cr_assert_eq(store_read(f.reader, b, 0, 1, parts, &count, NULL), -EBADMSG);
    cr_assert(store_fixture_find_damaged(&f, &record));
    int64_t size = store_record(other.reader, &record, value, sizeof value);
    store_read_end(f.reader);
    store_read_end(other.reader);
    cr_assert(size > 0 && store_repair(f.store, &record, value, (size_t)size) == 0);
    cr_expect(has_data(&f, a, SIZE) && has_data(&f, b, SIZE) && has_data(&other, b, SIZE));
    end();
}

Test(shared_chunks, a_chain_of_backups_restores_into_the_same_space)
{
    struct buffer chain[3] = {{0}};
    struct tree_snapshot snapshots[3];
    char error[TREE_BACKUP_ERROR_SIZE] = "";
    begin(LEVEL_SEVENTH);
    uint64_t a = create("a", SIZE), changed = create("changed", 1000);
    snapshots[0] = tree_backup_snapshot(&f, "0");
    store_fixture_raise(&f, test_level(LEVEL_EIGHTH));
    uint64_t b = copy_as(a, "b"), unchanged = copy_as(changed, "unchanged");
    cr_assert_eq(op_write(&f, changed, 0, "other", 5, 0).error, 0);
    snapshots[1] = tree_backup_snapshot(&f, "1");
    remove_file("a", a);
    uint64_t c = copy_as(b, "c");
    snapshots[2] = tree_backup_snapshot(&f, "2");
    for (int i = 0; i < 3; i++)
        backup_file_of_export(
            &f, tree_backup_begin(&f, i ? &snapshots[i - 1] : NULL, &snapshots[i]), &chain[i]);
    cr_assert_eq(tree_backup_unpack(chain, 3, &other, error), 0, "%s", error);
    cr_expect_leq(other.store->meta.space, space());
    cr_expect(has_data(&other, b, SIZE) && has_data(&other, c, SIZE));
    cr_expect(has_data(&other, unchanged, 1000));
    expect_stored_as_charged(&other);
    tree_backup_fsck(&other);
    for (int i = 0; i < 3; i++)
        buffer_deinit(&chain[i]);
    end();
}

static void expect_wrong_counter_found(MDB_val key, const char *problem)
{
    for (int change = 1; change >= -1; change -= 2) {
        store_fixture_begin(&f);
        cr_assert_eq(counter_add(f.store, key, change), 0);
        store_fixture_commit(&f);
        cr_expect(change < 0 || strstr(fsck(), problem), "fsck: %s", first_problem);
    }
}

Test(shared_chunks, fsck_finds_wrong_counters)
{
    uint8_t key[CHUNK_OWNER_KEY_SIZE];
    begin(test_level(LEVEL_EIGHTH));
    (void)copy_as(create("a", SIZE), "b");
    uint64_t slot = tree_backup_snapshot(&f, "s").watermark.slot;
    expect_wrong_counter_found(chunk_owner_key(key, SHARED_FROM_LIVE | 1, OWNER_LIVE), "counts");
    expect_wrong_counter_found(kind_key(key, HISTORY_SHARED_HELD, slot), "held by shared");
    expect_wrong_counter_found(kind_key(key, HISTORY_RESTORE_RESERVE, 0), "space:");
    end();
}
