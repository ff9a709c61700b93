#include <criterion/criterion.h>

#include <errno.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/level.h"
#include "fs/store/locks.h"
#include "fs/store/maintenance/fsck.h"
#include "migrate/old_levels.h"
#include "tests/support/store_ops.h"

/* Three hosts. A process is (host, its number), and its handle of a file that number and the
 * file's. */
static struct store_fixture f;
static uint64_t file, other, last_id;

static void setup_at(uint32_t level)
{
    store_fixture_init_at(&f, 3, level);
    file = made(op_create(&f, FS_ROOT_INO, "file", 0644, 0));
    other = made(op_create(&f, FS_ROOT_INO, "other", 0644, 0));
}

static void setup(void)
{
    setup_at(test_level(LEVEL_FIRST));
}

static void teardown(void)
{
    ASSERT(store_fixture_is_sound(&f)); /* an expectation would not count here */
    store_fixture_deinit(&f);
}

TestSuite(apply_lock, .init = setup, .fini = teardown);

static struct fs_outcome ask(uint64_t node, uint64_t process, enum fs_op op, uint64_t ino,
                             struct fs_lock lock)
{
    store_fixture_as(&f, node);
    lock.owner = process;
    lock.handle = process * 1000 + ino;
    if (lock.id == 0)
        lock.id = ++last_id;
    struct fs_command c = {.op = op, .ino = ino, .lock = lock};
    return store_fixture_apply(&f, &c);
}

static uint32_t lock(uint64_t node, uint64_t process, uint64_t ino, uint32_t flags)
{
    struct fs_outcome o =
        ask(node, process, FS_LOCK, ino, (struct fs_lock){.end = 9, .flags = flags});
    return o.error ? 1000 + (uint32_t)o.error : o.verdict;
}

static struct fs_outcome unlock(uint64_t node, uint64_t process, uint64_t ino, uint32_t flags)
{
    return ask(node, process, FS_UNLOCK, ino,
               (struct fs_lock){.end = LOCK_END_MAX, .flags = flags});
}

/* The last command gave a lock to who waited on @node with @id. */
static bool gave(uint64_t node, uint64_t id)
{
    for (uint32_t i = 0; i < f.change_count; i++)
        if (f.changes[i].kind == FS_LOCK_GIVEN && f.changes[i].node == node &&
            f.changes[i].nonce == id)
            return true;
    return false;
}

enum {
    X = FS_LOCK_EXCLUSIVE,
    WAIT = FS_LOCK_WAIT,
    FLOCK = FS_LOCK_FLOCK,
    TRY = FS_LOCK_TRY,
    ERROR = 1000,
};

Test(apply_lock, excludes_other_hosts_and_gives_in_the_order_of_the_log)
{
    cr_expect_eq(lock(1, 5, file, X), FS_LOCK_GRANTED);
    cr_expect_eq(lock(2, 5, file, X), FS_LOCK_REFUSED);
    cr_expect_eq(lock(2, 5, file, X | WAIT), FS_LOCK_QUEUED);
    uint64_t first = last_id;
    cr_expect_eq(lock(3, 5, file, X | WAIT), FS_LOCK_QUEUED);
    uint64_t second = last_id;
    cr_expect_eq(unlock(1, 5, file, 0).verdict, FS_LOCK_NOTHING_LEFT);
    cr_expect(gave(2, first) && !gave(3, second));
    unlock(2, 5, file, 0);
    cr_expect(gave(3, second));
    unlock(3, 5, file, 0);
}

Test(apply_lock, of_a_file_that_is_gone_is_an_answer)
{
    cr_expect_eq(lock(1, 5, 999, X), ERROR + ESTALE);
}

Test(apply_lock, that_comes_again_under_its_id_is_the_same_one)
{
    lock(1, 5, file, X);
    struct fs_lock l = {.end = 9, .flags = X | WAIT, .id = ++last_id};
    cr_expect_eq(ask(2, 5, FS_LOCK, file, l).verdict, FS_LOCK_QUEUED);
    cr_expect_eq(ask(2, 5, FS_LOCK, file, l).verdict, FS_LOCK_QUEUED);
    unlock(1, 5, file, 0);
    cr_expect(gave(2, l.id));
    cr_expect_eq(ask(2, 5, FS_LOCK, file, l).verdict, FS_LOCK_GRANTED);
    cr_expect_eq(lock(1, 5, file, X), FS_LOCK_REFUSED);
}

