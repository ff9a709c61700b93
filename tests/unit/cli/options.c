/* The text after `mount -o`. */
#include "mount-helper/options.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>

#include "base/limits.h"

Test(options, known_ones_become_flags_and_the_last_of_two_wins)
{
    static const struct {
        const char *text;
        unsigned long flags;
    } cases[] = {
        {"", 0},
        {",", 0},
        {"ro", MS_RDONLY},
        {"ro,rw", 0},
        {"rw,ro", MS_RDONLY},
        {"nosuid,nodev,noexec", MS_NOSUID | MS_NODEV | MS_NOEXEC},
        {"noexec,exec", 0},
        {"sync,dirsync", MS_SYNCHRONOUS | MS_DIRSYNC},
        {"relatime,noatime", MS_NOATIME},
        {"noatime,relatime", MS_RELATIME},
        {"strictatime", MS_STRICTATIME},
        {"nodiratime,lazytime", MS_NODIRATIME | MS_LAZYTIME},
        {"remount,ro", MS_REMOUNT | MS_RDONLY},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct mount_options o = {0};
        char error[256] = "";
        cr_expect_eq(options_parse(cases[i].text, false, &o, error, sizeof(error)), 0, "%s: %s",
                     cases[i].text, error);
        cr_expect_eq(o.flags, cases[i].flags, "%s", cases[i].text);
    }
}

Test(options, words_for_fstab_are_ignored)
{
    struct mount_options o = {0};
    char error[256] = "";
    cr_assert_eq(
        options_parse("_netdev,nofail,noauto,auto,user,users,user=eve,defaults,allow_other,"
                      "x-systemd.automount,x-gvfs-hide,comment=hi,rw,user_id=0,group_id=0",
                      false, &o, error, sizeof(error)),
        0, "%s", error);
    cr_assert_eq(o.flags, 0);
    cr_assert_eq(o.timeo_ns, 0);
    cr_assert(!o.timeo_given);
}

Test(options, timeo_is_seconds_with_decimals)
{
    static const struct {
        const char *text;
        int rc;
        uint64_t ns;
    } cases[] = {
        {"timeo=0", 0, 0},
        {"timeo=30", 0, 30 * NS_PER_S},
        {"timeo=0.5", 0, NS_PER_S / 2},
        {"timeo=1.000000001", 0, NS_PER_S + 1},
        {"timeo=2.", 0, 2 * NS_PER_S},
        {"timeo=31536000", 0, UINT64_C(31536000) * NS_PER_S},
        {"timeo=31536001", -EINVAL, 0},
        {"timeo=99999999999999999999999999", -EINVAL, 0},
        {"timeo=", -EINVAL, 0},
        {"timeo=-1", -EINVAL, 0},
        {"timeo=.5", 0, NS_PER_S / 2},
        {"timeo=5s", 0, 5 * NS_PER_S},
        {"timeo=5x", -EINVAL, 0},
        {"timeo=0x10", -EINVAL, 0},
        {"timeo=inf", -EINVAL, 0},
        {"timeo=0.0000000001", -EINVAL, 0},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct mount_options o = {0};
        char error[256] = "";
        cr_expect_eq(options_parse(cases[i].text, false, &o, error, sizeof(error)), cases[i].rc,
                     "%s", cases[i].text);
        cr_expect_eq(o.timeo_ns, cases[i].ns, "%s", cases[i].text);
        if (cases[i].rc < 0)
            cr_expect(strstr(error, cases[i].text), "%s does not name %s", error, cases[i].text);
    }
}

Test(options, cache_pages_is_printed_only_if_it_is_the_last_cache_mode)
{
    struct mount_options o = {};
    char error[256], text[128];
    options_print(&o, text, sizeof text);
    cr_expect_null(strstr(text, "cache="));
    cr_assert_eq(options_parse("cache=none,cache=pages", false, &o, error, sizeof error), 0);
    options_print(&o, text, sizeof text);
    cr_expect_str_eq(text, "timeo=0.000000000,cache=pages");
    cr_expect_eq(options_check_kernel(&o, "6.1.0", error, sizeof error), 0);
    cr_assert_eq(options_parse("cache=none", false, &o, error, sizeof error), 0);
    options_print(&o, text, sizeof text);
    cr_expect_str_eq(text, "timeo=0.000000000,cache=none");
}

Test(options, cache_none_is_printed_and_needs_linux_6_6)
{
    struct mount_options o = {0};
    char error[256], text[128];
    cr_expect_eq(options_check_kernel(&o, "5.10.0", error, sizeof error), 0);
    cr_assert_eq(options_parse("cache=pages,cache=none", false, &o, error, sizeof error), 0);
    options_print(&o, text, sizeof text);
    cr_expect_not_null(strstr(text, ",cache=none"));
    cr_expect_eq(options_check_kernel(&o, "6.1.0-40-amd64", error, sizeof error), -EOPNOTSUPP);
    cr_expect(strstr(error, "Linux 6.6") && strstr(error, "6.1.0-40-amd64"), "%s", error);
    cr_expect_eq(options_check_kernel(&o, "6.6.0", error, sizeof error), 0);
    cr_expect_eq(options_check_kernel(&o, "6.12.48+deb13", error, sizeof error), 0);
    cr_expect_eq(options_parse("cache=loose", true, &o, error, sizeof error), -EINVAL);
}

