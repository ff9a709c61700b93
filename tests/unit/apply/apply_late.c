/* The rules of late changes (docs/internals/write-behind.md). Each test begins after OTHER has
 * ended the generation in which LATE had claimed `dir`. */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "fs/store/claims.h"
#include "fs/store/inode.h"
#include "fs/store/reader.h"
#include "fs/store/records/record.h"
#include "migrate/old_levels.h"
#include "tests/support/store_ops.h"

enum { LATE = 1, OTHER, THIRD };
enum { SERVICE = 100, BYSTANDER = 200 };

static struct store_fixture f;
static uint64_t dir, file, source;
static struct fs_late ended[FIXTURE_HOSTS + 1]; /* the last generation of each host */

static struct store_fixture *as(uint64_t node)
{
    store_fixture_as(&f, node);
    return &f;
}

static int apply(uint64_t node, struct fs_command c)
{
    return store_fixture_apply(as(node), &c).error;
}

static const struct host_term *generation_of(uint64_t node)
{
    return claims_last(f.store->claims, node);
}

static uint64_t claim(uint64_t node)
{
    cr_assert_eq(op_claim(as(node), dir).error, 0);
    ended[node] = (struct fs_late){.generation = generation_of(node)->number, .slot = f.slot};
    return ended[node].generation;
}

static void end(uint64_t node)
{
    const struct host_term *t = generation_of(node);
    cr_assert_eq(op_end(as(node % FIXTURE_HOSTS + 1), t->number, t->ahead).error, 0);
}

static void begin_outage(uint64_t node)
{
    claim(node);
    end(node);
}

static void set_up_at(uint32_t level)
{
    store_fixture_init_at(&f, FIXTURE_HOSTS, level);
    dir = made(op_mkdir(&f, FS_ROOT_INO, "dir", 0777));
    file = made(op_create(&f, dir, "file", 0666, 0));
    source = made(op_create(&f, dir, "source", 0666, 0));
    made(op_write(&f, file, 0, "old", 3, 0));
    made(op_write(&f, source, 0, "copy", 4, 0));
    begin_outage(LATE);
}

static void set_up(void)
{
    set_up_at(LEVEL_LATE_CHANGES);
}

static void set_up_below(void)
{
    set_up_at(LEVEL_LATE_CHANGES - 1);
}

static void tear_down(void)
{
    ASSERT(store_fixture_is_sound(&f));
    store_fixture_deinit(&f);
}

TestSuite(late, .init = set_up, .fini = tear_down);
TestSuite(below_level, .init = set_up_below, .fini = tear_down);

static struct fs_command write_of(const char *text)
{
    return (struct fs_command){
        .op = FS_WRITE, .ino = file, .data = text, .data_size = (uint32_t)strlen(text)};
}

static struct fs_command append_of(const char *text)
{
    struct fs_command c = write_of(text);
    c.flags = FS_WRITE_APPEND;
    return c;
}

static struct fs_command chmod_to(uint32_t mode)
{
    return (struct fs_command){.op = FS_SETATTR, .ino = file, .set = FS_SET_MODE, .mode = mode};
}

static int late_numbered(uint64_t node, uint64_t number, struct fs_command c)
{
    c.late = ended[node];
    c.late.number = number;
    c.service = c.service ? c.service : SERVICE;
    return apply(node, c);
}

/* Applies @c as the next late change of @node. */
static int late(uint64_t node, struct fs_command c)
{
    return late_numbered(node, generation_of(node)->ahead + 1, c);
}

static int skip(uint64_t node, uint64_t number)
{
    return apply(
        node, (struct fs_command){.op = FS_SKIP, .term = ended[LATE].generation, .number = number});
}

static const char *contents(void)
{
    static char text[32];
    text[store_fixture_read(&f, file, text, sizeof text - 1)] = '\0';
    return text;
}

static struct inode stored_inode(uint64_t ino)
{
    struct inode inode;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(inode_read(f.store, f.reader->txn, ino, &inode), 0);
    store_read_end(f.reader);
    return inode;
}