Test(apply_lock, that_is_cancelled_is_never_given)
{
    lock(1, 5, file, X);
    lock(2, 5, file, X | WAIT);
    struct fs_lock l = {.id = last_id};
    cr_expect_eq(ask(2, 5, FS_LOCK_CANCEL, file, l).verdict, FS_LOCK_CANCELLED);
    cr_expect_eq(ask(2, 5, FS_LOCK_CANCEL, file, l).verdict, 0);
    unlock(1, 5, file, 0);
    cr_expect_eq(f.change_count, 0);
    cr_expect_eq(lock(3, 5, file, X), FS_LOCK_GRANTED);
}

/* The only change of the last command. */
static bool is_told(enum fs_change_kind kind, uint64_t node)
{
    return f.change_count == 1 && f.changes[0].kind == kind && f.changes[0].node == node;
}

static void stands(uint64_t node, uint64_t slot)
{
    store_fixture_as(&f, node);
    struct fs_command c = {.op = FS_LOCK_STANDS, .ino = file, .slot = slot};
    store_fixture_apply(&f, &c);
}

Test(apply_lock, a_try_is_refused_once_the_holders_host_says_that_it_has_not_closed_the_file)
{
    lock(1, 5, file, X | FLOCK);
    cr_expect_eq(lock(2, 5, file, X | FLOCK | TRY), FS_LOCK_QUEUED);
    cr_expect(is_told(FS_LOCK_DOUBTED, 1));
    uint64_t asked = f.changes[0].slot;
    stands(1, asked - 1); /* the answer to an earlier question */
    cr_expect_eq(f.change_count, 0);
    stands(1, asked);
    cr_expect(is_told(FS_LOCK_DENIED, 2) && f.changes[0].nonce == last_id);
    ask(1, 5, FS_LOCK_DROP, file, (struct fs_lock){0});
    cr_expect_eq(f.change_count, 0);
}

Test(apply_lock, a_try_gets_what_was_closed_before_though_its_host_tells_later)
{
    lock(1, 5, file, X | FLOCK);
    lock(2, 5, file, X | FLOCK | TRY);
    uint64_t id = last_id, asked = f.changes[0].slot;
    ask(1, 5, FS_LOCK_DROP, file, (struct fs_lock){0});
    cr_expect(gave(2, id));
    stands(1, asked);
    cr_expect_eq(f.change_count, 0);
    cr_expect_eq(lock(3, 5, file, X | FLOCK), FS_LOCK_REFUSED);
}

Test(apply_lock, a_try_asks_one_host_after_the_other_of_those_who_share)
{
    lock(1, 5, file, FLOCK);
    lock(3, 5, file, FLOCK);
    lock(2, 5, file, X | FLOCK | TRY);
    cr_expect(is_told(FS_LOCK_DOUBTED, 1));
    uint64_t asked = f.changes[0].slot;
    ask(1, 5, FS_LOCK_DROP, file, (struct fs_lock){0});
    stands(1, asked);
    cr_expect(is_told(FS_LOCK_DOUBTED, 3));
    stands(3, f.changes[0].slot);
    cr_expect(is_told(FS_LOCK_DENIED, 2));
}

Test(apply_lock, a_try_is_refused_at_once_where_a_close_would_have_freed_it_before_it_returned)
{
    lock(1, 5, file, X);
    cr_expect_eq(lock(2, 5, file, X | TRY), FS_LOCK_REFUSED);
}

/* Its process does not wait for good: another one that waits for it need not give up. */
Test(apply_lock, a_try_is_no_part_of_a_deadlock)
{
    lock(1, 5, file, X);
    lock(2, 5, other, X | FS_LOCK_OPEN_FILE);
    cr_expect_eq(lock(1, 5, other, X | TRY), FS_LOCK_QUEUED);
    cr_expect_eq(lock(2, 5, file, X | WAIT), FS_LOCK_QUEUED);
}

/* As on Linux: two who share a flock and both want it alone do not wait for each other. */
Test(apply_lock, a_flock_is_given_back_before_it_becomes_another_kind)
{
    lock(1, 5, file, FLOCK);
    lock(2, 5, file, FLOCK);
    cr_expect_eq(lock(1, 5, file, X | FLOCK | WAIT), FS_LOCK_QUEUED);
    uint64_t first = last_id;
    cr_expect_eq(lock(2, 5, file, X | FLOCK), FS_LOCK_GRANTED);
    cr_expect(!gave(1, first));
    cr_expect_eq(lock(3, 5, file, FLOCK), FS_LOCK_REFUSED);
    ask(2, 5, FS_LOCK_DROP, file, (struct fs_lock){0});
    cr_expect(gave(1, first));
}

