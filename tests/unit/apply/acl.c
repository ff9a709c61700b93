#include <criterion/criterion.h>

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "fs/store/acl.h"
#include "migrate/old_levels.h"
#include "tests/support/store_ops.h"

#define ROOT FS_ROOT_INO

enum { OWNER = 1, USER = 2, OWNING = 4, GROUP = 8, MASK = 16, OTHERS = 32, ENTRIES_MAX_HERE = 8 };

struct list {
    uint8_t bytes[4 + 8 * ENTRIES_MAX_HERE];
    size_t size;
};

/* From pairs of tag and permissions, up to a tag 0; ids are 1000. */
static struct list list_of(const uint16_t *pairs)
{
    struct list l;
    struct writer w = writer_of(l.bytes, sizeof l.bytes);
    write_u32(&w, 2);
    for (; *pairs; pairs += 2) {
        bool has_id = pairs[0] == USER || pairs[0] == GROUP;
        write_u16(&w, pairs[0]);
        write_u16(&w, pairs[1]);
        write_u32(&w, has_id ? 1000 : UINT32_MAX);
    }
    cr_assert(!w.failed);
    l.size = w.size;
    return l;
}

#define LIST(...) list_of((const uint16_t[]){__VA_ARGS__, 0, 0})

/* ---- lists ---- */

