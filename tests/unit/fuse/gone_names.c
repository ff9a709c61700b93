#include <criterion/criterion.h>

#include <stdio.h>
#include <string.h>

#include "fs/fuse/tables/gone_names.h"
#include "tests/support/store_copy.h"
#include "tests/support/store_ops.h"

#define ROOT FS_ROOT_INO

static struct store_fixture former, now;
static struct inode_refs *held;
static uint64_t mount, file, dir, inner, other;
static char told[256];

static void hold(uint64_t ino)
{
    cr_assert_eq(inode_refs_get(held, mount, ino), 0);
}

/* /file, /dir/inner/ and /other/, all held, on a host that then misses what happens. */
static void setup(void)
{
    store_fixture_init(&former);
    store_fixture_init(&now);
    held = inode_refs_new();
    mount = inode_refs_begin(held, NULL);
    hold(file = made(op_create(&now, ROOT, "file", 0644, 0)));
    hold(dir = made(op_mkdir(&now, ROOT, "dir", 0755)));
    hold(inner = made(op_mkdir(&now, dir, "inner", 0755)));
    hold(other = made(op_mkdir(&now, ROOT, "other", 0755)));
    store_fixture_install(&former, &now);
}

static void teardown(void)
{
    inode_refs_free(held);
    store_fixture_deinit(&former);
    store_fixture_deinit(&now);
}

TestSuite(gone_names, .init = setup, .fini = teardown);

static void tell(void *context, const struct fs_change *change)
{
    (void)context;
    size_t at = strlen(told);
    cr_expect(change->kind == FS_ENTRY_GONE && change->author == 0);
    cr_expect(change->parent == ROOT || change->parent == dir);
    snprintf(told + at, sizeof told - at, "%s/%.*s%s%s ", change->parent == dir ? "/dir" : "",
             (int)change->name_size, change->name, change->is_deleted ? " deleted" : "",
             change->is_moved_dir ? " moved" : "");
}

static void expect(const char *expected)
{
    told[0] = '\0';
    cr_expect_eq(gone_names_tell(former.store, now.store, held, tell, NULL), 0);
    cr_expect_str_eq(told, expected);
}

Test(gone_names, names_that_stay_are_not_told)
{
    op_write(&now, file, 0, "x", 1, 0);
    op_create(&now, other, "new", 0644, 0);
    expect("");
}

Test(gone_names, a_deletion_is_told_unless_the_kernel_does_not_hold_it)
{
    op_unlink(&now, ROOT, "file");
    expect("/file deleted ");
    inode_refs_put(held, mount, file, 1);
    expect("");
}

Test(gone_names, a_name_that_is_another_inodes_by_now_is_told)
{
    op_rename(&now, ROOT, "file", ROOT, "elsewhere", 0);
    op_create(&now, ROOT, "file", 0644, 0);
    expect("/file ");
}

Test(gone_names, a_directory_that_moved_is_told_and_what_is_in_it_is_not)
{
    op_create(&now, inner, "below", 0644, 0);
    op_rename(&now, dir, "inner", other, "inner", 0);
    expect("/dir/inner moved ");
}

Test(gone_names, a_directory_that_keeps_its_parent_has_not_moved)
{
    op_rename(&now, dir, "inner", dir, "renamed", 0);
    expect("/dir/inner ");
}

Test(gone_names, what_was_in_a_deleted_directory_is_told)
{
    op_rename(&now, dir, "inner", other, "inner", 0);
    op_rmdir(&now, ROOT, "dir");
    expect("/dir deleted /dir/inner moved ");
}
