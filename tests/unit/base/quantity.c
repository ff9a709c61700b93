#include <criterion/criterion.h>

#include <errno.h>

#include "base/limits.h"
#include "base/quantity.h"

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
