/* The space that fallocate() reserves. tests/model/fs_apply.c compares its amounts with a model. */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/level.h"
#include "fs/store/maintenance/fsck.h"
#include "fs/store/preallocation/preallocation.h"
#include "fs/store/read/room_query.h"
#include "fs/store/space.h"
#include "tests/support/store_ops.h"

enum {
    KEEP = FALLOC_FL_KEEP_SIZE,
    PUNCH = FALLOC_FL_PUNCH_HOLE | KEEP,
    ZERO = FALLOC_FL_ZERO_RANGE,
};
static constexpr uint64_t CHUNK = CHUNK_SIZE;
static constexpr uint64_t SIZE = 8 * CHUNK;

static struct store_fixture f;
static uint64_t dir, file, empty_space;
static uint8_t data[SIZE], back[SIZE];

static uint64_t space(void)
{
    return f.store->meta.space;
}

static uint64_t bytes_of(uint64_t ino)
{
    return store_fixture_attr(&f, ino).blocks * 512;
}

static uint64_t new_file(const char *name)
{
    return made(op_create(&f, dir, name, 0644, O_RDWR));
}

static void reap(void)
{
    while (store_fixture_has_garbage(&f))
        cr_assert_eq(op_reap(&f, SLOT_DELETIONS_MAX).error, 0);
}

static void fill(void)
{
    cr_assert_eq(op_set_capacity(&f, space()).error, 0);
}

static int set_quota(uint64_t ino, uint64_t bytes)
{
    const struct fs_command c = {
        .op = FS_QUOTA_SET, .ino = ino, .flags = FS_QUOTA_BYTES, .size = bytes};
    int error = store_fixture_apply(&f, &c).error;
    while (store_fixture_apply(&f, &(struct fs_command){.op = FS_QUOTA_SCAN}).error == 0)
        continue;
    return error;
}

static int copy(uint64_t from, uint64_t to)
{
    const struct fs_command c = {.op = FS_COPY, .ino = to, .from_ino = from, .size = SIZE};
    return store_fixture_apply(&f, &c).error;
}

static void snapshot(void)
{
    const struct fs_command c = {.op = FS_SNAPSHOT, .name = "s", .name_size = 1};
    cr_assert_eq(store_fixture_apply(&f, &c).error, 0);
}

static void print_problem(void *, const char *sentence)
{
    cr_log_error("%s", sentence);
}

static uint64_t count_problems(void)
{
    struct store_fsck check = {.say = print_problem, .checks_snapshots = true};
    store_fixture_checkpoint(&f);
    store_reader_free(f.reader);
    store_close(f.store);
    cr_assert_eq(store_fsck(f.dir, &check), 0);
    char error[200];
    cr_assert_eq(store_open(f.dir, &f.store, error, sizeof error), 0);
    cr_assert_eq(store_reader_new(f.store, &f.reader), 0);
    return check.problems;
}

static void set_up(void)
{
    cr_assert_eq(setenv("PAXFS_UNFINISHED", "1", 1), 0);
    store_fixture_init(&f);
    store_fixture_require(&f, LEVEL_PREALLOCATION);
    memset(data, 7, sizeof data);
    dir = made(op_mkdir(&f, FS_ROOT_INO, "dir", 0777));
    file = new_file("file");
    empty_space = space();
}

static void tear_down(void)
{
    cr_expect_eq(count_problems(), 0);
    store_fixture_deinit(&f);
}

TestSuite(preallocation, .init = set_up, .fini = tear_down);

/* Writes the range backwards, in pieces that match no chunk or block. */
static void check_writable(uint64_t start, uint64_t end)
{
    for (uint64_t size; end > start; end -= size) {
        size = end - start < 5000 ? end - start : 5000;
        cr_assert_eq(op_write(&f, file, end - size, data, size, 0).error, 0, "before %lu", end);
    }
}

Test(preallocation, lets_writes_into_its_range_succeed_on_a_full_filesystem_and_no_others)
{
    made(op_fallocate(&f, file, SIZE, SIZE + 100, 0));
    fill();
    cr_expect_eq(op_write(&f, file, 0, data, 1, 0).error, ENOSPC);
    cr_expect_eq(op_write(&f, file, 2 * SIZE, data, 300, 0).error, ENOSPC);
    const uint64_t bytes = bytes_of(file);
    check_writable(SIZE, 2 * SIZE + 100);
    cr_expect(bytes == SIZE + 4096 && bytes_of(file) == bytes);
}

