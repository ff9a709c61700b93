/* Snapshot backups that lack chunks, and the incremental backups that follow them. */
#include <criterion/criterion.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/level.h"
#include "base/prng.h"
#include "fs/store/chunk.h"
#include "fs/store/reader.h"
#include "tests/support/backup_files.h"
#include "tests/support/store_ops.h"

enum { FILES = 4, CHUNKS = 3, BACKUPS = 3, MARK_AT = 1000, MARK_SIZE = 32 };

static struct store_fixture f;
static struct tree_snapshot snapshots[BACKUPS];
static struct buffer backups[BACKUPS];
static size_t count;
static struct lost_chunks lacked; /* by the latest backup */
static uint64_t files[FILES];
static uint8_t contents[FILES][CHUNKS][CHUNK_SIZE];

static void overwrite(int file, int index)
{
    static struct prng random;
    uint8_t *bytes = contents[file][index];
    for (size_t i = 0; i < CHUNK_SIZE; i++)
        bytes[i] = (uint8_t)prng_next(&random);
    const uint64_t offset = (uint64_t)index * CHUNK_SIZE;
    cr_assert_eq(op_write(&f, files[file], offset, bytes, CHUNK_SIZE, 0).error, 0);
}

/* A second call repairs the chunk. */
static void flip(int file, int index)
{
    store_fixture_flip(&f, contents[file][index] + MARK_AT, MARK_SIZE, MARK_SIZE);
}

static void set_up(uint32_t level)
{
    setenv("PAXFS_UNFINISHED", "1", true);
    store_fixture_init_at(&f, 1, level);
    for (int file = 0; file < FILES; file++) {
        files[file] = made(op_create(&f, FS_ROOT_INO, (char[]){(char)('a' + file), 0}, 0644, 0));
        for (int index = 0; index < CHUNKS; index++)
            overwrite(file, index);
    }
}

static void teardown()
{
    for (int i = 0; i < BACKUPS; i++)
        buffer_deinit(&backups[i]);
    lost_chunks_deinit(&lacked);
    store_fixture_deinit(&f);
}

TestSuite(incomplete_backup, .fini = teardown);

/* Continues the chain. The export is told that its base lacks `lacked`. */
static int back_up()
{
    const size_t i = count++;
    snapshots[i] = tree_backup_snapshot(&f, (char[]){(char)('a' + i), 0});
    struct tree_export *e = tree_backup_begin(&f, i ? &snapshots[i - 1] : nullptr, &snapshots[i]);
    e->base_lacks = lacked;
    int rc = 0;
    while (rc == 0 && e->phase != EXPORT_DONE)
        rc = tree_backup_step(&f, e, &backups[i]);
    lacked = e->lost;
    e->lost = (struct lost_chunks){};
    return rc;
}

/* @wanted has one character for each chunk of the restored chain: '.' intact, 'x' lost. */
static void expect_restored(const char *wanted)
{
    char error[TREE_BACKUP_ERROR_SIZE], found[FILES * CHUNKS + 1] = "";
    struct store_fixture to;
    store_fixture_init_blank(&to);
    cr_assert_eq(tree_backup_unpack(backups, count, &to, error), 0, "%s", error);
    cr_assert_eq(store_read_begin(to.reader), 0);
    for (size_t i = 0; i < sizeof found - 1; i++) {
        uint8_t bytes[CHUNK_SIZE] = {};
        struct chunk_view view;
        if (chunk_read(to.store, to.reader->txn, files[i / CHUNKS], i % CHUNKS, &view) == 0)
            chunk_view_copy(&view, view.size, bytes);
        const bool is_right = memcmp(bytes, contents[i / CHUNKS][i % CHUNKS], CHUNK_SIZE) == 0;
        found[i] = "?.x"[view.loss != CHUNK_NOT_LOST ? 2 : is_right];
    }
    store_read_end(to.reader);
    cr_expect_str_eq(found, wanted, "restored: %s", found);
    store_fixture_deinit(&to);
}

Test(incomplete_backup, a_lost_chunk_replaces_its_earlier_version)
{
    set_up(LEVEL_LOST_CHUNKS);
    cr_assert_eq(back_up(), 0);
    overwrite(1, 1);
    flip(1, 1);
    cr_assert_eq(back_up(), 0);
    expect_restored("....x.......");
}

Test(incomplete_backup, repaired_chunks_are_sent_among_the_changed_ones)
{
    set_up(LEVEL_LOST_CHUNKS);
    flip(0, 2), flip(1, 0), flip(1, 2), flip(3, 1);
    cr_assert_eq(back_up(), 0);
    expect_restored("..xx.x....x.");
    flip(0, 2), flip(1, 0), flip(1, 2);
    overwrite(1, 1), overwrite(2, 0);
    cr_assert_eq(back_up(), 0);
    cr_expect_eq(lacked.count, 1);
    expect_restored("..........x.");
    flip(3, 1);
    cr_assert_eq(back_up(), 0);
    cr_expect_eq(lacked.count, 0);
    expect_restored("............");
}

Test(incomplete_backup, what_another_chain_lacks_stays_in_this_one)
{
    set_up(LEVEL_LOST_CHUNKS);
    cr_assert_eq(back_up(), 0);
    flip(2, 2);
    cr_assert_eq(lost_chunks_add(&lacked, (struct lost_chunk){files[2], 2}), 0);
    cr_assert_eq(back_up(), 0);
    expect_restored("............");
}

Test(incomplete_backup, a_chain_restores_although_a_repair_was_not_sent)
{
    set_up(LEVEL_LOST_CHUNKS);
    flip(0, 0);
    cr_assert_eq(back_up(), 0);
    flip(0, 0);
    lost_chunks_deinit(&lacked);
    overwrite(0, 1);
    cr_assert_eq(back_up(), 0);
    expect_restored("x...........");
}

Test(incomplete_backup, the_previous_level_has_no_record_for_a_lost_chunk)
{
    set_up(LEVEL_LOST_CHUNKS - 1);
    flip(0, 0);
    cr_expect_eq(back_up(), -ENODATA);
}
