/* The rules of exclusive quotas and bars. In the tests of the former, host OLD initially owns
 * `dir`. */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>

#include "fs/store/claims.h"
#include "fs/store/maintenance/rebase.h"
#include "fs/store/read/quota_query.h"
#include "migrate/old_levels.h"
#include "tests/support/store_ops.h"

enum { OLD = 1, NEW, THIRD, REJOINED = 9 };
enum { SEIZE = FS_OWNER_TAKE | FS_OWNER_FORCE };

static struct store_fixture f;
static uint64_t dir, file, other;

static struct store_fixture *as(uint64_t node)
{
    store_fixture_as(&f, node);
    return &f;
}

static int apply(uint64_t node, struct fs_command c)
{
    return store_fixture_apply(as(node), &c).error;
}

static int set_quota(uint64_t ino)
{
    return apply(THIRD, (struct fs_command){.op = FS_QUOTA_SET, .ino = ino});
}

static struct quota_owner owner_of(uint64_t ino)
{
    struct quota q;
    cr_assert_eq(store_read_begin(f.reader), 0);
    int rc = store_quota(f.reader, ino, &q);
    store_read_end(f.reader);
    cr_assert(rc == 0 || rc == -EAGAIN);
    return q.owner;
}

static struct fs_command move_command(uint64_t ino, uint32_t flags)
{
    return (struct fs_command){
        .op = FS_QUOTA_OWNER, .ino = ino, .flags = flags, .number = owner_of(ino).generation};
}

static int move(uint64_t node, uint64_t ino, uint32_t flags)
{
    return apply(node, move_command(ino, flags));
}

static int write_as(uint64_t node, uint64_t ino)
{
    return op_write(as(node), ino, 0, "x", 1, FS_WRITE_APPEND).error;
}

static uint64_t make_file(uint64_t parent, const char *name)
{
    return made(op_create(as(OLD), parent, name, 0666, O_RDWR));
}

static struct host_term *claims_of_host(uint64_t node)
{
    return claims_find_host(f.store->claims, node);
}

static void begin_cluster(uint32_t level)
{
    store_fixture_init_at(&f, 3, level);
    dir = made(op_mkdir(&f, FS_ROOT_INO, "dir", 0777));
    other = made(op_mkdir(&f, FS_ROOT_INO, "other", 0777));
    file = make_file(dir, "file");
    cr_assert_eq(set_quota(dir), 0);
}

static void set_up(void)
{
    begin_cluster(test_level(LEVEL_EIGHTH));
    cr_assert_eq(move(OLD, dir, FS_OWNER_TAKE), 0);
}

static void tear_down(void)
{
    store_fixture_deinit(&f);
}

TestSuite(quota_owner, .init = set_up, .fini = tear_down);

/* ---- what is refused ---- */

Test(quota_owner, is_no_command_below_its_feature_level)
{
    store_fixture_deinit(&f);
    begin_cluster(LEVEL_SEVENTH);
    cr_expect_eq(move(OLD, dir, FS_OWNER_TAKE), EINVAL);
    cr_expect_eq(write_as(NEW, file), 0);
}

Test(quota_owner, every_operation_of_another_host_is_refused)
{
    for (enum fs_op op = FS_CREATE; op < 128; op++) {
        if (!fs_op_is_fenceable(op) || op == FS_LOCK)
            continue;
        const struct fs_command c = {.op = op,
                                     .ino = file,
                                     .parent = dir,
                                     .new_parent = dir,
                                     .name = "file",
                                     .name_size = 4,
                                     .new_name = "new",
                                     .new_name_size = 3};
        cr_expect_eq(apply(NEW, c), EROFS, "%s", fs_op_name(op));
    }
    cr_expect_eq(write_as(OLD, file), 0);
}

Test(quota_owner, only_a_copy_outwards_crosses_the_boundary)
{
    uint64_t outside = make_file(other, "outside");
    cr_assert_eq(write_as(OLD, file), 0);
    cr_expect_eq(op_rename(as(NEW), dir, "file", other, "file", 0).error, EROFS);
    cr_expect_eq(op_rename(&f, other, "outside", dir, "new", 0).error, EROFS);
    cr_expect_eq(op_link(&f, file, other, "link").error, EROFS);
    cr_expect_eq(op_link(&f, outside, dir, "link").error, EROFS);
    const struct fs_command copy = {.op = FS_COPY, .ino = outside, .from_ino = file, .size = 1};
    cr_expect_eq(apply(NEW, copy), 0);
    cr_assert_eq(op_rename(as(OLD), other, "outside", dir, "new", 0).error, 0);
    cr_expect_eq(write_as(NEW, outside), EROFS);
}

