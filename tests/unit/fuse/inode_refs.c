#include "fs/fuse/tables/inode_refs.h"

#include <criterion/criterion.h>
#include <pthread.h>

#define INO   UINT64_C(17)
#define MOUNT UINT64_C(1) /* the first */

static struct inode_refs *refs;

static void setup(void)
{
    refs = inode_refs_new();
    cr_assert_eq(inode_refs_begin(refs, NULL), MOUNT);
}

static void teardown(void)
{
    inode_refs_free(refs);
}

TestSuite(inode_refs, .init = setup, .fini = teardown);

static size_t gather_one(uint64_t *ino)
{
    return inode_refs_gather(refs, ino, 1);
}

/* An orphan is gathered one gather after it was last seen held. */
static void expect_gathered(uint64_t ino)
{
    uint64_t got = 0;
    cr_expect_eq(gather_one(&got), 0, "too early");
    cr_expect_eq(gather_one(&got), 1);
    cr_expect_eq(got, ino);
    cr_expect_eq(gather_one(&got), 0, "twice");
}

static void expect_never_gathered(void)
{
    uint64_t got;
    for (int i = 0; i < 4; i++)
        cr_expect_eq(gather_one(&got), 0);
}

Test(inode_refs, holds_an_inode_until_the_last_lookup_is_forgotten)
{
    cr_expect(!inode_refs_holds(refs, INO));
    inode_refs_get(refs, MOUNT, INO);
    inode_refs_get(refs, MOUNT, INO);
    inode_refs_get(refs, MOUNT, INO);
    inode_refs_put(refs, MOUNT, INO, 2);
    cr_expect(inode_refs_holds(refs, INO));
    cr_expect_eq(inode_refs_count(refs), 1);
    inode_refs_put(refs, MOUNT, INO, 1);
    cr_expect(!inode_refs_holds(refs, INO));
    cr_expect_eq(inode_refs_count(refs), 0);
}

Test(inode_refs, survives_a_forget_of_more_than_was_given)
{
    inode_refs_put(refs, MOUNT, 1, 1); /* the root is never looked up */
    inode_refs_get(refs, MOUNT, INO);
    inode_refs_put(refs, MOUNT, INO, UINT64_MAX);
    cr_expect(!inode_refs_holds(refs, INO));
    cr_expect_eq(inode_refs_count(refs), 0);
}

Test(inode_refs, never_gathers_what_has_a_name)
{
    inode_refs_get(refs, MOUNT, INO);
    inode_refs_put(refs, MOUNT, INO, 1);
    expect_never_gathered();
}

Test(inode_refs, gathers_an_orphan_that_the_kernel_never_held)
{
    cr_expect_eq(inode_refs_orphaned(refs, INO), 0);
    expect_gathered(INO);
}

Test(inode_refs, gathers_an_orphan_once_the_kernel_forgot_it)
{
    inode_refs_get(refs, MOUNT, INO);
    inode_refs_orphaned(refs, INO);
    expect_never_gathered();
    inode_refs_put(refs, MOUNT, INO, 1);
    expect_gathered(INO);
}

/* 1. A lookup finds INO in its snapshot.  2. INO is unlinked; the kernel holds it not: an orphan.
 * 3. The lookup counts it and answers: the kernel may open it now. */
Test(inode_refs, keeps_an_orphan_that_a_lookup_in_flight_gives_to_the_kernel)
{
    uint64_t got;
    inode_refs_orphaned(refs, INO);
    cr_expect_eq(gather_one(&got), 0);
    inode_refs_get(refs, MOUNT, INO);
    expect_never_gathered();
    inode_refs_put(refs, MOUNT, INO, 1);
    expect_gathered(INO);
}

Test(inode_refs, gathers_many_orphans_in_pieces_and_each_once)
{
    enum { COUNT = 10000, ROOM = 999 };
    static bool seen[COUNT + 1];
    uint64_t inos[ROOM];
    size_t total = 0, count;
    for (uint64_t ino = 1; ino <= COUNT; ino++)
        inode_refs_orphaned(refs, ino);
    cr_expect_eq(inode_refs_gather(refs, inos, ROOM), 0);
    while ((count = inode_refs_gather(refs, inos, ROOM)) > 0) {
        cr_assert_leq(count, ROOM);
        total += count;
        for (size_t i = 0; i < count; i++) {
            cr_assert(!seen[inos[i]]);
            seen[inos[i]] = true;
        }
    }
    cr_expect_eq(total, COUNT);
}

