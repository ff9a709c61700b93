/* fs/apply/apply_snapshot.c: the commands that create and delete snapshots, and set their rules.
 *
 * FS_SNAPSHOT recalls no claim. A write-behind call returns only when its slot and all earlier ones
 * are fixed, so a command that is submitted afterwards gets a later slot. */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/level.h"
#include "fs/apply/apply.h"
#include "fs/apply/apply_setting.h"
#include "fs/apply/apply_space.h"
#include "fs/apply/snapshot_deletion.h"
#include "fs/store/read/automatic_snapshots.h"
#include "fs/store/read/job_record.h"
#include "fs/store/space.h"
#include "fs/store/versions.h"

/* ENOENT: there is none, or the name has passed to another snapshot than that of the command. */
static int find(struct apply *a, struct tree_snapshot *t)
{
    int rc = tree_snapshots_flush(a->s);
    if (rc == 0)
        rc = tree_snapshot_by_name(a->s, a->s->txn, a->c->name, a->c->name_size, t);
    if (rc == 0 && a->c->slot && a->c->slot != tree_snapshot_slot(t))
        return ENOENT;
    return rc == -ENOENT ? ENOENT : rc;
}

static bool is_automatic(const struct tree_snapshot_totals *totals, enum tree_snapshot_rule rule)
{
    return totals->automatic.rules >> rule & 1;
}

/* Counts the snapshots that a new one of @rule expires, and with @deletes, deletes them. An
 * ordinary one that is in use stays until the rule's next snapshot. */
static int apply_retention(struct apply *a, enum tree_snapshot_rule rule, bool deletes,
                           uint64_t *count)
{
    struct store *s = a->s;
    struct tree_snapshot t = {.watermark.slot = UINT64_MAX};
    struct job_record jobs;
    uint64_t position = 1;
    int rc = job_record_read(s, s->txn, &jobs);
    *count = 0;
    while (rc == 0 && (rc = tree_snapshot_before(s, s->txn, tree_snapshot_slot(&t), &t)) == 0) {
        if (t.rule != rule || ++position <= s->snapshots->totals.keep[rule] ||
            (!t.is_automatic && job_record_pins(&jobs, tree_snapshot_slot(&t), a->time_ns)))
            continue;
        ++*count;
        if (deletes)
            rc = snapshot_delete_one(s, &t);
    }
    return rc == -ENOENT ? 0 : rc;
}

/* A scheduled snapshot that replaces an older one fits into a full table. */
static int check_count(struct apply *a, enum tree_snapshot_rule rule)
{
    const struct tree_snapshot_totals *totals = &a->s->snapshots->totals;
    if (ordinary_snapshot_count(totals) < TREE_SNAPSHOTS_MAX)
        return 0;
    if (rule == TREE_SNAPSHOT_MANUAL)
        return EOVERFLOW;
    uint64_t count;
    int rc = apply_retention(a, rule, false, &count);
    return rc == 0 && count == 0 ? EOVERFLOW : rc;
}

static int check_snapshot(struct apply *a, uint64_t reserve)
{
    const struct tree_snapshot_totals *totals = &a->s->snapshots->totals;
    const struct fs_command *c = a->c;
    if (c->flags >= TREE_SNAPSHOT_RULES || !tree_snapshot_is_name(c->name, c->name_size))
        return EINVAL;
    enum tree_snapshot_rule rule = (enum tree_snapshot_rule)c->flags;
    if (rule != TREE_SNAPSHOT_MANUAL &&
        (totals->keep[rule] == 0 || totals->period[rule] == c->number))
        return EALREADY;
    struct tree_snapshot t;
    int rc = find(a, &t);
    if (rc != ENOENT)
        return rc ? rc : EEXIST;
    rc = check_count(a, rule);
    if (rc)
        return rc;
    const uint64_t growth = reserve > totals->reserve ? reserve - totals->reserve : 0;
    if (is_automatic(totals, rule)) /* nothing is reclaimed for it */
        return space_fits(a->s->meta.space, a->s->meta.capacity, growth) ? 0 : ENOSPC;
    return apply_check_space(a, growth);
}

/* The oldest automatic snapshot yields its place in a full table. */
static int make_place(struct store *s)
{
    struct tree_snapshot t;
    if (s->snapshots->totals.count < TREE_SNAPSHOTS_MAX)
        return 0;
    int rc = automatic_snapshot_after(s, s->txn, 0, &t);
    return rc ? rc : snapshot_delete_one(s, &t);
}

/* Sets the reserve for @t, which has just been added. */
static void set_reserve(struct store *s, const struct tree_snapshot *t, uint64_t reserve)
{
    struct tree_snapshot_totals *totals = &s->snapshots->totals;
    uint64_t *ordinary = &totals->automatic.ordinary_reserve;
    if (t->is_automatic && totals->automatic.count == 1)
        *ordinary = totals->reserve;
    else if (t->is_automatic)
        *ordinary = MIN(*ordinary, totals->reserve);
    else if (totals->automatic.count > 0)
        *ordinary = reserve;
    versions_set_reserve(s, reserve);
}