Test(quota_owner, the_directory_itself_is_protected)
{
    const uint64_t root = FS_ROOT_INO;
    cr_assert_eq(op_unlink(as(OLD), dir, "file").error, 0);
    cr_expect_eq(op_chmod(as(NEW), dir, 0).error, EROFS);
    cr_expect_eq(op_rename(&f, root, "dir", root, "moved", 0).error, EROFS);
    cr_expect_eq(op_rename(&f, root, "other", root, "dir", 0).error, EROFS);
    cr_expect_eq(op_rename(&f, root, "other", root, "dir", RENAME_EXCHANGE).error, EROFS);
    cr_expect_eq(op_rmdir(&f, root, "dir").error, EROFS);
    cr_expect_eq(op_rmdir(as(OLD), root, "dir").error, 0);
}

Test(quota_owner, an_older_hard_link_is_protected)
{
    cr_assert_eq(op_link(&f, make_file(other, "file"), FS_ROOT_INO, "link").error, 0);
    cr_assert(!set_quota(other) && !move(OLD, other, FS_OWNER_TAKE));
    cr_expect_eq(op_create(as(NEW), FS_ROOT_INO, "link", 0666, O_RDWR | O_TRUNC).error, EROFS);
}

Test(quota_owner, nested_quotas_and_unlinked_files_move_too)
{
    uint64_t nested = made(op_mkdir(as(OLD), dir, "nested", 0777)), ino = make_file(nested, "file");
    cr_assert_eq(op_unlink(&f, dir, "file").error, 0);
    cr_assert(!set_quota(nested) && !move(NEW, dir, SEIZE));
    cr_expect_eq(write_as(OLD, file), EROFS);
    cr_expect_eq(write_as(OLD, ino), EROFS);
    cr_assert_eq(apply(OLD, (struct fs_command){.op = FS_QUOTA_REMOVE, .ino = nested}), 0);
    cr_expect_eq(write_as(OLD, ino), EROFS);
    cr_assert(!set_quota(nested) && !move(OLD, nested, FS_OWNER_TAKE));
    cr_expect_eq(write_as(OLD, ino), EROFS);
}

Test(quota_owner, the_old_host_keeps_its_other_quotas)
{
    uint64_t ino = make_file(other, "file");
    cr_assert(!set_quota(other) && !move(OLD, other, FS_OWNER_TAKE) && !move(NEW, dir, SEIZE));
    cr_expect_eq(write_as(OLD, ino), 0);
    cr_expect_eq(write_as(NEW, ino), EROFS);
}

Test(quota_owner, a_released_quota_refuses_every_host)
{
    cr_assert(!move(NEW, dir, SEIZE) && !move(NEW, dir, FS_OWNER_RELEASE));
    cr_expect_eq(write_as(OLD, file), EROFS);
    cr_expect_eq(write_as(NEW, file), EROFS);
    cr_expect_eq(move(THIRD, dir, FS_OWNER_TAKE), 0);
}

Test(quota_owner, only_clearing_ends_the_protection)
{
    const struct fs_command removal = {.op = FS_QUOTA_REMOVE, .ino = dir};
    const struct fs_command resize = {
        .op = FS_QUOTA_SET, .ino = dir, .flags = FS_QUOTA_BYTES, .size = MIB};
    cr_expect_eq(apply(OLD, removal), EPERM);
    cr_assert(!apply(NEW, resize) && !set_quota(FS_ROOT_INO));
    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    cr_expect_eq(write_as(NEW, file), EROFS);
    cr_assert(!move(OLD, dir, FS_OWNER_CLEAR) && !move(OLD, dir, FS_OWNER_RELEASE));
    cr_expect_eq(write_as(NEW, file), 0);
    cr_expect_eq(apply(NEW, removal), 0);
}

/* ---- who can take a quota ---- */

