#include <criterion/criterion.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/level.h"
#include "fs/store/claims.h"
#include "fs/store/locks.h"
#include "fs/store/read/lock_query.h"
#include "migrate/old_levels.h"
#include "tests/support/store_ops.h"

/* Host 1 runs the services DATABASE and BYSTANDER, and falls silent. */
enum { OLD = 1, NEW = 2, THIRD = 3, DATABASE = 100, BYSTANDER = 200, STANDBY = 300 };
enum { X = FS_LOCK_EXCLUSIVE, SHARED = 0, ERROR = 1000, NO_RECORD = -1 };

static struct store_fixture f;
static uint64_t first, second, data, last_id;

static void setup_at(uint32_t level)
{
    store_fixture_init_at(&f, 3, level);
    first = made(op_create(&f, FS_ROOT_INO, "first", 0644, 0));
    second = made(op_create(&f, FS_ROOT_INO, "second", 0644, 0));
    data = made(op_create(&f, FS_ROOT_INO, "data", 0644, 0));
}

static void setup(void)
{
    setup_at(test_level(LEVEL_SEVENTH));
}

static void setup_sixth(void)
{
    setup_at(LEVEL_SIXTH);
}

static void setup_eleventh(void)
{
    setup_at(test_level(LEVEL_ELEVENTH));
}

static void setup_lost_locks(void)
{
    setenv("PAXFS_UNFINISHED", "1", 1);
    setup_at(LEVEL_LOST_LOCKS);
}

static void teardown(void)
{
    ASSERT(store_fixture_is_sound(&f));
    store_fixture_deinit(&f);
}

TestSuite(apply_fence, .init = setup, .fini = teardown);
TestSuite(apply_fence_upgrade, .init = setup_sixth, .fini = teardown);
TestSuite(apply_release, .init = setup_eleventh, .fini = teardown);
TestSuite(apply_lost_locks, .init = setup_lost_locks, .fini = teardown);

static struct fs_outcome apply_as(uint64_t node, struct fs_command c)
{
    store_fixture_as(&f, node);
    return store_fixture_apply(&f, &c);
}

static struct fs_lock lock_of(uint16_t service, uint64_t ino, uint32_t flags)
{
    return (struct fs_lock){.owner = service + 1U,
                            .handle = (service + 1U) * UINT64_C(1000) + ino,
                            .id = ++last_id,
                            .end = 9,
                            .flags = flags | (uint32_t)service << FS_LOCK_SERVICE_SHIFT};
}

/* Returns the verdict, or ERROR plus the errno. */
static int lock(uint64_t node, uint16_t service, uint64_t ino, uint32_t flags)
{
    struct fs_outcome o = apply_as(node, (struct fs_command){.op = FS_LOCK,
                                                             .ino = ino,
                                                             .lock = lock_of(service, ino, flags),
                                                             .has_service = service != SERVICE_ANY,
                                                             .service = service});
    return o.error ? ERROR + o.error : (int)o.verdict;
}

static struct fs_command write_by(uint16_t service)
{
    return (struct fs_command){.op = FS_WRITE,
                               .ino = data,
                               .data = "x",
                               .data_size = 1,
                               .has_service = true,
                               .service = service};
}

static int write_error(uint64_t node, uint16_t service)
{
    return apply_as(node, write_by(service)).error;
}

static uint64_t epoch_of(uint64_t node)
{
    store_fixture_as(&f, node);
    return f.epoch;
}

static void expire(uint64_t node)
{
    uint64_t epoch = epoch_of(node);
    store_fixture_as(&f, THIRD);
    cr_assert_eq(op_expire(&f, node, epoch, UINT64_MAX).error, 0);
}

static void reopen(uint64_t node)
{
    store_fixture_session_after(&f, node, 1, epoch_of(node));
}

static int end_fence(uint16_t service, uint64_t epoch)
{
    const uint8_t bytes[] = {(uint8_t)service, (uint8_t)(service >> 8)};
    return apply_as(OLD,
                    (struct fs_command){
                        .op = FS_FENCE_END, .epoch = epoch, .data = bytes, .data_size = 2})
        .error;
}

static struct member member_of(uint64_t node)
{
    struct membership m;
    store_membership(f.store, &m);
    cr_assert_lt(membership_seat(&m, node), MEMBERS_MAX);
    return m.members[membership_seat(&m, node)];
}