Test(options, generic_options_and_selinux_contexts_are_printed_again)
{
    struct mount_options o = {0};
    char error[256] = "", text[256];
    cr_assert_eq(options_parse("iversion,noiversion,nomand,context=\"u:r:t:s0:c1,c2\",nosymfollow",
                               false, &o, error, sizeof error),
                 0, "%s", error);
    options_print(&o, text, sizeof text);
    cr_expect_str_eq(text, "timeo=0.000000000,context=\"u:r:t:s0:c1,c2\",nosymfollow");
}

Test(options, flags_are_read_from_what_the_kernel_shows)
{
    cr_expect_eq(options_flags_of("ro,nosuid,relatime,rw,sync,user_id=0"),
                 MS_RDONLY | MS_NOSUID | MS_RELATIME | MS_SYNCHRONOUS);
    cr_expect_eq(options_flags_of("rw,rw,allow_other"), MS_STRICTATIME);
}

Test(options, an_unknown_one_is_an_error_that_names_it)
{
    static const char *const cases[] = {"frobnicate", "ROX",   "timeo", "ro=1",
                                        "allow_othe", "xattr", "x"};
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct mount_options o = {0};
        char text[128], error[256] = "";
        snprintf(text, sizeof(text), "ro,%s,nosuid", cases[i]);
        cr_expect_eq(options_parse(text, false, &o, error, sizeof(error)), -EINVAL, "%s", text);
        char quoted[64];
        snprintf(quoted, sizeof(quoted), "'%s'", cases[i]);
        cr_expect(strstr(error, quoted), "%s does not name %s", error, cases[i]);
    }
}

Test(options, fallback_is_off_or_at_least_a_second_and_is_printed_for_the_holder)
{
    struct mount_options o = {0}, again = {0};
    char error[256], text[256];
    cr_expect_eq(options_parse("fallback=", true, &o, error, sizeof error), -EINVAL);
    cr_expect_eq(options_parse("fallback=0.5", true, &o, error, sizeof error), -EINVAL);
    cr_expect_eq(options_parse("fallback=0", false, &o, error, sizeof error), 0);
    cr_assert_eq(options_parse("fallback=2.5", false, &o, error, sizeof error), 0);
    options_print(&o, text, sizeof text);
    cr_assert_eq(options_parse(text, false, &again, error, sizeof error), 0);
    cr_expect_eq(again.fallback_ns, 2500 * NS_PER_MS);
}

Test(options, sloppy_takes_unknown_ones_but_no_bad_timeo)
{
    struct mount_options o = {0};
    char error[256] = "";
    cr_assert_eq(options_parse("frobnicate,ro", true, &o, error, sizeof(error)), 0);
    cr_assert_eq(o.flags, MS_RDONLY);
    cr_assert_eq(options_parse("timeo=soon", true, &o, error, sizeof(error)), -EINVAL);
}

Test(options, a_second_list_adds_to_the_first)
{
    struct mount_options o = {0};
    char error[256] = "";
    cr_assert_eq(options_parse("ro,timeo=3", false, &o, error, sizeof(error)), 0);
    cr_assert_eq(options_parse("nosuid", false, &o, error, sizeof(error)), 0);
    cr_assert_eq(o.flags, MS_RDONLY | MS_NOSUID);
    cr_assert_eq(o.timeo_ns, 3 * NS_PER_S);
    cr_assert(o.timeo_given);
}

Test(options, what_is_printed_reads_as_the_same)
{
    struct mount_options o = {0}, again = {0};
    char error[256] = "", text[256];
    cr_assert_eq(options_parse("ro,nosuid,strictatime,timeo=3.25", false, &o, error, sizeof error),
                 0);
    options_print(&o, text, sizeof text);
    cr_assert_eq(options_parse(text, false, &again, error, sizeof error), 0, "%s: %s", text, error);
    cr_expect_eq(again.flags, o.flags);
    cr_expect_eq(again.timeo_ns, o.timeo_ns);
}

Test(options, relaxed_is_printed_for_the_holder_and_does_not_imply_buffered)
{
    struct mount_options o = {0}, again = {0};
    char error[256] = "", text[256];
    cr_assert_eq(options_parse("relaxed", false, &o, error, sizeof error), 0, "%s", error);
    options_print(&o, text, sizeof text);
    cr_assert_eq(options_parse(text, false, &again, error, sizeof error), 0, "%s: %s", text, error);
    cr_expect(again.is_relaxed);
    cr_expect_not(again.is_buffered);
}
