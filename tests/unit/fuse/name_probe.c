/* The decision whether names may be cached. tests/cluster/operation/test_systems.py runs the probe.
 */
#include <criterion/criterion.h>

#include "base/limits.h"
#include "fs/fuse/system/name_probe.h"

static const char *const sound[] = {"5.10.0", "6.1.0-40-amd64", "6.2.0", "6.18.12", "7.1.4",
                                    "7.1.10", "7.2.0-rc3",      "7.10",  "10.0.1"};
static const char *const faulty[] = {"6.19.0-rc1", "6.19.14", "7.0.0-31-generic",
                                     "7.0.12",     "7.1.0",   "7.1.3-arch1-1"};

Test(name_probe, without_a_result_the_release_decides)
{
    for (size_t i = 0; i < ARRAY_COUNT(sound); i++)
        cr_expect(name_probe_allows_caching(NAME_PROBE_UNKNOWN, sound[i]), "%s", sound[i]);
    for (size_t i = 0; i < ARRAY_COUNT(faulty); i++)
        cr_expect_not(name_probe_allows_caching(NAME_PROBE_UNKNOWN, faulty[i]), "%s", faulty[i]);
}

Test(name_probe, a_result_overrides_the_release)
{
    cr_expect(name_probe_allows_caching(NAME_PROBE_PASSED, "7.0.0-31-generic"));
    cr_expect_not(name_probe_allows_caching(NAME_PROBE_FAILED, "6.12.0"));
}
