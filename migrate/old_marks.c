#include "migrate/old_marks.h"

#include "base/level.h"
#include "base/limits.h"
#include "migrate/old_rules.h"

uint32_t old_mark_renew(uint32_t level, uint32_t mark, enum old_mark_cause cause, uint64_t time_ns)
{
    if (old_rule_applies(level, OLD_NO_MARKS) || level >= LEVEL_SETTLING)
        return mark;
    uint32_t hour = (uint32_t)(time_ns / (3600 * NS_PER_S));
    if (cause == OLD_MARK_TRUNCATION)
        return 2 * (hour + OLD_SHRUNK_HOURS) + 1;
    /* An append keeps a truncation's mark that outlasts its own, unless a clock that was far ahead
     * has set it. With write-behind, a mark can be from the next hour. */
    uint32_t of_log = 2 * (hour + OLD_LOG_HOURS);
    bool is_kept = mark % 2 && mark > of_log && mark / 2 <= hour + 1 + OLD_SHRUNK_HOURS;
    return is_kept ? mark : of_log;
}
