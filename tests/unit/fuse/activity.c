/* The counts behind the programs and files of `paxfs top`. */
#include "fs/fuse/tables/activity.h"

#include <criterion/criterion.h>
#include <errno.h>

#include "base/limits.h"

#define EXPIRY_NS (ACTIVITY_EXPIRY_MS * NS_PER_MS)

static const struct activity_entry large = {
    .thread = 7, .ino = 9, .calls = 1, .bytes_written = MIB};
static struct activity taken;

static uint64_t take_calls(uint64_t viewer, uint64_t now_ns)
{
    cr_assert_eq(activity_view(viewer, now_ns, &taken), 0);
    return taken.files[0].calls;
}

Test(activity, each_viewer_gets_the_calls_since_its_own_last_report)
{
    activity_count(&large, 0);
    cr_expect_eq(take_calls(1, 0), 0);
    activity_count(&large, 0);
    cr_expect_eq(take_calls(2, 0), 0);
    activity_count(&large, 0);
    cr_expect_eq(take_calls(1, 0), 2);
    cr_expect_eq(take_calls(1, 0), 0);
    activity_leave(1);
    activity_count(&large, 0);
    cr_expect_eq(take_calls(2, 0), 2);
}

Test(activity, a_viewer_expires_unless_it_is_renewed)
{
    for (uint64_t viewer = 1; viewer <= ACTIVITY_VIEWERS_MAX; viewer++)
        take_calls(viewer, 0);
    cr_expect_eq(activity_view(99, EXPIRY_NS - 1, NULL), -EBUSY);
    cr_expect_eq(activity_view(1, EXPIRY_NS - 1, NULL), 0);
    activity_count(&large, EXPIRY_NS);
    cr_expect_eq(take_calls(1, EXPIRY_NS), 1);
    cr_expect_eq(take_calls(2, EXPIRY_NS), 0);
    cr_expect_eq(take_calls(99, EXPIRY_NS), 0);
}

Test(activity, the_busiest_file_is_found_among_more_than_fit)
{
    take_calls(1, 0);
    for (uint32_t i = 100; i <= 50000; i++) {
        activity_count(&(struct activity_entry){.thread = i, .ino = i, .calls = 1}, 0);
        if (i % 5000 == 0)
            activity_count(&large, 0);
    }
    cr_expect_eq(take_calls(1, 0), 10);
    cr_expect_eq(taken.files[0].ino, large.ino);
    cr_expect_eq(taken.threads[0].thread, large.thread);
    cr_expect_eq(taken.threads[0].bytes_written, 10 * MIB);
}
