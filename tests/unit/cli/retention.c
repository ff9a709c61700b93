/* The backups that a directory keeps, over months of runs with outages, wrong clocks and damage. */
#include "cli/backup/retention.h"

#include <stdio.h>

#include <criterion/criterion.h>

#include "base/limits.h"

#define DAY_NS (86400 * NS_PER_S)

enum { MONDAY = 20815 }; /* 2026-12-28, in days since 1970 */

static struct retention rule;
static struct backup_entry all[200];
static size_t count;
static struct lost_chunks next_lost;
static unsigned runs, full_every = 1;

/* Adds a backup on the given day after MONDAY, and deletes the expired ones. */
static void run_on(int day)
{
    struct backup_entry e = {
        .chain = runs / full_every, .index = runs % full_every, .lost = next_lost};
    e.header.snapshot.slot = ++runs;
    e.header.snapshot.time_ns = (uint64_t)(MONDAY + day) * DAY_NS;
    if (e.index > 0)
        e.header.base = all[count - 1].header.snapshot;
    cr_assert_lt(count, ARRAY_COUNT(all));
    all[count++] = e;
    retention_select(&rule, all, count);
    size_t kept = 0;
    for (size_t i = 0; i < count; i++)
        if (all[i].is_kept)
            all[kept++] = all[i];
    count = kept;
}

static void run_daily(const char *keep, int days)
{
    cr_assert(retention_parse(keep, &rule));
    for (int day = 0; day < days; day++)
        run_on(day);
}

static void expect_days(const char *wanted)
{
    char text[16 * ARRAY_COUNT(all)] = "";
    size_t size = 0;
    for (size_t i = 0; i < count; i++)
        size += (size_t)snprintf(text + size, sizeof text - size, " %d",
                                 (int)(all[i].header.snapshot.time_ns / DAY_NS) - MONDAY);
    cr_expect_str_eq(text + 1, wanted, "kept:%s", text);
}

Test(retention, keeps_the_last_backup_of_each_period)
{
    run_daily("daily=2,weekly=3,monthly=3,yearly=2", 101);
    expect_days("3 62 90 93 97 99 100");
    run_on(100);
    expect_days("3 62 90 93 97 99 100");
    cr_expect_eq(all[count - 1].header.snapshot.slot, runs);
}

Test(retention, keeps_the_bases_of_a_kept_backup_but_not_its_successors)
{
    full_every = 5;
    run_daily("weekly=3", 17);
    expect_days("5 6 10 11 12 13 15 16");
}

Test(retention, a_wrong_time_displaces_one_backup_and_expires_in_its_turn)
{
    run_daily("daily=3", 3);
    run_on(9000);
    expect_days("1 2 9000");
    run_on(-9000);
    expect_days("2 9000 -9000");
    run_on(3);
    run_on(4);
    expect_days("-9000 3 4");
}

Test(retention, a_damaged_chain_displaces_no_good_backup)
{
    full_every = 2;
    run_daily("last=3", 4);
    all[2].is_damaged = true;
    run_on(4);
    expect_days("0 1 2 3 4");
    run_on(5);
    run_on(6);
    expect_days("4 5 6");
}

Test(retention, refuses_a_rule_that_is_unclear_or_keeps_nothing)
{
    const char *const invalid[] = {"",           "7",       "daily", "daily=",          "daily=0",
                                   "daily=-1",   "dayly=7", ",",     "daily=7,daily=1", "daily= 7",
                                   "last=100001"};
    for (size_t i = 0; i < ARRAY_COUNT(invalid); i++)
        cr_expect_not(retention_parse(invalid[i], &rule), "%s", invalid[i]);
}

/* Adds a full backup that lacks data of the files in @lacked, of which each is one digit. */
static void run_lacking(int day, const char *lacked)
{
    static struct lost_chunk chunks[ARRAY_COUNT(all)][10];
    next_lost = (struct lost_chunks){.of = chunks[runs]};
    while (*lacked)
        next_lost.of[next_lost.count++] = (struct lost_chunk){(uint64_t)*lacked++, 0};
    run_on(day);
}

Test(retention, an_incomplete_backup_displaces_no_good_one)
{
    run_daily("last=2", 3);
    for (int day = 3; day < 10; day++)
        run_lacking(day, "1");
    expect_days("1 2 8 9");
    run_lacking(10, "");
    expect_days("2 9 10");
    run_lacking(11, "");
    expect_days("10 11");
}

Test(retention, keeps_the_last_intact_copy_of_each_file)
{
    run_daily("last=1", 1);
    const char *lacked[] = {"1", "1", "12", "12", "123", "123", "123"};
    for (int day = 1; day <= 7; day++)
        run_lacking(day, lacked[day - 1]);
    expect_days("0 2 4 7");
    run_lacking(8, "2");
    expect_days("0 2 8");
    all[1].is_damaged = true;
    run_lacking(9, "2");
    expect_days("0 9");
}