static int fence(enum fs_op op, uint64_t node)
{
    const struct member m = member_of(node);
    struct fs_command c = {
        .op = op, .node = node, .name = m.name, .name_size = (uint32_t)strlen(m.name)};
    return apply_as(THIRD, c).error;
}

struct search {
    uint64_t node, ino;
    int state;
};

static void find_record(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    struct search *s = context;
    if (is_held && ino == s->ino && l->node == s->node)
        s->state = (int)(l->as.flags & (FS_LOCK_SILENT | FS_LOCK_REVOKED));
}

/* Returns 0 for a held lock, FS_LOCK_SILENT, FS_LOCK_REVOKED or NO_RECORD. */
static int state_of(uint64_t node, uint64_t ino)
{
    struct search s = {node, ino, NO_RECORD};
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(store_locks(f.reader, find_record, &s), 0);
    store_read_end(f.reader);
    return s.state;
}

static bool has_lost_locks(void)
{
    return store_level(f.store) >= LEVEL_LOST_LOCKS;
}

static void fail_over(void)
{
    cr_assert_eq(lock(OLD, DATABASE, first, X), FS_LOCK_GRANTED);
    expire(OLD);
    cr_assert_eq(lock(NEW, STANDBY, first, X), FS_LOCK_GRANTED);
    reopen(OLD);
}

Test(apply_fence, a_lock_that_nobody_wanted_survives_an_expiry)
{
    lock(OLD, DATABASE, first, X);
    expire(OLD);
    cr_expect_eq(state_of(OLD, first), FS_LOCK_SILENT);
    reopen(OLD);
    cr_expect_eq(state_of(OLD, first), 0);
    cr_expect_eq(lock(NEW, STANDBY, first, X), FS_LOCK_REFUSED);
    cr_expect_eq(write_error(OLD, DATABASE), 0);
}

Test(apply_fence, a_grant_fences_only_the_service_of_the_silent_owner)
{
    lock(OLD, BYSTANDER, second, X);
    fail_over();
    cr_expect_eq(write_error(OLD, DATABASE), EIO);
    cr_expect_eq(write_error(OLD, SERVICE_ANY), EIO);
    cr_expect_eq(lock(OLD, DATABASE, data, X), ERROR + EIO);
    cr_expect_eq(store_fixture_attr(&f, data).size, 0);
    cr_expect_eq(write_error(OLD, BYSTANDER), 0);
    cr_expect_eq(write_error(NEW, DATABASE), 0);
    cr_expect_eq(state_of(OLD, second), 0);
}

Test(apply_fence, every_kind_of_change_must_name_its_service)
{
    static const enum fs_op ops[] = {
        FS_CREATE,      FS_MKDIR,   FS_MKNOD,   FS_SYMLINK, FS_LINK,          FS_UNLINK,
        FS_RMDIR,       FS_RENAME,  FS_SETATTR, FS_WRITE,   FS_FALLOCATE,     FS_SETXATTR,
        FS_REMOVEXATTR, FS_SET_ACL, FS_TMPFILE, FS_COPY,    FS_SNAPSHOT_COPY, FS_LOCK};
    fail_over();
    for (size_t i = 0; i < ARRAY_COUNT(ops); i++) {
        struct fs_command c = {.op = ops[i],
                               .ino = data,
                               .parent = FS_ROOT_INO,
                               .new_parent = FS_ROOT_INO,
                               .name = "data",
                               .name_size = 4,
                               .new_name = "new",
                               .new_name_size = 3,
                               .service = DATABASE};
        c.name_size = c.op == FS_LOCK ? 0 : c.name_size; /* it would be the owner's unit */
        cr_expect_eq(apply_as(OLD, c).error, FS_NEEDS_SERVICE, "%s", fs_op_name(c.op));
        c.has_service = true;
        cr_expect_eq(apply_as(OLD, c).error, EIO, "%s", fs_op_name(c.op));
    }
}

Test(apply_fence, the_expiry_grants_a_waiting_lock_and_revokes_the_other_locks_of_the_service)
{
    lock(OLD, DATABASE, first, X);
    lock(OLD, DATABASE, second, X);
    cr_expect_eq(lock(NEW, STANDBY, second, X | FS_LOCK_WAIT), FS_LOCK_QUEUED);
    expire(OLD);
    cr_expect_eq(state_of(NEW, second), 0);
    cr_expect_eq(state_of(OLD, first), FS_LOCK_REVOKED);
    cr_expect_eq(state_of(OLD, second), FS_LOCK_REVOKED);
}

