#include <criterion/criterion.h>

#include <stdlib.h>

#include "base/limits.h"
#include "base/text/moment.h"

constexpr time_t NOW = 1799547168; /* Sunday, 2027-01-10 02:12:48 UTC */

/* The local time is one hour ahead of UTC, and two hours in summer. */
static void set_zone()
{
    cr_assert_eq(setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1), 0);
    tzset();
}

Test(moment, each_form_gives_its_last_second, .init = set_zone)
{
    static const struct {
        const char *text, *utc;
    } samples[] = {
        /* As paxfs prints them. */
        {"2026-12-30 12:54:10 UTC", "2026-12-30 12:54:10"},
        {"2026-12-30T12:54:10Z", "2026-12-30 12:54:10"},
        {"2026-12-30T12:54:10.123Z", "2026-12-30 12:54:10"},
        {"20261230T125410Z", "2026-12-30 12:54:10"},
        {"@GMT-2026.12.30-12.54.10", "2026-12-30 12:54:10"},
        {"20261230-125410", "2026-12-30 11:54:10"},
        {"1798635250", "2026-12-30 12:54:10"},
        {"1 s ago", "2027-01-10 02:12:47"},
        /* As other programs print them. */
        {"@1798635250", "2026-12-30 12:54:10"},
        {"2026-12-30T12:54:10+05:30", "2026-12-30 07:24:10"},
        {"2026-12-30 12:54:10.000000000 -0800", "2026-12-30 20:54:10"},
        {"Wed Dec 30 12:54:10 CET 2026", "2026-12-30 11:54:10"},
        {"Wed Dec 30 12:54:10 PM UTC 2026", "2026-12-30 12:54:10"},
        {"Wed, 30 Dec 2026 12:54:10 +0100", "2026-12-30 11:54:10"},
        {"Wed 2026-12-30 12:54:10 CET", "2026-12-30 11:54:10"},
        {"2026-10-25 02:30:00 CEST", "2026-10-25 00:30:00"},
        {"2026-10-25 02:30:00 CET", "2026-10-25 01:30:00"},
        {"Dec 30 12:54", "2026-12-30 11:54:59"},
        {"Jan  9 12:54", "2027-01-09 11:54:59"},
        /* As people type them. */
        {"2026-12-30", "2026-12-30 22:59:59"},
        {" 2026-7-1 ", "2026-07-01 21:59:59"},
        {"2026-12-30 utc", "2026-12-30 23:59:59"},
        {"2026-12-30t9:05z", "2026-12-30 09:05:59"},
        {"2026/12/30 9:05 UTC+2", "2026-12-30 07:05:59"},
        {"20261230", "2026-12-30 22:59:59"},
        {"30.12.2026 14:00", "2026-12-30 13:00:59"},
        {"30 December 2026", "2026-12-30 22:59:59"},
        {"30 dec 14:00", "2026-12-30 13:00:59"},
        {"December 30, 2026 at 2:15 PM", "2026-12-30 13:15:59"},
        {"2:00", "2027-01-10 01:00:59"},
        {"today", "2027-01-10 22:59:59"},
        {"Yesterday", "2027-01-09 22:59:59"},
        {"yesterday 3pm", "2027-01-09 14:00:59"},
        {"yesterday 12am", "2027-01-08 23:00:59"},
        {"yesterday 18:00 -08", "2027-01-09 02:00:59"},
        {"now", "2027-01-10 02:12:48"},
        {"2 days ago", "2027-01-08 02:12:48"},
        {"1h30min", "2027-01-10 00:42:48"},
        {"-1.5h", "2027-01-10 00:42:48"},
        {"1 Week ago", "2027-01-03 02:12:48"},
    };
    for (size_t i = 0; i < ARRAY_COUNT(samples); i++) {
        char utc[32];
        struct tm tm;
        time_t last = 0;
        cr_expect(moment_parse(samples[i].text, NOW, &last), "'%s'", samples[i].text);
        cr_assert(strftime(utc, sizeof utc, "%F %T", gmtime_r(&last, &tm)));
        cr_expect_str_eq(utc, samples[i].utc, "'%s' gives %s", samples[i].text, utc);
    }
}

Test(moment, ambiguous_and_impossible_times_are_refused, .init = set_zone)
{
    static const char *const texts[] = {
        "",
        "@",
        "5",
        "2026",
        "01/02/2026",
        "26-12-30",
        "2026-02-30",
        "2026-13-01",
        "2026-12-30-05",
        "2026-12-30 25:00",
        "12:61",
        "12:00 IST",
        "12:00 later",
        "2026-12-30 12",
        "2 days hence",
        "ago",
        "1e3 s",
        "0x10 s",
        "tomorrow",
        "2026123",
        "Dec 30 202",
        "1798635250000",
        "monday",
    };
    for (size_t i = 0; i < ARRAY_COUNT(texts); i++) {
        time_t last;
        cr_expect_not(moment_parse(texts[i], NOW, &last), "'%s'", texts[i]);
    }
}
