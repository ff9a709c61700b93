#include "node/snapshots/tree_snapshot_schedule.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/level.h"
#include "base/log.h"
#include "fs/store/read/automatic_snapshots.h"
#include "fs/store/read/room_query.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "fs/store/space.h"
#include "fs/store/versions.h"

#define RESEND_NS (15 * NS_PER_S)  /* a claimer resends its changes, or its session expires */
#define FORGET_NS (180 * NS_PER_S) /* a rule that still fails has been tried again by then */
#define WEEK_NS   (NS_PER_S * 3600 * 24 * 7)

static void on_done(void *context, int error, const struct fs_outcome *outcome)
{
    (void)error, (void)outcome; /* the next tick observes the result */
    ((struct tree_snapshot_schedule *)context)->submitted--;
}

/* A user, or a clock that was set back, may have taken the name. */
static void choose_name(struct store_reader *reader, enum tree_snapshot_rule rule, uint64_t wall_ns,
                        char name[TREE_SNAPSHOT_NAME_MAX + 1])
{
    struct tree_snapshot other;
    tree_snapshot_plan_name(rule, wall_ns, name);
    size_t size = strlen(name);
    if (store_snapshot_by_name(reader, name, size, &other) == 0)
        snprintf(name + size, TREE_SNAPSHOT_NAME_MAX + 1 - size, ".%" PRIu64,
                 store_read_slot(reader));
}

static void submit_if_due(struct tree_snapshot_schedule *s, struct store_reader *reader,
                          enum tree_snapshot_rule rule, uint64_t wall_ns)
{
    char name[TREE_SNAPSHOT_NAME_MAX + 1];
    uint64_t period = tree_snapshot_period(rule, wall_ns), now_ns = clock_now_ns();
    if (!tree_snapshot_plan_is_due(&s->plans[rule], period, now_ns))
        return;
    choose_name(reader, rule, wall_ns, name);
    struct fs_command c = {.op = FS_SNAPSHOT,
                           .name = name,
                           .name_size = (uint32_t)strlen(name),
                           .flags = rule,
                           .number = period};
    tree_snapshot_plan_on_attempt(&s->plans[rule], now_ns);
    s->submitted++;
    returned_submit(s->returned, &c, on_done, s);
}

/* After an election, a snapshot could overtake changes that a claimer is about to send again.
 * Nobody waits for a scheduled one, so it waits instead of recalling the claims. */
static bool may_submit(struct tree_snapshot_schedule *s)
{
    struct host *h = s->host;
    return s->submitted == 0 && h->stop_phase == STOP_NOT && host_is_serving(h) &&
           (clock_now_ns() - s->elected_ns >= RESEND_NS || !returned_are_in_doubt(s->returned));
}

/* ---- automatic snapshots ---- */

static void on_flag_done(void *is_in_flight, int, const struct fs_outcome *)
{
    *(bool *)is_in_flight = false;
}

/* The command leaves the rules that an administrator was quicker to set. */
static void set_default_rules(struct tree_snapshot_schedule *s,
                              const struct tree_snapshot_totals *totals)
{
    struct host *h = s->host;
    uint8_t counts[2 * (TREE_SNAPSHOT_RULES - 1)];
    struct writer w = writer_of(counts, sizeof counts);
    bool is_due = false;
    if (!h->config.begins_with_undo || s->is_founding || h->stop_phase != STOP_NOT ||
        h->membership.level < LEVEL_AUTOMATIC_SNAPSHOTS || !host_is_serving(h))
        return;
    for (enum tree_snapshot_rule rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++) {
        bool is_unset =
            tree_snapshot_automatic_count(rule) > 0 && !(totals->automatic.set_rules >> rule & 1);
        write_u16(&w, is_unset ? TREE_SNAPSHOT_KEEP_DEFAULT : TREE_SNAPSHOT_KEEP_SAME);
        is_due |= is_unset;
    }
    struct fs_command c = {.op = FS_SNAPSHOT_SCHEDULE, .data = counts, .data_size = sizeof counts};
    s->is_founding = is_due;
    if (is_due)
        host_submit(h, &c, on_flag_done, &s->is_founding);
}