Test(apply_fence, a_request_that_a_live_lock_refuses_revokes_nothing)
{
    lock(OLD, DATABASE, first, SHARED);
    lock(THIRD, DATABASE, first, SHARED);
    expire(OLD);
    cr_expect_eq(lock(NEW, STANDBY, first, X), FS_LOCK_REFUSED);
    cr_expect_eq(lock(NEW, STANDBY, first, SHARED), FS_LOCK_GRANTED);
    cr_expect_eq(state_of(OLD, first), FS_LOCK_SILENT);
}

Test(apply_fence, a_probe_and_a_lock_of_shared_memory_revoke_shared_locks)
{
    lock(OLD, DATABASE, first, SHARED);
    lock(OLD, BYSTANDER, second, SHARED);
    expire(OLD);
    lock(NEW, STANDBY, first, X | FS_LOCK_TRY | FS_LOCK_PROBE);
    cr_expect_eq(state_of(OLD, first), FS_LOCK_REVOKED);
    cr_expect_eq(state_of(NEW, first), NO_RECORD);
    lock(NEW, STANDBY, second, SHARED | FS_LOCK_ONE_HOST);
    cr_expect_eq(state_of(OLD, second), FS_LOCK_REVOKED);
}

Test(apply_fence, a_lock_without_a_service_fences_the_whole_host)
{
    lock(OLD, SERVICE_ANY, first, X);
    lock(OLD, BYSTANDER, second, X);
    expire(OLD);
    lock(NEW, STANDBY, first, X);
    reopen(OLD);
    cr_expect_eq(write_error(OLD, BYSTANDER), EIO);
    cr_expect_eq(state_of(OLD, second), FS_LOCK_REVOKED);
}

Test(apply_fence, a_lock_that_fences_only_its_descriptor_ends_with_its_close)
{
    const struct fs_lock held = lock_of(SERVICE_ANY, data, X | FS_LOCK_NO_FENCE);
    apply_as(OLD, (struct fs_command){.op = FS_LOCK, .ino = data, .lock = held});
    expire(OLD);
    lock(NEW, STANDBY, data, X);
    reopen(OLD);
    struct fs_command through = write_by(DATABASE);
    through.through = held.handle;
    cr_expect_eq(apply_as(OLD, through).error, EIO);
    bool fences_file = store_level(f.store) >= LEVEL_ELEVENTH;
    cr_expect_eq(write_error(OLD, DATABASE), fences_file ? EIO : 0);
    struct fs_command elsewhere = write_by(DATABASE);
    elsewhere.ino = first;
    cr_expect_eq(apply_as(OLD, elsewhere).error, 0);
    apply_as(OLD, (struct fs_command){.op = FS_LOCK_DROP, .ino = data, .lock = held});
    cr_expect_eq(write_error(OLD, SERVICE_ANY), 0);
    cr_expect_eq(write_error(OLD, DATABASE), has_lost_locks() ? EIO : 0, "the bar of its host");
    if (fences_file) /* a record protects the name while the other host holds its lock */
        apply_as(NEW, (struct fs_command){
                          .op = FS_LOCK_DROP, .ino = data, .lock = lock_of(STANDBY, data, 0)});
    cr_expect_eq(state_of(OLD, data), NO_RECORD);
}

Test(apply_fence, too_many_fenced_services_fence_the_whole_host)
{
    for (unsigned i = 1; i <= FENCED_SERVICES_MAX + 1; i++)
        lock(OLD, (uint16_t)i, i % 2 ? first : second, SHARED);
    expire(OLD);
    lock(NEW, STANDBY, first, X);
    lock(NEW, STANDBY, second, X);
    reopen(OLD);
    cr_expect_eq(write_error(OLD, BYSTANDER), EIO);
    cr_expect_eq(end_fence(SERVICE_ANY, epoch_of(OLD)), 0);
    cr_expect_eq(state_of(OLD, first), NO_RECORD);
}

Test(apply_fence, a_fence_outlasts_the_close_until_its_host_ends_it)
{
    fail_over();
    const struct fs_lock held = lock_of(DATABASE, first, 0);
    apply_as(OLD, (struct fs_command){.op = FS_LOCK_LEAVE, .ino = first, .lock = held});
    apply_as(OLD, (struct fs_command){.op = FS_LOCK_DROP, .ino = first, .lock = held});
    cr_expect_eq(state_of(OLD, first), FS_LOCK_REVOKED);
    cr_expect_eq(end_fence(DATABASE, epoch_of(OLD) - 1), EAGAIN);
    cr_expect_eq(write_error(OLD, DATABASE), EIO);
    cr_expect_eq(end_fence(DATABASE, epoch_of(OLD)), 0);
    cr_expect_eq(write_error(OLD, DATABASE), 0);
    cr_expect_eq(state_of(OLD, first), NO_RECORD);
}

