#include "fs/writebehind/early_sync.h"

#include <criterion/criterion.h>

static struct early_sync e;
static uint64_t last;

static struct barrier_position at(uint64_t generation, uint64_t number)
{
    return (struct barrier_position){generation, number};
}

static void sync_next(bool is_decided)
{
    early_sync_on_fsync(&e);
    cr_assert(early_sync_request(&e, at(1, ++last)));
    early_sync_on_chosen(&e, at(1, last), is_decided);
}

Test(early_sync, positions_count_only_within_their_generation)
{
    cr_expect(early_sync_request(&e, at(1, 5)));
    cr_expect_not(early_sync_request(&e, at(1, 4)));
    early_sync_on_chosen(&e, at(1, 4), false);
    cr_expect(early_sync_covers(&e, at(1, 4)));
    cr_expect_not(early_sync_covers(&e, at(1, 5)));
    cr_expect_not(early_sync_covers(&e, at(2, 1)));
    cr_expect(early_sync_request(&e, at(2, 1)));
}

Test(early_sync, pauses_only_after_consecutive_misses)
{
    for (int i = 1; i < 2 * EARLY_SYNC_MISSES; i++) {
        sync_next(i != EARLY_SYNC_MISSES);
        cr_assert_not(early_sync_is_paused(&e));
    }
    sync_next(true);
    for (int i = 0; i < EARLY_SYNC_PAUSE; i++) {
        cr_assert(early_sync_is_paused(&e));
        early_sync_on_fsync(&e);
    }
    cr_expect_not(early_sync_is_paused(&e));
}