static bool has_records(uint64_t ino)
{
    const struct inode inode = stored_inode(ino);
    return inode.data_change.slot || inode.attr_change.slot;
}

/* ---- the order ---- */

Test(late, a_change_is_applied_once_and_only_as_the_next_one)
{
    cr_expect_eq(late_numbered(LATE, 2, append_of("2")), EALREADY);
    cr_expect_eq(late_numbered(LATE, 1, append_of("1")), 0);
    cr_expect_eq(late_numbered(LATE, 1, append_of("1")), EALREADY);
    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    store_fixture_session(&f, LATE, 2);
    cr_expect_eq(late_numbered(LATE, 1, append_of("1")), EALREADY, "from a new daemon");
    cr_expect_eq(late_numbered(LATE, 2, append_of("2")), 0);
    cr_expect_str_eq(contents(), "old12");
}

Test(late, the_count_includes_the_changes_of_the_open_generation)
{
    const struct fs_command first = append_of("1"), second = append_of("2");
    uint64_t generation = claim(LATE);
    cr_assert_eq(op_ahead(as(LATE), generation, 1, &first).error, 0);
    end(LATE);
    cr_expect_eq(late_numbered(LATE, 1, first), EALREADY);
    cr_expect_eq(op_ahead(as(LATE), generation, 2, &second).error, ESTALE);
    cr_expect_eq(late_numbered(LATE, 2, second), 0);
    cr_expect_str_eq(contents(), "old12");
}

Test(late, a_change_needs_the_last_generation_of_its_author_to_have_ended_without_a_yield)
{
    const struct fs_late first = ended[OTHER] = ended[LATE];
    cr_expect_eq(late_numbered(OTHER, 1, append_of("x")), EALREADY, "of another host");
    cr_expect_eq(skip(OTHER, 1), EALREADY);
    uint64_t generation = claim(LATE);
    cr_expect_eq(late(LATE, append_of("x")), EALREADY, "it is open");
    cr_expect_eq(skip(LATE, 1), EALREADY);
    cr_assert_eq(op_yield(as(LATE), generation, 1).error, 0);
    cr_expect_eq(late(LATE, append_of("x")), EALREADY, "it has yielded");
    cr_expect_eq(skip(LATE, 1), EALREADY);
    begin_outage(LATE);
    ended[LATE] = first;
    cr_expect_eq(late(LATE, append_of("x")), EALREADY, "it is an earlier one");
    cr_expect_str_eq(contents(), "old");
}

Test(late, a_refused_change_remains_the_next_one_until_it_is_skipped)
{
    cr_assert_eq(apply(OTHER, write_of("new")), 0);
    for (int i = 0; i < 2; i++)
        cr_expect_eq(late_numbered(LATE, 1, write_of("1")), ESTALE);
    cr_expect_eq(late_numbered(LATE, 2, append_of("2")), EALREADY);
    cr_expect_eq(skip(LATE, 2), EALREADY);
    cr_expect_eq(skip(LATE, 1), 0);
    cr_expect_eq(skip(LATE, 1), EALREADY);
    cr_expect_eq(late_numbered(LATE, 1, append_of("1")), EALREADY);
    cr_expect_eq(late_numbered(LATE, 2, append_of("2")), 0);
    cr_expect_str_eq(contents(), "new2");
}

Test(late, a_change_recalls_the_claim_of_another_host)
{
    const struct fs_command change = write_of("new");
    uint64_t generation = claim(OTHER);
    cr_expect_eq(late(LATE, write_of("1")), ERESTART);
    cr_expect_eq(generation_of(OTHER)->wanted, dir);
    cr_assert_eq(op_ahead(as(OTHER), generation, 1, &change).error, 0);
    cr_assert_eq(op_yield(as(OTHER), generation, 2).error, 0);
    cr_expect_eq(late_numbered(LATE, 1, write_of("1")), ESTALE, "write-behind overtakes it too");
}

/* ---- space ---- */

