/* Stores with large pages, and files in other LMDB formats. */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/disk.h"
#include "fs/store/checkpoint.h"
#include "fs/store/environment.h"
#include "fs/store/lmdb/format.h"
#include "migrate/old_levels.h"
#include "migrate/store/repage.h"
#include "tests/support/store_copy.h"
#include "tests/support/store_ops.h"

enum { LARGE_PAGE = 16384, FORMAT_AT = PAGE_HEAD_SIZE + 4 };

static struct store_fixture old, other;
static uint8_t data[1000000];

/* Replaces the file of @f with one that version 0.3.0 would have made on a system with large
 * pages. */
static void enlarge_pages(struct store_fixture *f)
{
    char file[PATH_MAX], large[PATH_MAX];
    struct checkpoint c;
    store_fixture_checkpoint(f);
    cr_assert_eq(checkpoint_load(f->dir, &c), 0);
    cr_assert_eq(environment_path(file, f->store, c.name, "data.mdb"), 0);
    cr_assert_eq(environment_path(large, f->store, c.name, "large"), 0);
    int fd = open(large, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    cr_assert_eq(format_write_empty(fd, LARGE_PAGE), 0);
    cr_assert_eq(repage(file, large, 0), 0);
    cr_assert_eq(rename(large, file), 0);
    checkpoint_free(&c);
    static uint8_t metas[2 * LARGE_PAGE];
    cr_assert_eq(disk_read_start(fd, metas, sizeof metas), 0);
    close(fd);
    c.page_size = LARGE_PAGE;
    c.metas = metas;
    cr_assert_eq(checkpoint_save(f->dir, &c), 0);
    store_fixture_reopen(f);
    cr_assert(store_has_large_pages(f->store));
}

static void setup(void)
{
    for (size_t i = 0; i < sizeof data; i++)
        data[i] = (uint8_t)(i % 251);
    store_fixture_init_at(&old, 3, LEVEL_FIRST); /* only old versions created large pages */
    store_fixture_init_cluster(&other, 3);
    for (size_t i = 1; i <= 20; i++) { /* more than one batch of repage() */
        char name[16];
        (void)snprintf(name, sizeof name, "f%zu", i);
        uint64_t ino = made(op_create(&old, FS_ROOT_INO, name, 0644, 0));
        op_write(&old, ino, 0, data, sizeof data, 0);
        op_setxattr(&old, ino, "user.a", data, (uint32_t)(i * 400), 0);
    }
    enlarge_pages(&old);
    store_fixture_require(&old, test_level(LEVEL_FIRST));
}

static void teardown(void)
{
    disk_hook = NULL;
    store_fixture_deinit(&old);
    store_fixture_deinit(&other);
}

TestSuite(format, .init = setup, .fini = teardown);

Test(format, a_store_with_large_pages_works_and_has_a_lower_capacity)
{
    made(op_create(&old, FS_ROOT_INO, "new", 0644, 0));
    cr_expect(store_fixture_is_sound(&old));
    cr_expect_eq(store_capacity(other.store, 48 * MIB), 48 * MIB);
    cr_expect_eq(store_capacity(old.store, 48 * MIB), 36 * MIB);
}

static void expect_installed(bool has_large_pages)
{
    store_fixture_install(&other, &old);
    cr_expect_not(has_file(other.dir, ENVIRONMENT_UNBORN));
    store_fixture_reopen(&other);
    cr_expect_eq(store_has_large_pages(other.store), has_large_pages);
    cr_expect(same_digest(store_fixture_digest_recompute(&other), store_fixture_digest(&old)));
}

Test(format, a_snapshot_with_large_pages_is_converted)
{
    expect_installed(false);
}

static int no_room_for_conversion(const char *step, const char *path)
{
    return strcmp(step, "mkdir") == 0 && strstr(path, ENVIRONMENT_UNBORN) ? -ENOSPC : 0;
}

Test(format, a_snapshot_keeps_its_large_pages_if_there_is_no_room_to_convert_it)
{
    disk_hook = no_room_for_conversion;
    expect_installed(true);
}

Test(format, compaction_converts_large_pages)
{
    struct store_digest before = store_fixture_digest(&old);
    struct store_copy copy = store_copy_of(old.store);
    struct store_import *import;
    bool is_final;
    cr_assert_eq(store_import_begin(old.store, &import), 0);
    cr_assert_eq(store_import_write(import, copy.bytes, copy.size), 0);
    store_copy_free(&copy);
    cr_assert_eq(store_import_finish_copy(import), 0);
    cr_assert_eq(store_import_hold(import), 0);
    cr_assert_eq(store_import_exchange(import, &is_final), 0);
    store_import_end(import);
    cr_expect_not(store_has_large_pages(old.store));
    store_fixture_reopen(&old);
    cr_expect(same_digest(store_fixture_digest_recompute(&old), before));
}

Test(format, a_snapshot_in_another_format_is_not_called_corrupt)
{
    struct store_copy copy = store_copy_of(old.store);
    copy.bytes[FORMAT_AT]++;
    copy.bytes[LARGE_PAGE + FORMAT_AT]++;
    cr_expect_eq(store_copy_install(&copy, other.store), -EMEDIUMTYPE);
    memmove(copy.bytes + 16, copy.bytes + 8, PAGE_META_SIZE); /* the page header of LMDB 1.0 */
    cr_expect_eq(store_copy_install(&copy, other.store), -EMEDIUMTYPE);
    memset(copy.bytes, 0, PAGE_META_SIZE);
    cr_expect_eq(store_copy_install(&copy, other.store), -EBADMSG);
    store_copy_free(&copy);
}

Test(format, a_store_in_another_format_is_not_called_corrupt)
{
    struct checkpoint c;
    struct store *store;
    char error[512];
    cr_assert_eq(checkpoint_load(other.dir, &c), 0);
    c.metas[FORMAT_AT]++;
    cr_assert_eq(checkpoint_save(other.dir, &c), 0);
    checkpoint_free(&c);
    cr_expect_eq(store_open(other.dir, &store, error, sizeof error), -EMEDIUMTYPE);
    cr_expect(strstr(error, "not in the file format of LMDB 0.9"), "%s", error);
}
