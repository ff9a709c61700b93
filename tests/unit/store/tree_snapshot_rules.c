/* The rules of fs/store/versions.h that random histories seldom reach. */
#include <criterion/criterion.h>

#include <errno.h>
#include <string.h>

#include "fs/store/claims.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "migrate/old_levels.h"
#include "tests/support/model/tree_image.h"
#include "tests/support/store_ops.h"

#define ROOT FS_ROOT_INO

struct copy {
    uint64_t slot;
    struct tree_image image;
};

static struct store_fixture f;
static uint64_t dir, file;
static uint8_t data[8 * CHUNK_SIZE];

static void setup_at(uint32_t level)
{
    memset(data, 'x', sizeof data);
    store_fixture_init_at(&f, 1, level);
    dir = made(op_mkdir(&f, ROOT, "dir", 0755));
    file = made(op_create(&f, dir, "file", 0644, 0));
    made(op_write(&f, file, 0, data, sizeof data, 0));
}

static void setup(void)
{
    setup_at(test_level(LEVEL_SIXTH));
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(tree_snapshot_rules, .init = setup, .fini = teardown);

static void run(enum fs_op op, const char *name)
{
    struct fs_command c = {.op = op, .name = name, .name_size = (uint32_t)strlen(name)};
    cr_assert_eq(store_fixture_apply(&f, &c).error, 0);
}

static struct copy take_snapshot(const char *name)
{
    run(FS_SNAPSHOT, name);
    cr_assert_eq(store_read_begin(f.reader), 0);
    struct copy copy = {f.slot, tree_image_take(f.reader)};
    store_read_end(f.reader);
    return copy;
}

/* Frees @copy. */
static void expect_intact(struct copy copy)
{
    const char *difference = tree_image_compare_snapshot(&copy.image, f.reader, copy.slot);
    cr_expect_null(difference, "%s", difference);
    tree_image_free(&copy.image);
}

static void reap_all(void)
{
    while (store_fixture_has_garbage(&f))
        cr_assert_eq(op_reap(&f, 1000).error, 0);
}

static uint64_t saved_chunks(void)
{
    return f.store->snapshots->totals.saved_chunks;
}

Test(tree_snapshot_rules, a_snapshot_has_the_data_id_of_the_last_write_behind_change)
{
    cr_assert_eq(op_claim(&f, dir).error, 0);
    uint64_t generation = f.store->claims->last;
    struct fs_command empty = {.op = FS_SETATTR, .ino = file, .set = FS_SET_SIZE};
    cr_assert_eq(op_ahead(&f, generation, 1, &empty).error, 0);
    made(op_write(&f, file, 0, "old", 3, 0));
    struct copy copy = take_snapshot("a");
    cr_assert_eq(op_ahead(&f, generation, 2, &empty).error, 0);
    made(op_write(&f, file, 0, "new", 3, 0));
    reap_all();
    cr_expect_eq(saved_chunks(), 1);
    expect_intact(copy);
}

Test(tree_snapshot_rules, data_from_a_later_generation_gets_no_versions)
{
    struct copy copy = take_snapshot("a");
    cr_assert_eq(op_claim(&f, dir).error, 0);
    struct fs_command empty = {.op = FS_SETATTR, .ino = file, .set = FS_SET_SIZE};
    cr_assert_eq(op_ahead(&f, f.store->claims->last, 1, &empty).error, 0);
    uint64_t held = f.store->snapshots->totals.held;
    made(op_write(&f, file, 0, data, sizeof data, 0));
    cr_expect_eq(f.store->snapshots->totals.held, held);
    expect_intact(copy);
}

Test(tree_snapshot_rules, a_snapshot_has_the_files_from_a_range_of_feature_level_3)
{
    teardown();
    setup_at(LEVEL_THIRD);
    cr_assert_eq(op_claim(&f, dir).error, 0);
    uint64_t generation = f.store->claims->last;
    struct fs_command c = {.op = FS_MKDIR, .parent = dir, .name = "n0", .name_size = 2};
    cr_assert_eq(op_ahead(&f, generation, 1, &c).error, 0);
    cr_assert_eq(op_yield(&f, generation, 2).error, 0);
    uint8_t ready[READY_SIZE] = {[0] = 1, [8] = 1}; /* node 1, in its first incarnation */
    c = (struct fs_command){.op = FS_RAISE_LEVEL,
                            .level = test_level(LEVEL_SIXTH),
                            .data = ready,
                            .data_size = sizeof ready};
    cr_assert_eq(store_fixture_apply(&f, &c).error, 0);
    expect_intact(take_snapshot("a"));
}

Test(tree_snapshot_rules, a_full_store_refuses_the_changes_that_would_keep_two_copies)
{
    static const uint32_t acl[] = {2,          0x60001, UINT32_MAX, 0x60002, 5,         0x40004,
                                   UINT32_MAX, 0x60010, UINT32_MAX, 0x40020, UINT32_MAX};
    struct fs_command c = {.op = FS_SET_ACL, .ino = file, .data = acl, .data_size = sizeof acl};
    cr_assert_eq(store_fixture_apply(&f, &c).error, 0);
    /* A snapshot in a store that is almost full sets no restore reserve aside. Otherwise the
     * reserve would pay for most of these changes (fs/apply/apply_reserve.c). */
    cr_assert_eq(op_set_capacity(&f, f.store->meta.space * 100 / 96).error, 0);
    struct copy copy = take_snapshot("a");
    uint64_t space = f.store->meta.space;
    cr_assert_eq(op_set_capacity(&f, space).error, 0);
    cr_expect_eq(op_chmod(&f, file, 0600).error, ENOSPC);
    cr_expect_eq(op_truncate(&f, file, 100).error, ENOSPC);
    cr_expect_eq(op_write(&f, file, 0, "new", 3, 0).error, ENOSPC);
    cr_expect_eq(op_rename(&f, dir, "file", dir, "elif", 0).error, ENOSPC);
    cr_expect_eq(op_truncate(&f, file, 0).error, 0);
    cr_expect_eq(op_unlink(&f, dir, "file").error, 0);
    cr_expect_eq(op_rmdir(&f, ROOT, "dir").error, 0);
    cr_expect_leq(f.store->meta.space, space);
    expect_intact(copy);
}

/* Stale chunks are kept only if they are overwritten before FS_REAP removes them. */
Test(tree_snapshot_rules, a_snapshot_hides_its_stale_chunks_after_their_record_is_gone)
{
    store_fixture_limit(&f, 2);
    made(op_truncate(&f, file, CHUNK_SIZE));
    made(op_truncate(&f, file, sizeof data));
    cr_assert(store_fixture_has_garbage(&f));
    struct copy copy = take_snapshot("a");
    made(op_write(&f, file, (uint64_t)7 * CHUNK_SIZE, "new", 3, 0)); /* saves a stale chunk */
    reap_all();
    cr_expect_eq(saved_chunks(), 1);
    expect_intact(copy);
}

Test(tree_snapshot_rules, an_absence_stays_while_a_deleted_snapshot_has_a_later_version)
{
    struct copy copy = take_snapshot("a");
    made(op_link(&f, file, dir, "n0"));
    run(FS_SNAPSHOT, "b");
    cr_assert_eq(op_unlink(&f, dir, "n0").error, 0);
    run(FS_SNAPSHOT_DELETE, "b");
    made(op_link(&f, file, dir, "n0"));
    cr_assert_eq(op_unlink(&f, dir, "n0").error, 0);
    expect_intact(copy);
}

Test(tree_snapshot_rules, a_large_orphan_is_kept_only_for_the_snapshots_that_name_it)
{
    for (int i = 0; i < 4; i++)
        made(op_write(&f, file, 0, data, sizeof data, FS_WRITE_APPEND));
    made(op_setxattr(&f, file, "user.a", "value", 5, 0));
    struct copy named = take_snapshot("named");
    cr_assert_eq(op_unlink(&f, dir, "file").error, 0);
    struct copy unnamed = take_snapshot("unnamed");
    cr_assert_eq(op_forget(&f, file).error, 0);
    reap_all();
    cr_expect_eq(saved_chunks(), 40);
    cr_expect_lt(f.store->snapshots->newest.held, CHUNK_SIZE);
    expect_intact(named);
    run(FS_SNAPSHOT_DELETE, "named");
    reap_all();
    cr_expect_eq(saved_chunks(), 0);
    expect_intact(unnamed);
}

/* A deleted log file that its program still appends to. */
Test(tree_snapshot_rules, an_orphan_that_grows_is_not_kept_for_snapshots_without_its_name)
{
    for (int large = 0; large < 2; large++) {
        for (int i = 0; i < 4 * large; i++)
            made(op_write(&f, file, 0, data, sizeof data, FS_WRITE_APPEND));
        struct copy named = take_snapshot("named");
        cr_assert_eq(op_unlink(&f, dir, "file").error, 0);
        for (char name[] = "a"; name[0] < 'c'; name[0]++) {
            run(FS_SNAPSHOT, name);
            made(op_write(&f, file, 0, data, CHUNK_SIZE, FS_WRITE_APPEND));
        }
        cr_assert_eq(op_forget(&f, file).error, 0);
        reap_all();
        expect_intact(named);
        run(FS_SNAPSHOT_DELETE, "named");
        reap_all();
        cr_expect_eq(saved_chunks(), 0);
        teardown();
        setup();
    }
}

static uint64_t verified_digest(bool is_one_batch)
{
    if (is_one_batch)
        store_fixture_begin(&f);
    run(FS_SNAPSHOT, "a");
    made(op_chmod(&f, file, 0600));
    cr_assert_eq(store_fixture_apply(&f, &(struct fs_command){.op = FS_VERIFY}).error, 0);
    cr_assert(f.change_count == 1 && f.changes[0].kind == FS_DIGEST);
    if (is_one_batch)
        store_fixture_commit(&f);
    return f.changes[0].digest[0];
}

Test(tree_snapshot_rules, verify_does_not_depend_on_batches)
{
    uint64_t digest = verified_digest(false);
    teardown();
    setup();
    cr_expect_eq(verified_digest(true), digest);
}
