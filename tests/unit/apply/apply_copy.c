/* What has no name yet, and data copied within the store. */
#include <criterion/criterion.h>

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "tests/support/store_ops.h"

#define ROOT FS_ROOT_INO

static struct store_fixture f;

static void setup(void)
{
    store_fixture_init(&f);
}

static void teardown(void)
{
    ASSERT(store_fixture_is_sound(&f)); /* an expectation would not count here */
    store_fixture_deinit(&f);
}

/* ---- O_TMPFILE ---- */

TestSuite(apply_tmpfile, .init = setup, .fini = teardown);

static struct fs_outcome tmpfile_in(uint64_t parent)
{
    struct fs_command c = {.op = FS_TMPFILE, .parent = parent, .mode = 0640, .uid = 3, .gid = 4};
    return store_fixture_apply(&f, &c);
}

Test(apply_tmpfile, is_a_file_without_a_name_that_can_get_one)
{
    struct fs_outcome o = tmpfile_in(ROOT);
    cr_assert_eq(o.error, 0);
    cr_expect(o.attr.mode == (S_IFREG | 0640) && o.attr.nlink == 0 && o.attr.uid == 3);
    cr_assert(f.change_count == 1 && f.changes[0].kind == FS_ORPHANED);
    cr_expect_eq(f.changes[0].node, f.node, "nobody else can hold it");
    op_write(&f, o.attr.ino, 0, "text", 4, 0);

    struct fs_outcome linked = op_link(&f, o.attr.ino, ROOT, "name");
    cr_expect(linked.error == 0 && linked.attr.nlink == 1);
    cr_assert(f.change_count == 1 && f.changes[0].kind == FS_ADOPTED);
    op_forget(&f, o.attr.ino); /* comes late: it was gathered before the link */
    cr_expect_eq(store_fixture_find(&f, "/name"), o.attr.ino);

    op_unlink(&f, ROOT, "name");
    cr_expect_eq(op_link(&f, o.attr.ino, ROOT, "again").error, ENOENT, "an orphan like any");
    op_forget(&f, o.attr.ino);
    cr_expect(!store_fixture_exists(&f, o.attr.ino));
}

Test(apply_tmpfile, is_freed_when_its_host_lets_go_whatever_others_do)
{
    teardown();
    store_fixture_init_cluster(&f, 3);
    store_fixture_session(&f, 2, 1);
    uint64_t ino = made(tmpfile_in(ROOT));
    store_fixture_session(&f, 3, 1);
    op_forget(&f, ino);
    cr_expect(store_fixture_exists(&f, ino));
    store_fixture_session(&f, 2, 2); /* its daemon has started anew: nobody has it open */
    op_reap(&f, 100);
    cr_expect(!store_fixture_exists(&f, ino));
    cr_expect_eq(op_link(&f, ino, ROOT, "late").error, ESTALE);
}

Test(apply_tmpfile, needs_a_directory)
{
    uint64_t file = made(op_create(&f, ROOT, "file", 0644, 0));
    cr_expect_eq(tmpfile_in(file).error, ENOTDIR);
    cr_expect_eq(tmpfile_in(999).error, ESTALE);
}

/* ---- copy_file_range ---- */

TestSuite(apply_copy, .init = setup, .fini = teardown);

static struct fs_outcome copy(uint64_t from, uint64_t offset, uint64_t to, uint64_t to_offset,
                              uint64_t size)
{
    struct fs_command c = {.op = FS_COPY,
                           .ino = to,
                           .offset = to_offset,
                           .from_ino = from,
                           .from_offset = offset,
                           .size = size,
                           .flags = FS_WRITE_KILL_PRIV};
    return store_fixture_apply(&f, &c);
}

enum { SIZE = 3 * CHUNK_SIZE + 100 };
static uint8_t source[SIZE], target[SIZE + 2 * CHUNK_SIZE], expected[sizeof target];

/* Bytes, a hole of a chunk, bytes. */
static uint64_t make_source(void)
{
    uint64_t ino = made(op_create(&f, ROOT, "from", 0644, 0));
    for (size_t i = 0; i < SIZE; i++)
        source[i] = (uint8_t)(i * 7 + i / 251 + 1);
    memset(source + CHUNK_SIZE, 0, CHUNK_SIZE);
    op_write(&f, ino, 0, source, CHUNK_SIZE, 0);
    op_write(&f, ino, 2 * CHUNK_SIZE, source + 2 * CHUNK_SIZE, SIZE - 2 * CHUNK_SIZE, 0);
    return ino;
}

Test(apply_copy, gives_the_same_bytes_at_any_offsets)
{
    static const struct {
        uint64_t offset, to_offset, size, copied;
    } cases[] = {
        {0, 0, SIZE, SIZE},
        {0, 0, UINT32_MAX, SIZE}, /* as much as there is */
        {17, 5000, SIZE - 17, SIZE - 17},
        {CHUNK_SIZE - 1, 1, CHUNK_SIZE + 2, CHUNK_SIZE + 2}, /* the hole and a byte on each side */
        {SIZE, 0, 10, 0},
        {SIZE + 10, 0, 10, 0},
    };
    uint64_t from = make_source(), to = made(op_create(&f, ROOT, "to", 06755, 0));
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        op_truncate(&f, to, 0);
        op_chmod(&f, to, 06755);
        memset(expected, 'x', sizeof expected);
        op_write(&f, to, 0, expected, 2 * CHUNK_SIZE, 0);
        struct fs_outcome o = copy(from, cases[i].offset, to, cases[i].to_offset, cases[i].size);
        cr_expect(o.error == 0 && o.offset == cases[i].copied, "%zu: %d, %lu", i, o.error,
                  o.offset);
        if (cases[i].copied)
            memcpy(expected + cases[i].to_offset, source + cases[i].offset, cases[i].copied);
        uint64_t end = cases[i].to_offset + cases[i].copied;
        uint64_t size = end > 2 * CHUNK_SIZE ? end : 2 * CHUNK_SIZE;
        cr_expect_eq(store_fixture_read(&f, to, target, sizeof target), size, "%zu", i);
        cr_expect(memcmp(target, expected, size) == 0, "%zu", i);
        bool has_changed = cases[i].copied > 0;
        cr_expect_eq(store_fixture_attr(&f, to).mode & 06000, has_changed ? 0u : 06000u);
    }
}

Test(apply_copy, keeps_holes_and_copies_a_bounded_piece)
{
    uint64_t from = made(op_create(&f, ROOT, "from", 0644, 0));
    uint64_t to = made(op_create(&f, ROOT, "to", 0644, 0));
    op_truncate(&f, from, 100 * MIB);
    struct fs_outcome o = copy(from, 0, to, 0, 100 * MIB);
    cr_expect_eq(o.offset, 4 * MIB);
    cr_expect(o.attr.blocks == 0 && o.attr.size == 4 * MIB);
}

Test(apply_copy, refusals)
{
    uint64_t file = make_source();
    cr_expect_eq(copy(file, 0, file, 10, 11).error, EINVAL, "onto itself");
    cr_expect_eq(copy(file, 0, file, 10, 10).error, 0);
    cr_expect_eq(copy(file, 0, ROOT, 0, 1).error, EISDIR);
    cr_expect_eq(copy(file, 0, file, INT64_MAX, 1).error, EFBIG);
    cr_expect_eq(copy(file, 0, 999, 0, 1).error, ESTALE);
    op_set_capacity(&f, 1);
    uint64_t size = store_fixture_attr(&f, file).size;
    cr_expect_eq(copy(file, 0, file, size, 100).error, ENOSPC);
}
