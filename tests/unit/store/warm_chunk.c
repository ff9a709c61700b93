/* A small read checks only the pages that it returns (fs/store/read/warm_chunk.h). */
#include <criterion/criterion.h>

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/prng.h"
#include "fs/store/chunk_internal.h"
#include "fs/store/inode.h"
#include "fs/store/reader.h"
#include "migrate/old_levels.h"
#include "tests/support/store_checks.h"
#include "tests/support/store_ops.h"

constexpr size_t PAGE = FORMAT_PAGE_SIZE;
constexpr size_t PIECE = BODY_PIECE_SIZE;
constexpr size_t TAIL_AT = CHUNK_SIZE / PIECE * PIECE;

static struct store_fixture f;
static struct prng prng = {1};
static uint8_t data[3 * CHUNK_SIZE];
static uint64_t ino;

static void write_random(size_t offset, size_t size)
{
    for (size_t i = offset; i < offset + size; i++)
        data[i] = (uint8_t)prng_below(&prng, 256);
    cr_assert_eq(op_write(&f, ino, offset, data + offset, size, 0).error, 0);
}

static void setup(void)
{
    store_fixture_init(&f);
    store_fixture_require(&f, LEVEL_FIFTH);
    ino = made(op_create(&f, FS_ROOT_INO, "a", 0644, 0));
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(warm_chunk, .init = setup, .fini = teardown);

/* Returns 0 if the read has the bytes of `data`, or its error. Wrong bytes fail the test. */
static int read_at(size_t offset, size_t size)
{
    struct iovec pieces[STORE_IOV_MAX];
    int count = STORE_IOV_MAX;
    cr_assert_eq(store_read_begin(f.reader), 0);
    int64_t rc = store_read(f.reader, ino, offset, size, pieces, &count, nullptr);
    size_t at = offset;
    for (int i = 0; rc >= 0 && i < count; at += pieces[i++].iov_len)
        cr_assert_eq(memcmp(pieces[i].iov_base, data + at, pieces[i].iov_len), 0,
                     "%zu bytes at %zu are wrong", size, offset);
    store_read_end(f.reader);
    cr_assert(rc < 0 || ((size_t)rc == size && at == offset + size));
    return rc < 0 ? (int)rc : 0;
}

/* Flips a bit of the byte at @offset of the file; a second call undoes that. */
static void flip(size_t offset, off_t *place)
{
    int fd;
    uint8_t byte;
    if (*place == 0) {
        struct iovec piece;
        int count = 1;
        cr_assert_eq(store_read_begin(f.reader), 0);
        cr_assert_eq(store_read(f.reader, ino, offset, 1, &piece, &count, nullptr), 1);
        store_read_end(f.reader);
        *place = (const uint8_t *)piece.iov_base - f.store->map;
    }
    cr_assert_eq(mdb_env_get_fd(f.store->env, &fd), 0);
    cr_assert_eq(pread(fd, &byte, 1, *place), 1);
    byte ^= 0x10;
    cr_assert_eq(pwrite(fd, &byte, 1, *place), 1);
}

/* The page of the second piece becomes corrupt after a read of the chunk. */
static void expect_only_returned_pages_checked(void)
{
    cr_assert_eq(read_at(0, PAGE), 0);
    flip(PIECE + 100, &(off_t){});
    cr_expect_eq(read_at(0, PIECE), 0);
    cr_expect_eq(read_at(2 * PAGE, 4 * PAGE), 0);
    cr_expect_eq(read_at(CHUNK_SIZE - PAGE, 2 * PAGE), 0);
    cr_expect_not(store_fixture_has_damage(&f));
    cr_expect_eq(read_at(0, PIECE + 1), -EBADMSG);
    cr_expect(store_fixture_find_damaged(&f, &(struct damaged){}));
}

Test(warm_chunk, a_small_read_checks_only_its_pages)
{
    write_random(0, sizeof data);
    expect_only_returned_pages_checked();
}

Test(warm_chunk, so_it_does_with_pages_that_an_earlier_daemon_has_written)
{
    write_random(0, sizeof data);
    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    expect_only_returned_pages_checked();
}

Test(warm_chunk, a_large_read_checks_the_whole_chunk)
{
    write_random(0, sizeof data);
    flip(0, &(off_t){});
    cr_expect_eq(read_at(PAGE, CHUNK_SIZE - PAGE), -EBADMSG);
}

static void expect_flip_found(size_t offset)
{
    off_t place = 0;
    flip(offset, &place);
    size_t before = MIN(offset, 4 * PAGE - 1);
    cr_expect_eq(read_at(offset, 1), -EBADMSG, "at %zu", offset);
    cr_expect_eq(read_at(offset - before, before + 1), -EBADMSG, "before %zu", offset);
    flip(offset, &place);
    cr_assert_eq(read_at(offset, 1), 0);
}

Test(warm_chunk, corruption_at_each_end_of_a_piece_or_of_the_tail_is_found)
{
    write_random(0, CHUNK_SIZE);
    for (size_t at = 0; at <= TAIL_AT; at += PIECE) {
        expect_flip_found(at);
        expect_flip_found(MIN(at + PIECE, CHUNK_SIZE) - 1);
    }
}

/* Such a piece lies in the leaf, or fills a part of its page. */
Test(warm_chunk, corruption_in_a_short_last_piece_is_found)
{
    for (size_t size = 2 * PIECE + 500; size < 3 * PIECE; size += 3000) {
        write_random(0, size);
        expect_flip_found(size - 1);
    }
}

Test(warm_chunk, a_page_that_was_corrupt_at_its_first_read_is_never_accepted)
{
    write_random(0, CHUNK_SIZE);
    store_fixture_checkpoint(&f);
    store_fixture_flip(&f, data + PIECE + 100, 16, 0);
    store_fixture_reopen(&f);
    for (int i = 0; i < 3; i++)
        cr_expect_eq(read_at(PIECE + 100, 1), -EBADMSG);
}

/* As when a lost chunk is copied to a new store. */
Test(warm_chunk, a_page_that_was_written_with_wrong_bytes_is_never_accepted)
{
    write_random(0, CHUNK_SIZE);
    cr_assert_eq(read_at(0, 1), 0);
    struct inode inode;
    struct stored stored;
    uint8_t wrong[CHUNK_SIZE];
    memcpy(wrong, data, TAIL_AT);
    wrong[PIECE] ^= 1;
    store_fixture_begin(&f);
    cr_assert_eq(inode_read(f.store, f.store->txn, ino, &inode), 0);
    cr_assert_eq(chunk_find(f.store, f.store->txn, inode.data, 0, &stored), 0);
    cr_assert_eq(body_write(f.store, &stored.record.body, record_val(wrong, TAIL_AT),
                            (struct byte_range){PIECE, PIECE + 1}),
                 0);
    write_random(CHUNK_SIZE, 1);
    store_fixture_commit(&f);
    for (int i = 0; i < 3; i++)
        cr_expect_eq(read_at(PIECE, 1), -EBADMSG);
}

Test(warm_chunk, random_reads_follow_random_writes_and_truncations)
{
    for (int round = 0; round < 300; round++) {
        size_t at = prng_below(&prng, sizeof data - (4 * PAGE));
        if (round % 20 == 0) {
            memset(data + at, 0, sizeof data - at);
            cr_assert_eq(op_truncate(&f, ino, at).error, 0);
            cr_assert_eq(op_truncate(&f, ino, sizeof data).error, 0);
        } else {
            write_random(at, 1 + prng_below(&prng, 4 * PAGE));
        }
        for (int i = 0; i < 20; i++) {
            at = prng_below(&prng, sizeof data - (5 * PAGE));
            cr_assert_eq(read_at(at, 1 + prng_below(&prng, 5 * PAGE)), 0);
        }
    }
    cr_expect_not(store_fixture_has_damage(&f));
}
