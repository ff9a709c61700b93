/* fs/fuse/cache/grant.c: the restraint rule, which decides whether a reply may be cached.
 *
 * A process that changes a directory holds its lock and may request its attributes meanwhile. If
 * the directory is blocked, the notification cannot be delivered, and the process waits until the
 * dentries expire. A busy directory therefore grants nothing, so this wait happens at most once.
 *
 * After an invalidation the kernel discards the replies to earlier requests, and the calls that
 * sent them continue with the previous attributes. Attributes are therefore granted only if the
 * kernel has already received the same ones, so a discarded reply contains nothing new. */
#include "fs/fuse/cache/kcache_internal.h"

#include <string.h>

enum { ENTRIES_PER_REQUEST = 128 }; /* a scan of so many names costs about as much as a GETATTR */
#define RECEIVED_NS (1 * NS_PER_S) /* the kernel is assumed to process a reply within this time */

static bool may_grant_in(struct kcache *c, uint64_t dir, uint64_t now_ns)
{
    return !is_busy(c, dir, now_ns) && !gate_is_blocked(c, dir, now_ns);
}

bool kcache_grant_entry(struct kcache *c, const struct touched_name *name,
                        const struct kcache_target *target, bool wanted, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(c);
    struct dentry *d = dentries_put(&c->dentries, name, target->ino, false, now_ns);
    struct cached_inode *inode = d && d->ino ? kcache_put_inode(c, d->ino, now_ns) : NULL;
    if (inode) {
        inode->key = d->key;
        inode->recorded_ns = now_ns;
    }
    /* A name that is missing from a changing directory is probably about to be created. */
    bool is_stable = target->ino ? inode != NULL : !is_changing(c, name->parent, now_ns);
    if (!d || !wanted || !is_stable || !may_grant_in(c, name->parent, now_ns))
        return false;
    extend(&d->granted_ns, now_ns);
    if (is_special(target->mode))
        extend(&d->special_ns, now_ns);
    d->uid = target->uid;
    d->gid = target->gid;
    d->mode = target->mode;
    return true;
}

/* Commands such as unlink identify an inode by name, so its dentry record must live as long as the
 * grant. An expired record cannot be renewed, because it may have missed a rename. */
static struct dentry *find_renewable(struct kcache *c, const struct cached_inode *inode,
                                     uint64_t now_ns)
{
    struct dentry *d = dentries_get(&c->dentries, inode->key);
    return is_within(inode->recorded_ns, RECORD_NS, now_ns) && d && d->ino == inode->ino ? d : NULL;
}

static bool renew_records(struct kcache *c, struct cached_inode *inode, uint64_t now_ns)
{
    if (inode->ino != FS_ROOT_INO) {
        struct dentry *d = find_renewable(c, inode, now_ns);
        if (!d)
            return false;
        d->recorded_ns = now_ns;
    }
    inode->recorded_ns = now_ns;
    return true;
}

/* Each scan is twice as long as the previous one and comes after twice as many requests, so the
 * scans of a large directory cost about as much as the requests that have found no name. */
bool kcache_needs_name(struct kcache *c, uint64_t ino, uint64_t now_ns,
                       struct kcache_name_hint *hint)
{
    LOCK_UNTIL_RETURN(c);
    struct cached_inode *inode = kcache_put_inode(c, ino, now_ns);
    if (!inode || find_renewable(c, inode, now_ns))
        return false;
    /* The caller's snapshot may miss a rename, so its name must not serve any later reply. */
    inode->key = (XXH128_hash_t){0};
    inode->recorded_ns = now_ns;
    uint32_t misses = ++inode->misses;
    bool is_scan_due = misses > 1 && (misses & (misses - 1)) == 0;
    *hint = (struct kcache_name_hint){.entries = is_scan_due ? misses * ENTRIES_PER_REQUEST : 0};
    const struct dentry *latest = NULL;
    for (struct dentry *d = NULL; (d = dentries_next_of(&c->dentries, ino, d));)
        if (!latest || d->recorded_ns > latest->recorded_ns)
            latest = d;
    if (latest) {
        hint->parent = latest->parent;
        hint->size = latest->size;
        memcpy(hint->name, latest->name, latest->size);
    }
    return true;
}

