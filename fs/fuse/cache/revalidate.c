/* fs/fuse/cache/revalidate.c: the gate rule for directories that another host claims.
 *
 * The claimer's write-behind changes are visible before this host receives them, so they cannot be
 * invalidated one by one. The claim invalidates everything in the directory and blocks it. When the
 * claim has ended, the dentries that are still cached are compared with the store. */
#include "fs/fuse/cache/kcache_internal.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

static size_t count_records(struct kcache *c, uint64_t dir)
{
    size_t count = 0;
    for (struct dentry *d = NULL; (d = dentries_next_in(&c->dentries, dir, d));)
        count++;
    return count;
}

uint64_t *kcache_invalidate_claimed(struct kcache *c, uint64_t slot, uint64_t dir, uint64_t now_ns,
                                    size_t *count)
{
    LOCK_UNTIL_RETURN(c);
    struct block b = {.kind = BLOCK_CLAIM, .dir = dir, .slot = slot};
    uint64_t *inos = malloc((count_records(c, dir) + 1) * sizeof *inos);
    *count = 0;
    for (struct dentry *d = NULL; inos && (d = dentries_next_in(&c->dentries, dir, d));) {
        struct kcache_invalidation stale = {0};
        invalidate_unlinked(c, d->ino, &stale);
        if (stale.count > 0)
            inos[(*count)++] = d->ino;
        if (is_cached(d, now_ns))
            extend(&b.until_ns, d->granted_ns + DENTRY_NS);
    }
    b.is_listed = listings_invalidate(c, dir);
    if (b.is_listed || !inos)
        extend(&b.until_ns, now_ns + DENTRY_NS);
    extend(&activity_of(c, dir)->busy_until_ns, now_ns + BUSY_NS);
    if (b.until_ns > 0)
        gate_add(c, b, NULL, now_ns);
    return inos;
}

bool kcache_begin_revalidation(struct kcache *c, uint64_t dir, uint64_t slot, uint64_t now_ns,
                               struct kcache_revalidation *r)
{
    LOCK_UNTIL_RETURN(c);
    *r = (struct kcache_revalidation){.dir = dir, .claim_slot = slot};
    for (const struct block *b = c->blocks; b; b = b->next) {
        if (b->kind != BLOCK_CLAIM || b->dir != dir)
            continue;
        if (b->slot > slot) /* the snapshot is older than this claim */
            return false;
        r->claim_slot = b->slot < r->claim_slot ? b->slot : r->claim_slot;
        r->block_id = b->id;
    }
    r->checks = r->block_id ? malloc((count_records(c, dir) + 1) * sizeof *r->checks) : NULL;
    for (struct dentry *d = NULL; r->checks && (d = dentries_next_in(&c->dentries, dir, d));) {
        if (!is_cached(d, now_ns))
            continue;
        r->checks[r->count] = (struct kcache_check){.ino = d->ino, .size = d->size};
        memcpy(r->checks[r->count++].name, d->name, d->size);
    }
    return r->checks != NULL;
}

/* Whether the inode may have changed in a way that kcache_invalidate_owner() would have blocked. */
static bool has_other_owner(struct kcache *c, const struct dentry *d,
                            const struct kcache_check *check, uint64_t now_ns)
{
    return check->current.uid != d->uid || check->current.gid != d->gid || check->has_acl ||
           is_within(c->acl_ns, RECORD_NS, now_ns) || is_special(check->current.mode) ||
           is_within(d->special_ns, DENTRY_NS, now_ns);
}

bool kcache_end_revalidation(struct kcache *c, struct kcache_revalidation *r, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(c);
    struct block due = {
        .kind = BLOCK_COMMAND, .dir = r->dir, .until_ns = now_ns + DENTRY_NS, .is_due = true};
    struct block *b, *next;
    bool is_listed = false;
    DL_FOREACH_SAFE(c->blocks, b, next)
    {
        if (b->kind == BLOCK_CLAIM && b->dir == r->dir && b->id <= r->block_id) {
            is_listed |= b->is_listed;
            gate_remove(c, b);
        }
    }
    if (is_listed)
        gate_add(c, due, NULL, now_ns);
    due.is_stale = true;
    for (const struct kcache_check *check = r->checks; check < r->checks + r->count; check++) {
        const struct touched_name name = {r->dir, check->name, check->size, false};
        struct dentry *d = dentries_find(&c->dentries, &name);
        due.ino = check->ino;
        due.size = check->size;
        if (check->current.ino != check->ino)
            gate_add(c, due, check->name, now_ns);
        else if (d && check->is_changed && has_other_owner(c, d, check, now_ns))
            gate_until_expiry(c, d, now_ns);
    }
    free(r->checks);
    return gate_next_due(c) != NULL;
}
