#include <criterion/criterion.h>

#include <errno.h>

#include "base/limits.h"
#include "base/text/quantity.h"

struct sample {
    const char *text;
    uint64_t value;
};

Test(quantity, sizes_have_binary_or_decimal_units)
{
    static const struct sample samples[] = {
        {"0", 0},
        {"4096", 4096},
        {"512B", 512},
        {"1k", 1024},
        {"100G", UINT64_C(100) << 30},
        {"100GB", UINT64_C(100000000000)},
        {"100 GiB", UINT64_C(100) << 30},
        {"10gb", UINT64_C(10000000000)},
        {"10Gb", UINT64_C(10000000000)},
        {"10gib", UINT64_C(10) << 30},
        {"10GIB", UINT64_C(10) << 30},
        {"10Gi", UINT64_C(10) << 30},
        {"512b", 512},
        {"1.5T", UINT64_C(3) << 39},
        {"0.001kB", 1},
        {"0.1K", 102},
        {"8191P", UINT64_C(8191) << 50},
        {"9223372036854775807", INT64_MAX},
    };
    for (size_t i = 0; i < ARRAY_COUNT(samples); i++) {
        uint64_t bytes = 7;
        cr_expect_eq(quantity_parse_size(samples[i].text, &bytes), 0, "%s", samples[i].text);
        cr_expect_eq(bytes, samples[i].value, "%s", samples[i].text);
    }
}

Test(quantity, counts_have_decimal_units)
{
    static const struct sample samples[] = {{"12", 12}, {"2k", 2000}, {"1.5 M", 1500000}};
    uint64_t count = 7;
    for (size_t i = 0; i < ARRAY_COUNT(samples); i++) {
        cr_expect_eq(quantity_parse_count(samples[i].text, &count), 0, "%s", samples[i].text);
        cr_expect_eq(count, samples[i].value, "%s", samples[i].text);
    }
    cr_expect_eq(quantity_parse_count("1MB", &count), -EINVAL);
    cr_expect_eq(quantity_parse_count("1MiB", &count), -EINVAL);
    cr_expect_eq(quantity_parse_count("1Mi", &count), -EINVAL);
    cr_expect_eq(quantity_parse_count("1B", &count), -EINVAL);
}

Test(quantity, anything_else_is_refused)
{
    static const char *const invalid[] = {"",      "G",   "-1",  "+1",   " 1",   "1 ",    "1  G",
                                          "1.5",   "1.G", ".5G", "1,5G", "1e3",  "0x10",  "1Gbit",
                                          "1GiBs", "1iB", "1X",  "1.5B", "1G 1", "1.2.3G"};
    static const char *const too_large[] = {"8192P", "9223372036854775808", "18446744073709551617",
                                            "99999999999T"};
    uint64_t bytes;
    for (size_t i = 0; i < ARRAY_COUNT(invalid); i++)
        cr_expect_eq(quantity_parse_size(invalid[i], &bytes), -EINVAL, "'%s'", invalid[i]);
    for (size_t i = 0; i < ARRAY_COUNT(too_large); i++)
        cr_expect_eq(quantity_parse_size(too_large[i], &bytes), -ERANGE, "%s", too_large[i]);
}

Test(quantity, times_have_units_and_a_bare_number_has_the_given_one)
{
    static const struct sample samples[] = {
        {"0", 0},    {"30", 30000},   {"30s", 30000},   {"30 s", 30000},    {"250ms", 250},
        {".5", 500}, {"1.5m", 90000}, {"2min", 120000}, {"36h", 129600000}, {"7d", 604800000}};
    static const char *const invalid[] = {"",   ".",   "s",   "-1",   "1M",
                                          "1w", "1,5", "inf", "0x10", "0.0000000001"};
    uint64_t value;
    for (size_t i = 0; i < ARRAY_COUNT(samples); i++) {
        cr_assert_eq(quantity_parse_time(samples[i].text, NS_PER_S, &value), 0, "%s",
                     samples[i].text);
        cr_expect_eq(value, samples[i].value * NS_PER_MS, "%s", samples[i].text);
    }
    for (size_t i = 0; i < ARRAY_COUNT(invalid); i++)
        cr_expect_eq(quantity_parse_time(invalid[i], NS_PER_S, &value), -EINVAL, "%s", invalid[i]);
    cr_expect_eq(quantity_parse_time("999999d", NS_PER_S, &value), -ERANGE);
    cr_expect(quantity_parse_seconds("999999999d", 0, UINT64_MAX, &value) &&
              value == UINT64_C(999999999) * 86400);
    cr_expect_not(quantity_parse_seconds("1.5", 1, 60, &value));
    cr_expect_not(quantity_parse_seconds("2m", 1, 60, &value));
}