Test(preallocation, lets_appends_succeed_in_a_full_quota)
{
    cr_assert_eq(set_quota(dir, SIZE), 0);
    cr_expect_eq(op_fallocate(&f, file, 0, SIZE + 1, KEEP).error, EDQUOT);
    cr_expect_eq(op_fallocate(&f, file, 0, SIZE, KEEP).attr.size, 0);
    cr_expect_eq(op_write(&f, new_file("other"), 0, data, 1, 0).error, EDQUOT);
    for (uint64_t size = 0; size < SIZE; size += 1024)
        cr_assert_eq(op_write(&f, file, 0, data, 1024, FS_WRITE_APPEND).error, 0);
    cr_expect_eq(op_write(&f, file, 0, data, 1, FS_WRITE_APPEND).error, EDQUOT);
}

Test(preallocation, beyond_its_quota_asks_for_no_space)
{
    cr_assert_eq(set_quota(dir, SIZE), 0);
    fill();
    cr_expect_eq(op_fallocate(&f, file, 0, SIZE + 1, 0).error, EDQUOT);
    cr_expect_eq(op_fallocate(&f, file, 0, SIZE, 0).error, ENOSPC);
}

Test(preallocation, counts_each_byte_once_whether_it_is_stored_or_named_again)
{
    made(op_write(&f, file, CHUNK, data, CHUNK + 100, 0));
    made(op_fallocate(&f, file, 5 * CHUNK, CHUNK, 0));
    made(op_fallocate(&f, file, 0, 3 * CHUNK, 0));
    cr_expect_eq(bytes_of(file), 4 * CHUNK);
    made(op_fallocate(&f, file, CHUNK + 1, SIZE - CHUNK - 1, 0));
    cr_expect_eq(bytes_of(file), SIZE);
    fill();
    made(op_fallocate(&f, file, 0, SIZE, 0));
    cr_expect_eq(op_fallocate(&f, file, 0, SIZE + 1, 0).error, ENOSPC);
    cr_expect_eq(store_fixture_attr(&f, file).size, SIZE);
}

Test(preallocation, of_stored_bytes_succeeds_on_a_full_filesystem)
{
    made(op_write(&f, file, 0, data, SIZE, 0));
    fill();
    made(op_fallocate(&f, file, 0, CHUNK, 0));
    made(op_fallocate(&f, file, 2 * CHUNK, 6 * CHUNK, ZERO));
    cr_expect_eq(bytes_of(file), SIZE);
    check_writable(0, SIZE);
}

Test(preallocation, reads_as_a_hole)
{
    made(op_fallocate(&f, file, 0, SIZE, 0));
    made(op_write(&f, file, CHUNK, data, CHUNK, 0));
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_expect_eq(store_seek(f.reader, file, 0, SEEK_DATA), CHUNK);
    cr_expect_eq(store_seek(f.reader, file, CHUNK, SEEK_HOLE), 2 * CHUNK);
    store_read_end(f.reader);
}

Test(preallocation, ends_in_a_punched_hole)
{
    made(op_fallocate(&f, file, 0, SIZE, KEEP));
    made(op_write(&f, file, 0, data, 3 * CHUNK, 0));
    fill();
    made(op_fallocate(&f, file, 2 * CHUNK, 3 * CHUNK + 100, PUNCH));
    cr_expect_eq(bytes_of(file), 5 * CHUNK);
    fill();
    cr_expect_eq(op_write(&f, file, 4 * CHUNK, data, 1, 0).error, ENOSPC);
    check_writable(5 * CHUNK, SIZE);
}

Test(preallocation, ends_beyond_a_size_that_does_not_grow)
{
    made(op_fallocate(&f, file, 0, SIZE, KEEP));
    made(op_truncate(&f, file, 3 * CHUNK));
    cr_expect_eq(bytes_of(file), SIZE);
    made(op_truncate(&f, file, 3 * CHUNK));
    cr_expect_eq(bytes_of(file), 3 * CHUNK);
    made(op_truncate(&f, file, 5000));
    cr_expect_eq(bytes_of(file), 8192);
    made(op_create(&f, dir, "file", 0644, O_RDWR | O_TRUNC));
    cr_expect(bytes_of(file) == 0 && space() == empty_space);
}