Test(apply_fence, a_fence_does_not_end_before_an_earlier_command)
{
    static const uint8_t services[] = {DATABASE, 0};
    uint8_t bytes[64];
    fail_over();
    const struct fs_command end = {
        .op = FS_FENCE_END, .epoch = epoch_of(OLD), .data = services, .data_size = 2};
    const struct command overtaking = {.node = OLD,
                                       .epoch = f.epoch,
                                       .sequence = f.sequence + 2,
                                       .low = f.sequence + 1,
                                       .bytes = bytes,
                                       .size = (uint32_t)fs_command_encode(&end, bytes, 64)};
    cr_expect_eq(store_fixture_apply_bytes(&f, &overtaking).outcome.error, EAGAIN);
    cr_expect_eq(write_error(OLD, DATABASE), EIO);
}

Test(apply_fence, a_new_incarnation_loses_its_silent_locks)
{
    lock(OLD, DATABASE, first, X);
    expire(OLD);
    store_fixture_session(&f, OLD, 2);
    cr_expect_eq(state_of(OLD, first), has_lost_locks() ? FS_LOCK_REVOKED : NO_RECORD);
}

Test(apply_fence, fences_survive_a_restart_of_the_store)
{
    fail_over();
    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    cr_expect_eq(write_error(OLD, DATABASE), EIO);
}

Test(apply_fence, a_removed_member_leaves_no_lock)
{
    lock(OLD, BYSTANDER, second, X);
    lock(OLD, DATABASE, first, X);
    expire(OLD);
    lock(NEW, STANDBY, first, X);
    cr_assert_eq(op_remove(&f, OLD).verdict, MEMBERSHIP_DONE);
    cr_expect_eq(state_of(OLD, first), NO_RECORD);
    cr_expect_eq(state_of(OLD, second), NO_RECORD);
    reopen(OLD);
    end_fence(DATABASE, epoch_of(OLD));
    cr_expect_eq(write_error(OLD, DATABASE), EIO);
}

Test(apply_fence, a_fence_outlasts_the_removal_of_its_member)
{
    fail_over();
    store_fixture_as(&f, THIRD);
    uint64_t from = op_remove(&f, OLD).from;
    while (f.slot <= from)
        apply_as(THIRD, (struct fs_command){.op = FS_FORGET});
    cr_expect_eq(write_error(OLD, DATABASE), EIO);
}

static void rejoin(uint64_t node)
{
    const struct member m = member_of(OLD);
    const struct fs_command c = {.op = FS_RETURN,
                                 .level = store_level(f.store),
                                 .node = node,
                                 .former = OLD,
                                 .name = m.name,
                                 .name_size = (uint32_t)strlen(m.name),
                                 .address = "10.0.0.1:1",
                                 .address_size = 10};
    cr_assert_eq(apply_as(THIRD, c).verdict, MEMBERSHIP_DONE);
}

Test(apply_fence, a_host_that_rejoins_under_a_new_id_has_its_lock_owners_fenced)
{
    lock(OLD, DATABASE, first, X);
    lock(NEW, STANDBY, first, X | FS_LOCK_WAIT);
    rejoin(9);
    cr_expect_eq(state_of(NEW, first), 0);
    cr_expect_eq(state_of(9, first), FS_LOCK_REVOKED);
    store_fixture_session(&f, 9, 1);
    struct fs_command c = write_by(DATABASE);
    cr_expect_eq(store_fixture_apply(&f, &c).error, EIO);
    c.service = BYSTANDER;
    cr_expect_eq(store_fixture_apply(&f, &c).error, 0);
}

Test(apply_fence, the_fence_of_a_host_survives_a_rejoin)
{
    fence(FS_FENCE, OLD);
    rejoin(9);
    cr_expect(member_of(9).fences.is_host_fenced);
}

