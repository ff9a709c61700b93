#include "node/takeover_floor.h"

#include <criterion/criterion.h>

#include "base/level.h"

static struct takeover_state state;

/* The last release has made the mount, on which a program holds a lock. */
static void setup(void)
{
    state.has_current_services = true;
    state.kept.locks[5] = (struct takeover_lock){.ino = 7, .owner = 10, .handle = 100};
}

TestSuite(takeover_floor, .init = setup);

Test(takeover_floor, admits_a_mount_of_the_last_release_only_at_the_floor)
{
    cr_expect_not(takeover_floor_admit(&state, 0));
    cr_expect_not(takeover_floor_admit(&state, LEVEL_FLOOR - 1));
    cr_expect(takeover_floor_admit(&state, LEVEL_FLOOR));
    cr_expect(takeover_floor_admit(&state, 0), "the next daemon may find the store quarantined");
}

Test(takeover_floor, refuses_a_mount_with_other_service_numbers)
{
    state.has_current_services = false;
    cr_expect_not(takeover_floor_admit(&state, LEVEL_FLOOR));
}

Test(takeover_floor, refuses_a_mount_with_a_lock_that_has_no_handle)
{
    state.kept.locks[KEPT_LOCKS_MAX - 1] = (struct takeover_lock){.ino = 8, .owner = 10};
    cr_expect_not(takeover_floor_admit(&state, LEVEL_FLOOR));
}

Test(takeover_floor, admits_a_mount_that_was_made_during_a_migration)
{
    state.has_current_services = false;
    takeover_floor_mark(&state);
    cr_expect(takeover_floor_admit(&state, LEVEL_FLOOR - 1));
    cr_expect(state.has_current_services, "the last release reads this after a downgrade");
}
