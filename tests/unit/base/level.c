/* A version number names one feature level, and rises whenever a level is finished. */
#include "base/level.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/limits.h"

/* The version of each finished level. Rows are only ever added. A patch release keeps the level. */
static const struct version {
    long major, minor;
} versions[] = {{0, 1}, {0, 2},  {0, 3},  {0, 4},  {0, 5},  {0, 6},  {0, 7}, {0, 8},
                {0, 9}, {0, 10}, {0, 11}, {0, 12}, {0, 13}, {0, 14}, {1, 0}, {1, 1}};

Test(level, each_finished_level_has_a_higher_version_than_the_one_before)
{
    cr_assert_eq(ARRAY_COUNT(versions), LEVEL_FINISHED,
                 "add the version of the finished level to this test and to CMakeLists.txt");
    for (size_t i = 1; i < ARRAY_COUNT(versions); i++) {
        struct version a = versions[i - 1], b = versions[i];
        cr_expect(a.major < b.major || (a.major == b.major && a.minor < b.minor),
                  "the version of level %zu is not higher than that of level %zu", i + 1, i);
    }
}

Test(level, the_program_version_matches_the_last_finished_level)
{
    struct version last = versions[ARRAY_COUNT(versions) - 1];
    char *rest;
    long major = strtol(PAXFS_VERSION, &rest, 10);
    long minor = strtol(rest + 1, NULL, 10);
    cr_expect(major == last.major && minor == last.minor,
              "CMakeLists.txt has version %s, but the last finished level has %ld.%ld",
              PAXFS_VERSION, last.major, last.minor);
}