Test(apply_fence, a_fenced_host_needs_an_unfence_and_a_new_mount)
{
    lock(OLD, DATABASE, first, X);
    cr_expect_eq(fence(FS_FENCE, OLD), 0);
    cr_expect_eq(fence(FS_FENCE, OLD), EALREADY);
    cr_expect_eq(lock(NEW, STANDBY, first, X), FS_LOCK_GRANTED);
    reopen(OLD);
    cr_expect_eq(write_error(OLD, BYSTANDER), EIO);
    cr_expect_eq(fence(FS_UNFENCE, OLD), 0);
    cr_expect_eq(fence(FS_UNFENCE, OLD), EALREADY);
    cr_expect_eq(write_error(OLD, BYSTANDER), EIO);
    apply_as(OLD, (struct fs_command){.op = FS_MOUNTED});
    cr_expect_eq(write_error(OLD, BYSTANDER), 0);
}

Test(apply_fence, a_new_mount_does_not_end_the_fence_of_a_host)
{
    fence(FS_FENCE, OLD);
    store_fixture_session(&f, OLD, 2);
    store_fixture_apply(&f, &(struct fs_command){.op = FS_MOUNTED});
    const struct fs_command c = write_by(BYSTANDER);
    cr_expect_eq(store_fixture_apply(&f, &c).error, EIO);
    cr_expect(!member_of(OLD).fences.needs_mount);
}

Test(apply_fence, the_lock_timeout_has_a_range)
{
    struct membership m;
    struct fs_command c = {.op = FS_SET_LOCK_TIMEOUT, .number = LOCK_TIMEOUT_S_MIN - 1};
    cr_expect_eq(apply_as(OLD, c).error, ERANGE);
    c.number = LOCK_TIMEOUT_S_MAX + 1;
    cr_expect_eq(apply_as(OLD, c).error, ERANGE);
    c.number = LOCK_TIMEOUT_S_MIN;
    cr_expect_eq(apply_as(OLD, c).error, 0);
    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    store_membership(f.store, &m);
    cr_expect_eq(membership_lock_timeout_s(&m), LOCK_TIMEOUT_S_MIN);
}

Test(apply_fence_upgrade, below_level_7_an_expiry_frees_the_locks_and_nothing_is_fenced)
{
    cr_expect_eq(lock(OLD, DATABASE, first, X), ERROR + EINVAL);
    cr_expect_eq(write_error(OLD, DATABASE), EINVAL);
    cr_expect_eq(fence(FS_FENCE, OLD), EINVAL);
    cr_expect_eq(lock(OLD, SERVICE_ANY, first, X), FS_LOCK_GRANTED);
    expire(OLD);
    cr_expect_eq(state_of(OLD, first), NO_RECORD);
}

Test(apply_fence_upgrade, the_upgrade_records_which_epochs_have_lost_their_locks)
{
    uint64_t lost = epoch_of(OLD);
    expire(OLD);
    reopen(OLD);
    cr_assert_eq(apply_as(OLD, (struct fs_command){.op = FS_WORK_AHEAD}).error, 0);
    store_fixture_raise(&f, test_level(LEVEL_SEVENTH)); /* it turns write-behind on */
    cr_expect_eq(member_of(OLD).fences.freed_epoch, lost);
    cr_expect_eq(member_of(NEW).fences.freed_epoch, epoch_of(NEW) - 1);
}

/* ---- released locks ---- */

static void unlock(uint64_t node, uint16_t service, uint64_t ino, uint64_t start, uint64_t end)
{
    struct fs_command c = {.op = FS_UNLOCK, .ino = ino, .lock = lock_of(service, ino, 0)};
    c.lock.start = start;
    c.lock.end = end;
    cr_assert_eq(apply_as(node, c).error, 0);
}

static int unlink_error(uint16_t service, const char *name)
{
    return apply_as(OLD, (struct fs_command){.op = FS_UNLINK,
                                             .parent = FS_ROOT_INO,
                                             .name = name,
                                             .name_size = (uint32_t)strlen(name),
                                             .has_service = true,
                                             .service = service})
        .error;
}

static void lose_lock_of_data(uint32_t flags)
{
    cr_assert_eq(lock(OLD, DATABASE, data, X | flags), FS_LOCK_GRANTED);
    expire(OLD);
    cr_assert_eq(lock(NEW, STANDBY, data, X), FS_LOCK_GRANTED);
    reopen(OLD);
}

