#include "node/snapshots/tree_snapshot_list.h"

#include <errno.h>

#include "base/clock.h"
#include "fs/store/read/automatic_snapshots.h"
#include "fs/store/read/job_record.h"

static void pack_totals(struct buffer *b, const struct tree_snapshot_totals *totals)
{
    pack_key_u64(b, "count", totals->count);
    pack_key_u64(b, "automatic_count", totals->automatic.count);
    pack_key_u64(b, "deleting", totals->deleted);
    pack_key_u64(b, "held_bytes", totals->held);
    pack_key_u64(b, "reserved_bytes", totals->reserve);
    size_t schedule = pack_begin(b, "schedule");
    for (enum tree_snapshot_rule rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++)
        pack_key_u64(b, tree_snapshot_rule_name(rule), totals->keep[rule]);
    pack_end_map(b, schedule);
    size_t rules = pack_begin(b, "automatic_rules");
    for (enum tree_snapshot_rule rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++)
        if (totals->automatic.rules >> rule & 1)
            pack_text(b, tree_snapshot_rule_name(rule));
    pack_end_array(b, rules);
    pack_key_text(b, "access",
                  tree_snapshot_access_name((enum tree_snapshot_access)totals->access));
    if (totals->access == TREE_SNAPSHOT_GROUP)
        pack_key_u64(b, "gid", totals->group);
}

static int pack_snapshots(struct buffer *b, struct store_reader *reader,
                          const struct tree_snapshot_totals *totals)
{
    struct tree_snapshot t = {.watermark.slot = 0};
    uint64_t freed = 0;
    struct job_record jobs;
    int rc = job_record_read(reader->s, reader->txn, &jobs);
    if (rc)
        return rc;
    size_t array = pack_begin(b, "snapshots");
    while ((rc = store_snapshot_after(reader, tree_snapshot_slot(&t), &t)) == 0) {
        uint64_t held;
        rc = store_snapshot_held(reader, &t, &held);
        if (rc)
            break;
        freed += held + (tree_snapshot_slot(&t) == totals->newest ? totals->reserve : 0);
        size_t map = pack_begin(b, NULL);
        pack_key_text(b, "name", t.name);
        pack_key_u64(b, "time_s", t.time_ns / NS_PER_S);
        pack_key_u64(b, "slot", tree_snapshot_slot(&t));
        pack_key_text(b, "rule", tree_snapshot_rule_name(t.rule));
        pack_key_bool(b, "automatic", t.is_automatic);
        pack_key_bool(b, "in_use", job_record_pins(&jobs, tree_snapshot_slot(&t), clock_wall_ns()));
        pack_key_u64(b, "freed_with_older_bytes", freed);
        pack_end_map(b, map);
    }
    pack_end_array(b, array);
    return rc == -ENOENT ? 0 : rc;
}

int tree_snapshot_list(struct buffer *b, struct store_reader *reader, const uint64_t *slots,
                       size_t count)
{
    struct tree_snapshot_totals totals;
    uint64_t freed = 0;
    int rc = store_snapshot_totals(reader, &totals);
    if (rc == 0 && count > 0)
        rc = store_snapshots_freed(reader, slots, count, &freed);
    if (rc < 0)
        return rc;
    size_t map = pack_begin(b, NULL);
    pack_key_u64(b, "slot", store_read_slot(reader));
    pack_totals(b, &totals);
    if (count > 0)
        pack_key_u64(b, "freed_bytes", freed);
    rc = pack_snapshots(b, reader, &totals);
    pack_end_map(b, map);
    return rc;
}

struct summary {
    struct tree_snapshot oldest, newest; /* if there is a snapshot */
    uint64_t automatic_bytes;
};

static int read_summary(struct store_reader *reader, uint64_t newest, struct summary *summary)
{
    int rc = automatic_snapshots_space(reader->s, reader->txn, &summary->automatic_bytes);
    if (rc || newest == 0)
        return rc;
    rc = store_snapshot_after(reader, 0, &summary->oldest);
    return rc ? rc : store_snapshot_by_slot(reader, newest, &summary->newest);
}

/* Returns 0 or -errno. @summary may be nullptr. */
static int read_local(struct store *store, struct tree_snapshot_totals *totals,
                      struct summary *summary)
{
    struct store_reader *reader;
    int rc = store_look(store, &reader);
    if (rc < 0)
        return rc;
    rc = store_snapshot_totals(reader, totals);
    if (rc == 0 && summary)
        rc = read_summary(reader, totals->newest, summary);
    store_look_end(reader);
    return rc;
}

struct tree_snapshot_totals tree_snapshot_local_totals(struct store *store)
{
    struct tree_snapshot_totals totals;
    return read_local(store, &totals, NULL) < 0 ? (struct tree_snapshot_totals){0} : totals;
}

/* A backup from the future has no known age; reporting 0 would hide that backups have stopped. */
static void pack_backup(struct buffer *b, const struct tree_snapshot_totals *totals)
{
    const uint64_t skew_s = 3600;
    uint64_t time_s = totals->backup_time_ns / NS_PER_S, now_s = clock_wall_ns() / NS_PER_S;
    size_t map = pack_begin(b, "last_backup");
    pack_key_u64(b, "slot", totals->backup_slot);
    pack_key_u64(b, "time_s", time_s);
    if (totals->backup_slot && time_s <= now_s + skew_s)
        pack_key_u64(b, "age_s", now_s > time_s ? now_s - time_s : 0);
    else
        pack_key_text(b, "age_s", NULL);
    pack_end_map(b, map);
}

void tree_snapshot_pack_status(struct buffer *b, const struct tree_snapshot_schedule *schedule,
                               bool is_public)
{
    bool is_failing = false;
    for (enum tree_snapshot_rule rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++)
        is_failing |= tree_snapshot_schedule_error(schedule, rule) != 0;
    struct tree_snapshot_totals totals;
    struct summary summary = {};
    const struct tree_snapshot *newest = &summary.newest;
    if (read_local(schedule->host->store, &totals, &summary) < 0)
        totals = (struct tree_snapshot_totals){0};
    size_t map = pack_begin(b, "snapshots");
    pack_totals(b, &totals);
    pack_key_bool(b, "schedule_failing", is_failing);
    bool is_private = newest->rule == TREE_SNAPSHOT_MANUAL && totals.access != TREE_SNAPSHOT_ALL;
    pack_key_text(b, "newest", totals.newest && !(is_public && is_private) ? newest->name : NULL);
    pack_key_u64(b, "newest_time_s", totals.newest ? newest->time_ns / NS_PER_S : 0);
    pack_key_u64(b, "oldest_time_s", totals.newest ? summary.oldest.time_ns / NS_PER_S : 0);
    pack_key_u64(b, "automatic_bytes", summary.automatic_bytes);
    pack_end_map(b, map);
    pack_backup(b, &totals);
}
