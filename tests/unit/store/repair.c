#include <criterion/criterion.h>

#include <errno.h>
#include <string.h>

#include "fs/store/maintenance/repair.h"
#include "tests/support/store_checks.h"
#include "tests/support/store_ops.h"

#define ROOT  FS_ROOT_INO
#define VALUE "a-value-that-is-nowhere-else"
#define WORDS "words-in-the-middle-of-a-chunk-that-are-nowhere-else"

static struct store_fixture own, other; /* with one history */
static uint64_t ino;
static uint8_t data[100000], value[200000];

static void make(struct store_fixture *f)
{
    store_fixture_init_cluster(f, 3);
    ino = made(op_create(f, ROOT, "file", 0644, 0));
    op_write(f, ino, 0, data, sizeof data, 0);
    op_setxattr(f, ino, "user.a", VALUE, strlen(VALUE), 0);
}

static void setup(void)
{
    memset(data, 'x', sizeof data);
    memcpy(data + 50000, WORDS, strlen(WORDS));
    make(&own);
    make(&other);
}

static void teardown(void)
{
    store_fixture_deinit(&own);
    store_fixture_deinit(&other);
}

TestSuite(repair, .init = setup, .fini = teardown);

static int read_all(void)
{
    struct iovec iov[STORE_IOV_MAX];
    int count = STORE_IOV_MAX;
    const void *found;
    size_t size;
    cr_assert_eq(store_read_begin(own.reader), 0);
    int64_t rc = store_read(own.reader, ino, 0, sizeof data, iov, &count, NULL);
    if (rc > 0)
        rc = store_getxattr(own.reader, ino, "user.a", &found, &size);
    store_read_end(own.reader);
    return (int)rc;
}

static int repair_from_other(const struct damaged *record)
{
    cr_assert_eq(store_read_begin(other.reader), 0);
    int64_t size = store_record(other.reader, record, value, sizeof value);
    store_read_end(other.reader);
    return size < 0 ? (int)size : store_repair(own.store, record, value, (size_t)size);
}

static void expect_equal(void)
{
    struct store_digest a = store_fixture_digest_recompute(&own), b = store_fixture_digest(&other);
    cr_expect_eq(memcmp(&a, &b, sizeof a), 0);
}

static void expect_repaired(const char *bytes)
{
    struct damaged record;
    struct store_damage damage;
    store_fixture_flip(&own, bytes, strlen(bytes), 3);
    cr_assert_eq(read_all(), -EBADMSG);
    cr_assert(store_fixture_find_damaged(&own, &record));
    cr_expect_eq(repair_from_other(&record), 0);
    cr_expect_eq(read_all(), 0);
    cr_expect_not(store_damage(own.store, &damage));
    expect_equal();
}

Test(repair, puts_file_data_right)
{
    expect_repaired(WORDS);
}

Test(repair, puts_a_small_record_right)
{
    expect_repaired(VALUE);
}

Test(repair, takes_what_was_here_also_when_the_other_host_went_on)
{
    struct damaged record;
    store_fixture_flip(&own, WORDS, strlen(WORDS), 3);
    cr_assert_eq(read_all(), -EBADMSG);
    op_setxattr(&other, ino, "user.b", "later", 5, 0);
    cr_assert(store_fixture_find_damaged(&own, &record));
    cr_expect_eq(repair_from_other(&record), 0);
    op_setxattr(&own, ino, "user.b", "later", 5, 0);
    expect_equal();
}

Test(repair, refuses_another_version)
{
    struct damaged record;
    store_fixture_flip(&own, WORDS, strlen(WORDS), 3);
    cr_assert_eq(read_all(), -EBADMSG);
    op_write(&other, ino, 40000, "later", 5, 0);
    cr_assert(store_fixture_find_damaged(&own, &record));
    cr_expect_eq(repair_from_other(&record), -ESTALE);
    cr_expect_eq(read_all(), -EBADMSG, "and gives nothing out");
}

/* One bit makes the old value another host's new one: the check tells that it is not what was here.
 */
Test(repair, refuses_another_version_that_a_flipped_bit_made_the_same)
{
    struct damaged record;
    char later[] = VALUE;
    later[3] ^= 0x10;
    store_fixture_flip(&own, VALUE, strlen(VALUE), 3);
    cr_assert_eq(read_all(), -EBADMSG);
    op_setxattr(&other, ino, "user.a", later, strlen(later), 0);
    cr_assert(store_fixture_find_damaged(&own, &record));
    cr_expect_eq(repair_from_other(&record), -ESTALE);
}

Test(repair, refuses_bytes_of_any_size)
{
    struct damaged record;
    store_fixture_flip(&own, WORDS, strlen(WORDS), 3);
    cr_assert_eq(read_all(), -EBADMSG);
    cr_assert(store_fixture_find_damaged(&own, &record));
    for (size_t size = 1; size <= sizeof value; size *= 2)
        cr_expect_eq(store_repair(own.store, &record, data, size < sizeof data ? size : 1000),
                     -ESTALE);
}