Test(apply_lock, finds_deadlocks_of_fcntl_alone_across_files_and_hosts)
{
    for (uint32_t kind = 0; kind <= FLOCK; kind += FLOCK) {
        lock(1, 5, file, X | kind);
        lock(2, 5, other, X | kind);
        cr_expect_eq(lock(3, 6, file, X | WAIT | kind), FS_LOCK_QUEUED);
        cr_expect_eq(lock(1, 5, other, X | WAIT | kind), FS_LOCK_QUEUED);
        cr_expect_eq(lock(2, 5, file, X | WAIT | kind),
                     kind ? (uint32_t)FS_LOCK_QUEUED : ERROR + EDEADLK);
        for (uint64_t node = 1; node <= 3; node++)
            for (uint64_t process = 5; process <= 6; process++) {
                ask(node, process, FS_LOCK_DROP, file, (struct fs_lock){0});
                ask(node, process, FS_LOCK_DROP, other, (struct fs_lock){0});
            }
    }
}

Test(apply_lock, a_process_that_closes_leaves_though_one_of_its_threads_waits_on)
{
    lock(1, 5, file, X);
    lock(2, 5, file, X | WAIT);
    uint64_t waits = last_id;
    ask(2, 5, FS_LOCK_LEAVE, file, (struct fs_lock){0});
    ask(1, 5, FS_LOCK_LEAVE, file, (struct fs_lock){0});
    cr_expect(gave(2, waits));
    ask(2, 5, FS_LOCK_LEAVE, file, (struct fs_lock){0});
    cr_expect_eq(lock(3, 5, file, X), FS_LOCK_GRANTED);
}

Test(apply_lock, ends_with_the_session_of_its_host)
{
    lock(1, 5, file, X);
    lock(1, 6, other, X);
    lock(2, 5, file, X | WAIT);
    uint64_t first = last_id;
    lock(3, 5, other, X | WAIT);
    uint64_t second = last_id;
    cr_assert_eq(op_expire(&f, 1, f.hosts[1].epoch, UINT64_MAX).error, 0);
    cr_expect(gave(2, first) && gave(3, second));
    /* From LEVEL_SEVENTH on, an expiry frees no epoch: the locks become silent or revoked. */
    uint64_t freed_epoch = store_level(f.store) < LEVEL_SEVENTH ? f.hosts[1].epoch : 0;
    bool is_told = false;
    for (uint32_t i = 0; i < f.change_count; i++)
        is_told |= f.changes[i].kind == FS_LOCKS_LOST && f.changes[i].node == 1 &&
                   f.changes[i].nonce == freed_epoch;
    cr_expect(is_told);

    store_fixture_session(&f, 2, 2); /* its daemon has started again */
    cr_expect_eq(lock(3, 5, file, X), FS_LOCK_GRANTED);
}

Test(apply_lock, that_was_broken_fences_its_handle)
{
    lock(1, 5, file, X);
    struct fs_command breaks = {.op = FS_LOCK_BREAK, .ino = file};
    store_fixture_as(&f, 2);
    cr_expect_eq(store_fixture_apply(&f, &breaks).offset, 1);
    cr_expect(f.change_count == 1 && f.changes[0].kind == FS_LOCK_TAKEN_AWAY);
    cr_expect_eq(lock(2, 5, file, X), FS_LOCK_GRANTED);
    store_fixture_as(&f, 1);
    struct fs_command writes = {
        .op = FS_WRITE, .ino = file, .data = "x", .data_size = 1, .through = 5000 + file};
    cr_expect_eq(store_fixture_apply(&f, &writes).error, EIO);
    cr_expect_eq(lock(1, 5, file, X), ERROR + EIO);
    writes.through++;
    cr_expect_eq(store_fixture_apply(&f, &writes).error, 0);
    ask(1, 5, FS_LOCK_DROP, file, (struct fs_lock){0});
    writes.through--;
    cr_expect_eq(store_fixture_apply(&f, &writes).error, 0);
}

static struct fs_outcome lock_byte(uint64_t node, uint64_t ino, uint64_t byte, uint32_t flags)
{
    return ask(node, 5, FS_LOCK, ino, (struct fs_lock){.start = byte, .end = byte, .flags = flags});
}

/* Host 1 holds @count shared locks of @ino, on the even bytes. A command for each would take
 * quadratic time. */
static void fill(uint64_t ino, uint32_t count)
{
    struct lock_table *t;
    store_fixture_begin(&f);
    cr_assert_eq(locks_load(f.store, ino, &t), 0);
    for (uint64_t i = 0; i < count; i++)
        t->held[t->held_count++] = (struct lock){
            .as = {.owner = 5, .handle = 5000 + ino, .id = ++last_id, .start = 2 * i, .end = 2 * i},
            .node = 1};
    cr_assert_eq(locks_store(f.store, ino), 0);
    store_fixture_commit(&f);
}