int apply_snapshot(struct apply *a)
{
    struct store *s = a->s;
    uint64_t reserve = versions_reserve_needed(s), count;
    int rc = check_snapshot(a, reserve);
    if (rc)
        return rc;
    struct tree_snapshot t = {.time_ns = a->time_ns, .rule = (enum tree_snapshot_rule)a->c->flags};
    t.is_automatic = is_automatic(&s->snapshots->totals, t.rule);
    memcpy(t.name, a->c->name, a->c->name_size);
    if (t.rule != TREE_SNAPSHOT_MANUAL) {
        s->snapshots->totals.period[t.rule] = a->c->number;
        rc = apply_retention(a, t.rule, true, &count);
    }
    if (rc == 0)
        rc = make_place(s);
    if (rc == 0) /* versions are made from stored records */
        rc = inode_flush(s);
    if (rc == 0)
        rc = tree_snapshot_add(s, &t);
    set_reserve(s, &t, reserve);
    a->outcome->offset = a->slot;
    return rc;
}

int apply_snapshot_delete(struct apply *a)
{
    struct tree_snapshot t;
    int rc = find(a, &t);
    if (rc == 0)
        rc = snapshot_delete_one(a->s, &t);
    if (rc == 0 && a->s->snapshots->totals.count == 0)
        versions_set_reserve(a->s, 0);
    return rc;
}

int apply_snapshot_expire(struct apply *a)
{
    struct tree_snapshot t;
    struct job_record jobs;
    int rc = find(a, &t);
    if (rc == 0)
        rc = job_record_read(a->s, a->s->txn, &jobs);
    if (rc)
        return rc;
    return job_record_pins(&jobs, tree_snapshot_slot(&t), a->time_ns) ? EBUSY
                                                                      : apply_snapshot_delete(a);
}

int apply_snapshot_keep(struct apply *a)
{
    struct tree_snapshot t;
    int rc = find(a, &t);
    if (rc)
        return rc;
    if (t.is_automatic) {
        struct tree_snapshot_totals *totals = &a->s->snapshots->totals;
        t.is_automatic = false;
        totals->automatic.count--;
        totals->automatic.ordinary_reserve = totals->automatic.count ? totals->reserve : 0;
        a->s->snapshots->is_changed = true;
    }
    if (a->c->slot == 0)
        t.rule = TREE_SNAPSHOT_MANUAL;
    return tree_snapshot_put(a->s, &t);
}

/* Slots decide which backup is the newest, because a time can be wrong. */
int apply_snapshot_backed_up(struct apply *a)
{
    struct tree_snapshot_totals *totals = &a->s->snapshots->totals;
    struct tree_snapshot t;
    int rc = find(a, &t);
    if (rc || tree_snapshot_slot(&t) <= totals->backup_slot)
        return rc;
    totals->backup_slot = tree_snapshot_slot(&t);
    totals->backup_time_ns = t.time_ns;
    a->s->snapshots->is_changed = true;
    return 0;
}

/* @count can also be one of TREE_SNAPSHOT_KEEP_*. */
static void set_rule(struct tree_snapshot_totals *totals, enum tree_snapshot_rule rule,
                     uint16_t count, uint32_t level)
{
    const uint64_t bit = UINT64_C(1) << rule;
    if (count == TREE_SNAPSHOT_KEEP_SAME ||
        (count == TREE_SNAPSHOT_KEEP_DEFAULT && (totals->automatic.set_rules & bit)))
        return;
    totals->keep[rule] = count;
    if (level < LEVEL_AUTOMATIC_SNAPSHOTS || tree_snapshot_automatic_count(rule) == 0)
        return;
    totals->automatic.set_rules |= bit;
    totals->automatic.rules &= ~bit;
    if (count == TREE_SNAPSHOT_KEEP_AUTOMATIC || count == TREE_SNAPSHOT_KEEP_DEFAULT) {
        totals->automatic.rules |= bit;
        totals->keep[rule] = tree_snapshot_automatic_count(rule);
    }
}

int apply_snapshot_schedule(struct apply *a)
{
    struct cursor counts = cursor_of(a->c->data, a->c->data_size);
    struct tree_snapshot_totals *totals = &a->s->snapshots->totals, wanted = *totals;
    uint64_t sum = 0;
    for (enum tree_snapshot_rule rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++) {
        set_rule(&wanted, rule, cursor_u16(&counts), a->s->membership.level);
        sum += is_automatic(&wanted, rule) ? 0 : wanted.keep[rule];
    }
    if (!cursor_done(&counts))
        return EINVAL;
    if (sum > TREE_SNAPSHOTS_MAX)
        return EOVERFLOW;
    apply_setting_verdict(a, memcmp(totals->keep, wanted.keep, sizeof wanted.keep) != 0 ||
                                 totals->automatic.rules != wanted.automatic.rules);
    *totals = wanted;
    a->s->snapshots->is_changed = true;
    return 0;
}

int apply_snapshot_access(struct apply *a)
{
    if (a->c->flags > TREE_SNAPSHOT_ALL)
        return EINVAL;
    struct tree_snapshot_totals *totals = &a->s->snapshots->totals;
    uint64_t group = a->c->flags == TREE_SNAPSHOT_GROUP ? a->c->number : 0;
    apply_setting_verdict(a, totals->access != a->c->flags || totals->group != group);
    totals->access = a->c->flags;
    totals->group = group;
    a->s->snapshots->is_changed = true;
    return 0;
}
