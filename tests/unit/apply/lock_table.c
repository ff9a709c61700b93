#include <criterion/criterion.h>

#include <string.h>

#include "base/limits.h"
#include "base/prng.h"
#include "fs/lock_table.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"

enum { BYTES = 12, OWNERS = 4 };

static struct lock_table t;

static struct lock lock_of(uint64_t owner, uint64_t start, uint64_t end, uint32_t flags)
{
    static uint64_t id;
    return (struct lock){.node = 1 + owner % 2,
                         .as = {.owner = 100 + owner / 2,
                                .handle = 10 + owner,
                                .id = ++id,
                                .start = start,
                                .end = end,
                                .flags = flags}};
}

/* How @owner has locked each byte: 0, 's' or 'x', by looking at the table. */
static void look(uint64_t owner, char held[BYTES])
{
    struct lock l = lock_of(owner, 0, 0, 0);
    memset(held, 0, BYTES);
    for (uint32_t i = 0; i < t.held_count; i++) {
        const struct lock *h = &t.held[i];
        if (!lock_is_same_owner(h, &l))
            continue;
        for (uint64_t byte = h->as.start; byte <= h->as.end; byte++) {
            cr_assert_eq(held[byte], 0, "what one owner holds overlaps itself");
            held[byte] = h->as.flags & FS_LOCK_EXCLUSIVE ? 'x' : 's';
        }
    }
}

static bool model_allows(char model[OWNERS][BYTES], const struct lock *l, uint64_t owner)
{
    for (uint64_t other = 0; other < OWNERS; other++)
        for (uint64_t byte = l->as.start; byte <= l->as.end && other != owner; byte++)
            if (model[other][byte] == 'x' ||
                (model[other][byte] && (l->as.flags & FS_LOCK_EXCLUSIVE)))
                return false;
    return true;
}

/* A byte is locked by an owner in one way or not at all: that is all there is to ranges. */
static void check_ranges(uint32_t others)
{
    char model[OWNERS][BYTES] = {0};
    struct prng random = {test_seed_from(20261217)};
    struct {
        uint64_t grants, refusals, conversions, splits, removals;
    } reached = {0};
    memset(&t, 0, sizeof t);
    for (uint64_t i = 0; i < others; i++) {
        struct lock l = lock_of(OWNERS, BYTES + 2 * i, BYTES + 2 * i, 0);
        cr_assert(lock_table_take(&t, &l));
    }
    for (int step = 0; step < 30000; step++) {
        uint64_t owner = prng_below(&random, OWNERS), start = prng_below(&random, BYTES);
        uint64_t end = start + prng_below(&random, BYTES - start);
        uint64_t kind = prng_below(&random, 3);
        struct lock l = lock_of(owner, start, end, kind == 2 ? FS_LOCK_EXCLUSIVE : 0);
        bool is_allowed = kind == 0 || model_allows(model, &l, owner);
        uint32_t count_before = t.held_count;
        if (kind == 0)
            lock_table_unlock(&t, &l);
        else
            cr_assert_eq(lock_table_take(&t, &l), is_allowed, "step %d", step);
        reached.grants += kind != 0 && is_allowed;
        reached.refusals += !is_allowed;
        reached.conversions +=
            kind != 0 && is_allowed && model[owner][start] == (kind == 2 ? 's' : 'x');
        reached.splits += kind == 0 && t.held_count > count_before;
        reached.removals += kind == 0 && t.held_count < count_before;
        if (is_allowed)
            memset(&model[owner][start], kind == 0 ? 0 : kind == 2 ? 'x' : 's', end - start + 1);
        for (uint64_t o = 0; o < OWNERS; o++) {
            char held[BYTES];
            look(o, held);
            cr_assert_arr_eq(held, model[o], BYTES, "step %d, owner %d", step, (int)o);
        }
        cr_assert_leq(t.held_count, others + OWNERS * BYTES);
    }
    EXPECT_REACHED(grants, 2000);
    EXPECT_REACHED(refusals, 2000);
    EXPECT_REACHED(conversions, 100);
    EXPECT_REACHED(splits, 100);
    EXPECT_REACHED(removals, 500);
    cr_assert(reached_all());
}

Test(lock_table, ranges_are_as_byte_by_byte)
{
    check_ranges(0);
    check_ranges(LOCKS_APART_MAX); /* neighbours are joined */
}

Test(lock_table, neighbours_are_joined_once_they_are_many)
{
    for (uint64_t byte = 0; byte < LOCKS_PER_INODE_MAX; byte++) {
        struct lock l = lock_of(0, byte, byte, 0);
        cr_assert(lock_table_take(&t, &l));
        cr_assert_leq(t.held_count, LOCKS_APART_MAX);
    }
    cr_expect_eq(t.held[t.held_count - 1].as.end, LOCKS_PER_INODE_MAX - 1);
}

