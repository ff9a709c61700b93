/* How a disk is shared out. */
#include <criterion/criterion.h>

#include "base/limits.h"
#include "state/shares.h"
#include "state/wal/wal.h"

Test(shares, leave_files_a_good_part_of_any_disk)
{
    static const struct {
        uint64_t total, files_min;
    } cases[] = {
        {180 * MIB, 50 * MIB}, {500 * MIB, 240 * MIB}, {GIB, 300 * MIB},
        {4 * GIB, 2 * GIB},    {20 * GIB, 15 * GIB},   {1000 * GIB, 940 * GIB},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct shares s = shares_of(cases[i].total);
        uint64_t files = shares_for_files(&s, cases[i].total);
        cr_expect_geq(files, cases[i].files_min, "%lu: %lu", cases[i].total, files);
        cr_expect_leq(files + s.reserve + s.log_whole + s.slack + s.watch, cases[i].total);
        cr_expect_lt(2 * s.floor, s.reserve, "a full filesystem is not a short disk");
        cr_expect_leq(s.segment, WAL_SEGMENT_SIZE);
        cr_expect_leq(s.log, LOG_BYTES_MAX);
    }
}

Test(shares, count_the_files_that_the_log_has_already)
{
    struct shares s = shares_of(200 * MIB);
    uint64_t files = shares_for_files(&s, 200 * MIB);
    uint64_t more = 16 * MIB - s.segment;
    shares_take_segment(&s, 16 * MIB);
    cr_expect_eq(shares_for_files(&s, 200 * MIB), files - 4 * more);
}

Test(shares, of_a_disk_too_small_for_anything_leave_nothing)
{
    struct shares s = shares_of(10 * MIB);
    cr_expect_eq(shares_for_files(&s, 10 * MIB), 0);
}

Test(shares, set_room_aside_for_work_ahead_where_there_is_plenty)
{
    const uint64_t least = shares_least_for_ahead(3);
    cr_expect_eq(least, 960 * MIB);
    cr_expect_eq(shares_beside_ahead(420 * MIB, 3), 420 * MIB, "nobody works ahead there");
    cr_expect_eq(shares_beside_ahead(least, 3), least);
    cr_expect_eq(shares_beside_ahead(least + MIB, 3), least, "more room is never less");
    cr_expect_eq(shares_beside_ahead(11 * GIB, 3), 11 * GIB - 96 * MIB);
}