Test(apply_fence, below_level_11_a_lost_lock_does_not_fence_its_file_and_has_no_unit)
{
    teardown();
    setup_at(LEVEL_TENTH);
    lose_lock_of_data(0);
    unlock(OLD, DATABASE, data, 0, 9);
    cr_expect_eq(end_fence(DATABASE, epoch_of(OLD)), 0);
    cr_expect_eq(unlink_error(DATABASE, "data"), 0);
    const struct fs_command named = {
        .op = FS_LOCK, .ino = first, .lock = lock_of(0, first, X), .name = "a", .name_size = 1};
    cr_expect_eq(apply_as(OLD, named).error, EINVAL);
}

Test(apply_release, the_name_is_protected_until_no_other_host_holds_a_lock)
{
    lose_lock_of_data(0);
    unlock(OLD, DATABASE, data, 0, 9);
    cr_expect_eq(write_error(OLD, DATABASE), EIO);
    cr_expect_eq(end_fence(DATABASE, epoch_of(OLD)), 0);
    cr_expect_eq(write_error(OLD, DATABASE), 0);
    cr_expect_eq(unlink_error(DATABASE, "second"), 0);
    cr_expect_eq(unlink_error(SERVICE_ANY, "data"), EIO);
    cr_expect_eq(lock(THIRD, STANDBY, data, X | FS_LOCK_WAIT), FS_LOCK_QUEUED);
    cr_expect_eq(lock(OLD, DATABASE, data, X | FS_LOCK_WAIT), FS_LOCK_QUEUED);
    unlock(NEW, STANDBY, data, 0, 9);
    cr_expect_eq(unlink_error(DATABASE, "data"), EIO);
    unlock(THIRD, STANDBY, data, 0, 9);
    cr_expect_eq(state_of(OLD, data), 0);
    cr_expect_eq(unlink_error(DATABASE, "data"), 0);
}

Test(apply_release, a_file_fence_lasts_until_the_last_byte_is_unlocked)
{
    lose_lock_of_data(FS_LOCK_NO_FENCE);
    const int barred = has_lost_locks() ? EIO : 0;
    cr_expect_eq(member_of(OLD).fences.count, 0);
    cr_expect_eq(write_error(OLD, BYSTANDER), barred);
    const uint64_t ranges[][2] = {{4, 5}, {0, 2}, {8, 20}, {3, 3}, {6, 7}};
    for (size_t i = 0; i < ARRAY_COUNT(ranges); i++) {
        cr_expect_eq(write_error(OLD, DATABASE), EIO, "before unlock %zu", i);
        unlock(OLD, DATABASE, data, ranges[i][0], ranges[i][1]);
    }
    cr_expect_eq(write_error(OLD, DATABASE), 0);
    cr_expect_eq(unlink_error(DATABASE, "data"), EIO);
    cr_expect_eq(unlink_error(BYSTANDER, "data"), barred);
}

Test(apply_release, an_owner_cannot_lock_through_another_descriptor_before_it_unlocks)
{
    lose_lock_of_data(FS_LOCK_NO_FENCE);
    unlock(NEW, STANDBY, data, 0, 9);
    struct fs_command again = {.op = FS_LOCK, .ino = data, .lock = lock_of(DATABASE, data, X)};
    again.lock.handle++;
    cr_expect_eq(apply_as(OLD, again).error, EIO);
    cr_expect_eq(lock(OLD, BYSTANDER, data, X), FS_LOCK_GRANTED);
}

Test(apply_release, each_kind_of_close_releases_a_file_fence)
{
    static const enum fs_op closes[] = {FS_LOCK_LEAVE, FS_LOCK_DROP};
    for (size_t i = 0; i < ARRAY_COUNT(closes); i++) {
        lose_lock_of_data(FS_LOCK_NO_FENCE);
        apply_as(OLD, (struct fs_command){
                          .op = closes[i], .ino = data, .lock = lock_of(DATABASE, data, 0)});
        cr_expect_eq(write_error(OLD, DATABASE), 0);
        cr_expect_eq(unlink_error(DATABASE, "data"), EIO);
        unlock(NEW, STANDBY, data, 0, 9);
    }
}

Test(apply_release, a_fence_of_the_host_ends_the_bars_of_its_released_locks)
{
    lose_lock_of_data(FS_LOCK_NO_FENCE);
    unlock(OLD, DATABASE, data, 0, 9);
    cr_assert_eq(fence(FS_FENCE, OLD), 0);
    cr_assert_eq(fence(FS_UNFENCE, OLD), 0);
    reopen(OLD);
    cr_assert_eq(apply_as(OLD, (struct fs_command){.op = FS_MOUNTED}).error, 0);
    cr_expect_eq(write_error(OLD, BYSTANDER), 0);
    cr_expect_eq(unlink_error(DATABASE, "data"), has_lost_locks() ? EIO : 0, "as after a reboot");
}