static struct fs_command large_append(void)
{
    static const uint8_t data[4 * CHUNK_SIZE] = {1};
    struct fs_command c = append_of("");
    c.data = data;
    c.data_size = sizeof data;
    return c;
}

Test(late, only_a_late_change_ignores_the_capacity)
{
    cr_assert_eq(op_set_capacity(&f, CHUNK_SIZE).error, 0);
    cr_expect_eq(late(LATE, large_append()), 0);
    cr_expect_eq(apply(LATE, large_append()), ENOSPC);
}

Test(late, only_a_late_change_ignores_the_limit_of_a_quota)
{
    const struct fs_command quota = {
        .op = FS_QUOTA_SET, .ino = dir, .flags = FS_QUOTA_BYTES, .size = 6 * CHUNK_SIZE};
    cr_assert_eq(apply(THIRD, quota), 0);
    cr_expect_eq(late(LATE, large_append()), 0);
    cr_expect_eq(apply(LATE, large_append()), EDQUOT, "the quota counts the late change");
    cr_expect_eq(late(LATE, large_append()), 0);
}

/* ---- overtaken changes ---- */

static void expect_after(struct fs_command other, int write_error, int chmod_error)
{
    begin_outage(LATE);
    cr_assert_eq(apply(OTHER, other), 0, "%s", fs_op_name(other.op));
    cr_expect_eq(late(LATE, chmod_to(0660)), chmod_error, "%s", fs_op_name(other.op));
    cr_expect_eq(late(LATE, write_of("1")), write_error, "%s", fs_op_name(other.op));
    cr_expect_eq(late(LATE, append_of("2")), 0, "%s", fs_op_name(other.op));
}

Test(late, every_change_of_data_overtakes_all_but_an_append)
{
    const uint32_t punch = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    const struct fs_command changes[] = {
        write_of("new"),
        append_of("new"),
        {.op = FS_WRITE, .ino = file, .flags = FS_WRITE_MAPPED, .data = "m", .data_size = 1},
        {.op = FS_SETATTR, .ino = file, .set = FS_SET_SIZE, .size = 1},
        {.op = FS_CREATE, .parent = dir, .name = "file", .name_size = 4, .flags = O_TRUNC},
        {.op = FS_FALLOCATE, .ino = file, .size = 1, .mode = punch},
        {.op = FS_COPY, .ino = file, .from_ino = source, .size = 4},
    };
    for (size_t i = 0; i < ARRAY_COUNT(changes); i++)
        expect_after(changes[i], ESTALE, ESTALE);
}

Test(late, a_change_of_attributes_overtakes_only_another_one)
{
    expect_after(chmod_to(0600), 0, ESTALE);
    expect_after((struct fs_command){.op = FS_SETATTR, .ino = file, .set = FS_SET_MTIME}, 0,
                 ESTALE);
    expect_after((struct fs_command){.op = FS_SET_ACL, .ino = file}, 0, ESTALE);
}

Test(late, a_change_of_names_or_of_another_file_overtakes_nothing)
{
    const struct fs_command changes[] = {
        {.op = FS_WRITE, .ino = source, .data = "x", .data_size = 1},
        {.op = FS_LINK, .ino = file, .parent = dir, .name = "link", .name_size = 4},
        {.op = FS_RENAME,
         .parent = dir,
         .name = "file",
         .name_size = 4,
         .new_parent = dir,
         .new_name = "new",
         .new_name_size = 3},
    };
    for (size_t i = 0; i < ARRAY_COUNT(changes); i++)
        expect_after(changes[i], 0, 0);
}

Test(late, a_change_from_before_the_generation_overtakes_nothing)
{
    cr_assert_eq(apply(OTHER, write_of("new")), 0);
    cr_assert_eq(apply(OTHER, chmod_to(0600)), 0);
    begin_outage(LATE);
    cr_assert(has_records(file));
    cr_expect_eq(late(LATE, chmod_to(0660)), 0);
    cr_expect_eq(late(LATE, write_of("1")), 0);
    cr_expect_str_eq(contents(), "1ew");
}