Test(preallocation, ends_with_a_file_that_has_more_ranges_than_a_slot_deletes)
{
    const uint64_t ino = new_file("ranges");
    for (uint64_t i = 0; i < 10; i++)
        made(op_fallocate(&f, ino, 2 * i * SIZE, SIZE, 0));
    made(op_write(&f, ino, 0, data, SIZE, 0));
    store_fixture_limit(&f, 3);
    cr_assert_eq(op_unlink(&f, dir, "ranges").error, 0);
    cr_expect_eq(bytes_of(ino), 10 * SIZE, "it may be open");
    cr_assert_eq(op_forget(&f, ino).error, 0);
    cr_assert_eq(op_reap(&f, 3).error, 0);
    cr_expect_eq(count_problems(), 0);
    reap();
    cr_expect(space() == empty_space && f.store->meta.bytes == 0);
}

Test(preallocation, ends_in_a_hole_that_is_punched_while_its_file_is_being_freed)
{
    const uint64_t ino = new_file("ranges");
    for (uint64_t i = 0; i < 10; i++)
        made(op_fallocate(&f, ino, 2 * i * SIZE, SIZE, 0));
    store_fixture_limit(&f, 3);
    cr_assert_eq(op_unlink(&f, dir, "ranges").error, 0);
    cr_assert_eq(op_forget(&f, ino).error, 0);
    cr_assert_eq(op_reap(&f, 3).error, 0);
    made(op_fallocate(&f, ino, 0, 20 * SIZE, PUNCH));
    cr_expect_eq(bytes_of(ino), 0);
    cr_assert_eq(count_problems(), 0);
    reap();
    cr_expect(space() == empty_space && f.store->meta.bytes == 0);
}

Test(preallocation, is_predicted_to_be_freed_only_with_the_whole_file)
{
    struct store_file_room first_chunk, whole;
    made(op_fallocate(&f, file, 0, SIZE, 0));
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_expect_eq(store_file_room(f.reader, file, 0, CHUNK, &first_chunk), 0);
    cr_expect_eq(store_file_room(f.reader, file, 0, SIZE, &whole), 0);
    store_read_end(f.reader);
    cr_expect_eq(first_chunk.freed, 0);
    cr_expect_eq(whole.freed, space() - empty_space);
}

Test(preallocation, moves_to_another_quota_with_its_file)
{
    const uint64_t other = made(op_mkdir(&f, FS_ROOT_INO, "other", 0777));
    made(op_fallocate(&f, file, 0, SIZE, 0));
    cr_assert_eq(set_quota(dir, SIZE), 0);
    cr_assert_eq(set_quota(other, SIZE - 1), 0);
    cr_expect_eq(op_rename(&f, dir, "file", other, "file", 0).error, EDQUOT);
    cr_assert_eq(set_quota(other, SIZE), 0);
    cr_expect_eq(op_rename(&f, dir, "file", other, "file", 0).error, 0);
    cr_expect_eq(op_write(&f, new_file("next"), 0, data, SIZE, 0).error, 0);
    check_writable(0, SIZE);
}

Test(preallocation, outlasts_a_copy_of_data_and_holes_into_it)
{
    const uint64_t source = new_file("source");
    made(op_write(&f, source, 4 * CHUNK, data, 4 * CHUNK, 0));
    made(op_fallocate(&f, file, 0, SIZE, 0));
    made(op_write(&f, file, 0, data, CHUNK, 0));
    fill();
    cr_expect_eq(copy(source, file), 0);
    cr_expect_eq(bytes_of(file), SIZE);
    fill();
    check_writable(0, SIZE);
}

Test(preallocation, outlasts_a_copy_from_it)
{
    made(op_fallocate(&f, file, 0, SIZE, 0));
    made(op_write(&f, file, 0, data, SIZE, 0));
    cr_assert_eq(copy(file, new_file("copy")), 0);
    fill();
    check_writable(0, SIZE);
}

Test(preallocation, gives_a_copy_its_own_data)
{
    const uint64_t source = new_file("source");
    made(op_write(&f, source, 0, data, SIZE, 0));
    cr_assert_eq(copy(source, file), 0);
    fill();
    cr_expect_eq(op_fallocate(&f, file, 0, SIZE, 0).error, ENOSPC);
    cr_expect_eq(op_fallocate(&f, file, 0, SIZE, ZERO).error, ENOSPC);
    cr_assert_eq(op_set_capacity(&f, 0).error, 0);
    made(op_fallocate(&f, file, 0, SIZE, 0));
    cr_assert_eq(store_fixture_read(&f, file, back, SIZE), SIZE);
    cr_expect_arr_eq(back, data, SIZE);
    fill();
    check_writable(0, SIZE);
}

