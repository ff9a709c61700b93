#include "base/text/moment.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/limits.h"

constexpr int MINUTE = 60;
constexpr int HOUR = 60 * MINUTE;
constexpr int DAY = 24 * HOUR;
constexpr int TM_YEAR_1970 = 70;
constexpr int NO_YEAR = -10000;

static const char digits[] = "0123456789";

/* Each take_ function moves *@at past its item, or returns false and changes nothing. */

static void skip(const char **at, const char *separators)
{
    *at += strspn(*at, separators);
}

static bool take_word(const char **at, const char *word)
{
    const size_t size = strlen(word);
    if (size == 0 || strncasecmp(*at, word, size) != 0 || isalpha((unsigned char)(*at)[size]))
        return false;
    *at += size;
    skip(at, " ,");
    return true;
}

static bool take_format(const char **at, const char *format, struct tm *tm)
{
    struct tm parsed = *tm;
    const char *end = strptime(*at, format, &parsed);
    if (!end || isdigit((unsigned char)*end) ||
        (strstr(format, "%Y") && parsed.tm_year < TM_YEAR_1970))
        return false;
    *tm = parsed;
    *at = end;
    return true;
}

/* ---- ages ---- */

static bool take_unit(const char **at, int *seconds)
{
    static const struct {
        const char *words[6];
        int seconds;
    } units[] = {
        {{"s", "sec", "secs", "second", "seconds"}, 1},
        {{"m", "min", "mins", "minute", "minutes"}, MINUTE},
        {{"h", "hr", "hrs", "hour", "hours"}, HOUR},
        {{"d", "day", "days"}, DAY},
        {{"w", "week", "weeks"}, 7 * DAY},
        {{"month", "months"}, 30 * DAY},
        {{"y", "year", "years"}, 365 * DAY},
    };
    for (size_t i = 0; i < ARRAY_COUNT(units); i++)
        for (const char *const *word = units[i].words; *word; word++)
            if (take_word(at, *word)) {
                *seconds = units[i].seconds;
                return true;
            }
    return false;
}

static bool parse_age(const char *at, time_t now, time_t *last)
{
    *last = now;
    if (take_word(&at, "now"))
        return *at == '\0';
    at += *at == '-';
    do {
        char *end;
        int unit;
        const double count = strtod(at, &end);
        if (!isdigit((unsigned char)*at) || end != at + strspn(at, ".0123456789") || count > 1e9)
            return false;
        at = end + strspn(end, " ");
        if (!take_unit(&at, &unit))
            return false;
        *last -= (time_t)(count * unit);
    } while (*at && !take_word(&at, "ago"));
    return *at == '\0';
}

/* A compact date has eight digits, and fourteen with its time. */
static bool parse_seconds(const char *at, time_t *last)
{
    const bool is_marked = *at == '@';
    const size_t count = strspn(at + is_marked, digits);
    *last = (time_t)strtoll(at + is_marked, nullptr, 10);
    return at[is_marked + count] == '\0' && count >= (is_marked ? 1 : 9) && count <= 11;
}

/* ---- dates and times of day ---- */

struct moment {
    struct tm tm;
    int days_ago; /* -1: `tm` has the date */
    bool is_local;
    long offset; /* east of UTC */
};

static bool take_date(const char **at, struct moment *m)
{
    static const char *const formats[] = {"%Y-%m-%d", "%Y/%m/%d", "%Y.%m.%d",
                                          "%d.%m.%Y", "%d %b %Y", "%b %d, %Y",
                                          "%b %d %Y", "%d %b",    "%b %d"};
    m->days_ago = take_word(at, "yesterday");
    if (m->days_ago || take_word(at, "today"))
        return true;
    const char *date = *at;
    if (take_format(&date, "%a", &m->tm))
        skip(&date, " ,");
    bool is_found = strspn(date, digits) == 8 && take_format(&date, "%Y%m%d", &m->tm);
    for (size_t i = 0; !is_found && i < ARRAY_COUNT(formats); i++)
        is_found = take_format(&date, formats[i], &m->tm);
    if (is_found) {
        *at = date;
        m->days_ago = -1;
    }
    return is_found;
}