static void copy_unit(void *unit, uint64_t ino, const struct lock *l, bool is_held)
{
    if (ino == first && l->node == OLD && is_held)
        memcpy(unit, l->unit, sizeof l->unit);
}

Test(apply_release, a_lock_keeps_the_name_of_its_unit)
{
    char name[LOCK_UNIT_SIZE + 1], found[LOCK_UNIT_SIZE] = "";
    memset(name, 'x', sizeof name);
    struct fs_command c = {.op = FS_LOCK, .ino = first, .lock = lock_of(DATABASE, first, SHARED)};
    c.name = name;
    c.name_size = LOCK_UNIT_SIZE;
    cr_expect_eq(apply_as(OLD, c).error, EINVAL);
    name[--c.name_size] = '\0';
    cr_expect_eq(apply_as(OLD, c).verdict, FS_LOCK_GRANTED);
    cr_expect_eq(lock(NEW, STANDBY, first, SHARED), FS_LOCK_GRANTED);
    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(store_locks(f.reader, copy_unit, found), 0);
    store_read_end(f.reader);
    cr_expect_str_eq(found, name);
}

/* ---- lost locks ---- */

static int drop(uint64_t node, uint16_t service, uint64_t ino)
{
    const struct fs_lock held = {.handle = lock_of(service, ino, 0).handle};
    return apply_as(node, (struct fs_command){.op = FS_LOCK_DROP, .ino = ino, .lock = held}).error;
}

Test(apply_lost_locks, of_an_ended_mount_fence_until_each_is_released)
{
    lock(OLD, DATABASE, first, X);
    lock(OLD, DATABASE, second, SHARED | FS_LOCK_NO_FENCE);
    store_fixture_session(&f, OLD, 2);
    cr_expect_eq(lock(NEW, STANDBY, first, X), FS_LOCK_GRANTED);
    cr_expect_eq(write_error(OLD, DATABASE), EIO);
    cr_expect_eq(write_error(OLD, BYSTANDER), 0);
    drop(OLD, DATABASE, first);
    cr_expect_eq(end_fence(DATABASE, epoch_of(OLD)), EAGAIN);
    drop(OLD, DATABASE, second);
    cr_expect_eq(end_fence(DATABASE, epoch_of(OLD)), 0);
    cr_expect_eq(write_error(OLD, DATABASE), 0);
}

/* The call was answered before the mount ended, so the change must not fail. */
Test(apply_lost_locks, do_not_refuse_an_inherited_write_buffer)
{
    const uint64_t dir = made(op_mkdir(&f, FS_ROOT_INO, "dir", 0755));
    data = made(op_create(&f, dir, "file", 0644, 0));
    lock(OLD, DATABASE, data, X);
    cr_assert_eq(op_claim(&f, dir).error, 0);
    const uint64_t generation = claims_find_host(f.store->claims, OLD)->number;
    store_fixture_session(&f, OLD, 2);
    struct fs_command write = write_by(DATABASE);
    write.through = lock_of(DATABASE, data, X).handle;
    const struct fs_command again = {
        .op = FS_LOCK, .ino = data, .lock = lock_of(DATABASE, data, X)};
    cr_expect_eq(op_ahead(&f, generation, 1, &write).error, 0);
    cr_expect_eq(op_ahead(&f, generation, 2, &again).error, 0);
    apply_as(OLD, (struct fs_command){.op = FS_UNLOCK, .ino = data, .lock = again.lock});
    cr_expect_eq(end_fence(DATABASE, epoch_of(OLD)), EAGAIN);
    cr_expect_eq(state_of(OLD, data), FS_LOCK_REVOKED);
    cr_expect_eq(write_error(OLD, DATABASE), EIO);
}

static int lock_byte(uint64_t node, uint16_t service, uint64_t byte, uint32_t flags)
{
    struct fs_command c = {.op = FS_LOCK,
                           .ino = data,
                           .lock = lock_of(service, data, flags),
                           .has_service = true,
                           .service = service};
    c.lock.start = c.lock.end = byte;
    const struct fs_outcome o = apply_as(node, c);
    return o.error ? ERROR + o.error : (int)o.verdict;
}

