#include "fs/store/read/tree_snapshot_query.h"

#include <errno.h>

#include "base/assert.h"
#include "fs/store/versions.h"

int store_snapshot_totals(struct store_reader *r, struct tree_snapshot_totals *totals)
{
    return tree_snapshots_read(r->s, r->txn, totals);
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

/* Adds the versions of @t that @older, which may be NULL, does not need. */
static int add_freed(struct store_reader *r, const struct tree_snapshot *t,
                     const struct tree_snapshot *older, uint64_t *bytes)
{
    if (!older) {
        *bytes += t->held;
        return 0;
    }
    struct version_entry e = {.slot = tree_snapshot_slot(t)};
    int rc;
    while ((rc = versions_next(r->s, r->txn, &e)) == 0) {
        bool is_needed;
        rc = versions_is_needed(r->s, r->txn, &e, older, &is_needed);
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

int store_snapshots_freed(struct store_reader *r, const uint64_t *slots, size_t count,
                          uint64_t *bytes)
{
    struct tree_snapshot t = {.watermark.slot = 0}, kept;
    struct tree_snapshot_totals totals;
    const struct tree_snapshot *older = NULL;
    *bytes = 0;
    int rc = store_snapshot_totals(r, &totals);
    while (rc == 0 && (rc = store_snapshot_after(r, tree_snapshot_slot(&t), &t)) == 0) {
        if (contains(slots, count, tree_snapshot_slot(&t))) {
            rc = add_freed(r, &t, older, bytes);
        } else {
            kept = t;
            older = &kept;
        }
    }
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