static bool take_time(const char **at, struct tm *tm)
{
    static const char *const formats[] = {"%I:%M:%S %p", "%I:%M %p", "%I %p",
                                          "%H:%M:%S",    "%H.%M.%S", "%H:%M"};
    bool is_found = strspn(*at, digits) == 6 && take_format(at, "%H%M%S", tm);
    for (size_t i = 0; !is_found && i < ARRAY_COUNT(formats); i++)
        is_found = take_format(at, formats[i], tm);
    if (is_found && **at == '.' && isdigit((unsigned char)(*at)[1]))
        *at += 1 + strspn(*at + 1, digits);
    return is_found;
}

static bool take_offset(const char **at, long *offset)
{
    struct tm tm = {};
    const char sign = **at;
    if (sign != '+' && sign != '-')
        return false;
    const char *number = *at + 1;
    if (!take_format(&number, "%H:%M", &tm) &&
        !take_format(&number, strspn(number, digits) == 4 ? "%H%M" : "%H", &tm))
        return false;
    *offset = (sign == '-' ? -1L : 1L) * (tm.tm_hour * HOUR + tm.tm_min * MINUTE);
    *at = number;
    return true;
}

/* Other abbreviations than those of the local zone are ambiguous. */
static void take_zone(const char **at, struct moment *m)
{
    tzset();
    const bool is_utc = take_word(at, "UTC") || take_word(at, "GMT") || take_word(at, "Z");
    if (take_offset(at, &m->offset) || is_utc)
        m->is_local = false;
    else if (take_word(at, tzname[0]))
        m->tm.tm_isdst = 0;
    else if (take_word(at, tzname[1]))
        m->tm.tm_isdst = 1;
}

/* Fills in the parts of the date that depend on @now. Returns false if the date does not exist. */
static bool complete_date(struct moment *m, time_t now)
{
    struct tm today, *tm = &m->tm;
    now += m->offset;
    if (!(m->is_local ? localtime_r(&now, &today) : gmtime_r(&now, &today)))
        return false;
    if (m->days_ago >= 0) {
        tm->tm_year = today.tm_year;
        tm->tm_mon = today.tm_mon;
        tm->tm_mday = today.tm_mday - m->days_ago;
        return true;
    }
    const bool is_later =
        tm->tm_mon > today.tm_mon || (tm->tm_mon == today.tm_mon && tm->tm_mday > today.tm_mday);
    if (tm->tm_year == NO_YEAR)
        tm->tm_year = today.tm_year - is_later;
    struct tm date = {.tm_year = tm->tm_year, .tm_mon = tm->tm_mon, .tm_mday = tm->tm_mday};
    return timegm(&date) != -1 && date.tm_mday == tm->tm_mday;
}

static bool parse_calendar(const char *at, time_t now, time_t *last)
{
    struct moment m = {.tm = {.tm_year = NO_YEAR, .tm_sec = 59, .tm_isdst = -1}};
    m.is_local = strncasecmp(at, "@GMT-", 5) != 0; /* the name of a snapshot for Samba */
    at += m.is_local ? 0 : 5;
    const bool has_date = take_date(&at, &m);
    const char *time = at;
    skip(&time, has_date ? " ,Tt_-" : "");
    (void)take_word(&time, "at");
    const bool has_time = take_time(&time, &m.tm);
    if (has_time) {
        at = time;
    } else if (has_date) {
        m.tm.tm_hour = 23;
        m.tm.tm_min = 59;
    } else {
        return false;
    }
    skip(&at, " ");
    if (has_time || at[0] != '-') /* "2026-12-30-05" names no zone */
        take_zone(&at, &m);
    if (m.days_ago < 0 && m.tm.tm_year == NO_YEAR)
        (void)take_format(&at, "%Y", &m.tm); /* as date(1) prints it */
    if (at[strspn(at, " ")] != '\0' || !complete_date(&m, now))
        return false;
    *last = m.is_local ? mktime(&m.tm) : timegm(&m.tm) - m.offset;
    return true;
}

bool moment_parse(const char *text, time_t now, time_t *last)
{
    skip(&text, " ");
    return parse_seconds(text, last) || parse_age(text, now, last) ||
           parse_calendar(text, now, last);
}
