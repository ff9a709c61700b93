/* tests/unit/store/recheck.c: the page check of a store that is in use. */
#include "fs/store/maintenance/recheck.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>

#include "fs/store/records/state.h"
#include "tests/support/store_ops.h"

enum { NAMES = 300 };

static struct store_fixture f;
static struct pages_found found;
static _Atomic bool is_cancelled;

static void make_directory(int number)
{
    char name[32];
    snprintf(name, sizeof name, "directory-%04d", number);
    cr_assert_eq(op_mkdir(&f, FS_ROOT_INO, name, 0755).error, 0);
}

static void setup(void)
{
    store_fixture_init(&f);
    store_fixture_begin(&f);
    for (int i = 0; i < NAMES; i++)
        make_directory(2 * i);
    store_fixture_commit(&f);
    store_fixture_checkpoint(&f);
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(recheck, .init = setup, .fini = teardown);

Test(recheck, an_unchecked_open_leaves_a_corrupt_page_to_the_recheck)
{
    char error[512];
    store_fixture_flip(&f, "directory-0300", 14, 0);
    store_reader_free(f.reader);
    f.reader = NULL;
    store_close(f.store);
    cr_assert_eq(store_open(f.dir, &f.store, error, sizeof error), -EBADMSG);
    cr_assert_eq(store_open_with(f.dir, STORE_UNCHECKED, &f.store, error, sizeof error), 0, "%s",
                 error);
    cr_expect_eq(store_recheck(f.store, &is_cancelled, &found), -EBADMSG);
}

Test(recheck, finds_a_changed_key_that_is_still_in_order)
{
    store_fixture_flip(&f, "directory-0000", 14, 13);
    cr_expect_eq(store_recheck(f.store, &is_cancelled, &found), -EBADMSG);
    cr_expect_str_eq(found.problem, "records are missing or unexpected");
}

Test(recheck, yields_to_an_import)
{
    atomic_store(&f.store->importing, true);
    cr_expect_eq(store_recheck(f.store, &is_cancelled, &found), -ECANCELED);
    atomic_store(&f.store->importing, false);
}

static void *check_until_cancelled(void *result)
{
    int rc = 0;
    while (rc == 0)
        rc = store_recheck(f.store, &is_cancelled, &found);
    *(int *)result = rc;
    return NULL;
}

Test(recheck, concurrent_commits_and_checkpoints_are_not_taken_for_corruption)
{
    pthread_t thread;
    int rc = 0;
    cr_assert_eq(store_recheck(f.store, &is_cancelled, &found), 0, "%s", found.problem);
    cr_assert_eq(pthread_create(&thread, NULL, check_until_cancelled, &rc), 0);
    for (int i = 0; i < NAMES; i++) {
        make_directory(2 * i + 1);
        if (i % 30 == 0)
            store_fixture_checkpoint(&f);
    }
    atomic_store(&is_cancelled, true);
    pthread_join(thread, NULL);
    cr_expect_eq(rc, -ECANCELED, "%s", found.problem);
}