Test(inode_refs, gathers_an_orphan_where_nothing_was_ever_mounted)
{
    teardown();
    refs = inode_refs_new();
    cr_expect_eq(inode_refs_orphaned(refs, INO), 0);
    expect_gathered(INO);
}

Test(inode_refs, the_end_of_the_mount_lets_go_of_all_that_it_held)
{
    inode_refs_get(refs, MOUNT, INO);
    inode_refs_get(refs, MOUNT, INO + 1);
    inode_refs_orphaned(refs, INO);
    inode_refs_end(refs, MOUNT);
    cr_expect_eq(inode_refs_count(refs), 0);
    cr_expect(!inode_refs_holds(refs, INO + 1));
    expect_gathered(INO);
}

/* A worker of the former mount may hang in the kernel while the next one begins. */
Test(inode_refs, what_comes_late_from_a_former_mount_does_not_count)
{
    inode_refs_get(refs, MOUNT, INO);
    uint64_t next = inode_refs_begin(refs, NULL);
    cr_expect_eq(inode_refs_count(refs), 0);
    inode_refs_get(refs, next, INO);
    inode_refs_put(refs, MOUNT, INO, 1);
    inode_refs_end(refs, MOUNT);
    cr_expect(inode_refs_holds(refs, INO));
    cr_expect_eq(inode_refs_get(refs, MOUNT, INO + 1), 0);
    cr_expect(!inode_refs_holds(refs, INO + 1));
    inode_refs_put(refs, next, INO, 1);
    cr_expect_eq(inode_refs_count(refs), 0);
}

static void (*before_next_lock)(void);

// NOLINTBEGIN(cert-dcl51-cpp): the linker chooses the names
int __real_pthread_mutex_lock(pthread_mutex_t *mutex);
int __wrap_pthread_mutex_lock(pthread_mutex_t *mutex);

int __wrap_pthread_mutex_lock(pthread_mutex_t *mutex)
{
    void (*step)(void) = before_next_lock;
    before_next_lock = NULL;
    if (step)
        step();
    return __real_pthread_mutex_lock(mutex);
}
// NOLINTEND(cert-dcl51-cpp)

static void mount_and_look_up(void)
{
    inode_refs_get(refs, inode_refs_begin(refs, NULL), INO);
}

/* A mount ends in a thread of its own, while the loop thread accepts the next one. */
Test(inode_refs, a_slow_end_of_a_mount_keeps_the_counts_of_the_next_one)
{
    inode_refs_get(refs, MOUNT, INO + 1);
    before_next_lock = mount_and_look_up;
    inode_refs_end(refs, MOUNT);
    cr_expect(inode_refs_holds(refs, INO));
    cr_expect(!inode_refs_holds(refs, INO + 1));
}

Test(inode_refs, a_moved_directory_keeps_its_node_id_and_its_first_parent)
{
    inode_refs_moved(refs, INO, 5); /* not held */
    inode_refs_get(refs, MOUNT, INO);
    cr_expect_eq(inode_refs_moves(refs, INO).first_parent, 0);
    inode_refs_moved(refs, INO, 5);
    uint32_t offered = inode_refs_moves(refs, INO).count;
    inode_refs_moved(refs, INO, 6);
    inode_refs_placed(refs, INO, offered); /* too late */
    cr_expect_eq(inode_refs_moves(refs, INO).first_parent, 5);
    inode_refs_placed(refs, INO, inode_refs_moves(refs, INO).count);
    cr_expect_eq(inode_refs_moves(refs, INO).first_parent, 0);
    cr_expect_eq(inode_refs_node(refs, INO), INO);
}

static uint64_t new_alias(void)
{
    inode_refs_get(refs, MOUNT, INO);
    return inode_refs_new_alias(refs, INO);
}

