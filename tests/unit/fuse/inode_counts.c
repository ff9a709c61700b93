/* tests/unit/fuse/inode_counts.c: the inodes that the kernel holds survive their daemon. */
#include <criterion/criterion.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/prng.h"
#include "fs/fuse/tables/inode_refs.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"

static struct inode_refs_shared *shared;
static struct takeover_mount kept;
static struct inode_refs *refs;
static uint64_t mount;
static int memory;

static void start_daemon(bool inherits)
{
    if (refs)
        inode_refs_free(refs);
    refs = inode_refs_new();
    inode_refs_share(refs, shared, inherits);
    mount = inherits ? inode_refs_resume(refs, &kept) : inode_refs_begin(refs, NULL);
}

static void setup(void)
{
    memory = memfd_create("test", MFD_CLOEXEC);
    cr_assert_eq(ftruncate(memory, sizeof *shared), 0);
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, memory, 0);
    cr_assert_neq(shared, MAP_FAILED);
    start_daemon(false);
}

static void teardown(void)
{
    inode_refs_free(refs);
    munmap(shared, sizeof *shared);
    close(memory);
}

TestSuite(inode_counts, .init = setup, .fini = teardown);

Test(inode_counts, the_next_daemon_inherits_exactly_the_held_inodes)
{
    enum { COUNT = 30000 };
    for (uint64_t ino = 1; ino <= COUNT; ino++)
        cr_assert_eq(inode_refs_get(refs, mount, ino), 0);
    for (uint64_t ino = 1; ino <= COUNT; ino++)
        if (ino % 2 != 0)
            inode_refs_put(refs, mount, ino, 1);
    for (int daemon = 0; daemon < 2; daemon++) {
        start_daemon(true);
        cr_assert(inode_refs_has_inherited(refs));
        inode_refs_counted(refs);
        cr_assert_eq(inode_refs_count(refs), COUNT / 2);
        for (uint64_t ino = 1; ino <= COUNT; ino++)
            cr_assert_eq(inode_refs_is_supposed(refs, ino), ino % 2 == 0);
    }
}

Test(inode_counts, an_inherited_orphan_stays_until_the_kernel_denies_it)
{
    uint64_t ino = 0;
    for (int i = 0; i < 3; i++)
        inode_refs_get(refs, mount, 7);
    start_daemon(true);
    inode_refs_counted(refs);
    inode_refs_orphaned(refs, 7);
    cr_expect(inode_refs_put(refs, mount, 7, 2), "only the kernel knows whether it is still held");
    cr_expect_eq(inode_refs_gather(refs, &ino, 1) + inode_refs_gather(refs, &ino, 1), 0);
    inode_refs_deny(refs, 7);
    cr_expect_eq(inode_refs_gather(refs, &ino, 1) + inode_refs_gather(refs, &ino, 1), 1);
    cr_expect_eq(ino, 7);
}

Test(inode_counts, a_new_mount_inherits_nothing)
{
    inode_refs_get(refs, mount, 7);
    start_daemon(false);
    start_daemon(true);
    cr_expect(inode_refs_has_inherited(refs));
    cr_expect_eq(inode_refs_count(refs), 0);
}

Test(inode_counts, after_an_older_daemon_the_list_is_incomplete_until_a_sweep_has_ended)
{
    cr_assert_eq(ftruncate(memory, 0), 0);
    cr_assert_eq(ftruncate(memory, sizeof *shared), 0);
    for (int daemon = 0; daemon < 2; daemon++) {
        start_daemon(true);
        cr_assert_not(inode_refs_has_inherited(refs));
        inode_refs_suppose(refs, 7);
    }
    inode_refs_counted(refs);
    start_daemon(true);
    cr_expect(inode_refs_has_inherited(refs));
    cr_expect(inode_refs_is_supposed(refs, 7));
}

Test(inode_counts, a_table_that_outgrows_the_shared_memory_is_not_inherited_until_it_shrinks)
{
    enum { COUNT = 1 << INODE_COUNTS_BITS_SHARED };
    struct inode_counts table = {0}, next = {0};
    inode_counts_share(&table, &shared->shards[0], false);
    for (uint64_t ino = 1; ino <= COUNT; ino++)
        cr_assert(inode_counts_add(&table, ino));
    cr_expect_eq(shared->shards[0].bits, 0);
    start_daemon(true);
    cr_expect_not(inode_refs_has_inherited(refs));
    for (uint64_t ino = 2; ino <= COUNT; ino++)
        inode_counts_remove(&table, inode_counts_find(&table, ino));
    cr_assert(inode_counts_share(&next, &shared->shards[0], true));
    cr_expect_eq(next.used, 1);
    cr_expect(inode_counts_find(&next, 1));
}

Test(inode_counts, a_duplicate_left_by_an_interrupted_removal_is_dropped)
{
    struct inode_counts table = {0}, next = {0};
    inode_counts_share(&table, &shared->shards[0], false);
    size_t i = (size_t)(inode_counts_add(&table, 7) - table.entries);
    table.entries[(i + 1) % (1 << INODE_COUNTS_BITS_MIN)].ino = 7;
    cr_assert(inode_counts_share(&next, &shared->shards[0], true));
    cr_expect_eq(next.used, 1);
}

enum { STAYING = 100, PASSING = 2000, KILLS_MIN = 20 };

/* Grows and shrinks the table around the inodes that stay. */
[[noreturn]] static void churn(struct inode_counts *table, int started)
{
    close(started);
    for (;;) {
        for (uint64_t ino = STAYING + 1; ino <= STAYING + PASSING; ino++)
            inode_counts_add(table, ino);
        for (uint64_t ino = STAYING + 1; ino <= STAYING + PASSING; ino++)
            inode_counts_remove(table, inode_counts_find(table, ino));
    }
}

Test(inode_counts, a_kill_at_any_time_loses_no_inode)
{
    struct prng random = {test_seed()};
    uint64_t kills_during_changes = 0;
    struct inode_counts table = {0};
    inode_counts_share(&table, &shared->shards[0], false);
    for (uint64_t ino = 1; ino <= STAYING; ino++)
        inode_counts_add(&table, ino);
    /* On a busy machine, the child is often killed before it has changed anything. */
    for (int round = 0; round < 100 || (kills_during_changes < KILLS_MIN && round < 10000);
         round++) {
        const size_t used_before = table.used;
        int ends[2];
        char byte;
        cr_assert_eq(pipe(ends), 0);
        pid_t child = fork();
        cr_assert_geq(child, 0);
        if (child == 0)
            churn(&table, ends[1]);
        close(ends[1]);
        ssize_t size = read(ends[0], &byte, 1);
        usleep((useconds_t)prng_below(&random, 1000));
        kill(child, SIGKILL);
        waitpid(child, NULL, 0);
        close(ends[0]);
        cr_assert_eq(size, 0);
        table = (struct inode_counts){0};
        cr_assert(inode_counts_share(&table, &shared->shards[0], true));
        for (uint64_t ino = 1; ino <= STAYING; ino++)
            cr_assert(inode_counts_find(&table, ino), "round %d", round);
        kills_during_changes += table.used != used_before;
    }
    expect_reached("kills_during_changes", kills_during_changes, KILLS_MIN);
    cr_assert(reached_all());
}
