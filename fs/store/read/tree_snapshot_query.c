#include "fs/store/read/tree_snapshot_query.h"

#include <errno.h>

#include "base/assert.h"
#include "fs/store/shared_chunks.h"
#include "fs/store/sharing/freed_chunks.h"
#include "fs/store/sharing/restore_reserve.h"
#include "fs/store/versions.h"

int store_snapshot_totals(struct store_reader *r, struct tree_snapshot_totals *totals)
{
    uint64_t for_restores = 0;
    int rc = tree_snapshots_read(r->s, r->txn, totals);
    if (rc == 0 && totals->count)
        rc = restore_reserve_read(r->s, r->txn, &for_restores);
    totals->reserve += for_restores;
    return rc;
}

int store_snapshot_after(struct store_reader *r, uint64_t slot, struct tree_snapshot *t)
{
    int rc = tree_snapshot_after(r->s, r->txn, slot, t);
    while (rc == 0 && t->is_deleted)
        rc = tree_snapshot_after(r->s, r->txn, tree_snapshot_slot(t), t);
    return rc;
}

int store_snapshot_by_name(struct store_reader *r, const char *name, size_t size,
                           struct tree_snapshot *t)
{
    return tree_snapshot_by_name(r->s, r->txn, name, size, t);
}

int store_snapshot_by_slot(struct store_reader *r, uint64_t slot, struct tree_snapshot *t)
{
    return tree_snapshot_by_slot(r->s, r->txn, slot, t);
}

int store_snapshot_by_tag(struct store_reader *r, uint32_t tag, struct tree_snapshot *t)
{
    return tree_snapshot_by_tag(r->s, r->txn, tag, t);
}

int store_snapshot_held(struct store_reader *r, const struct tree_snapshot *t, uint64_t *bytes)
{
    int rc = shared_chunks_held(r->s, r->txn, tree_snapshot_slot(t), bytes);
    *bytes += t->held;
    return rc;
}

/* Adds the versions of @t that @older, which may be NULL, does not need. */
static int add_freed(struct store_reader *r, const struct tree_snapshot *t,
                     const struct tree_snapshot *older, struct freed_chunks **shared,
                     uint64_t *bytes)
{
    struct version_entry e = {.slot = tree_snapshot_slot(t)};
    int rc;
    while ((rc = versions_next(r->s, r->txn, &e)) == 0) {
        bool is_needed = false;
        rc = older ? versions_is_needed(r->s, r->txn, &e, older, &is_needed) : 0;
        if (rc == 0 && !is_needed)
            rc = freed_chunks_add(shared, r->s, r->txn, &e, bytes);
        if (rc)
            return rc;
        *bytes += is_needed ? 0 : e.price;
    }
    return rc == -ENOENT ? 0 : rc;
}

static bool contains(const uint64_t *slots, size_t count, uint64_t slot)
{
    for (size_t i = 0; i < count; i++)
        if (slots[i] == slot)
            return true;
    return false;
}

/* Adds the space of the snapshots @slots without reading their versions. That is possible only if
 * they are the oldest ones. Returns 1 if they are, 0 if not, or -errno. */
static int add_oldest(struct store_reader *r, const uint64_t *slots, size_t count, uint64_t *bytes)
{
    struct tree_snapshot t = {.watermark.slot = 0};
    uint64_t sum = 0, held = 0;
    for (size_t i = 0; i < count; i++, sum += held) {
        int rc = store_snapshot_after(r, tree_snapshot_slot(&t), &t);
        if (rc == 0)
            rc = store_snapshot_held(r, &t, &held);
        if (rc || !contains(slots, count, tree_snapshot_slot(&t)))
            return rc == -ENOENT ? 0 : rc;
    }
    *bytes += sum;
    return 1;
}

int store_snapshots_freed(struct store_reader *r, const uint64_t *slots, size_t count,
                          uint64_t *bytes)
{
    struct tree_snapshot t = {.watermark.slot = 0}, kept;
    struct tree_snapshot_totals totals;
    const struct tree_snapshot *older = NULL;
    struct freed_chunks *shared = NULL;
    *bytes = 0;
    int are_oldest = add_oldest(r, slots, count, bytes);
    if (are_oldest < 0)
        return are_oldest;
    int rc = store_snapshot_totals(r, &totals);
    while (rc == 0 && (rc = store_snapshot_after(r, tree_snapshot_slot(&t), &t)) == 0) {
        if (contains(slots, count, tree_snapshot_slot(&t))) {
            rc = are_oldest ? 0 : add_freed(r, &t, older, &shared, bytes);
        } else {
            kept = t;
            older = &kept;
        }
    }
    freed_chunks_free(shared);
    *bytes += older ? 0 : totals.reserve;
    return rc == -ENOENT ? 0 : rc;
}

struct store_reader *store_snapshot_view(struct store_reader *r, const struct tree_snapshot *t,
                                         struct tree_snapshot_view *view)
{
    ASSERT(r->is_open && !r->s->over && !r->s->past);
    view->past = (struct past){.live = r->s, .watermark = &t->watermark};
    past_open(&view->store, &view->past);
    view->reader = (struct store_reader){.s = &view->store, .txn = r->txn, .is_open = true};
    return &view->reader;
}