Test(inode_refs, an_alias_is_listed_until_the_kernel_forgets_it)
{
    uint64_t nodes[INODE_NODES_MAX];
    inode_refs_get(refs, MOUNT, INO);
    uint64_t first = new_alias(), second = new_alias();
    cr_expect(first != INO && second != INO && first != second);
    cr_expect(NODE_INO(first) == INO && NODE_INO(second) == INO);
    inode_refs_put(refs, MOUNT, first, 1);
    cr_assert_eq(inode_refs_nodes(refs, INO, nodes), 2);
    cr_expect(nodes[0] == INO && nodes[1] == second && inode_refs_has_alias(refs, INO));
    inode_refs_put(refs, MOUNT, second, 1);
    cr_expect(!inode_refs_has_alias(refs, INO) && inode_refs_holds(refs, INO));
    cr_expect_eq(inode_refs_moves(refs, INO).forgets, 0);

    for (int i = 0; i < 2 * INODE_ALIASES_MAX; i++)
        cr_expect_neq(new_alias(), INO);
    cr_expect_eq(inode_refs_nodes(refs, INO, nodes), 1 + INODE_ALIASES_MAX);
}

/* ---- a mount that a former daemon served ---- */

Test(inode_refs, takes_every_inode_for_held_until_the_kernel_was_asked)
{
    static struct takeover_mount kept;
    uint64_t ino;
    uint64_t mount = inode_refs_resume(refs, &kept);
    cr_expect(inode_refs_holds(refs, INO));
    inode_refs_orphaned(refs, INO);
    inode_refs_orphaned(refs, INO + 1);
    expect_never_gathered();

    for (uint64_t i = 0; i < 2; i++)
        inode_refs_suppose(refs, INO + i);
    inode_refs_get(refs, mount, INO); /* looked up since, beside what the former daemon gave */
    inode_refs_deny(refs, INO + 1);
    inode_refs_counted(refs);
    cr_expect(inode_refs_holds(refs, INO));
    expect_gathered(INO + 1);
    expect_never_gathered();
    cr_expect(inode_refs_put(refs, mount, INO, 1), "the former daemon may have given none");
    inode_refs_deny(refs, INO);
    expect_gathered(INO);
    cr_expect_eq(gather_one(&ino), 0);
}

Test(inode_refs, forgetting_an_inherited_alias_does_not_release_the_inode)
{
    static struct takeover_mount kept;
    uint64_t alias = new_alias();
    uint64_t mount = inode_refs_resume(refs, &kept);
    inode_refs_counted(refs);
    inode_refs_saw_alias(refs, alias);
    cr_expect(inode_refs_has_alias(refs, INO));
    cr_expect(inode_refs_put(refs, mount, alias, 1), "the kernel may hold the real node ID");
    cr_expect(inode_refs_holds(refs, INO) && !inode_refs_has_alias(refs, INO));
}

Test(inode_refs, a_node_id_of_version_0_3_is_used_until_the_kernel_forgets_it)
{
    static struct takeover_mount kept = {.nodes = {{.ino = INO, .moves = 2}}};
    const uint64_t node = INO | UINT64_C(2) << NODE_INO_BITS;
    uint64_t mount = inode_refs_resume(refs, &kept);
    inode_refs_moved(refs, INO, 5);
    cr_expect(inode_refs_node(refs, INO) == node && inode_refs_has_alias(refs, INO));

    cr_expect(inode_refs_put(refs, mount, node, 1));
    inode_refs_deny(refs, INO);
    cr_expect_eq(inode_refs_node(refs, INO), INO);
    inode_refs_resume(refs, &kept);
    cr_expect_eq(inode_refs_node(refs, INO), INO, "the next daemon uses the forgotten ID");
}

Test(inode_refs, a_new_node_id_survives_a_takeover_but_not_a_new_mount)
{
    static struct takeover_mount kept;
    uint64_t mount = inode_refs_begin(refs, &kept);
    inode_refs_renumber(refs, INO);
    cr_assert_eq(inode_refs_get(refs, mount, INO), 0);
    cr_expect_eq(inode_refs_node(refs, INO), INO, "the kernel did not hold the directory");
    inode_refs_renumber(refs, INO);
    uint64_t first = inode_refs_node(refs, INO);
    inode_refs_renumber(refs, INO);
    uint64_t second = inode_refs_node(refs, INO);
    cr_expect(first != INO && second != INO && first != second && NODE_INO(second) == INO);

    struct inode_refs *next = inode_refs_new();
    inode_refs_resume(next, &kept);
    cr_expect_eq(inode_refs_node(next, INO), second);
    inode_refs_free(next);

    next = inode_refs_new();
    inode_refs_begin(next, &kept);
    inode_refs_resume(next, &kept);
    cr_expect_eq(inode_refs_node(next, INO), INO);
    inode_refs_free(next);
}
