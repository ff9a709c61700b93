#include <criterion/criterion.h>

#include "base/limits.h"
#include "fs/fuse/cache/shrunk_files.h"

#define HOUR_NS (3600 * NS_PER_S)

static struct shrunk_files table;

Test(shrunk_files, a_mark_lasts_from_the_last_truncation)
{
    static const uint64_t starts[] = {0, 7, 32767, 65535}; /* the hour wraps at 16 bits */
    for (uint64_t i = 0; i < ARRAY_COUNT(starts); i++) {
        uint64_t ino = (UINT64_C(1) << 47) + i, now_ns = starts[i] * HOUR_NS;
        cr_expect_not(shrunk_files_has(&table, ino, now_ns));
        for (int round = 0; round < 2; round++) {
            shrunk_files_add(&table, ino, now_ns);
            now_ns += SHRUNK_FILES_HOURS * HOUR_NS;
            cr_expect(shrunk_files_has(&table, ino, now_ns));
        }
        cr_expect_not(shrunk_files_has(&table, ino, now_ns + HOUR_NS));
    }
}

Test(shrunk_files, a_reader_with_an_earlier_time_finds_the_mark)
{
    shrunk_files_add(&table, 5, HOUR_NS);
    cr_expect(shrunk_files_has(&table, 5, HOUR_NS - 1));
}

Test(shrunk_files, many_files_stay_marked_and_no_other_one_is)
{
    for (uint64_t ino = 2; ino < 40000; ino += 2)
        shrunk_files_add(&table, ino, 0);
    for (uint64_t ino = 2; ino < 40000; ino++)
        cr_assert_eq(shrunk_files_has(&table, ino, 0), ino % 2 == 0, "inode %lu", ino);
}

Test(shrunk_files, a_full_table_forgets_the_oldest_marks)
{
    enum { RECENT = 1000000 };
    for (uint64_t ino = 2; ino < RECENT; ino++)
        shrunk_files_add(&table, ino, 0);
    for (uint64_t ino = RECENT; ino < RECENT + 20000; ino++)
        shrunk_files_add(&table, ino, HOUR_NS);
    for (uint64_t ino = RECENT; ino < RECENT + 20000; ino++)
        cr_assert(shrunk_files_has(&table, ino, HOUR_NS), "inode %lu", ino);
}

Test(shrunk_files, the_mark_of_a_log_ends_sooner_and_shortens_no_other)
{
    const uint64_t later_ns = (SHRUNK_FILES_LOG_HOURS + 1) * HOUR_NS;
    shrunk_files_add(&table, 2, 0);
    for (uint64_t ino = 2; ino < 200000; ino++)
        shrunk_files_add_log(&table, ino, 0);
    cr_expect(shrunk_files_has(&table, 199999, later_ns - 1));
    cr_expect_not(shrunk_files_has(&table, 199999, later_ns));
    cr_expect(shrunk_files_has(&table, 2, SHRUNK_FILES_HOURS * HOUR_NS));
}