bool kcache_record_name(struct kcache *c, const struct touched_name *name, uint64_t ino,
                        uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(c);
    struct cached_inode *inode = kcache_find_inode(c, ino);
    const struct dentry *d = dentries_find(&c->dentries, name);
    /* A grant from a newer snapshot may depend on that record. */
    bool is_taken = d && d->ino != ino && is_within(d->recorded_ns, RECORD_NS, now_ns) &&
                    (d->ino != 0 || is_cached(d, now_ns));
    if (!inode || is_taken || !dentries_put(&c->dentries, name, ino, false, now_ns))
        return false;
    inode->misses = 0;
    return true;
}

/* A thread has processed its previous reply when it sends another request. */
static bool is_received(const struct report *r, const struct kcache_attr *attr, uint64_t now_ns)
{
    bool is_repeated = r->thread == attr->thread && r->count > r->is_invalidated;
    bool is_old = !r->is_invalidated && now_ns >= r->since_ns + RECEIVED_NS;
    bool is_same = r->slot == attr->slot || r->is_current;
    return r->slot != 0 && is_same && (r->is_received || is_repeated || is_old);
}

bool kcache_grant_attr(struct kcache *c, const struct kcache_attr *attr, uint64_t now_ns,
                       struct kcache_grant *grant)
{
    LOCK_UNTIL_RETURN(c);
    struct cached_inode *inode = attr->ino == FS_ROOT_INO ? kcache_put_inode(c, attr->ino, now_ns)
                                                          : kcache_find_inode(c, attr->ino);
    if (!inode || !(attr->is_new || is_received(&inode->report, attr, now_ns)))
        return false;
    if (!may_grant_in(c, attr->ino, now_ns) || !(attr->is_named || renew_records(c, inode, now_ns)))
        return false;
    inode->open_grants++;
    *grant = (struct kcache_grant){attr->ino, inode->invalidations};
    return true;
}

void kcache_end_grants(struct kcache *c, const struct kcache_grant *grants, size_t count,
                       bool is_sent)
{
    if (count == 0)
        return;
    LOCK_UNTIL_RETURN(c);
    for (size_t i = 0; i < count; i++) {
        struct cached_inode *inode = kcache_find_inode(c, grants[i].ino);
        ASSERT(inode && inode->open_grants > 0); /* an open grant pins its record */
        inode->open_grants--;
        /* An invalidation in the meantime waits for this reply, and covers it. */
        inode->is_granted |= is_sent && inode->invalidations == grants[i].invalidations;
    }
}

void kcache_on_reply(struct kcache *c, const struct kcache_attr *attr, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(c);
    struct cached_inode *inode = kcache_find_inode(c, attr->ino);
    if (!inode)
        return;
    struct report *r = &inode->report;
    r->is_received = is_received(r, attr, now_ns);
    if (r->slot != attr->slot)
        r->since_ns = now_ns;
    r->count = r->slot == attr->slot && r->thread == attr->thread ? r->count + 1 : 1;
    r->is_current = false;
    r->slot = attr->slot;
    r->thread = attr->thread;
}

void kcache_on_acl(struct kcache *c, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(c);
    extend(&c->acl_ns, now_ns);
}

void kcache_on_mkdir(struct kcache *c, uint64_t dir, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(c);
    activity_of(c, dir)->changed_ns = now_ns;
    activity_of(c, dir)->changed_by = 0;
}

void kcache_on_claim(struct kcache *c, uint64_t dir)
{
    LOCK_UNTIL_RETURN(c);
    activity_of(c, dir)->busy_until_ns = 0;
}
