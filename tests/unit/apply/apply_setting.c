/* The verdicts of the commands that set a setting or a quota. */
#include <criterion/criterion.h>

#include "base/level.h"
#include "fs/tree_snapshot.h"
#include "migrate/old_levels.h"
#include "tests/support/store_ops.h"

static const struct {
    bool is_change;
    struct fs_command command;
} steps[] = {
    {false, {.op = FS_SET_LOCK_TIMEOUT, .number = LOCK_TIMEOUT_S_DEFAULT}},
    {true, {.op = FS_SET_LOCK_TIMEOUT, .number = LOCK_TIMEOUT_S_DEFAULT + 1}},
    {false, {.op = FS_SET_STALE_ACCESS, .number = STALE_ACCESS_ROOT}},
    {true, {.op = FS_SET_STALE_ACCESS, .number = STALE_ACCESS_ALL}},
    {true, {.op = FS_SNAPSHOT_ACCESS, .flags = TREE_SNAPSHOT_GROUP, .number = 1}},
    {true, {.op = FS_SNAPSHOT_ACCESS, .flags = TREE_SNAPSHOT_GROUP, .number = 2}},
    {false, {.op = FS_SNAPSHOT_ACCESS, .flags = TREE_SNAPSHOT_GROUP, .number = 2}},
    {true, {.op = FS_SNAPSHOT_SCHEDULE, .data = "\1\0\0\0\0\0\0", .data_size = 8}},
    {false, {.op = FS_SNAPSHOT_SCHEDULE, .data = "\1\0\0\0\0\0\0", .data_size = 8}},
    {true, {.op = FS_QUOTA_SET, .flags = FS_QUOTA_BYTES}},
    {true, {.op = FS_QUOTA_SET, .flags = FS_QUOTA_INODES, .offset = 9}},
    {false, {.op = FS_QUOTA_SET, .flags = FS_QUOTA_BYTES}},
};

Test(apply_setting, the_verdict_tells_whether_the_value_has_changed)
{
    static struct store_fixture f;
    for (uint32_t level = LEVEL_CONDITIONS - 1; level <= level_known(); level++) {
        store_fixture_init_at(&f, 1, level);
        uint64_t dir = made(op_mkdir(&f, FS_ROOT_INO, "dir", 0755));
        for (size_t i = 0; i < ARRAY_COUNT(steps); i++) {
            struct fs_command c = steps[i].command;
            c.ino = dir;
            struct fs_outcome outcome = store_fixture_apply(&f, &c);
            uint32_t known = steps[i].is_change ? FS_VALUE_CHANGED : FS_VALUE_SAME;
            cr_expect_eq(outcome.error, 0, "step %zu", i);
            cr_expect_eq(outcome.verdict, level < LEVEL_CONDITIONS ? FS_VALUE_UNKNOWN : known,
                         "step %zu at feature level %u", i, level);
        }
        store_fixture_deinit(&f);
    }
}
