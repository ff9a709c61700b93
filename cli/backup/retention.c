#include "cli/backup/retention.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/text/arguments.h"
#include "base/text/quantity.h"
#include "fs/tree_snapshot_plan.h"

static const char *const rule_names[RETENTION_RULES] = {"last",   "hourly",  "daily",
                                                        "weekly", "monthly", "yearly"};

static bool parse_rule(char *text, struct retention *r)
{
    const char *name = strsep(&text, "=");
    for (int rule = 0; text && rule < RETENTION_RULES; rule++)
        if (strcmp(name, rule_names[rule]) == 0)
            return r->keep[rule] == 0 && quantity_parse_count(text, &r->keep[rule]) == 0 &&
                   r->keep[rule] <= RETENTION_COUNT_MAX;
    return false;
}

bool retention_parse(const char *text, struct retention *r)
{
    const struct retention nothing = {{0}};
    char rule[RETENTION_TEXT_SIZE];
    int rc;
    *r = nothing;
    while ((rc = arguments_next_item(&text, rule, sizeof rule)) > 0)
        if (!parse_rule(rule, r))
            return false;
    return rc == 0 && memcmp(r, &nothing, sizeof nothing) != 0;
}

const char *retention_format(const struct retention *r, char out[RETENTION_TEXT_SIZE])
{
    size_t size = 0;
    out[0] = '\0';
    for (int rule = 0; rule < RETENTION_RULES; rule++)
        if (r->keep[rule])
            size += (size_t)snprintf(out + size, RETENTION_TEXT_SIZE - size, "%s%s=%" PRIu64,
                                     size ? "," : "", rule_names[rule], r->keep[rule]);
    return out;
}

bool retention_halve(struct retention *r)
{
    bool is_lower = false;
    for (int rule = 0; rule < RETENTION_RULES; rule++) {
        is_lower |= r->keep[rule] > 1;
        r->keep[rule] -= r->keep[rule] / 2;
    }
    return is_lower;
}

static uint64_t period_of(enum retention_rule rule, const struct backup_entry *all, size_t index)
{
    const struct tree_identity *snapshot = &all[index].header.snapshot;
    switch (rule) {
    case RETENTION_HOURLY:
        return tree_snapshot_period(TREE_SNAPSHOT_HOURLY, snapshot->time_ns);
    case RETENTION_DAILY:
        return tree_snapshot_period(TREE_SNAPSHOT_DAILY, snapshot->time_ns);
    case RETENTION_WEEKLY:
        return tree_snapshot_period(TREE_SNAPSHOT_WEEKLY, snapshot->time_ns);
    case RETENTION_MONTHLY:
        return tree_snapshot_period(TREE_SNAPSHOT_MONTHLY, snapshot->time_ns);
    case RETENTION_YEARLY:
        return tree_snapshot_period(TREE_SNAPSHOT_MONTHLY, snapshot->time_ns) / 12;
    case RETENTION_LAST:
    case RETENTION_RULES:
    default:
        return index;
    }
}

enum quality { QUALITY_LOST, QUALITY_INCOMPLETE, QUALITY_GOOD, QUALITIES };

static enum quality quality_of(const struct backup_entry *e)
{
    if (!e->is_restorable)
        return QUALITY_LOST;
    return e->lost.count > 0 ? QUALITY_INCOMPLETE : QUALITY_GOOD;
}

static void apply_rule(enum retention_rule rule, uint64_t keep, struct backup_entry *all,
                       size_t count, enum quality least)
{
    uint64_t previous = UINT64_MAX;
    for (size_t i = count; i-- > 0 && keep > 0;) {
        uint64_t period = period_of(rule, all, i);
        if (period == previous || quality_of(&all[i]) < least)
            continue;
        all[i].is_kept = true;
        previous = period;
        keep--;
    }
}

static bool continues(const struct backup_entry *e, const struct backup_entry *previous)
{
    return previous && previous->is_restorable && e->chain == previous->chain &&
           e->index == previous->index + 1 &&
           e->header.base.slot == previous->header.snapshot.slot &&
           e->header.base.time_ns == previous->header.snapshot.time_ns;
}

/* Keeps the last of the first @count backups that does not lack data of @file. */
static void keep_intact(struct backup_entry *all, size_t count, uint64_t file)
{
    while (count-- > 0) {
        if (all[count].is_restorable && !lost_chunks_has_file(&all[count].lost, file)) {
            all[count].is_kept = true;
            return;
        }
    }
}

void retention_select(const struct retention *r, struct backup_entry *all, size_t count)
{
    const struct backup_entry *previous = NULL;
    for (size_t i = 0; i < count; i++) {
        struct backup_entry *e = &all[i];
        e->is_kept = false;
        e->is_restorable =
            !e->is_damaged && !e->is_missing && (e->index == 0 || continues(e, previous));
        if (!e->is_missing) /* in an old directory, another file may have its number */
            previous = e;
    }
    for (enum retention_rule rule = RETENTION_LAST; rule < RETENTION_RULES; rule++)
        for (enum quality least = QUALITY_LOST; least < QUALITIES; least++)
            apply_rule(rule, r->keep[rule], all, count, least);
    for (size_t i = count; i-- > 1;)
        for (size_t k = 0; all[i].is_kept && k < all[i].lost.count; k++)
            keep_intact(all, i, all[i].lost.of[k].file);
    for (size_t i = count; i-- > 1;)
        all[i - 1].is_kept |= all[i].is_kept && all[i].chain == all[i - 1].chain;
}