Test(preallocation, zeroes_more_shared_chunks_than_a_slot_deletes)
{
    const uint64_t source = new_file("source");
    made(op_write(&f, source, 0, data, SIZE, 0));
    cr_assert_eq(copy(source, file), 0);
    store_fixture_limit(&f, 1);
    made(op_fallocate(&f, file, 0, SIZE, ZERO));
    cr_assert_eq(store_fixture_read(&f, file, back, SIZE), SIZE);
    cr_expect_null(memchr(back, 7, SIZE));
    made(op_write(&f, file, 4 * CHUNK, data, 1, 0));
    cr_expect_eq(count_problems(), 0);
    reap();
    cr_expect_eq(bytes_of(file), SIZE);
}

Test(preallocation, is_not_held_by_a_snapshot_and_covers_the_first_write_after_one)
{
    made(op_fallocate(&f, file, 0, 2 * SIZE, 0));
    snapshot();
    fill();
    check_writable(0, SIZE);
    const uint64_t before = space();
    made(op_truncate(&f, file, SIZE));
    cr_expect_gt(before - space(), SIZE);
}

Test(preallocation, of_zeroed_data_needs_new_space_while_a_snapshot_has_that_data)
{
    made(op_fallocate(&f, file, 0, SIZE, KEEP));
    made(op_write(&f, file, 0, data, SIZE - 100, 0));
    snapshot();
    fill();
    cr_expect_eq(op_fallocate(&f, file, 0, SIZE, ZERO).error, ENOSPC);
    cr_expect_eq(op_fallocate(&f, file, 7 * CHUNK, CHUNK - 100, PUNCH).error, ENOSPC);
    cr_expect_eq(op_fallocate(&f, file, 0, SIZE, PUNCH).error, 0);
}

Test(preallocation, cannot_overflow_the_counters_without_a_capacity)
{
    cr_expect_eq(op_fallocate(&f, file, 0, INT64_MAX, 0).error, ENOSPC);
    made(op_fallocate(&f, file, INT64_MAX - 10, 10, 0));
}

/* Repeats @c as a host does. Returns the number of slots. */
static int repeat(const struct fs_command *c)
{
    int slots = 1, error;
    while ((error = store_fixture_apply(&f, c).error) == ERESTART)
        cr_assert_lt(slots++, 10);
    cr_assert_eq(error, 0);
    return slots;
}

static void write_tiny_chunks(uint64_t count)
{
    store_fixture_begin(&f);
    for (uint64_t i = 0; i < count; i++)
        made(op_write(&f, file, i * CHUNK, data, 1, 0));
    store_fixture_commit(&f);
}

Test(preallocation, takes_several_slots_to_count_many_chunks)
{
    const uint64_t count = SLOT_STEPS_MAX + 10, size = count * CHUNK;
    write_tiny_chunks(count);
    cr_expect_eq(repeat(&(struct fs_command){.op = FS_FALLOCATE, .ino = file, .size = size}), 2);
    cr_expect_eq(bytes_of(file), size);
    const struct fs_command cut = {.op = FS_SETATTR, .ino = file, .set = FS_SET_SIZE, .size = 100};
    cr_expect_eq(repeat(&cut), 2);
    reap();
    cr_expect_eq(bytes_of(file), 4096);
}

Test(preallocation, of_many_zeroed_chunks_counts_what_a_snapshot_keeps_in_its_last_slot)
{
    const uint64_t count = SLOT_STEPS_MAX + 10, size = count * CHUNK;
    const uint64_t holes = count * (space_of_chunk(CHUNK) - space_of_chunk(1));
    write_tiny_chunks(count);
    snapshot();
    cr_assert_eq(op_set_capacity(&f, space() + holes + CHUNK).error, 0);
    cr_expect_eq(op_fallocate(&f, file, 0, size, ZERO).error, ERESTART);
    cr_expect_eq(op_fallocate(&f, file, 0, size, ZERO).error, ENOSPC);
    cr_assert_eq(op_set_capacity(&f, 0).error, 0);
    made(op_fallocate(&f, file, 0, size, ZERO));
}

Test(preallocation, with_a_wrong_amount_is_found_by_fsck)
{
    struct inode inode;
    made(op_fallocate(&f, file, 0, SIZE, 0));
    store_fixture_begin(&f);
    cr_assert_eq(inode_get(f.store, file, &inode), 0);
    cr_expect(preallocation_is_consistent(f.store, f.store->txn, &inode));
    cr_assert_eq(chunk_write(f.store, inode.data, 0, data, 1, &inode.attr.blocks), 0);
    cr_expect_not(preallocation_is_consistent(f.store, f.store->txn, &inode));
    store_fixture_abort(&f);
}
