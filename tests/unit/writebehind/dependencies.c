#include "fs/writebehind/dependencies.h"

#include <criterion/criterion.h>

#include "base/level.h"
#include "fs/store/claims.h"
#include "fs/store/reader.h"
#include "tests/support/store_ops.h"

/* `dir` with `file` is claimed, and `other` is not. */
static struct store_fixture f;
static uint64_t dir, file, other, generation;

static void setup(void)
{
    store_fixture_init_at(&f, 1, level_known());
    dir = made(op_mkdir(&f, FS_ROOT_INO, "dir", 0777));
    other = made(op_mkdir(&f, FS_ROOT_INO, "other", 0777));
    file = made(op_create(&f, dir, "f", 0666, 0));
    cr_assert_eq(op_claim(&f, dir).error, 0);
    generation = f.store->claims->last;
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(dependencies, .init = setup, .fini = teardown);

static struct dependencies find(struct fs_command c, uint64_t of_generation)
{
    cr_assert_eq(store_read_begin(f.reader), 0);
    struct dependencies d = dependencies_find(f.store, f.reader->txn, &c, of_generation);
    store_read_end(f.reader);
    return d;
}

static bool has(struct dependencies d, uint64_t ino)
{
    for (int i = 0; i < CLAIMER_INODES_MAX; i++)
        if (d.inodes.inos[i] == ino)
            return true;
    return false;
}

Test(dependencies, of_a_write_or_a_lock_are_the_file_and_its_directory)
{
    static const enum fs_op ops[] = {FS_WRITE, FS_LOCK, FS_UNLOCK};
    for (size_t i = 0; i < ARRAY_COUNT(ops); i++) {
        struct fs_command c = {.op = ops[i], .ino = file};
        struct dependencies d = find(c, generation);
        cr_expect(d.is_claimed && d.dir == dir && has(d, file) && has(d, dir), "%zu", i);
        cr_expect_not(find(c, generation + 1).is_claimed);
    }
}

Test(dependencies, of_an_unlink_include_the_file_behind_the_name)
{
    struct fs_command c = {.op = FS_UNLINK, .parent = dir, .name = "f", .name_size = 1};
    cr_expect(has(find(c, generation), file));
    struct dependencies d = dependencies_find_in_store(f.store, &c);
    cr_expect(has(d, file) && d.dir == dir && !d.is_claimed);
}

Test(dependencies, are_claimed_only_if_all_directories_are)
{
    struct fs_command c = {.op = FS_RENAME, .parent = dir, .name = "f", .name_size = 1};
    c.new_parent = other;
    c.new_name = "g";
    c.new_name_size = 1;
    cr_expect_not(find(c, generation).is_claimed);
    c.new_parent = dir;
    cr_expect(find(c, generation).is_claimed);
}

Test(dependencies, of_a_missing_inode_are_not_claimed)
{
    struct dependencies d = find((struct fs_command){.op = FS_WRITE, .ino = 999}, generation);
    cr_expect(!d.is_claimed && d.dir == 0);
}

Test(dependencies, of_a_directorys_owner_and_sticky_bit_include_the_claim_of_its_parent)
{
    struct fs_command chown = {.op = FS_SETATTR, .ino = dir, .set = FS_SET_UID};
    struct fs_command chmod = {.op = FS_SETATTR, .ino = dir, .set = FS_SET_MODE, .mode = 0700};
    cr_expect(find(chmod, generation).is_claimed);
    chmod.mode = 01777;
    cr_expect_not(find(chmod, generation).is_claimed);
    cr_expect_not(find(chown, generation).is_claimed);
    chown.ino = made(op_mkdir(&f, dir, "sub", 0777));
    cr_expect(find(chown, generation).is_claimed);
    chown.ino = file;
    cr_expect(find(chown, generation).is_claimed);
}

Test(dependencies, name_the_directory_that_a_walk_has_reached)
{
    uint64_t sub = made(op_mkdir(&f, dir, "sub", 0777));
    const struct fs_command removal = {
        .op = FS_RMDIR, .parent = dir, .name = "sub", .name_size = 3};
    struct fs_command attributes = {.op = FS_SETATTR, .ino = file, .set = FS_SET_UID};
    cr_expect_eq(find(removal, 0).visited, sub);
    cr_expect_eq(find(attributes, 0).visited, dir);
    cr_expect_eq(find((struct fs_command){.op = FS_WRITE, .ino = file}, 0).visited, 0);

    cr_expect(find(removal, generation).is_claim_useless);
    cr_expect_not(find(removal, 0).is_claim_useless || find(attributes, 0).is_claim_useless);
    attributes.ino = other;
    cr_expect(find(attributes, generation).is_claim_useless);
}

Test(dependencies, the_permissions_of_a_claimed_file_need_its_directory)
{
    cr_assert_eq(op_yield(&f, generation++, 1).error, 0);
    cr_assert_eq(op_claim(&f, file).error, 0);
    const struct fs_command cases[] = {
        {.op = FS_WRITE, .ino = file, .flags = FS_WRITE_KILL_PRIV},
        {.op = FS_SETATTR, .ino = file, .set = FS_SET_MODE},
        {.op = FS_SETATTR, .ino = file, .set = FS_SET_UID},
        {.op = FS_SET_ACL, .ino = file},
        {.op = FS_UNLINK, .parent = dir, .name = "f", .name_size = 1},
    };
    const struct dependencies d = find(cases[0], generation);
    cr_expect(d.is_claimed && d.inodes.is_single && d.inodes.inos[1] == dir);
    cr_expect(!d.inodes.has_names && find(cases[4], generation).inodes.has_names);
    cr_expect_eq(find(cases[1], generation).visited, dir);
    cr_assert_eq(op_chmod(&f, file, 04777).error, 0);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
        cr_expect_not(find(cases[i], generation).is_claimed, "%zu", i);
    cr_assert_eq(op_claim(&f, dir).error, 0);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
        cr_expect(find(cases[i], generation).is_claimed, "%zu", i);
}

Test(dependencies, a_rename_counts_for_its_target)
{
    struct fs_command c = {.op = FS_RENAME, .parent = dir, .name = "f", .name_size = 1};
    c.new_parent = other;
    c.new_name = "g";
    c.new_name_size = 1;
    cr_expect_eq(find(c, generation).dir, other);
}

/* As for a durable change, which is examined without regard to claims. */
static uint64_t dir_generation(struct fs_command c)
{
    return find(c, 0).inodes.dir_generation;
}

Test(dependencies, name_the_generation_of_the_directory_unless_a_claim_would_adopt_the_file)
{
    const struct fs_command link = {
        .op = FS_LINK, .ino = file, .parent = other, .name = "g", .name_size = 1};
    const struct fs_command unlink = {.op = FS_UNLINK, .parent = dir, .name = "f", .name_size = 1};
    cr_expect_eq(dir_generation((struct fs_command){.op = FS_WRITE, .ino = file}), generation);
    cr_expect_eq(dir_generation(link), 0);
    cr_assert_eq(op_claim(&f, other).error, 0);
    cr_expect_eq(dir_generation(link), generation);
    cr_assert_eq(op_link(&f, file, other, "g").error, 0);
    cr_expect_eq(dir_generation(unlink), generation, "no claim adopts a file with two names");
    cr_assert_eq(op_unlink(&f, other, "g").error, 0);
    cr_expect_eq(dir_generation(unlink), 0);
    cr_expect_eq(dir_generation(link), generation, "a claim of the target would not adopt it");
    cr_assert_eq(op_claim(&f, dir).error, 0);
    cr_expect_eq(dir_generation(unlink), generation);
}

Test(dependencies, name_no_generation_for_a_file_whose_own_claim_has_ended)
{
    const struct fs_command write = {.op = FS_WRITE, .ino = file};
    const struct fs_command unlink = {.op = FS_UNLINK, .parent = dir, .name = "f", .name_size = 1};
    cr_assert_eq(op_yield(&f, generation++, 1).error, 0);
    cr_assert_eq(op_claim(&f, file).error, 0);
    cr_expect_eq(dir_generation(write), 0, "the directory is not claimed");
    cr_assert_eq(op_claim(&f, dir).error, 0);
    cr_expect(dir_generation(write) == generation && dir_generation(unlink) == generation);

    cr_assert_eq(op_yield(&f, generation++, 1).error, 0);
    const struct fs_command skipping = {.op = FS_CLAIM, .ino = dir, .offset = INT64_MAX};
    cr_assert_eq(store_fixture_apply(&f, &skipping).error, 0);
    cr_expect_eq(dir_generation((struct fs_command){.op = FS_SETATTR, .ino = dir}), generation);
    cr_expect(dir_generation(write) == 0 && dir_generation(unlink) == 0);
}