/* Older automatic snapshots can yield to a new one afterwards. */
static bool has_room_for_automatic(struct store_reader *reader)
{
    struct store_usage usage;
    struct tree_snapshot_totals totals;
    if (store_usage(reader, &usage) || tree_snapshots_read(reader->s, reader->txn, &totals))
        return false;
    const uint64_t limit = automatic_snapshots_limit(usage.capacity);
    const uint64_t reserve =
        versions_reserve_in(reader->s, reader->txn, usage.inodes, totals.saved_chunks);
    return ordinary_snapshot_count(&totals) < TREE_SNAPSHOTS_MAX && usage.space < limit &&
           space_fits(usage.space, totals.automatic.count ? usage.capacity : limit,
                      reserve > totals.reserve ? reserve - totals.reserve : 0);
}

/* No newer snapshot replaces those of a rule that was turned off, so their age ends them. */
static void yield_if_due(struct tree_snapshot_schedule *s, struct store_reader *reader,
                         const struct tree_snapshot_totals *totals, uint64_t wall_ns)
{
    struct store_usage usage;
    struct tree_snapshot oldest;
    if (totals->automatic.count == 0 || s->is_yielding || store_is_freeing(reader) ||
        store_usage(reader, &usage) || automatic_snapshot_after(reader->s, reader->txn, 0, &oldest))
        return;
    struct fs_command c = {.op = FS_RECLAIM};
    if (usage.space > automatic_snapshots_limit(usage.capacity)) {
        c.size = automatic_snapshots_limit(usage.capacity);
        c.slot = totals->newest;
    } else if (totals->keep[oldest.rule] == 0 && wall_ns > oldest.time_ns + WEEK_NS) {
        c.slot = tree_snapshot_slot(&oldest);
    } else {
        return;
    }
    s->is_yielding = true;
    host_submit(s->host, &c, on_flag_done, &s->is_yielding);
}

/* ---- the tick ---- */

void tree_snapshot_schedule_tick(void *schedule)
{
    struct tree_snapshot_schedule *s = schedule;
    struct host *h = s->host;
    struct tree_snapshot_totals totals;
    struct store_reader *reader;
    if (s->elections != h->elections) {
        s->elections = h->elections;
        s->elected_ns = clock_now_ns();
    }
    if (h->is_quarantined)
        return;
    uint64_t wall_ns = may_submit(s) ? driver_wall_ns(h->driver) : 0;
    if (store_look(h->store, &reader) < 0)
        return;
    int rc = store_snapshot_totals(reader, &totals);
    for (enum tree_snapshot_rule rule = TREE_SNAPSHOT_HOURLY; rc == 0 && rule < TREE_SNAPSHOT_RULES;
         rule++) {
        tree_snapshot_plan_observe(&s->plans[rule], rule, totals.period[rule], clock_now_ns());
        const bool is_automatic = totals.automatic.rules >> rule & 1;
        atomic_store(&s->is_automatic[rule], is_automatic);
        if (totals.keep[rule] == 0 || is_automatic)
            atomic_store(&s->error[rule], 0);
        if (totals.keep[rule] > 0 && wall_ns != 0 &&
            (!is_automatic || has_room_for_automatic(reader)))
            submit_if_due(s, reader, rule, wall_ns);
    }
    if (rc == 0)
        set_default_rules(s, &totals);
    if (rc == 0 && wall_ns != 0)
        yield_if_due(s, reader, &totals, wall_ns);
    store_look_end(reader);
}

void tree_snapshot_schedule_on_applied(struct tree_snapshot_schedule *s,
                                       const struct command *command,
                                       const struct store_applied *result)
{
    struct fs_command c;
    if (result->verdict != SESSION_NEW ||
        fs_command_decode(command->bytes, command->size, &c) < 0 ||
        c.flags == TREE_SNAPSHOT_MANUAL || c.flags >= TREE_SNAPSHOT_RULES)
        return;
    int error = result->outcome.error;
    if ((error != ENOSPC && error != EOVERFLOW) || atomic_load(&s->is_automatic[c.flags]))
        error = 0;
    atomic_store(&s->attempted_ns[c.flags], clock_now_ns());
    if (atomic_exchange(&s->error[c.flags], error) != error && error)
        log_event(LOG_WARN, "event=snapshot_not_created rule=%s why=\"%s\"",
                  tree_snapshot_rule_name((enum tree_snapshot_rule)c.flags),
                  error == ENOSPC ? "the filesystem is full" : "there are too many snapshots");
}

int tree_snapshot_schedule_error(const struct tree_snapshot_schedule *s,
                                 enum tree_snapshot_rule rule)
{
    uint64_t attempted_ns = atomic_load(&s->attempted_ns[rule]);
    return clock_now_ns() - attempted_ns < FORGET_NS ? atomic_load(&s->error[rule]) : 0;
}
