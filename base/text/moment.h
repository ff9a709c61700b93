/* base/text/moment.h: parses the points in time that people type, or that paxfs prints. */
#ifndef BASE_TEXT_MOMENT_H
#define BASE_TEXT_MOMENT_H

#include <time.h>

/* Accepts, in upper or lower case:
 *
 *   a date, a time of day, or both   2026-12-30 12:54:10 UTC, 20261230T125410Z, yesterday 3pm
 *   an age                           2 days ago, 1h 30min, now
 *   seconds since 1970               @1798635250, 1798635250
 *
 * A time without a zone is local. A date without a year is the latest such date. Dates in which the
 * order of day and month is ambiguous, such as 01/02/2026, are refused.
 *
 * *@last is the last second that @text includes: a date lasts until its end, and a time without
 * seconds for a minute. Returns false if @text is invalid. */
[[nodiscard]] bool moment_parse(const char *text, time_t now, time_t *last);

#endif
