/* Rolling upgrades: raising the feature level, and the commands that depend on it. */
#include <criterion/criterion.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/cursor.h"
#include "base/level.h"
#include "fs/store/claims.h"
#include "fs/store/records/state.h"
#include "migrate/old_levels.h"
#include "tests/support/store_ops.h"

#define DAY  (UINT64_C(86400) * NS_PER_S)
#define ROOT FS_ROOT_INO

static struct store_fixture f;

static void setup(void)
{
    store_fixture_init_at(&f, 3, LEVEL_FIRST);
    for (uint64_t node = 3; node >= 1; node--)
        store_fixture_session(&f, node, 7);
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(apply_level, .init = setup, .fini = teardown);

static struct membership members(void)
{
    struct membership m;
    store_membership(f.store, &m);
    return m;
}

/* A command that lists nodes 1 to @count as ready in incarnation 7. */
static struct fs_command raise_to(uint32_t level, uint32_t count)
{
    static uint8_t ready[MEMBERS_MAX * READY_SIZE];
    struct writer w = writer_of(ready, sizeof ready);
    for (uint64_t node = 1; node <= count; node++) {
        write_u64(&w, node);
        write_u64(&w, 7);
    }
    return (struct fs_command){
        .op = FS_RAISE_LEVEL, .level = level, .data = ready, .data_size = (uint32_t)w.size};
}

static int error_of(struct fs_command c)
{
    return store_fixture_apply(&f, &c).error;
}

static void noops(uint64_t count)
{
    store_fixture_begin(&f);
    for (uint64_t i = 0; i < count; i++)
        store_fixture_apply_bytes(&f, command_noop());
    store_fixture_commit(&f);
}

Test(apply_level, rises_once_each_member_is_ready_in_its_current_incarnation)
{
    const uint32_t level = test_level(LEVEL_SECOND);
    cr_expect_eq(members().level, LEVEL_FIRST);
    cr_expect_eq(error_of(raise_to(level, 2)), EINVAL, "node 3 is not listed");
    store_fixture_session(&f, 2, 8);
    cr_expect_eq(error_of(raise_to(level, 3)), EINVAL,
                 "node 2 has restarted, perhaps with an older version");
    cr_expect_eq(members().level, LEVEL_FIRST);
    cr_expect_eq(op_remove(&f, 2).verdict, MEMBERSHIP_DONE);
    cr_expect_eq(error_of(raise_to(level, 3)), EINVAL, "the removed node still votes");
    noops(WINDOW);
    cr_expect_eq(error_of(raise_to(level, 3)), 0);
    cr_expect_eq(members().level, level);
    cr_expect_eq(error_of(raise_to(level, 3)), EINVAL, "the level is already reached");
    cr_expect(store_fixture_is_sound(&f));
    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    cr_expect_eq(members().level, level);
}

Test(apply_level, does_not_rise_until_every_member_has_a_session)
{
    const uint32_t level = test_level(LEVEL_SECOND);
    op_invite(&f, "new", 1, DAY, true, 0);
    cr_expect_eq(op_join(&f, 4, 1, "new", "10.0.0.9:1").verdict, MEMBERSHIP_DONE);
    cr_expect_eq(error_of(raise_to(level, 4)), EINVAL);
    store_fixture_session(&f, 4, 7);
    cr_expect_eq(error_of(raise_to(level, 4)), 0);
}

/* Programs of feature level 1 do not know the operation. */
Test(apply_level, a_refused_raise_has_the_effect_of_an_unknown_command)
{
    struct store_fixture g;
    store_fixture_init_at(&g, 3, LEVEL_FIRST);
    for (uint64_t node = 3; node >= 1; node--)
        store_fixture_session(&g, node, 7);
    uint8_t unknown[] = {FS_COMMAND_VERSION, 99};
    struct command c = {.size = sizeof unknown, .bytes = unknown, .node = 1, .epoch = g.epoch};
    c.sequence = c.low = 1;
    cr_expect_eq(store_fixture_apply_bytes(&g, &c).outcome.error, EINVAL);
    cr_expect_eq(error_of(raise_to(LEVEL_SECOND, 2)), EINVAL);
    cr_expect(same_digest(store_fixture_digest(&f), store_fixture_digest(&g)));
    store_fixture_deinit(&g);
}

Test(apply_level, a_host_with_an_older_version_cannot_join)
{
    cr_assert_eq(error_of(raise_to(test_level(LEVEL_SECOND), 3)), 0);
    op_invite(&f, "new", 1, DAY, true, 0);
    uint8_t secret[SECRET_SIZE];
    memset(secret, 1, sizeof secret);
    struct fs_command join = {.op = FS_JOIN,
                              .node = 9,
                              .name = "new",
                              .name_size = 3,
                              .address = "10.0.0.9:1",
                              .address_size = 10,
                              .data = secret,
                              .data_size = sizeof secret};
    struct fs_command back = {.op = FS_RETURN,
                              .node = 10,
                              .former = 2,
                              .name = "n02",
                              .name_size = 3,
                              .address = "10.0.0.2:7600",
                              .address_size = 13};
    for (; back.level < members().level; join.level = ++back.level) {
        cr_expect_eq(store_fixture_apply(&f, &join).verdict, MEMBERSHIP_OUTDATED);
        cr_expect_eq(store_fixture_apply(&f, &back).verdict, MEMBERSHIP_OUTDATED);
    }
    cr_expect_eq(store_fixture_apply(&f, &join).verdict, MEMBERSHIP_DONE);
    cr_expect_eq(store_fixture_apply(&f, &back).verdict, MEMBERSHIP_DONE);
}

static int open_again(char error[256])
{
    struct store *s;
    int rc = store_open(f.dir, &s, error, 256);
    if (rc == 0)
        store_close(s);
    return rc;
}

Test(apply_level, a_store_of_an_unknown_level_is_kept_and_not_reported_corrupt)
{
    struct fs_command c = raise_to(LEVEL_BEGUN, 3);
    uint8_t bytes[256];
    struct command command = {.bytes = bytes, .node = 1, .epoch = f.epoch, .sequence = 1, .low = 1};
    struct store_applied result;
    unsetenv("PAXFS_UNFINISHED");
    command.size = (uint32_t)fs_command_encode(&c, bytes, sizeof bytes);
    cr_assert_eq(store_begin(f.store), 0);
    cr_expect_eq(store_apply(f.store, f.slot + 1, 1, &command, &result, NULL, NULL),
                 -EPROTONOSUPPORT);
    store_abort(f.store);
    cr_expect_eq(members().level, LEVEL_FIRST);

    setenv("PAXFS_UNFINISHED", "1", 1);
    cr_expect_eq(error_of(c), 0);
    store_fixture_checkpoint(&f);
    store_reader_free(f.reader);
    store_close(f.store);
    char error[256];
    unsetenv("PAXFS_UNFINISHED");
    cr_expect_eq(open_again(error), -EPROTONOSUPPORT);
    cr_expect(strstr(error, "upgrade paxfs on this host"), "%s", error);
    setenv("PAXFS_UNFINISHED", "1", 1);
    cr_expect_eq(open_again(error), 0, "%s", error);
    cr_assert_eq(store_open(f.dir, &f.store, error, sizeof error), 0);
    cr_assert_eq(store_reader_new(f.store, &f.reader), 0);
}

/* ---- the time ---- */

static int follow(uint64_t clock_ns)
{
    return error_of((struct fs_command){.op = FS_FOLLOW_CLOCKS, .clock_ns = clock_ns});
}

/* A no-op of the next slot, proposed at @time_ns. */
static uint64_t time_after(uint64_t time_ns)
{
    struct store_applied result;
    cr_assert_eq(store_begin(f.store), 0);
    cr_assert_eq(store_apply(f.store, ++f.slot, time_ns, command_noop(), &result, NULL, NULL), 0);
    cr_assert_eq(store_commit(f.store), 0);
    return store_time_ns(f.store);
}

Test(apply_level, the_time_is_set_back_to_the_clocks_exactly_once)
{
    uint64_t now = store_fixture_time(1);
    cr_expect_eq(follow(now), EINVAL, "not a command of feature level 1");
    cr_assert_eq(error_of(raise_to(test_level(LEVEL_SECOND), 3)), 0);
    cr_expect_eq(follow(store_time_ns(f.store)), EALREADY);

    uint64_t ahead = time_after(now + DAY);
    cr_expect_eq(ahead, now + DAY);
    op_invite(&f, "new", 1, DAY, true, 0);
    uint64_t file = op_create(&f, ROOT, "file", 0644, 0).attr.ino;
    cr_expect_geq(store_fixture_attr(&f, file).mtime_ns, ahead);

    cr_expect_eq(follow(now), 0);
    uint64_t from = f.slot + WINDOW;
    cr_expect_eq(members().clock_from, from);
    cr_expect_eq(follow(now), EALREADY, "the change is already scheduled");
    while (f.slot + 1 < from)
        cr_assert_gt(time_after(now), ahead, "the change does not govern yet");
    cr_expect_eq(time_after(now + 5), now + 5);
    cr_expect_eq(time_after(now), now + 6, "once");
    cr_expect_lt(members().invitations[0].expires_ns, now + DAY + DAY / 2,
                 "the invitation is valid for a day from now");

    op_write(&f, file, 0, "new", 3, 0);
    cr_expect_lt(store_fixture_attr(&f, file).mtime_ns, ahead);
    bool is_notified = false;
    for (uint32_t i = 0; i < f.change_count; i++)
        is_notified |= f.changes[i].kind == FS_MTIME_SET && f.changes[i].ino == file;
    cr_expect(is_notified, "a kernel may have cached other data under the same mtime");
    cr_expect(store_fixture_is_sound(&f));
}

Test(apply_level, old_write_behind_changes_do_not_restore_the_time_in_small_steps)
{
    uint64_t now = store_fixture_time(1);
    store_fixture_raise(&f, test_level(LEVEL_FIFTEENTH));
    uint64_t dir = made(op_mkdir(&f, ROOT, "dir", 0777));
    cr_assert_eq(op_claim(&f, dir).error, 0);
    (void)time_after(now + 10 * NS_PER_S);
    cr_assert_eq(follow(now), 0);
    noops(WINDOW);

    uint8_t change[256], data[512];
    struct fs_command chmod = {.op = FS_SETATTR, .ino = dir, .set = FS_SET_MODE, .mode = 0700};
    size_t size = fs_command_encode(&chmod, change, sizeof change);
    struct fs_command ahead = {.op = FS_AHEAD, .term = f.store->claims->last, .data = data};
    for (ahead.number = 1; ahead.number <= 3; ahead.number++) {
        uint64_t time_ns = now + ahead.number * 3 * NS_PER_S;
        ahead.data_size = (uint32_t)fs_ahead_put(data, 0, sizeof data, time_ns, change, size);
        cr_assert_eq(error_of(ahead), 0);
    }
    cr_expect_lt(store_time_ns(f.store), now + TIME_AHEAD_NS);
}

/* The command is decided two days after it was submitted. Fails if the invitation's expiry is
 * computed from the time in the command. */
Test(apply_level, an_invitation_keeps_its_lifetime_if_the_clock_command_is_delayed)
{
    uint64_t now = store_fixture_time(1), late = now + 2 * DAY;
    cr_assert_eq(error_of(raise_to(test_level(LEVEL_SECOND), 3)), 0);
    time_after(now + 3 * DAY);
    op_invite(&f, "new", 1, DAY, true, 0);
    cr_expect_eq(follow(now), 0);
    for (uint64_t from = f.slot + WINDOW; f.slot < from;)
        time_after(late);
    cr_expect_eq(store_time_ns(f.store), late);
    cr_expect_gt(members().invitations[0].expires_ns, late + DAY / 2);
    cr_expect_lt(members().invitations[0].expires_ns, late + 2 * DAY);
}
