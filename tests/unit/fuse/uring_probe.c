#include <criterion/criterion.h>

#include "fs/fuse/system/uring_probe.h"

Test(uring_probe, without_a_result_the_guard_begins_with_linux_6_13)
{
    cr_expect_not(uring_probe_needs_guard(URING_PROBE_UNKNOWN, "6.8.0-31-generic", 39));
    cr_expect_not(uring_probe_needs_guard(URING_PROBE_UNKNOWN, "6.12.48+deb13-amd64", 41));
    cr_expect(uring_probe_needs_guard(URING_PROBE_UNKNOWN, "6.13.0-rc1", 41));
    cr_expect(uring_probe_needs_guard(URING_PROBE_UNKNOWN, "6.12.0-200.el10", 42));
    cr_expect(uring_probe_needs_guard(URING_PROBE_UNKNOWN, "7.3.0", 45));
}

Test(uring_probe, a_result_overrides_the_versions)
{
    cr_expect(uring_probe_needs_guard(URING_PROBE_FAILED, "6.12.0", 41));
    cr_expect_not(uring_probe_needs_guard(URING_PROBE_PASSED, "7.3.0", 45));
}
