#include "fs/mark.h"

#include "base/limits.h"

static uint32_t hour_of(uint64_t time_ns)
{
    return (uint32_t)(time_ns / (3600 * NS_PER_S));
}

uint32_t mark_renew(uint32_t mark, enum mark_kind kind, uint64_t time_ns)
{
    if (kind == MARK_SHRUNK)
        return 2 * (hour_of(time_ns) + MARK_SHRUNK_HOURS) + 1;
    uint32_t of_log = 2 * (hour_of(time_ns) + MARK_LOG_HOURS);
    return mark_kind_at(mark, time_ns) == MARK_SHRUNK && mark > of_log ? mark : of_log;
}

/* A mark from a clock that was far ahead must not last for years. With write-behind, a mark can be
 * from the next hour. */
enum mark_kind mark_kind_at(uint32_t mark, uint64_t time_ns)
{
    uint32_t last = mark / 2, now = hour_of(time_ns);
    if (mark == 0 || last < now || last > now + 1 + MARK_SHRUNK_HOURS)
        return MARK_NONE;
    return mark % 2 ? MARK_SHRUNK : MARK_LOG;
}
