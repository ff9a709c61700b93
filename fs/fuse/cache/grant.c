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
static bool renew_records(struct kcache *c, struct cached_inode *inode, uint64_t now_ns)
{
    if (inode->ino != FS_ROOT_INO) {
        struct dentry *d = dentries_get(&c->dentries, inode->key);
        if (!is_within(inode->recorded_ns, RECORD_NS, now_ns) || !d || d->ino != inode->ino)
            return false;
        d->recorded_ns = now_ns;
    }
    inode->recorded_ns = now_ns;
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
    if (!may_grant_in(c, attr->ino, now_ns) || !renew_records(c, inode, now_ns))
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
