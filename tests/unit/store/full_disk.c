/* LMDB reports a short write as EIO. On a full disk, every commit must report ENOSPC instead. */
#include <criterion/criterion.h>
#include <dlfcn.h>
#include <errno.h>
#include <sys/vfs.h>

#include "fs/store/records/journal.h"
#include "fs/store/records/local.h"
#include "migrate/old_levels.h"
#include "tests/support/store_diff.h"
#include "tests/support/store_ops.h"

static struct store_fixture f;
static int commits_left = -1; /* then all commits fail; negative: none fails */
static bool is_full;

typeof(mdb_txn_commit) __real_mdb_txn_commit, __wrap_mdb_txn_commit; // NOLINT(cert-dcl51-cpp)

int __wrap_mdb_txn_commit(MDB_txn *txn) // NOLINT(cert-dcl51-cpp)
{
    if (commits_left == 0) {
        mdb_txn_abort(txn);
        return EIO;
    }
    commits_left -= commits_left > 0;
    return __real_mdb_txn_commit(txn);
}

int statfs(const char *path, struct statfs *disk)
{
    typeof(&statfs) real = dlsym(RTLD_NEXT, "statfs");
    int rc = real(path, disk);
    if (is_full)
        disk->f_bavail = 0;
    return rc;
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(full_disk, .fini = teardown);

static void expect_enospc_only_if_full(int (*call)(struct store *))
{
    commits_left = 0;
    cr_expect_eq(call(f.store), -EIO);
    is_full = true;
    cr_expect_eq(call(f.store), -ENOSPC);
    is_full = false;
    commits_left = -1;
    cr_assert_eq(call(f.store), 0);
}

Test(full_disk, creating_the_local_tables_reports_enospc)
{
    store_fixture_init_at(&f, FIXTURE_HOSTS, LEVEL_FIRST);
    cr_assert_not(local_exists(f.store));
    f.store->membership.level = test_level(LEVEL_FIFTH);
    expect_enospc_only_if_full(store_begin);
    cr_expect(local_exists(f.store));
    store_abort(f.store);
}

Test(full_disk, writing_the_sums_reports_enospc)
{
    store_diff_init_fixture(&f);
    made(op_create(&f, 1, "file", 0644, 0));
    expect_enospc_only_if_full(store_write_sums);
}

Test(full_disk, a_failure_to_delete_released_bodies_only_postpones_it)
{
    store_diff_init_fixture(&f);
    cr_assert_eq(store_begin(f.store), 0);
    f.store->has_released = true;
    commits_left = 1;
    is_full = true;
    cr_expect_eq(store_commit(f.store), 0);
    cr_expect(f.store->has_released);
}
