#include "fs/apply/apply_space.h"

#include <errno.h>
#include <sys/param.h>

#include "fs/apply/snapshot_deletion.h"
#include "fs/store/read/automatic_snapshots.h"
#include "fs/store/orphans/orphan.h"
#include "fs/store/orphans/holds.h"
#include "fs/store/space.h"

/* More than the versions that one change can save. */
constexpr uint64_t VERSIONS_GROWTH_MAX = UINT64_C(4) * COMMAND_SIZE_MAX;

/* Returns true if the usage could fall to @target. */
static bool is_reachable(const struct store *s, const struct holder_table *t, uint64_t target)
{
    return s->meta.space <= target ||
           s->meta.space - target <= t->waiting.space + t->waiting.shared_space;
}

/* Sets *@is_counting if the totals of the waiting files may still rise. */
static int note_counting(struct store *s, bool *is_counting)
{
    int rc = garbage_note(s, HELD_SWEEP, UINT64_MAX, is_counting);
    if (rc == 0)
        rc = garbage_note(s, WAITING_SWEEP, UINT64_MAX, is_counting);
    return rc ? rc : garbage_note(s, UNPRICED, UINT64_MAX, is_counting);
}

/* Whether a change of @growth bytes might fit once the automatic snapshots are gone. It would then
 * also save fewer versions. */
static bool might_fit_without_snapshots(const struct store *s, const struct holder_table *t,
                                        uint64_t limit, uint64_t growth)
{
    const struct tree_snapshot_totals *totals = &s->snapshots->totals;
    if (!automatic_snapshots_remain(totals))
        return false;
    const uint64_t most = totals->held + totals->reserve + VERSIONS_GROWTH_MAX;
    return growth <= VERSIONS_GROWTH_MAX || is_reachable(s, t, limit - growth + most);
}

static int check(const struct apply *a, uint64_t limit, uint64_t growth)
{
    struct store *s = a->s;
    struct holder_table t;
    if (space_fits(s->meta.space, limit, growth))
        return 0;
    if (!holder_table_is_used(s) || growth >= limit)
        return ENOSPC;
    int rc = holder_table_get(s, &t);
    bool may_fit = rc == 0 && (is_reachable(s, &t, limit - growth) ||
                               might_fit_without_snapshots(s, &t, limit, growth));
    if (rc == 0 && !may_fit)
        rc = note_counting(s, &may_fit);
    if (may_fit) {
        a->outcome->verdict = FS_SPACE_RECLAIMABLE;
        a->outcome->from = limit - growth;
    }
    return rc ? rc : ENOSPC;
}

int apply_check_space(const struct apply *a, uint64_t growth)
{
    return check(a, a->s->meta.capacity, growth);
}

int apply_check_mapped_space(const struct apply *a, uint64_t growth)
{
    return check(a, space_limit_of_mappings(&a->s->meta), growth);
}

int apply_check_free_space(const struct apply *a, uint64_t growth)
{
    const struct meta *m = &a->s->meta;
    struct holder_table t;
    int rc = holder_table_get(a->s, &t);
    if (rc)
        return rc;
    return space_fits(m->space - MIN(m->space, t.waiting.space), m->capacity, growth) ? 0 : ENOSPC;
}

/* Sets *@is_freeing if FS_REAP is about to free space, or to find more recently deleted files. */
static int note_freeing(struct store *s, bool *is_freeing)
{
    static const enum orphan_kind kinds[] = {GARBAGE, RELEASED, ENDED, HELD_SWEEP};
    *is_freeing |= s->snapshots->totals.deleted > 0 || record_count(s, s->txn, DB_STALE) > 0;
    int rc = garbage_note(s, WAITING_SWEEP, 0, is_freeing);
    for (size_t i = 0; rc == 0 && i < ARRAY_COUNT(kinds); i++)
        rc = garbage_note(s, kinds[i], UINT64_MAX, is_freeing);
    return rc;
}

/* Any waiting file of a host that has returned may be in use. */
static bool awaits_review(const struct store *s, const struct holder_table *t)
{
    for (const struct orphan_holder *host = t->hosts; host < t->hosts + t->count; host++)
        if (host->waiting_files > 0 && holder_is_present(s, host->node))
            return true;
    return false;
}

static int reclaim_snapshots(struct store *s, uint64_t target, uint64_t last_slot)
{
    bool is_freeing = false;
    int rc = note_freeing(s, &is_freeing);
    return rc || is_freeing ? rc : snapshot_delete_automatic(s, target, last_slot);
}

static int reclaim_files(struct apply *a, uint64_t target, uint64_t with_margin)
{
    struct store *s = a->s;
    struct holder_table t;
    int rc = holder_table_get(s, &t);
    if (rc || awaits_review(s, &t))
        return rc;
    bool is_freeing = false;
    while (rc == 0 && s->meta.space > with_margin && s->deletions_left > 0) {
        rc = note_freeing(s, &is_freeing);
        if (rc == 0)
            rc = holder_table_get(s, &t);
        /* A file that was freed may have shared its data with one that stays. */
        if (rc || is_freeing || !is_reachable(s, &t, target))
            break;
        rc = orphan_reclaim(s);
        a->outcome->offset += rc == 0;
    }
    return rc == -ENOENT ? 0 : rc;
}

int apply_reclaim(struct apply *a)
{
    const struct fs_command *c = a->c;
    const uint64_t with_margin = c->size - MIN(c->size, c->offset);
    if (a->s->meta.space <= c->size)
        return 0;
    if (c->slot || a->s->snapshots->totals.automatic.count > 0)
        return reclaim_snapshots(a->s, with_margin, c->slot ? c->slot : UINT64_MAX);
    return reclaim_files(a, c->size, with_margin);
}