static void expect_limit_of_one_file(uint32_t level, uint32_t limit)
{
    uint64_t last = 2 * ((uint64_t)limit - 1);
    teardown();
    setup_at(level);
    fill(file, limit - 1);
    cr_expect_eq(lock_byte(1, file, last, 0).error, 0);
    cr_expect_eq(lock_byte(1, file, last + 2, 0).error, ENOLCK);
    cr_expect_eq(lock_byte(2, file, 0, X | WAIT).error, ENOLCK);
    cr_expect_eq(lock_byte(1, file, 1, 0).error, 0, "it joins two");
}

Test(apply_lock, are_limited_to_8192_per_file)
{
    expect_limit_of_one_file(test_level(LEVEL_FOURTH), 8192);
}

/* Below LEVEL_LOST_LOCKS, the lock that revokes another needs room beside that record. */
Test(apply_lock, of_a_silent_host_fill_the_limit_until_that_host_is_fenced)
{
    teardown();
    setup_at(LEVEL_LOST_LOCKS - 1);
    fill(file, 8192);
    store_fixture_as(&f, 2);
    cr_assert_eq(op_expire(&f, 1, f.hosts[1].epoch, UINT64_MAX).error, 0);
    cr_expect_eq(lock_byte(2, file, 0, X).error, ENOLCK);
    struct fs_command fence = {.op = FS_FENCE, .node = 1, .name = "n01", .name_size = 3};
    cr_assert_eq(store_fixture_apply(&f, &fence).error, 0);
    cr_expect_eq(lock_byte(2, file, 0, X).verdict, FS_LOCK_GRANTED);
}

Test(apply_lock, are_limited_to_1024_per_file_at_the_third_level)
{
    expect_limit_of_one_file(LEVEL_THIRD, 1024);
}

static void expect_limit_of_all_files(uint32_t level, uint32_t limit)
{
    enum { EACH = 1024 };
    teardown();
    setup_at(level);
    for (uint32_t n = 0; n < limit / EACH; n++) {
        char name[16];
        snprintf(name, sizeof name, "f%u", n);
        fill(made(op_create(&f, FS_ROOT_INO, name, 0644, 0)), EACH - (n == 0));
    }
    cr_expect_eq(lock_byte(1, file, 0, 0).error, 0);
    cr_expect_eq(lock_byte(1, other, 0, 0).error, ENOLCK);
    store_fixture_as(&f, 2);
    cr_assert_eq(op_expire(&f, 1, f.hosts[1].epoch, UINT64_MAX).error, 0);
    if (level >= LEVEL_SEVENTH && level < LEVEL_LOST_LOCKS) {
        cr_expect_eq(lock_byte(2, other, 0, X).error, ENOLCK, "silent locks count too");
        store_fixture_session(&f, 1, 2);
    }
    cr_expect_eq(lock_byte(2, other, 0, X).verdict, FS_LOCK_GRANTED);
}

Test(apply_lock, are_limited_to_32768_in_all)
{
    expect_limit_of_all_files(test_level(LEVEL_FOURTH), 32768);
}

Test(apply_lock, are_limited_to_16384_in_all_at_the_third_level)
{
    expect_limit_of_all_files(LEVEL_THIRD, 16384);
}

Test(apply_lock, a_probe_waits_like_a_try_but_is_never_held)
{
    const uint32_t probe = X | TRY | FS_LOCK_PROBE;
    teardown();
    setup_at(LEVEL_THIRD);
    cr_expect_eq(lock(2, 5, file, probe), ERROR + EINVAL);
    store_fixture_raise(&f, test_level(LEVEL_FOURTH));
    cr_expect_eq(lock(2, 5, file, probe), FS_LOCK_GRANTED);
    cr_assert_eq(lock(1, 5, file, X | FS_LOCK_OPEN_FILE), FS_LOCK_GRANTED);
    cr_expect_eq(lock(2, 5, file, probe), FS_LOCK_QUEUED);
    uint64_t id = last_id;
    unlock(1, 5, file, 0);
    cr_expect(gave(2, id));
    cr_expect_eq(lock(3, 5, file, X), FS_LOCK_GRANTED);
}

static void say(void *context, const char *text)
{
    (void)context;
    cr_log_error("%s", text);
}

Test(apply_lock, is_known_to_fsck)
{
    lock(1, 5, file, X);
    lock(2, 5, file, X | WAIT);
    lock(3, 5, other, FLOCK);
    store_fixture_checkpoint(&f);
    struct store_fsck check = {.say = say};
    cr_assert_eq(store_fsck(f.dir, &check), 0);
    cr_expect_eq(check.problems, 0);
}
