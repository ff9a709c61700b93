/* fs/fuse/cache/invalidate.c: the invalidation rule. Finds the grants that a change affects,
 * returns the attributes to invalidate, and blocks the directories of the affected dentries. */
#include "base/libc.h"
#include "fs/fuse/cache/kcache_internal.h"

#include <stdlib.h>

#include "base/debug_assert.h"

/* Returns true if the kernel must be notified. A needless notification is harmful, because the
 * kernel would discard newer replies. @only_entries: no attribute that affects access changes. */
static bool withdraw(struct cached_inode *inode, bool only_entries)
{
    bool is_granted = inode->is_granted || inode->open_grants > 0;
    inode->is_granted = false;
    inode->invalidations++;
    if (only_entries && inode->report.is_received)
        inode->report.is_current = true;
    else
        inode->report = (struct report){.is_invalidated = true};
    return is_granted;
}

static struct cached_inode *invalidate_inode(struct kcache *c, uint64_t ino, bool only_entries,
                                             struct kcache_invalidation *stale)
{
    struct cached_inode *inode = kcache_find_inode(c, ino);
    if (inode && withdraw(inode, only_entries)) {
        ASSERT(stale->count < TOUCHED_INOS_MAX + TOUCHED_NAMES_MAX);
        stale->inos[stale->count++] = ino;
        stale->has_open_grants |= inode->open_grants > 0;
    }
    return inode;
}

void invalidate_unlinked(struct kcache *c, uint64_t ino, struct kcache_invalidation *stale)
{
    struct cached_inode *inode = invalidate_inode(c, ino, false, stale);
    if (inode)
        *inode = (struct cached_inode){.ino = inode->open_grants ? ino : 0,
                                       .open_grants = inode->open_grants,
                                       .invalidations = inode->invalidations,
                                       .report = inode->report};
}

/* Block the parent of @name until the command is applied. @d is the record of @name, or NULL. */
static void block_command(struct kcache *c, const struct kcache_change *change,
                          const struct touched_name *name, const struct dentry *d, struct block b)
{
    b.kind = BLOCK_COMMAND;
    b.dir = name->parent;
    b.size = name->size;
    b.slot = change->slot;
    b.ino = d ? d->ino : 0;
    /* A positive dentry is stale only if the command removes it (kcache_on_removed). Invalidating
     * it after a failed command would detach the mounts below it. */
    b.is_stale = is_cached(d, change->now_ns) && d->ino == 0;
    if (change->slot == 0) { /* a write-behind change is never reported as applied */
        b.is_due = true;
        b.is_stale = !b.is_own;
    }
    gate_add(c, b, name->name, change->now_ns);
}

/* The directory's lock serializes its changes, so the newest block replaces the previous one. */
static void block_write_behind(struct kcache *c, const struct kcache_change *change, uint64_t dir,
                               uint64_t until_ns)
{
    struct block b = {.kind = BLOCK_WRITE_BEHIND, .dir = dir, .until_ns = until_ns};
    struct block *previous = gate_find(c, BLOCK_WRITE_BEHIND, dir);
    if (previous) {
        extend(&b.until_ns, previous->until_ns);
        gate_remove(c, previous);
    }
    b.thread = change->thread;
    gate_add(c, b, NULL, change->now_ns);
}

/* A thread never waits for its own write-behind change, so a directory that only one thread
 * changes in this way does not become busy. */
static void record_activity(struct kcache *c, const struct kcache_change *change, uint64_t dir,
                            bool blocks)
{
    struct activity *a = activity_of(c, dir);
    uint64_t now_ns = change->now_ns;
    bool is_shared =
        a->changed_by && a->changed_by != change->thread && is_changing(c, dir, now_ns);
    if (!change->thread || (is_shared && (blocks || is_busy(c, dir, now_ns))))
        extend(&a->busy_until_ns, now_ns + BUSY_NS);
    a->changed_ns = now_ns;
    a->changed_by = change->thread;
}

static void invalidate_name(struct kcache *c, const struct kcache_change *change,
                            const struct touched_name *name, struct kcache_invalidation *stale)
{
    const struct dentry *d = dentries_find(&c->dentries, name);
    bool blocks = is_cached(d, change->now_ns);
    if (d && name->is_hidden)
        invalidate_unlinked(c, d->ino, stale);
    /* The kernel detects a remote change to a cached listing by the directory's mtime, which it
     * must not receive while an older listing is still in flight. */
    bool is_listed = listings_invalidate(c, name->parent) && !change->is_own;
    record_activity(c, change, name->parent, blocks);
    if (!blocks && !is_listed)
        return;
    uint64_t until_ns = (is_listed ? change->now_ns : d->granted_ns) + DENTRY_NS;
    if (change->thread)
        block_write_behind(c, change, name->parent, until_ns);
    else
        block_command(c, change, name, d,
                      (struct block){.until_ns = until_ns, .is_own = change->is_own});
}