Test(late, the_changes_of_a_host_do_not_overtake_each_other)
{
    begin_outage(OTHER); /* so that they are recorded */
    for (int i = 0; i < 2; i++) {
        cr_expect_eq(late(LATE, write_of("1")), 0);
        cr_expect_eq(late(LATE, chmod_to(0660)), 0);
    }
    cr_expect_eq(late(OTHER, write_of("2")), ESTALE);
}

Test(late, an_append_goes_to_the_new_end_and_does_not_hide_the_other_change)
{
    cr_assert_eq(apply(OTHER, append_of("new")), 0);
    cr_expect_eq(late(LATE, append_of("1")), 0);
    cr_expect_eq(late(LATE, write_of("2")), ESTALE);
    cr_expect_str_eq(contents(), "oldnew1");
}

Test(late, an_overtaken_append_is_not_replaced_by_the_late_write_of_the_other_host)
{
    begin_outage(OTHER);
    cr_assert_eq(late(OTHER, write_of("new")), 0);
    cr_assert_eq(late(LATE, append_of("1")), 0);
    cr_expect_eq(late(OTHER, write_of("newer")), ESTALE);
    cr_expect_str_eq(contents(), "new1");
}

Test(late, a_file_has_records_only_while_another_host_may_be_late)
{
    cr_assert_eq(apply(LATE, write_of("own")), 0);
    cr_expect_not(has_records(file));
    cr_assert_eq(op_chmod(as(OTHER), dir, 0755).error, 0);
    cr_expect_not(has_records(dir));
    cr_assert_eq(op_truncate(as(OTHER), file, 1).error, 0);
    cr_expect(has_records(file));
    uint64_t generation = claim(LATE);
    cr_assert_eq(op_yield(as(LATE), generation, 1).error, 0);
    cr_assert_eq(op_truncate(as(OTHER), file, 1).error, 0);
    cr_expect_not(has_records(file));
}

Test(late, a_host_that_is_no_member_any_more_causes_no_records)
{
    uint64_t from = op_remove(as(THIRD), LATE).from;
    while (f.slot <= from)
        apply(THIRD, (struct fs_command){.op = FS_FORGET});
    cr_assert_eq(apply(OTHER, write_of("new")), 0);
    cr_expect_not(has_records(file));
    cr_expect_eq(late(LATE, write_of("1")), EIO);
}

/* ---- other refusals ---- */

static void expect_refusal(struct fs_command c, int error)
{
    uint64_t count = generation_of(LATE)->ahead;
    const struct fs_attr before = store_fixture_attr(&f, c.ino);
    cr_expect_eq(late(LATE, c), error);
    cr_expect(same_attr(store_fixture_attr(&f, c.ino), before));
    cr_expect_eq(skip(LATE, count + 1), 0);
}

static void lock_source(uint64_t node)
{
    const uint32_t flags = FS_LOCK_EXCLUSIVE | (uint32_t)SERVICE << FS_LOCK_SERVICE_SHIFT;
    const struct fs_command c = {.op = FS_LOCK,
                                 .ino = source,
                                 .lock = {.owner = 1, .handle = 1, .id = 1, .flags = flags},
                                 .has_service = true,
                                 .service = SERVICE};
    const struct fs_outcome outcome = store_fixture_apply(as(node), &c);
    cr_assert(outcome.error == 0 && outcome.verdict == FS_LOCK_GRANTED);
}

Test(late, a_fence_refuses_the_changes_of_its_service)
{
    lock_source(LATE);
    uint64_t epoch = as(LATE)->epoch;
    cr_assert_eq(op_expire(as(THIRD), LATE, epoch, UINT64_MAX).error, 0);
    lock_source(OTHER);
    store_fixture_session_after(&f, LATE, 1, epoch);
    expect_refusal(append_of("1"), EIO);
    expect_refusal(chmod_to(0600), EIO);
    struct fs_command c = append_of("2");
    c.service = BYSTANDER;
    cr_expect_eq(late(LATE, c), 0);
    cr_expect_str_eq(contents(), "old2");
}

