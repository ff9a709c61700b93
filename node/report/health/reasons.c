#include "node/report/health/reasons.h"

#include <stdarg.h>
#include <stdio.h>

enum { LISTED_MAX = REASONS_MAX - 1 };

static void count_omission(struct health *health)
{
    struct reason *r = &health->reasons[LISTED_MAX];
    *r = (struct reason){.code = "more_reasons", .what_to_do = "solve the listed problems first"};
    snprintf(r->text, sizeof r->text, "problems that are not listed: %u", ++health->omitted_count);
    health->reason_count = REASONS_MAX;
}

static struct reason *take_entry(struct health *health, enum impact impact)
{
    if (health->reason_count < LISTED_MAX)
        return &health->reasons[health->reason_count++];
    count_omission(health);
    struct reason *least = &health->reasons[0];
    for (uint32_t i = 1; i < LISTED_MAX; i++)
        if (health->reasons[i].impact <= least->impact)
            least = &health->reasons[i];
    return least->impact < impact ? least : &health->omitted;
}

struct reason *health_add_reason(struct health *health, enum impact impact, const char *code,
                                 const char *what_to_do, ...)
{
    struct reason *r = take_entry(health, impact);
    *r = (struct reason){.code = code, .impact = impact};
    va_list arguments;
    va_start(arguments, what_to_do);
    vsnprintf(r->what_to_do, sizeof r->what_to_do, what_to_do, arguments);
    va_end(arguments);
    if (impact > health->impact)
        health->impact = impact;
    return r;
}

const char *health_verdict(const struct health *health)
{
    if (!health_works(health))
        return "not working";
    return health->impact == IMPACT_DEGRADED ? "degraded" : "fine";
}