/* The kernel moves a dentry with its remaining timeout to the new name, or exchanges the two. */
static void record_rename(struct kcache *c, const struct touched *t, uint64_t now_ns)
{
    struct dentry before[2];
    for (int i = 0; i < 2; i++) {
        const struct dentry *d = dentries_find(&c->dentries, &t->names[i]);
        before[i] = d ? *d : (struct dentry){0};
    }
    for (int i = 0; i < 2; i++) {
        const struct dentry *from = &before[1 - i];
        if (!is_cached(from, now_ns))
            continue;
        struct dentry *to = dentries_put(&c->dentries, &t->names[i], from->ino, true, now_ns);
        if (!to) {
            gate_block_all(c, now_ns + DENTRY_NS);
            continue;
        }
        to->uid = from->uid;
        to->gid = from->gid;
        to->mode = from->mode;
        extend(&to->granted_ns, from->granted_ns);
        extend(&to->special_ns, from->special_ns);
    }
}

/* Record the owner and mode that the kernel may get from this change, without another lookup. */
static void record_setattr(struct kcache *c, const struct touched *t, uint64_t now_ns)
{
    struct dentry *d = NULL;
    while ((t->given || t->masked) && (d = dentries_next_of(&c->dentries, t->inos[0], d))) {
        if (t->given)
            d->uid = UINT32_MAX; /* equal to no owner in a later revalidation */
        if (t->masked && is_special((d->mode & S_IFMT) | (t->mode & ALLPERMS)))
            extend(&d->special_ns, now_ns);
    }
}

static bool is_parent(const struct touched *t, uint64_t ino)
{
    return (t->names[0].size > 0 && t->names[0].parent == ino) ||
           (t->names[1].size > 0 && t->names[1].parent == ino);
}

/* A path walk reaches a cached dentry only with valid attributes of its directory. */
static bool is_unreachable(struct kcache *c, const struct touched_name *name, uint64_t now_ns)
{
    const struct cached_inode *dir = kcache_find_inode(c, name->parent);
    return name->size == 0 || !is_cached(dentries_find(&c->dentries, name), now_ns) ||
           (gate_is_blocked(c, name->parent, now_ns) && !(dir && dir->is_granted));
}

struct kcache_invalidation kcache_invalidate(struct kcache *c, const struct kcache_change *change,
                                             const struct touched *t)
{
    ASSERT(!change->thread || (change->is_own && change->slot == 0));
    LOCK_UNTIL_RETURN(c);
    struct kcache_invalidation stale = {0};
    for (int i = 0; i < TOUCHED_INOS_MAX; i++)
        invalidate_inode(c, t->inos[i], change->thread && is_parent(t, t->inos[i]), &stale);
    bool is_rename = t->names[0].size > 0 && t->names[1].size > 0;
    /* If another host has just replaced the source, the kernel will move a stale dentry. */
    if (is_rename && change->is_own && gate_has_remote_change(c, &t->names[0]))
        block_command(c, change, &t->names[1], NULL,
                      (struct block){.until_ns = change->now_ns + DENTRY_NS});
    for (int i = 0; i < TOUCHED_NAMES_MAX; i++)
        if (t->names[i].size > 0)
            invalidate_name(c, change, &t->names[i], &stale);
    for (int i = 0; i < TOUCHED_NAMES_MAX; i++)
        DEBUG_ASSERT(is_unreachable(c, &t->names[i], change->now_ns));
    if (is_rename)
        record_rename(c, t, change->now_ns);
    record_setattr(c, t, change->now_ns);
    return stale;
}

bool kcache_invalidate_owner(struct kcache *c, const struct touched *t, uint64_t now_ns,
                             struct kcache_invalidation *stale)
{
    if (!t->given && !t->masked && !t->drops_setuid)
        return false;
    LOCK_UNTIL_RETURN(c);
    bool affects_all = t->given || (t->masked && is_within(c->acl_ns, RECORD_NS, now_ns));
    for (struct dentry *d = NULL; (d = dentries_next_of(&c->dentries, t->inos[0], d));) {
        if (!affects_all && !is_within(d->special_ns, DENTRY_NS, now_ns))
            continue;
        if (is_cached(d, now_ns) && d->gated_ns != d->granted_ns) {
            *stale = (struct kcache_invalidation){0};
            invalidate_inode(c, d->parent, false, stale);
            gate_until_expiry(c, d, now_ns);
            return true;
        }
        /* The invalidation makes the kernel discard the attributes of a LOOKUP in flight, but not
         * its dentry. This also lets a series of such changes block only once. */
        extend(&activity_of(c, d->parent)->busy_until_ns, now_ns + BUSY_NS);
    }
    return false;
}

void kcache_invalidate_alias(struct kcache *c, uint64_t slot, const struct touched_name *name,
                             uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(c);
    const struct dentry *d = dentries_find(&c->dentries, name);
    if (is_cached(d, now_ns))
        block_command(c, &(struct kcache_change){.slot = slot, .now_ns = now_ns}, name, d,
                      (struct block){.until_ns = d->granted_ns + DENTRY_NS, .is_alias = true});
}

uint64_t *kcache_invalidate_all(struct kcache *c, size_t *count)
{
    *count = 0;
    uint64_t *inos = malloc((size_t)CACHE_SETS * CACHE_WAYS * sizeof *inos);
    LOCK_UNTIL_RETURN(c);
    for (size_t i = 0; inos && i < (size_t)CACHE_SETS * CACHE_WAYS; i++) {
        struct cached_inode *inode = &c->inodes[i / CACHE_WAYS][i % CACHE_WAYS];
        if (withdraw(inode, false))
            inos[(*count)++] = inode->ino;
    }
    return inos;
}