Test(quota_owner, invalid_commands_are_refused)
{
    struct fs_command c = move_command(dir, SEIZE);
    c.ino = made(op_mkdir(as(OLD), dir, "below", 0777));
    cr_expect_eq(apply(NEW, c), ENOENT);
    c.ino = other;
    cr_expect_eq(apply(NEW, c), ENOENT);
    c.ino = file;
    cr_expect_eq(apply(NEW, c), ENOTDIR);
    cr_expect_eq(move(NEW, dir, FS_OWNER_FORCE), EINVAL);
    cr_expect_eq(move(NEW, dir, SEIZE | FS_OWNER_CLEAR), EINVAL);
}

Test(quota_owner, an_owner_keeps_its_quota_until_it_is_silent)
{
    cr_expect_eq(move(NEW, dir, FS_OWNER_TAKE), EBUSY);
    cr_expect_eq(move(NEW, dir, FS_OWNER_RELEASE), EBUSY);
    cr_expect_eq(move(NEW, dir, FS_OWNER_CLEAR), EBUSY);
    (void)op_expire(as(THIRD), OLD, 1, UINT64_MAX);
    store_fixture_session_after(&f, OLD, 1, 1);
    cr_expect_eq(write_as(OLD, file), 0);
    cr_expect_eq(move(NEW, dir, FS_OWNER_TAKE), EBUSY);
    (void)op_expire(as(THIRD), OLD, 2, UINT64_MAX);
    cr_expect_eq(move(NEW, dir, FS_OWNER_TAKE), 0);
    store_fixture_session_after(&f, OLD, 1, 2);
    cr_expect_eq(write_as(OLD, file), EROFS);
}

Test(quota_owner, a_rebooted_owner_blocks_no_host)
{
    store_fixture_session(&f, OLD, 2);
    cr_expect_eq(move(OLD, dir, FS_OWNER_TAKE), 0);
    cr_expect_eq(move(NEW, dir, FS_OWNER_TAKE), EBUSY);
    store_fixture_session(&f, OLD, 3);
    cr_expect_eq(move(NEW, dir, FS_OWNER_TAKE), 0);
}

Test(quota_owner, a_removed_owner_blocks_no_host)
{
    cr_assert_eq(op_remove(as(THIRD), OLD).verdict, MEMBERSHIP_DONE);
    cr_expect_eq(move(NEW, dir, FS_OWNER_TAKE), 0);
    cr_expect_eq(move(OLD, dir, SEIZE), EPERM);
}

Test(quota_owner, a_fenced_owner_blocks_no_host)
{
    const struct fs_command fence = {.op = FS_FENCE, .node = OLD, .name = "n01", .name_size = 3};
    cr_assert_eq(apply(THIRD, fence), 0);
    store_fixture_session_after(&f, OLD, 1, 1);
    cr_expect_eq(move(NEW, dir, FS_OWNER_TAKE), 0);
    cr_expect_eq(move(OLD, dir, SEIZE), EPERM);
}

Test(quota_owner, a_recovered_cluster_can_take_its_quotas)
{
    cr_assert_eq(store_rebase(f.store, &(struct member){.node = NEW, .name = "alone"}), 0);
    f.slot++;
    store_fixture_session(&f, NEW, 2);
    cr_expect_eq(write_as(NEW, file), EROFS);
    cr_expect_eq(move(NEW, dir, FS_OWNER_TAKE), 0);
    cr_expect_eq(write_as(NEW, file), 0);
}

static int rejoin(void)
{
    const struct fs_command c = {.op = FS_RETURN,
                                 .level = f.store->membership.level,
                                 .node = REJOINED,
                                 .former = OLD,
                                 .name = "n01",
                                 .name_size = 3,
                                 .address = "10.0.0.1:1",
                                 .address_size = 10};
    return apply(THIRD, c);
}

Test(quota_owner, a_host_that_rejoins_stays_the_owner)
{
    uint64_t generation = owner_of(dir).generation;
    cr_assert(!set_quota(other) && !move(NEW, other, FS_OWNER_TAKE) && !rejoin());
    store_fixture_session(&f, REJOINED, 5);
    cr_expect_eq(op_chmod(&f, dir, 0700).error, 0);
    cr_expect_eq(op_chmod(&f, other, 0700).error, EROFS);
    cr_expect_eq(owner_of(dir).generation, generation);
    cr_expect_eq(move(NEW, dir, FS_OWNER_TAKE), EBUSY);
}

/* ---- delayed commands ---- */