Test(apply_lost_locks, bar_their_host_although_it_locks_other_bytes)
{
    lock_byte(OLD, DATABASE, 0, X);
    expire(OLD);
    lock_byte(NEW, STANDBY, 0, X);
    reopen(OLD);
    cr_expect_eq(write_error(OLD, BYSTANDER), EIO);
    cr_expect_eq(lock_byte(OLD, STANDBY, 1, X), FS_LOCK_GRANTED);
    cr_expect_eq(write_error(OLD, STANDBY), 0);
    cr_expect_eq(write_error(OLD, BYSTANDER), EIO);
    drop(NEW, STANDBY, data);
    cr_expect_eq(lock_byte(OLD, STANDBY, 0, X), FS_LOCK_GRANTED);
    cr_expect_eq(write_error(OLD, BYSTANDER), 0);
}

/* @node holds @count more locks on the even bytes of @ino, through @handles descriptors. A command
 * for each would take quadratic time. */
static void fill(uint64_t node, uint64_t ino, uint32_t count, uint32_t handles)
{
    struct lock_table *t;
    store_fixture_begin(&f);
    cr_assert_eq(locks_load(f.store, ino, &t), 0);
    for (uint64_t i = 0; i < count; i++) {
        struct lock l = {.as = lock_of(node == OLD ? DATABASE : STANDBY, ino, SHARED),
                         .node = node};
        l.as.start = l.as.end = 2 * i;
        l.as.handle += i % handles << 32;
        t->held[t->held_count++] = l;
    }
    cr_assert_eq(locks_store(f.store, ino), 0);
    store_fixture_commit(&f);
}

static void find_unreleased(void *found, uint64_t ino, const struct lock *l, bool is_held)
{
    (void)ino, (void)is_held;
    *(bool *)found |= l->node == OLD && !(l->as.flags & FS_LOCK_RELEASED);
}

static bool awaits_release(uint64_t ino)
{
    bool is_found = false;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(store_file_locks(f.reader, ino, find_unreleased, &is_found), 0);
    store_read_end(f.reader);
    return is_found;
}

Test(apply_lost_locks, are_merged_for_a_successor_and_fence_until_all_are_unlocked)
{
    fill(OLD, data, LOCKS_PER_INODE_MAX, 1);
    expire(OLD);
    fill(NEW, data, LOST_LOCKS_ROOM, 1);
    cr_expect_eq(lock_byte(NEW, STANDBY, 50000, SHARED), FS_LOCK_GRANTED);
    fill(NEW, data, LOCKS_PER_INODE_MAX - LOST_LOCKS_ROOM - 2, 1);
    cr_expect_eq(lock_byte(NEW, STANDBY, 100000, X), FS_LOCK_GRANTED);
    cr_expect_eq(lock_byte(NEW, STANDBY, 100002, X), ERROR + ENOLCK);
    reopen(OLD);
    struct fs_command unlock = {.op = FS_UNLOCK, .ino = data, .lock = lock_of(DATABASE, data, 0)};
    unlock.lock.end = 2 * (LOCKS_PER_INODE_MAX - 1) - 1;
    apply_as(OLD, unlock);
    cr_expect_eq(write_error(OLD, DATABASE), EIO);
    cr_expect(awaits_release(data));
    unlock.lock.end++;
    apply_as(OLD, unlock);
    cr_expect(!awaits_release(data));
}

Test(apply_lost_locks, of_many_descriptors_leave_room_for_a_successor)
{
    fill(OLD, data, LOCKS_PER_INODE_MAX, LOCKS_PER_INODE_MAX);
    expire(OLD);
    cr_expect_eq(lock(NEW, STANDBY, data, SHARED), FS_LOCK_GRANTED);
}

Test(apply_lost_locks, do_not_count_toward_the_total_and_return_with_their_host)
{
    for (uint32_t i = 0; i < LOCKS_MAX / LOCKS_PER_INODE_MAX; i++) {
        char name[16];
        snprintf(name, sizeof name, "full%u", i);
        second = made(op_create(&f, FS_ROOT_INO, name, 0644, 0));
        fill(OLD, second, LOCKS_PER_INODE_MAX, 1);
    }
    cr_expect_eq(lock(NEW, STANDBY, first, X), ERROR + ENOLCK);
    expire(OLD);
    cr_expect_eq(lock(NEW, STANDBY, first, X), FS_LOCK_GRANTED);
    reopen(OLD);
    cr_expect_eq(state_of(OLD, second), 0);
    cr_expect_eq(lock(NEW, STANDBY, data, X), ERROR + ENOLCK);
}