Test(acl, only_complete_lists_in_order_are_valid)
{
    const struct {
        const char *what;
        struct list list;
        bool valid;
    } cases[] = {
        {"the three", LIST(OWNER, 7, OWNING, 5, OTHERS, 0), true},
        {"with a user", LIST(OWNER, 7, USER, 6, OWNING, 5, MASK, 7, OTHERS, 0), true},
        {"with a group", LIST(OWNER, 7, OWNING, 5, GROUP, 1, MASK, 7, OTHERS, 0), true},
        {"a mask alone", LIST(OWNER, 7, OWNING, 5, MASK, 4, OTHERS, 0), true},
        {"a user without a mask", LIST(OWNER, 7, USER, 6, OWNING, 5, OTHERS, 0), false},
        {"a group without a mask", LIST(OWNER, 7, OWNING, 5, GROUP, 1, OTHERS, 0), false},
        {"no others", LIST(OWNER, 7, OWNING, 5), false},
        {"no owner", LIST(OWNING, 5, OTHERS, 0), false},
        {"two owners", LIST(OWNER, 7, OWNER, 7, OWNING, 5, OTHERS, 0), false},
        {"no owning group", LIST(OWNER, 7, USER, 7, MASK, 5, OTHERS, 0), false},
        {"a permission there is not", LIST(OWNER, 8, OWNING, 5, OTHERS, 0), false},
        {"a tag there is not", LIST(OWNER, 7, OWNING, 5, 3, 7, OTHERS, 0), false},
        {"something behind", LIST(OWNER, 7, OWNING, 5, OTHERS, 0, OTHERS, 0), false},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
        cr_expect_eq(acl_is_valid(cases[i].list.bytes, cases[i].list.size), cases[i].valid, "%s",
                     cases[i].what);
    struct list good = cases[0].list;
    for (size_t size = 0; size < good.size; size++)
        cr_expect(!acl_is_valid(good.bytes, size), "%zu bytes of it", size);
    good.bytes[0] = 1;
    cr_expect(!acl_is_valid(good.bytes, good.size), "another version");
}

Test(acl, the_mode_shows_the_mask_and_chmod_sets_it)
{
    struct list l = LIST(OWNER, 7, USER, 7, OWNING, 5, MASK, 6, OTHERS, 1);
    bool says_more;
    cr_expect_eq(acl_mode(l.bytes, l.size, &says_more), 0761);
    cr_expect(says_more);
    acl_set_mode(l.bytes, l.size, 0640);
    struct list expected = LIST(OWNER, 6, USER, 7, OWNING, 5, MASK, 4, OTHERS, 0);
    cr_expect_arr_eq(l.bytes, expected.bytes, l.size);

    l = LIST(OWNER, 7, OWNING, 5, OTHERS, 1);
    cr_expect_eq(acl_mode(l.bytes, l.size, &says_more), 0751);
    cr_expect(!says_more);
}

/* ---- apply ---- */

static struct store_fixture f;
static uint64_t file, dir;

static void setup(void)
{
    store_fixture_init(&f);
    file = made(op_create(&f, ROOT, "file", 0644, 0));
    dir = made(op_mkdir(&f, ROOT, "dir", 0755));
}

static void teardown(void)
{
    ASSERT(store_fixture_is_sound(&f)); /* an expectation would not count here */
    store_fixture_deinit(&f);
}

TestSuite(apply_acl, .init = setup, .fini = teardown);

static struct fs_outcome set_acl(uint64_t ino, struct list l, uint32_t flags)
{
    struct fs_command c = {.op = FS_SET_ACL,
                           .ino = ino,
                           .flags = flags,
                           .data = l.bytes,
                           .data_size = (uint32_t)l.size};
    return store_fixture_apply(&f, &c);
}

/* The attribute is @expected; one of size 0: there is none. */
static void expect_acl(uint64_t ino, const char *name, struct list expected)
{
    const void *value = NULL;
    size_t size = 0;
    cr_assert_eq(store_read_begin(f.reader), 0);
    int rc = store_getxattr(f.reader, ino, name, &value, &size);
    cr_expect_eq(rc, expected.size ? 0 : -ENODATA, "%s: %d", name, rc);
    bool is_same = size == expected.size;
    cr_expect(is_same && (size == 0 || memcmp(value, expected.bytes, size) == 0), "%s", name);
    store_read_end(f.reader);
}

static const struct list none;

Test(apply_acl, a_list_changes_the_mode_and_chmod_the_list)
{
    struct list l = LIST(OWNER, 6, USER, 7, OWNING, 4, MASK, 7, OTHERS, 0);
    struct fs_outcome o = set_acl(file, l, 0);
    cr_expect_eq(o.attr.mode, S_IFREG | 0670);
    expect_acl(file, ACL_ACCESS_NAME, l);
    op_chmod(&f, file, 0640);
    expect_acl(file, ACL_ACCESS_NAME, LIST(OWNER, 6, USER, 7, OWNING, 4, MASK, 4, OTHERS, 0));
    cr_expect_eq(set_acl(file, none, 0).attr.mode, S_IFREG | 0640, "gone, and the mode stays");
    expect_acl(file, ACL_ACCESS_NAME, none);
}

Test(apply_acl, a_list_that_says_no_more_than_the_mode_is_not_kept)
{
    set_acl(file, LIST(OWNER, 6, USER, 7, OWNING, 4, MASK, 7, OTHERS, 0), 0);
    cr_expect_eq(set_acl(file, LIST(OWNER, 7, OWNING, 1, OTHERS, 2), 0).attr.mode, S_IFREG | 0712);
    expect_acl(file, ACL_ACCESS_NAME, none);
}

Test(apply_acl, sgid_falls_where_the_caller_may_not_keep_it)
{
    struct list l = LIST(OWNER, 7, OWNING, 7, OTHERS, 0);
    op_chmod(&f, file, 02770);
    cr_expect_eq(set_acl(file, l, 0).attr.mode, S_IFREG | 02770);
    cr_expect_eq(set_acl(file, l, FS_ACL_KILL_SGID).attr.mode, S_IFREG | 0770);
}

Test(apply_acl, refusals)
{
    struct list l = LIST(OWNER, 7, OWNING, 7, OTHERS, 0);
    uint64_t link = made(op_symlink(&f, ROOT, "link", "file"));
    cr_expect_eq(set_acl(file, l, FS_ACL_DEFAULT).error, EACCES, "a default list of a file");
    cr_expect_eq(set_acl(link, l, 0).error, EOPNOTSUPP);
    cr_expect_eq(set_acl(file, l, FS_ACL_AS_OWNER).error,
                 store_level(f.store) < LEVEL_FOURTH ? EINVAL : 0);
    cr_expect_eq(set_acl(file, l, FS_ACL_AS_OWNER << 1).error, EINVAL, "an unknown flag");
    cr_expect_eq(set_acl(file, LIST(OWNER, 7, OTHERS, 0), 0).error, EINVAL);
    cr_expect_eq(set_acl(999, l, 0).error, ESTALE);
}

Test(apply_acl, what_is_made_inherits_the_default_list_and_no_umask)
{
    const uint32_t umask = 077u << FS_UMASK_SHIFT;
    struct list l = LIST(OWNER, 7, USER, 7, OWNING, 5, MASK, 7, OTHERS, 5);
    cr_assert_eq(set_acl(dir, l, FS_ACL_DEFAULT).error, 0);
    uint64_t made_file = made(op_create(&f, dir, "f", 0664 | umask, 0));
    cr_expect_eq(store_fixture_attr(&f, made_file).mode, S_IFREG | 0664);
    expect_acl(made_file, ACL_ACCESS_NAME, LIST(OWNER, 6, USER, 7, OWNING, 5, MASK, 6, OTHERS, 4));
    expect_acl(made_file, ACL_DEFAULT_NAME, none);

    uint64_t made_dir = made(op_mkdir(&f, dir, "d", 0700 | umask));
    cr_expect_eq(store_fixture_attr(&f, made_dir).mode, S_IFDIR | 0700);
    expect_acl(made_dir, ACL_ACCESS_NAME, LIST(OWNER, 7, USER, 7, OWNING, 5, MASK, 0, OTHERS, 0));
    expect_acl(made_dir, ACL_DEFAULT_NAME, l);

    uint64_t link = made(op_symlink(&f, dir, "l", "f"));
    cr_expect_eq(store_fixture_attr(&f, link).mode, S_IFLNK | 0777);
}

Test(apply_acl, the_umask_applies_where_there_is_no_default_list)
{
    uint64_t ino = made(op_create(&f, dir, "f", 0666 | 027u << FS_UMASK_SHIFT, 0));
    cr_expect_eq(store_fixture_attr(&f, ino).mode, S_IFREG | 0640);
    ino = made(op_mkdir(&f, dir, "d", 01777 | 022u << FS_UMASK_SHIFT));
    cr_expect_eq(store_fixture_attr(&f, ino).mode, S_IFDIR | 01755);
}

/* Whoever is first with a name opens what another made since the kernel looked: only where a mode
 * without a list surely lets it. */
Test(apply_acl, a_list_leaves_it_to_the_kernel_whether_a_file_is_opened)
{
    struct fs_command c = {
        .op = FS_CREATE, .parent = ROOT, .name = "file", .name_size = 4, .uid = 5, .gid = 5};
    op_chmod(&f, file, 0666);
    cr_expect_eq(store_fixture_apply(&f, &c).error, 0);
    set_acl(file, LIST(OWNER, 6, USER, 0, OWNING, 6, MASK, 6, OTHERS, 6), 0);
    cr_expect_eq(store_fixture_apply(&f, &c).error, ESTALE);
}
