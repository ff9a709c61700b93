#include "migrate/old_directory.h"
#include "state/incarnations.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdlib.h>

#include "base/disk.h"
#include "migrate/old_levels.h"
#include "state/seen.h"

static char dir[] = "/dev/shm/paxfs-incarnations-XXXXXX";
static struct config config = {.level = LEVEL_TENTH, .node_id = 7};
static struct incarnations all;
static int steps_left;

static void make_dir(void)
{
    cr_assert_not_null(mkdtemp(dir));
}

static void remove_dir(void)
{
    disk_hook = NULL;
    cr_expect_eq(disk_remove_tree(dir), 0);
}

TestSuite(incarnations, .init = make_dir, .fini = remove_dir);

/* Starts as a daemon does whose log ends with @batch. Returns 0 if the start fails. */
static uint64_t start(uint64_t batch)
{
    uint64_t life = 0;
    cr_assert_eq(config_life(dir, &life), 0);
    int rc = incarnations_begin(dir, &config, (struct progress){life, batch}, &all, &life);
    return rc < 0 ? 0 : life;
}

static bool contains(struct progress current, uint64_t life, uint64_t batch)
{
    return incarnations_contain(&all, current, (struct progress){life, batch});
}

Test(incarnations, a_directory_contains_exactly_its_own_states)
{
    uint64_t first = start(0), second = start(10);
    struct progress now = {start(20), 25};
    cr_expect(contains(now, 0, 0));
    cr_expect(contains(now, first, 10));
    cr_expect(contains(now, second, 20));
    cr_expect(contains(now, now.life, 25));
    cr_expect_not(contains(now, first, 11));
    cr_expect_not(contains(now, second, 21));
    cr_expect_not(contains(now, now.life, 26));
    cr_expect_not(contains(now, now.life + 1, 0));
    if (first + 1 < second)
        cr_expect_not(contains(now, first + 1, 0), "an incarnation of a different history");
}

static int fail_step(const char *step, const char *path)
{
    (void)step, (void)path;
    return steps_left-- > 0 ? 0 : -EIO;
}

Test(incarnations, a_start_that_ends_at_any_step_forgets_no_incarnation)
{
    uint64_t used[64], interrupted = 0;
    uint32_t count = 0;
    while (!interrupted) {
        cr_assert_lt(count, ARRAY_COUNT(used));
        used[count] = start(count);
        for (uint32_t i = 0; i < count; i++)
            cr_expect(contains((struct progress){used[count], count}, used[i], i + 1));
        steps_left = (int)count++;
        disk_hook = fail_step;
        interrupted = start(count);
        disk_hook = NULL;
    }
    cr_expect_gt(count, 8, "each of the two files has four steps");
}

Test(incarnations, an_incarnation_that_has_left_the_list_counts_as_contained)
{
    uint64_t first = start(0), second = start(1), life = 0;
    for (uint32_t i = 0; i < INCARNATIONS_MAX; i++)
        life = start(1);
    cr_expect(contains((struct progress){life, 1}, first, 2));
    cr_expect_not(contains((struct progress){life, 1}, second, 2));
}

Test(incarnations, starts_of_an_older_program_leave_no_gap)
{
    (void)start(0);
    uint64_t promised = start(1);
    cr_assert_eq(config_begin_life(dir, promised + 5), 0);
    cr_assert_eq(old_directory_convert(dir, 9), 0);
    (void)start(2);
    cr_expect(contains((struct progress){start(3), 3}, promised + 3, 0));
}

Test(incarnations, the_list_of_a_previous_node_id_is_ignored)
{
    (void)start(0);
    (void)start(1);
    config.node_id++;
    (void)start(2);
    cr_expect_eq(all.count, 1);
}

Test(incarnations, the_seen_states_only_advance_and_make_room_for_new_members)
{
    static struct membership members;
    struct seen seen, again;
    seen_read(dir, &seen);
    for (uint64_t node = 1; node <= MEMBERS_MAX; node++) {
        members.members[node - 1].node = node;
        cr_expect(seen_update(&seen, &members, node, (struct progress){5, node}));
    }
    cr_expect_not(seen_update(&seen, &members, 3, (struct progress){5, 2}));
    cr_expect_not(seen_update(&seen, &members, 3, (struct progress){4, 9}));
    members.members[8].node = 100;
    cr_expect(seen_update(&seen, &members, 100, (struct progress){UINT64_MAX, 1}));
    cr_assert_eq(seen_write(dir, &seen), 0);
    seen_read(dir, &again);
    cr_expect_eq(seen_find(&again, 3).batch, 3);
    cr_expect_eq(seen_find(&again, 9).life, 0);
    cr_expect_eq(seen_find(&again, 100).life, UINT64_MAX);
}