Test(lock_table, flock_and_fcntl_do_not_see_each_other)
{
    struct lock a = lock_of(0, 0, LOCK_END_MAX, FS_LOCK_EXCLUSIVE);
    struct lock b = lock_of(1, 0, LOCK_END_MAX, FS_LOCK_EXCLUSIVE | FS_LOCK_FLOCK);
    cr_expect(lock_table_take(&t, &a));
    cr_expect(lock_table_take(&t, &b));
}

static uint64_t grant(void)
{
    struct lock granted;
    return lock_table_grant(&t, 7, 7, &granted) ? granted.as.id : 0;
}

Test(lock_table, whoever_waits_gets_it_in_the_order_of_coming)
{
    struct lock l[4];
    for (uint64_t i = 0; i < 4; i++)
        l[i] = lock_of(i, 0, 9, FS_LOCK_EXCLUSIVE | FS_LOCK_WAIT);
    cr_assert(lock_table_take(&t, &l[0]));
    for (uint64_t i = 1; i < 4; i++) {
        cr_assert(!lock_table_take(&t, &l[i]));
        lock_table_wait(&t, &l[i]);
    }
    cr_expect_eq(grant(), 0);
    cr_expect(lock_table_cancel(&t, l[2].node, l[2].as.id));
    cr_expect(!lock_table_cancel(&t, l[2].node, l[2].as.id));
    lock_table_drop(&t, l[0].node, l[0].as.handle);
    cr_expect_eq(grant(), l[1].as.id);
    cr_expect_eq(grant(), 0);
    lock_table_drop(&t, l[1].node, l[1].as.handle);
    cr_expect_eq(grant(), l[3].as.id);
}

/* As a shell that holds a shared lock runs one program after the other that takes it too: if one of
 * them had to wait for the writer, all three would wait for ever. */
Test(lock_table, a_reader_is_let_in_though_a_writer_waits)
{
    struct lock shell = lock_of(0, 0, 9, FS_LOCK_WAIT),
                writer = lock_of(1, 0, 9, FS_LOCK_EXCLUSIVE | FS_LOCK_WAIT);
    cr_assert(lock_table_take(&t, &shell));
    cr_assert(!lock_table_take(&t, &writer));
    lock_table_wait(&t, &writer);
    for (int i = 0; i < 1000; i++) {
        struct lock program = lock_of(2, 0, 9, FS_LOCK_WAIT);
        cr_assert(lock_table_take(&t, &program), "program %d", i);
        lock_table_drop(&t, program.node, program.as.handle);
        cr_assert_eq(grant(), 0);
    }
    lock_table_drop(&t, shell.node, shell.as.handle);
    cr_expect_eq(grant(), writer.as.id);
}

/* One thread unlocks its bytes while another locks those beside them, and is decided first. */
Test(lock_table, a_late_unlock_frees_its_range_though_a_later_lock_touches_it)
{
    struct lock first = lock_of(0, 0, 4, FS_LOCK_EXCLUSIVE), unlock = lock_of(0, 0, 4, 0);
    struct lock beside = lock_of(0, 5, 9, FS_LOCK_EXCLUSIVE);
    cr_assert(lock_table_take(&t, &first));
    cr_assert(lock_table_take(&t, &beside));
    lock_table_unlock(&t, &unlock);
    cr_expect_eq(t.held_count, 1);
    cr_expect(t.held[0].as.start == 5 && t.held[0].as.end == 9);
}

/* The kernel has given the number of a process that ended to another one, whose lock came first. */
Test(lock_table, a_late_unlock_takes_no_later_lock)
{
    struct lock former = lock_of(0, 0, 4, FS_LOCK_EXCLUSIVE), closing = lock_of(0, 0, 9, 0);
    struct lock later = lock_of(0, 6, 9, FS_LOCK_EXCLUSIVE);
    later.as.handle = 99;
    cr_assert(lock_table_take(&t, &former));
    cr_assert(lock_table_take(&t, &later));
    lock_table_leave(&t, &closing);
    cr_expect_eq(t.held_count, 1);
    cr_expect_eq(t.held[0].as.id, later.as.id);
    lock_table_drop(&t, former.node, former.as.handle);
    cr_expect_eq(t.held_count, 1);
}

Test(lock_table, what_was_broken_is_in_nobodys_way_until_it_is_closed)
{
    struct lock a = lock_of(0, 0, 9, FS_LOCK_EXCLUSIVE), b = lock_of(1, 0, 9, FS_LOCK_EXCLUSIVE);
    cr_assert(lock_table_take(&t, &a));
    cr_assert(!lock_table_take(&t, &b));
    cr_expect_eq(lock_table_break(&t, b.node), 0);
    cr_expect_eq(lock_table_break(&t, a.node), 1);
    cr_expect(lock_table_take(&t, &b));
    struct lock unlock = lock_of(0, 0, 9, 0);
    lock_table_unlock(&t, &unlock);
    cr_expect(lock_table_is_broken(&t, a.node, a.as.handle));
    cr_expect(!lock_table_is_broken(&t, b.node, b.as.handle));
    lock_table_leave(&t, &unlock);
    cr_expect(!lock_table_is_broken(&t, a.node, a.as.handle));
    cr_expect_eq(t.held_count, 1);
}