Test(quota_owner, a_delayed_take_or_release_has_no_effect)
{
    const struct fs_command take = move_command(dir, SEIZE);
    const struct fs_command release = move_command(dir, FS_OWNER_RELEASE);
    cr_assert_eq(move(OLD, dir, FS_OWNER_TAKE), 0);
    cr_expect_eq(apply(OLD, release), ECANCELED);
    cr_assert_eq(move(NEW, dir, SEIZE), 0);
    cr_expect_eq(apply(OLD, take), ECANCELED);
}

static int apply_numbered(uint64_t low, uint64_t sequence, struct fs_command c)
{
    uint8_t bytes[256];
    const struct command command = {.node = f.node,
                                    .epoch = f.epoch,
                                    .sequence = sequence,
                                    .low = low,
                                    .bytes = bytes,
                                    .size = (uint32_t)fs_command_encode(&c, bytes, sizeof bytes)};
    return store_fixture_apply_bytes(&f, &command).outcome.error;
}

Test(quota_owner, a_take_does_not_overtake_an_earlier_write)
{
    const struct fs_command late = {.op = FS_WRITE, .ino = file, .data = "x", .data_size = 1};
    cr_assert_eq(move(NEW, dir, SEIZE), 0);
    uint64_t low = as(OLD)->sequence + 1;
    cr_expect_eq(apply_numbered(low, low + 1, move_command(dir, SEIZE)), EAGAIN);
    cr_expect_eq(apply_numbered(low, low, late), EROFS);
    cr_expect_eq(apply_numbered(low, low + 2, move_command(dir, SEIZE)), 0);
}

Test(quota_owner, a_take_waits_only_for_the_scan_of_its_own_quota)
{
    (void)make_file(other, "first");
    uint64_t last = make_file(other, "last");
    store_fixture_limit(&f, 1);
    cr_assert_eq(set_quota(other), 0);
    cr_expect_eq(move(NEW, other, FS_OWNER_TAKE), EAGAIN);
    cr_expect_eq(move(NEW, dir, SEIZE), 0);
    while (apply(THIRD, (struct fs_command){.op = FS_QUOTA_SCAN}) == 0)
        continue;
    cr_expect_eq(move(NEW, other, FS_OWNER_TAKE), 0);
    cr_expect_eq(write_as(OLD, last), EROFS);
}

/* ---- write-behind ---- */

Test(quota_owner, other_hosts_neither_get_nor_recall_claims)
{
    cr_expect_eq(op_claim(as(NEW), dir).error, EROFS);
    cr_assert_eq(op_claim(as(OLD), dir).error, 0);
    cr_expect_eq(write_as(NEW, file), EROFS);
    cr_expect_eq(move(NEW, dir, FS_OWNER_TAKE), EBUSY);
    cr_expect_eq(claims_of_host(OLD)->wanted, 0);
}

Test(quota_owner, a_move_waits_for_the_claims_of_the_owner)
{
    const struct fs_command c = {.op = FS_WRITE, .ino = file, .data = "x", .data_size = 1};
    cr_assert(!op_claim(as(OLD), dir).error && !op_claim(as(THIRD), other).error);
    uint64_t number = claims_of_host(OLD)->number;
    cr_expect_eq(move(OLD, dir, FS_OWNER_RELEASE), ERESTART);
    cr_expect_eq(move(NEW, dir, SEIZE), ERESTART);
    cr_expect(claims_of_host(OLD)->wanted && !claims_of_host(THIRD)->wanted);
    cr_assert(!op_ahead(as(OLD), number, 1, &c).error && !op_yield(&f, number, 2).error);
    cr_expect_eq(op_claim(&f, dir).error, EAGAIN);
    cr_expect_eq(move(NEW, dir, SEIZE), 0);
    cr_expect_eq(store_fixture_attr(&f, file).size, 1);
    cr_expect_eq(op_claim(as(NEW), dir).error, 0);
}

Test(quota_owner, the_first_take_waits_for_the_claims_of_all_other_hosts)
{
    cr_assert(!set_quota(other) && !op_claim(as(THIRD), other).error);
    cr_expect_eq(move(NEW, other, FS_OWNER_TAKE), ERESTART);
    cr_expect_eq(move(THIRD, other, FS_OWNER_TAKE), 0);
}

/* ---- bars ---- */

