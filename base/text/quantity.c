#include "base/text/quantity.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <strings.h>

#include "base/limits.h"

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

struct number {
    const char *whole, *fraction, *unit;
    size_t whole_size, fraction_size;
    bool has_point;
};

static struct number split(const char *text)
{
    struct number n = {.whole = text, .whole_size = strspn(text, digits)};
    n.has_point = text[n.whole_size] == '.';
    n.fraction = text + n.whole_size + n.has_point;
    n.fraction_size = strspn(n.fraction, digits);
    n.unit = n.fraction + n.fraction_size;
    if (n.unit[0] == ' ' && n.unit[1] != '\0')
        n.unit++;
    return n;
}

static int multiply(const struct number *n, uint64_t factor, uint64_t *result)
{
    uint64_t whole = 0, part = 0;
    for (size_t i = 0; i < n->whole_size; i++) {
        if (whole > INT64_MAX / 10)
            return -ERANGE;
        whole = whole * 10 + (uint64_t)(n->whole[i] - '0');
    }
    for (size_t i = n->fraction_size; i > 0; i--)
        part = (part + (uint64_t)(n->fraction[i - 1] - '0') * factor) / 10;
    if (whole > (INT64_MAX - part) / factor)
        return -ERANGE;
    *result = whole * factor + part;
    return 0;
}

static int parse(const char *text, bool is_size, uint64_t *result)
{
    const struct number n = split(text);
    uint64_t factor = value_of_unit(n.unit, is_size);
    if (n.whole_size == 0 || factor == 0 || (n.has_point && (n.fraction_size == 0 || factor == 1)))
        return -EINVAL;
    return multiply(&n, factor, result);
}

int quantity_parse_size(const char *text, uint64_t *bytes)
{
    return parse(text, true, bytes);
}

int quantity_parse_count(const char *text, uint64_t *count)
{
    return parse(text, false, count);
}

/* A millisecond counts as @ms in the result, and a bare number as @bare. */
static int parse_time(const char *text, uint64_t ms, uint64_t bare, uint64_t *time)
{
    const uint64_t s = 1000 * ms;
    const struct {
        const char *name;
        uint64_t value;
    } units[] = {{"", bare},      {"ms", ms},      {"s", s},        {"m", 60 * s},
                 {"min", 60 * s}, {"h", 3600 * s}, {"d", 86400 * s}};
    text += strspn(text, " "); /* like strtol(), as scripts may expect */
    const struct number n = split(text + (text[0] == '+'));
    for (size_t i = 0; n.whole_size + n.fraction_size > 0 && i < ARRAY_COUNT(units); i++) {
        if (strcmp(n.unit, units[i].name) != 0)
            continue;
        int rc = multiply(&n, units[i].value, time);
        bool is_rounded_to_zero =
            rc == 0 && *time == 0 && strspn(n.fraction, "0") < n.fraction_size;
        return is_rounded_to_zero ? -EINVAL : rc; /* zero often means "never" */
    }
    return -EINVAL;
}

int quantity_parse_time(const char *text, uint64_t unit_ns, uint64_t *ns)
{
    return parse_time(text, NS_PER_MS, unit_ns, ns);
}

bool quantity_parse_seconds(const char *text, uint64_t least, uint64_t most, uint64_t *seconds)
{
    uint64_t ms;
    if (parse_time(text, 1, 1000, &ms) < 0 || ms % 1000 != 0)
        return false;
    *seconds = ms / 1000;
    return *seconds >= least && *seconds <= most;
}
