#include "fs/writebehind/tree_walk.h"

#include <criterion/criterion.h>

#include <stdio.h>

#include "base/level.h"
#include "fs/store/claims.h"
#include "fs/store/reader.h"
#include "fs/writebehind/claimer.h"
#include "tests/support/store_ops.h"

enum { WIDTH_MAX = 4 * TREE_WALK_SCAN_ENTRIES, FANOUT = 3 };

/* `home` contains `tree` and then `neighbor`. Host 1 walks. */
static struct store_fixture f;
static struct tree_walk walk;
static uint64_t home, tree, neighbor, children[WIDTH_MAX], now_ns;
static uint32_t claims, synchronous;

static void setup(void)
{
    store_fixture_init_cluster(&f, FIXTURE_HOSTS);
    store_fixture_require(&f, LEVEL_FLOOR);
    home = made(op_mkdir(&f, FS_ROOT_INO, "home", 0777));
    tree = made(op_mkdir(&f, home, "tree", 0777));
    neighbor = made(op_mkdir(&f, home, "neighbor", 0777));
    now_ns = NS_PER_S;
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(tree_walk, .init = setup, .fini = teardown);

static const char *name_of(uint32_t i)
{
    static char name[16];
    snprintf(name, sizeof name, "%u", i);
    return name;
}

static void make_children(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        children[i] = made(op_mkdir(&f, tree, name_of(i), 0777));
}

static uint64_t generation(void)
{
    const struct host_term *t = claims_find_host(f.store->claims, 1);
    return t ? t->number : 0;
}

static bool is_claimed(uint64_t dir)
{
    struct claim_place place;
    cr_assert_eq(store_read_begin(f.reader), 0);
    cr_assert_eq(claims_place(f.store, f.reader->txn, dir, &place), 0);
    store_read_end(f.reader);
    return place.term && place.term == generation();
}

/* Reports a change in @dir, and applies the planned claims, which must all be new and succeed. */
static void change(uint64_t dir)
{
    bool is_synchronous = !is_claimed(dir);
    synchronous += is_synchronous;
    now_ns += NS_PER_MS;
    if (!tree_walk_on_change(&walk, dir, is_synchronous, now_ns))
        return;
    uint64_t dirs[CLAIMER_SPECULATIVE_MAX];
    uint32_t room = generation() ? CLAIMER_SPECULATIVE_MAX : 1;
    cr_assert_eq(store_read_begin(f.reader), 0);
    uint32_t count = tree_walk_plan(&walk, f.reader, generation(), dirs, room);
    store_read_end(f.reader);
    cr_assert_leq(count, room);
    for (uint32_t i = 0; i < count; i++) {
        cr_assert_not(is_claimed(dirs[i]));
        cr_assert_eq(op_claim(&f, dirs[i]).error, 0);
    }
    claims += count;
}

static void change_children(uint32_t first, uint32_t end)
{
    for (uint32_t i = first; i < end; i++)
        change(children[i]);
}

/* ---- nested trees ---- */

enum order { PARENT_FIRST, PARENT_LAST, REMOVAL };
enum { NESTED = 121 }; /* five full levels; directory i contains those from FANOUT * i + 1 on */

static void visit(uint32_t i, enum order order) /* NOLINT(misc-no-recursion) */
{
    if (order == PARENT_FIRST)
        change(children[i]);
    for (uint32_t k = FANOUT * i + 1; k <= FANOUT * (i + 1) && k < NESTED; k++) {
        visit(k, order);
        if (order == REMOVAL)
            cr_assert_eq(op_rmdir(&f, children[i], name_of(k)).error, 0);
    }
    if (order != PARENT_FIRST)
        change(children[i]);
}

static void check_nested(enum order order)
{
    children[0] = tree;
    for (uint32_t i = 1; i < NESTED; i++)
        children[i] = made(op_mkdir(&f, children[(i - 1) / FANOUT], name_of(i), 0777));
    visit(0, order);
    cr_expect_leq(synchronous, 15, "%u", synchronous);
    cr_expect_not(is_claimed(home) || is_claimed(neighbor));
}

Test(tree_walk, predicts_chmod_within_its_tree)
{
    change(home); /* an earlier change in the parent does not widen the walk */
    check_nested(PARENT_FIRST);
}

Test(tree_walk, predicts_chown_within_its_tree)
{
    check_nested(PARENT_LAST);
}

Test(tree_walk, predicts_rm_within_its_tree)
{
    check_nested(REMOVAL);
}

Test(tree_walk, does_not_predict_below_the_maximum_depth)
{
    enum { DEPTH = TREE_WALK_DEPTH_MAX + 10 };
    for (uint32_t i = 0; i < DEPTH; i++)
        children[i] = made(op_mkdir(&f, i ? children[i - 1] : tree, "d", 0777));
    change_children(0, DEPTH);
    cr_expect(is_claimed(children[DEPTH / 2]));
    cr_expect_not(is_claimed(children[DEPTH - 1]));
}

/* ---- wide trees ---- */

Test(tree_walk, claims_a_growing_and_bounded_window)
{
    make_children(200);
    change_children(0, 3);
    cr_expect_eq(claims, 0);
    change_children(3, 5);
    cr_expect(is_claimed(tree) && is_claimed(children[10]) && !is_claimed(children[30]));
    for (uint32_t i = 5; i < 100; i++) {
        change(children[i]);
        cr_assert_not(is_claimed(children[i + TREE_WALK_WINDOW_MAX + 1]));
    }
    cr_expect(is_claimed(children[99 + TREE_WALK_WINDOW_MAX / 2]));
    cr_expect_eq(synchronous, 5);
}

Test(tree_walk, finds_a_walk_in_the_middle_of_a_large_directory)
{
    make_children(WIDTH_MAX);
    change_children(WIDTH_MAX - 100, WIDTH_MAX);
    cr_expect_leq(synchronous, 10);
    cr_expect_not(is_claimed(children[0]));
}

Test(tree_walk, claims_again_in_the_next_generation)
{
    make_children(100);
    change_children(0, 30);
    cr_assert_eq(op_yield(&f, generation(), 1).error, 0);
    synchronous = 0;
    change_children(30, 100);
    cr_expect_leq(synchronous, 2);
}

Test(tree_walk, ignores_write_behind_changes_elsewhere)
{
    uint64_t other = made(op_mkdir(&f, FS_ROOT_INO, "other", 0777));
    make_children(150);
    cr_assert_eq(op_claim(&f, other).error, 0);
    for (uint32_t i = 0; i < 50; i++) {
        change(children[i]);
        change(other);
    }
    cr_expect_eq(synchronous, 4);
}

Test(tree_walk, claims_nothing_for_changes_that_are_scattered_reversed_or_slow)
{
    make_children(40);
    for (uint32_t i = 0; i < 200; i++)
        change(children[i * 3 % 40]);
    for (uint32_t i = 40; i > 0; i--)
        change(children[i - 1]);
    for (uint32_t i = 0; i < 40; i++) {
        now_ns += TREE_WALK_IDLE_NS;
        change(children[i]);
    }
    cr_expect_eq(claims, 0);
}

Test(tree_walk, does_not_extend_a_walk_of_two_trees_to_their_parent)
{
    uint64_t third = made(op_mkdir(&f, home, "third", 0777));
    make_children(20);
    change_children(0, 20);
    change(neighbor);
    cr_expect_not(is_claimed(home) || is_claimed(third));
}

/* children[20] must stop the claims until the program has passed it. */
static void check_obstacle(void)
{
    change_children(0, 20);
    cr_expect(is_claimed(children[19]) && !is_claimed(children[20]) && !is_claimed(children[21]));
    change_children(20, 22);
    cr_expect(is_claimed(children[29]));
}

Test(tree_walk, stops_at_the_claim_of_another_host)
{
    make_children(30);
    store_fixture_as(&f, 2);
    cr_assert_eq(op_claim(&f, children[20]).error, 0);
    store_fixture_as(&f, 1);
    check_obstacle();
}

Test(tree_walk, stops_at_another_quota)
{
    make_children(30);
    const struct fs_command set = {.op = FS_QUOTA_SET, .ino = children[20]};
    cr_assert_eq(store_fixture_apply(&f, &set).error, 0);
    check_obstacle();
}
