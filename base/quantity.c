#include "base/quantity.h"

#include <ctype.h>
#include <errno.h>
#include <stdbool.h>
#include <string.h>
#include <strings.h>

static const char digits[] = "0123456789";

/* Returns the value of @unit, or 0 if it is invalid. */
static uint64_t value_of_unit(const char *unit, bool is_size)
{
    static const char prefixes[] = "KMGTP";
    if (unit[0] == '\0' || (is_size && strcasecmp(unit, "B") == 0))
        return 1;
    const char *prefix = strchr(prefixes, toupper((unsigned char)unit[0]));
    uint64_t base = 0, value = 1;
    if (unit[1] == '\0')
        base = is_size ? 1024 : 1000;
    else if (is_size && (strcasecmp(unit + 1, "i") == 0 || strcasecmp(unit + 1, "iB") == 0))
        base = 1024;
    else if (is_size && strcasecmp(unit + 1, "B") == 0)
        base = 1000;
    if (!prefix)
        return 0;
    for (const char *at = prefixes; at <= prefix; at++)
        value *= base;
    return value;
}

static int parse(const char *text, bool is_size, uint64_t *result)
{
    size_t whole_size = strspn(text, digits);
    bool has_point = text[whole_size] == '.';
    const char *fraction = text + whole_size + has_point;
    size_t fraction_size = strspn(fraction, digits);
    const char *unit = fraction + fraction_size;
    if (unit[0] == ' ' && unit[1] != '\0')
        unit++;
    uint64_t factor = value_of_unit(unit, is_size), whole = 0, part = 0;
    if (whole_size == 0 || factor == 0 || (has_point && (fraction_size == 0 || factor == 1)))
        return -EINVAL;
    for (size_t i = 0; i < whole_size; i++) {
        if (whole > INT64_MAX / 10)
            return -ERANGE;
        whole = whole * 10 + (uint64_t)(text[i] - '0');
    }
    for (size_t i = fraction_size; i > 0; i--)
        part = (part + (uint64_t)(fraction[i - 1] - '0') * factor) / 10;
    if (whole > (INT64_MAX - part) / factor)
        return -ERANGE;
    *result = whole * factor + part;
    return 0;
}

int quantity_parse_size(const char *text, uint64_t *bytes)
{
    return parse(text, true, bytes);
}

int quantity_parse_count(const char *text, uint64_t *count)
{
    return parse(text, false, count);
}
