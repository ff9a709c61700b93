#include <criterion/criterion.h>

#include "fs/doubted_sizes.h"

static struct doubted_sizes doubted;

Test(doubted_sizes, a_collision_loses_no_file_and_adds_no_later_one)
{
    doubted_sizes_add(&doubted, 7 + DOUBTED_SIZES);
    doubted_sizes_add(&doubted, 7);
    cr_expect(doubted_sizes_has(&doubted, 7));
    cr_expect(doubted_sizes_has(&doubted, 7 + DOUBTED_SIZES));
    cr_expect_not(doubted_sizes_has(&doubted, 7 + 2 * DOUBTED_SIZES));
    cr_expect_not(doubted_sizes_has(&doubted, 8));
}

Test(doubted_sizes, a_lower_limit_keeps_the_added_files)
{
    doubted_sizes_set_limit(&doubted, UINT64_MAX);
    cr_expect(doubted_sizes_has(&doubted, 100));
    doubted_sizes_add(&doubted, 200);
    doubted_sizes_set_limit(&doubted, 100);
    cr_expect(doubted_sizes_has(&doubted, 99));
    cr_expect_not(doubted_sizes_has(&doubted, 100));
    cr_expect(doubted_sizes_has(&doubted, 200));
}
