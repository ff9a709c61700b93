/* Writes that leave some bytes of their range as they are: their encoding, and their effect. */
#include "fs/write_mask.h"

#include <criterion/criterion.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/level.h"
#include "base/prng.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/store_checks.h"
#include "tests/support/store_ops.h"

static struct store_fixture f;
static struct prng prng;
static uint64_t file;
static uint8_t pages[WRITE_SIZE_MAX];
static uint8_t base[WRITE_SIZE_MAX];
static uint8_t stored[WRITE_SIZE_MAX];
static uint8_t data[WRITE_SIZE_MAX];
static uint8_t mask[WRITE_SIZE_MAX / WRITE_MASK_GROUP + 1];
static uint8_t found[2 * WRITE_SIZE_MAX];

static void begin_at(uint32_t level)
{
    setenv("PAXFS_UNFINISHED", "1", 1);
    prng = (struct prng){test_seed()};
    store_fixture_init_at(&f, FIXTURE_HOSTS, level);
    file = made(op_create(&f, FS_ROOT_INO, "file", 0644, 0));
}

static void setup()
{
    begin_at(LEVEL_MASKED_WRITES);
}

static void teardown()
{
    store_fixture_deinit(&f);
}

TestSuite(masked, .init = setup, .fini = teardown);

/* The writeback of @size bytes of `pages`, which were filled with `base`. */
static struct fs_command writeback_of(uint64_t offset, size_t size)
{
    memcpy(data, base, size);
    write_mask_encode(pages, data, size, mask);
    return (struct fs_command){.op = FS_WRITE,
                               .ino = file,
                               .flags = FS_WRITE_MAPPED | FS_WRITE_MASKED,
                               .offset = offset,
                               .data = data,
                               .data_size = (uint32_t)size,
                               .mask = mask};
}

static struct fs_outcome write_back(uint64_t offset, size_t size)
{
    const struct fs_command c = writeback_of(offset, size);
    return store_fixture_apply(&f, &c);
}

/* The mapping changes all bytes but about one in @keeps_one_in. Consecutive values leave the fewest
 * for a placeholder. */
static void make_pages(size_t size, uint64_t keeps_one_in, bool counts)
{
    for (size_t i = 0; i < size; i++) {
        uint64_t bits = prng_next(&prng);
        pages[i] = (uint8_t)(counts ? i : bits);
        base[i] = (bits >> 32) % keeps_one_in == 0 ? pages[i] : (uint8_t)~pages[i];
        stored[i] = (uint8_t)(bits >> 8);
    }
}

Test(masked, a_write_changes_exactly_the_bytes_that_differ_from_their_base)
{
    static const struct {
        size_t offset, size;
        uint64_t keeps_one_in;
    } cases[] = {
        {0, 1, 1000},
        {5, WRITE_MASK_GROUP, 3},
        {0, WRITE_MASK_GROUP + 1, 1},
        {CHUNK_SIZE - 7, 4096, 2},
        {0, CHUNK_SIZE, UINT32_MAX},
        {4096, WRITE_SIZE_MAX, 256},
    };
    uint64_t kept = 0;
    for (size_t i = 0; i < 2 * ARRAY_COUNT(cases); i++) {
        auto c = cases[i / 2];
        make_pages(c.size, c.keeps_one_in, i % 2);
        op_truncate(&f, file, 0);
        cr_assert_eq(op_write(&f, file, c.offset, stored, c.size, 0).error, 0);
        cr_assert_eq(write_back(c.offset, c.size).error, 0);
        cr_assert_eq(store_fixture_read(&f, file, found, sizeof found), c.offset + c.size);
        for (size_t at = 0; at < c.size; at++) {
            kept += pages[at] == base[at] && stored[at] != base[at];
            stored[at] = pages[at] == base[at] ? stored[at] : pages[at];
        }
        cr_expect_eq(memcmp(found + c.offset, stored, c.size), 0, "case %zu", i);
        cr_expect_eq(store_fixture_problems(&f), 0);
    }
    expect_reached("bytes of another host that were kept", kept, 5000);
    cr_expect(reached_all());
}

Test(masked, the_largest_write_fits_in_a_command_of_write_behind)
{
    static uint8_t list[AHEAD_DATA_MAX];
    struct fs_command c = writeback_of(0, WRITE_SIZE_MAX);
    c.through = 1;
    c.has_service = true;
    cr_expect_gt(fs_ahead_encode(list, sizeof list, 1, &c), WRITE_SIZE_MAX);
}

Test(masked, a_write_has_the_size_the_blocks_and_the_mtime_of_a_whole_one)
{
    const struct fs_attr hole = op_truncate(&f, file, 5000).attr;
    const struct fs_outcome unchanged = write_back(4096, 4096);
    cr_expect(unchanged.attr.size == 5000 && unchanged.attr.mtime_ns > hole.mtime_ns);
    cr_expect_eq(unchanged.attr.blocks,
                 op_write(&f, file, 4096, pages, 4096, FS_WRITE_MAPPED).attr.blocks);
    pages[1] = pages[1000] = 'm';
    cr_expect_eq(write_back(4096, 4096).attr.size, 5000);
    op_truncate(&f, file, 8192);
    cr_assert_eq(store_fixture_read(&f, file, found, sizeof found), 8192);
    stored[4097] = 'm';
    cr_expect_eq(memcmp(found, stored, 8192), 0);
}

Test(masked, a_write_is_refused_below_its_feature_level)
{
    teardown();
    begin_at(LEVEL_MASKED_WRITES - 1);
    op_truncate(&f, file, 100);
    cr_expect_eq(write_back(0, 100).error, EINVAL);
}
