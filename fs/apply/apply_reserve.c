#include "fs/apply/apply_reserve.h"

#include <sys/param.h>

#include "fs/store/read/automatic_snapshots.h"
#include "fs/store/sharing/restore_reserve.h"
#include "migrate/old_rules.h"
#include "migrate/store/old_space.h"

static bool can_be_part_of_restore(const struct fs_command *c)
{
    if (c->op == FS_SNAPSHOT) /* a restore in place begins with a snapshot */
        return c->flags == TREE_SNAPSHOT_MANUAL;
    return c->op != FS_WRITE && c->op != FS_COPY && c->op != FS_FALLOCATE && c->op != FS_AHEAD &&
           c->op != FS_SET_CAPACITY;
}

/* The part of a command's @growth that the reserve pays. */
static uint64_t share_of_reserve(const struct apply *a, uint64_t growth)
{
    const struct meta *m = &a->s->meta;
    uint64_t limit = m->capacity;
    if (a->c->op == FS_SNAPSHOT_COPY) {
        limit = restore_reserve_ceiling(m);
        growth += a->c->offset == 0 ? restore_reserve_of_file() : 0;
    }
    return m->space > limit ? MIN(growth, m->space - limit) : 0;
}

static int perform_with_reserve(struct apply *a, int (*perform)(struct apply *a))
{
    struct meta *m = &a->s->meta;
    uint64_t reserve, capacity = m->capacity, space = m->space;
    int rc = restore_reserve_read(a->s, a->s->txn, &reserve);
    if (rc)
        return rc;
    m->capacity += MIN(reserve, UINT64_MAX - capacity);
    rc = perform(a);
    m->capacity = capacity;
    uint64_t spent = rc == 0 && m->space > space ? share_of_reserve(a, m->space - space) : 0;
    return spent ? restore_reserve_release(a->s, spent) : rc;
}

int apply_with_reserve(struct apply *a, int (*perform)(struct apply *a))
{
    struct store *s = a->s;
    if (old_rule_applies(s->membership.level, OLD_UNSHARED_SPACE)) {
        int rc = perform(a);
        return rc ? rc : old_space_convert(s);
    }
    const struct tree_snapshot_totals *totals = &s->snapshots->totals;
    const uint64_t newest = totals->newest, ordinary = ordinary_snapshot_count(totals);
    bool can_spend = ordinary && s->meta.capacity && can_be_part_of_restore(a->c);
    int rc = can_spend ? perform_with_reserve(a, perform) : perform(a);
    if (rc)
        return rc;
    if (totals->newest > newest && !s->snapshots->newest.is_automatic)
        return restore_reserve_renew(s);
    if (ordinary_snapshot_count(totals) > ordinary) { /* it may have more files than remain */
        rc = restore_reserve_release(s, UINT64_MAX);
        return rc ? rc : restore_reserve_begin(s);
    }
    if (ordinary && ordinary_snapshot_count(totals) == 0)
        return restore_reserve_release(s, UINT64_MAX);
    return 0;
}
