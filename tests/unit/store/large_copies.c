/* How copies of a whole store use the disk when the store is not in memory. */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/disk.h"
#include "fs/store/lmdb/lookahead.h"
#include "fs/store/records/state.h"
#include "migrate/old_levels.h"
#include "tests/support/backup_files.h"
#include "tests/support/store_copy.h"
#include "tests/support/store_ops.h"

enum { PAGE = 4096, FILE_MIB = 16 };

static struct store_fixture f;

/* The chunks of the file alternate with free pages. */
static void setup(void)
{
    static const uint8_t data[CHUNK_SIZE] = {1};
    store_fixture_init(&f);
    store_fixture_require(&f, LEVEL_EIGHTH);
    uint64_t kept = made(op_create(&f, FS_ROOT_INO, "kept", 0644, 0));
    uint64_t deleted = made(op_create(&f, FS_ROOT_INO, "deleted", 0644, 0));
    store_fixture_begin(&f);
    for (uint64_t at = 0; at < FILE_MIB * MIB; at += sizeof data) {
        op_write(&f, kept, at, data, sizeof data, 0);
        op_write(&f, deleted, at, data, sizeof data, 0);
    }
    store_fixture_commit(&f);
    op_unlink(&f, FS_ROOT_INO, "deleted");
    op_forget(&f, deleted);
    while (store_fixture_has_garbage(&f))
        op_reap(&f, 512);
    store_fixture_checkpoint(&f);
}

static void teardown(void)
{
    disk_hook = NULL;
    store_fixture_deinit(&f);
}

TestSuite(large_copies, .init = setup, .fini = teardown);

static uint64_t bytes_in_memory(void)
{
    static unsigned char states[4 * MIB * FILE_MIB / PAGE];
    size_t count = store_file_size(f.store) / PAGE, found = 0;
    cr_assert_leq(count, sizeof states);
    cr_assert_eq(mincore((void *)f.store->map, count * PAGE, states), 0);
    for (size_t i = 0; i < count; i++)
        found += states[i] & 1;
    return found * PAGE;
}

static long major_faults(void)
{
    struct rusage usage;
    cr_assert_eq(getrusage(RUSAGE_SELF, &usage), 0);
    return usage.ru_majflt;
}

static void evict(void)
{
    int fd;
    cr_assert_eq(mdb_env_get_fd(f.store->env, &fd), 0);
    cr_assert_eq(madvise((void *)f.store->map, store_file_size(f.store), MADV_DONTNEED), 0);
    cr_assert_eq(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    if (getpagesize() != PAGE || bytes_in_memory() > 0)
        cr_skip_test("the filesystem of the temporary directory keeps its files in memory");
    store_fixture_checkpoint(&f); /* which keeps a daemon's lists of free pages in memory */
}

Test(large_copies, an_export_fetches_only_the_pages_in_use)
{
    evict();
    struct store_copy copy = store_copy_of(f.store);
    cr_expect_leq(bytes_in_memory(), copy.size * 3 / 2);
    store_copy_free(&copy);
}

Test(large_copies, a_backup_fetches_only_the_pages_in_use_and_not_one_by_one)
{
    struct buffer backup = {0};
    evict();
    long faults = major_faults();
    backup_file_of_store(&f, &backup);
    cr_expect_leq(bytes_in_memory(), backup.size * 3 / 2);
    cr_expect_leq(major_faults() - faults, (long)(backup.size / PAGE / 4));
    buffer_deinit(&backup);
}

/* Otherwise the lookahead would drift away from the export of a large store. */
Test(large_copies, the_lookahead_counts_the_pages_that_an_export_writes)
{
    struct lookahead l;
    struct store_copy copy = store_copy_of(f.store);
    lookahead_begin(&l, f.store->pinned, TRANSACTION_MAIN_DBI, f.store->map, PAGE);
    lookahead_after_pages(&l, 0);
    cr_expect_lt(l.pages, copy.size / PAGE * 3 / 4);
    lookahead_after_pages(&l, copy.size / PAGE);
    cr_expect_eq(2 + l.pages, copy.size / PAGE); /* with the meta pages */
    store_copy_free(&copy);
}

static int write_backs;

static int fail_third_write_back(const char *step, const char *path)
{
    (void)path;
    return strcmp(step, "write-back") == 0 && ++write_backs == 3 ? -EIO : 0;
}

Test(large_copies, a_restore_writes_to_the_disk_as_it_proceeds_and_reports_errors)
{
    struct buffer backup = {0};
    struct store_fixture to;
    char error[TREE_BACKUP_ERROR_SIZE];
    backup_file_of_store(&f, &backup);
    store_fixture_init_blank(&to);
    disk_hook = fail_third_write_back;
    cr_expect_eq(backup_files_read(&backup, 1, true, &to, error), -EIO);
    cr_expect_eq(backup_files_read(&backup, 1, true, &to, error), 0);
    cr_expect(same_digest(store_fixture_digest(&to), store_fixture_digest(&f)));
    store_fixture_deinit(&to);
    buffer_deinit(&backup);
}