static int bar(uint64_t author, uint64_t ino, uint64_t node)
{
    return apply(author, (struct fs_command){.op = FS_QUOTA_BAR, .ino = ino, .node = node});
}

static struct fs_command unbar_command(void)
{
    return (struct fs_command){.op = FS_QUOTA_UNBAR, .ino = dir};
}

/* Host OLD is barred from `dir`, in which it had a claim, and has returned. */
static void set_up_barred(void)
{
    begin_cluster(test_level(LEVEL_THIRTEENTH));
    cr_assert(!set_quota(other) && !op_claim(as(OLD), dir).error);
    (void)op_expire(as(THIRD), OLD, 1, UINT64_MAX);
    cr_assert_eq(bar(NEW, dir, OLD), 0);
    store_fixture_session_after(&f, OLD, 1, 1);
}

TestSuite(quota_bar, .init = set_up_barred, .fini = tear_down);

Test(quota_bar, is_no_command_below_its_feature_level)
{
    store_fixture_deinit(&f);
    begin_cluster(LEVEL_TWELFTH);
    cr_expect_eq(bar(NEW, dir, OLD), EINVAL);
    cr_expect_eq(apply(OLD, unbar_command()), EINVAL);
}

Test(quota_bar, affects_one_host_in_one_quota)
{
    cr_expect(!claims_of_host(OLD) || claims_of_host(OLD)->is_over);
    cr_expect_eq(write_as(OLD, file), EROFS);
    cr_expect_eq(op_claim(as(OLD), dir).error, EROFS);
    cr_expect(!write_as(NEW, file) && !write_as(THIRD, file));
    cr_expect_eq(write_as(OLD, make_file(other, "file")), 0);
}

Test(quota_bar, needs_a_silent_member_and_an_author_that_can_write)
{
    cr_expect_eq(bar(NEW, other, OLD), EBUSY);
    cr_expect_eq(bar(NEW, dir, REJOINED), EAGAIN);
    (void)op_expire(as(THIRD), NEW, 1, UINT64_MAX);
    cr_expect_eq(bar(OLD, dir, NEW), EPERM);
    cr_expect_eq(bar(THIRD, FS_ROOT_INO, NEW), ENOENT);
    cr_expect_eq(bar(THIRD, dir, NEW), 0);
    cr_expect_eq(write_as(OLD, file), EROFS);
}

Test(quota_bar, ends_only_after_the_earlier_changes_of_its_host)
{
    const struct fs_command late = {.op = FS_WRITE, .ino = file, .data = "x", .data_size = 1};
    cr_assert(!apply(NEW, unbar_command()) && !move(NEW, dir, FS_OWNER_CLEAR));
    uint64_t low = as(OLD)->sequence + 1;
    cr_expect_eq(apply_numbered(low, low + 1, unbar_command()), EAGAIN);
    cr_expect_eq(apply_numbered(low, low, late), EROFS);
    cr_expect_eq(apply_numbered(low, low + 2, unbar_command()), 0);
    cr_expect_eq(apply_numbered(low, low + 3, late), 0);
}

Test(quota_bar, outlasts_a_restart_and_a_rejoin)
{
    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    store_fixture_session(&f, OLD, 2);
    cr_expect_eq(write_as(OLD, file), EROFS);
    cr_assert_eq(rejoin(), 0);
    store_fixture_session(&f, REJOINED, 5);
    cr_expect_eq(op_chmod(&f, dir, 0700).error, EROFS);
}

Test(quota_bar, can_end_in_a_recovered_cluster)
{
    cr_assert_eq(store_rebase(f.store, &(struct member){.node = OLD, .name = "alone"}), 0);
    f.slot++;
    store_fixture_session(&f, OLD, 2);
    cr_expect(!apply(OLD, unbar_command()) && !write_as(OLD, file));
}

Test(quota_owner, of_the_root_directory_does_not_prevent_an_upgrade)
{
    store_fixture_deinit(&f);
    store_fixture_init_at(&f, 3, LEVEL_FOURTEENTH);
    cr_assert_eq(set_quota(FS_ROOT_INO), 0);
    cr_assert_eq(move(OLD, FS_ROOT_INO, FS_OWNER_TAKE), 0);
    store_fixture_raise(as(THIRD), test_level(LEVEL_CONDITIONS));
    cr_expect_eq(store_level(f.store), test_level(LEVEL_CONDITIONS));
}