Test(late, a_fence_is_the_cause_even_if_the_successor_has_changed_the_file)
{
    lock_source(LATE);
    uint64_t epoch = as(LATE)->epoch;
    cr_assert_eq(op_expire(as(THIRD), LATE, epoch, UINT64_MAX).error, 0);
    lock_source(OTHER);
    cr_assert_eq(apply(OTHER, append_of("2")), 0);
    store_fixture_session_after(&f, LATE, 1, epoch);
    expect_refusal(chmod_to(0600), EIO);
}

Test(late, a_broken_lock_refuses_the_changes_of_its_descriptor)
{
    lock_source(LATE);
    const struct fs_command breaks = {.op = FS_LOCK_BREAK, .ino = source, .node = LATE};
    cr_assert_eq(apply(THIRD, breaks), 0);
    struct fs_command c = append_of("1");
    c.ino = source;
    c.through = 1;
    expect_refusal(c, EIO);
}

Test(late, a_volume_of_another_host_refuses_a_change)
{
    const struct fs_command take = {.op = FS_QUOTA_OWNER, .ino = dir, .flags = FS_OWNER_TAKE};
    cr_assert_eq(apply(OTHER, (struct fs_command){.op = FS_QUOTA_SET, .ino = dir}), 0);
    cr_assert_eq(apply(OTHER, take), 0);
    expect_refusal(append_of("1"), EROFS);
}

Test(late, a_change_needs_a_regular_file_that_still_exists)
{
    cr_assert_eq(op_unlink(as(OTHER), dir, "file").error, 0);
    for (uint64_t node = LATE; node <= THIRD; node++)
        cr_assert_eq(op_forget(as(node), file).error, 0);
    expect_refusal(append_of("1"), ESTALE);
    struct fs_command c = chmod_to(0700);
    c.ino = dir;
    expect_refusal(c, EINVAL);
}

/* ---- the format ---- */

/* Valid until the next change. */
static MDB_val inode_record(void)
{
    uint8_t key[8];
    MDB_val value;
    record_key_u64(key, file);
    cr_assert_eq(store_read_begin(f.reader), 0);
    int rc = record_get(f.store, f.reader->txn, DB_INODES, record_val(key, sizeof key), &value);
    store_read_end(f.reader);
    cr_assert_eq(rc, 0);
    return value;
}

Test(late, an_inode_with_records_has_version_5_and_ends_with_them)
{
    const size_t plain_size = inode_record().mv_size;
    cr_assert_eq(apply(OTHER, write_of("new")), 0);
    cr_assert_eq(apply(THIRD, chmod_to(0600)), 0);
    const uint64_t records[] = {htole64(f.slot - 1), htole64(OTHER), htole64(f.slot),
                                htole64(THIRD)};
    const MDB_val value = inode_record();
    const uint8_t *bytes = value.mv_data;
    cr_expect_eq(bytes[0], 5);
    cr_assert_eq(value.mv_size, plain_size + 8 + 8 + 4 + sizeof records); /* claim, quota, mark */
    cr_expect_arr_eq(bytes + value.mv_size - sizeof records, records, sizeof records);
    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    const struct inode inode = stored_inode(file);
    cr_expect(inode.data_change.slot == f.slot - 1 && inode.data_change.author == OTHER);
    cr_expect(inode.attr_change.slot == f.slot && inode.attr_change.author == THIRD);
}

Test(below_level, no_change_is_late_or_recorded)
{
    cr_expect_eq(late(LATE, append_of("1")), EINVAL);
    cr_expect_eq(skip(LATE, 1), EINVAL);
    cr_expect_eq(generation_of(LATE)->ahead, 0);
    cr_assert_eq(op_truncate(as(OTHER), file, 1).error, 0);
    cr_expect_eq(*(const uint8_t *)inode_record().mv_data, 4, "it has only a mark");
}
