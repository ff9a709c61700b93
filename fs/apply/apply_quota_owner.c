/* Exclusive quotas and bars: which hosts may change a quota, and the refusal of all others.
 *
 * Invariant: a host has no claim in a quota that refuses it. A write-behind change therefore needs
 * no check, and is never refused. tests/model/ownership.py is the model. */
#include "fs/apply/apply_quota.h"

#include <errno.h>

#include "fs/touched.h"

/* ---- changes of files ---- */

/* The command itself reports an inode or a name that does not exist. */
static int check_inode(struct apply *a, uint64_t ino)
{
    struct inode inode;
    int rc = ino ? inode_get(a->s, ino, &inode) : -ENOENT;
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    bool is_excluded;
    rc = quota_excludes(a->s, a->s->txn, inode.quota, a->author, &is_excluded);
    return rc == 0 && is_excluded ? EROFS : rc;
}

/* The quota's own directory has its name outside the quota, and so can an older hard link. */
static int check_entry(struct apply *a, const struct touched_name *name)
{
    const struct dirent_name n = {.parent = name->parent, .name = name->name, .size = name->size};
    struct dirent d;
    int rc = name->is_hidden ? dirent_get(a->s, a->s->txn, &n, &d) : -ENOENT;
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    return check_inode(a, d.ino);
}

int apply_quota_check_owner(struct apply *a)
{
    /* FS_RAISE_LEVEL changes the root directory only before quotas exist. */
    if (a->term || a->c->op == FS_RAISE_LEVEL)
        return 0;
    const struct touched t = touched_by(a->c);
    int rc = a->c->op == FS_TMPFILE ? check_inode(a, a->c->parent) : 0;
    for (int i = 0; rc == 0 && i < TOUCHED_INOS_MAX; i++)
        rc = check_inode(a, t.inos[i]);
    for (int i = 0; rc == 0 && i < TOUCHED_NAMES_MAX; i++)
        rc = check_entry(a, &t.names[i]);
    return rc;
}

/* ---- changes of the owner ---- */

static bool can_write(const struct apply *a, uint64_t node)
{
    uint32_t seat = membership_seat(&a->s->membership, node);
    if (seat == MEMBERS_MAX)
        return false;
    const struct member *member = &a->s->membership.members[seat];
    return member->role != MEMBER_LEAVING && !member->fences.is_host_fenced;
}

static bool is_alive(const struct apply *a, const struct quota_owner *owner)
{
    const struct session *session = owner->node ? session_find(a->s->sessions, owner->node) : NULL;
    return session && !session->is_expired && !owner->has_restarted && can_write(a, owner->node);
}

/* Recalls the hosts that may have a claim in @q, except for the next owner @node. ERESTART: there
 * is one. No claims exist during a scan. */
static int recall_others(struct apply *a, const struct quota *q, uint64_t node,
                         struct quota_setup *setup)
{
    struct claims *claims = a->s->claims;
    for (uint32_t i = 0; i < claims->count; i++) {
        struct host_term *t = &claims->terms[i];
        if (t->is_over || t->node == node || (q->owner.is_exclusive && t->node != q->owner.node))
            continue;
        claims_want(claims, t, q->root);
        a->outcome->from = t->number;
    }
    setup->recalled_ns = a->outcome->from ? a->s->meta.time_ns : 0;
    int rc = quota_setup_put(a->s, setup);
    return rc || a->outcome->from == 0 ? rc : ERESTART;
}

static int check_move(const struct apply *a, const struct quota *q, const struct quota_setup *setup)
{
    if (q->owner.generation != a->c->number)
        return ECANCELED;
    if ((a->c->flags & FS_OWNER_TAKE) && !can_write(a, a->author))
        return EPERM;
    if (q->owner.node != a->author && is_alive(a, &q->owner) && !(a->c->flags & FS_OWNER_FORCE))
        return EBUSY;
    if (setup->scanning == q->id) /* some of its inodes do not refer to it yet */
        return EAGAIN;
    /* The log can order a session's commands differently than its host did. */
    const struct session *session = session_find(a->s->sessions, a->author);
    return session_has_all_before(session, a->sequence) ? 0 : EAGAIN;
}

int apply_quota_owner(struct apply *a)
{
    struct quota q;
    struct quota_setup setup;
    uint32_t action = a->c->flags & ~(uint32_t)FS_OWNER_FORCE;
    if (action != FS_OWNER_TAKE && action != FS_OWNER_RELEASE && action != FS_OWNER_CLEAR)
        return EINVAL;
    int rc = apply_quota_find_target(a, &q, &setup);
    if (rc == 0)
        rc = check_move(a, &q, &setup);
    if (rc)
        return rc;
    struct quota_owner next = {.generation = a->slot};
    if (action == FS_OWNER_TAKE)
        next.node = a->author;
    next.is_exclusive = next.node || (action == FS_OWNER_RELEASE && q.owner.is_exclusive);
    rc = next.is_exclusive ? recall_others(a, &q, next.node, &setup) : 0;
    if (rc)
        return rc;
    q.owner = next;
    a->outcome->offset = next.generation;
    return quota_put(a->s, &q);
}

/* ---- bars ---- */

/* Also drops the bars of former members, so the list cannot overflow. */
static int put_bar(struct apply *a, struct quota *q, uint64_t node, bool is_barred)
{
    struct quota_bars next = {.count = 0};
    for (uint32_t seat = 0; seat < MEMBERS_MAX; seat++) {
        uint64_t member = a->s->membership.members[seat].node;
        if (member == node ? is_barred : quota_is_barred(q, member))
            next.nodes[next.count++] = member;
    }
    q->bars = next;
    return quota_put(a->s, q);
}

/* No recall is needed, because the expiry of a session ends its claims. */
int apply_quota_bar(struct apply *a)
{
    struct quota q;
    struct quota_setup setup;
    int rc = apply_quota_find_target(a, &q, &setup);
    if (rc)
        return rc;
    if (!can_write(a, a->author) || quota_is_barred(&q, a->author))
        return EPERM;
    if (setup.scanning == q.id || membership_seat(&a->s->membership, a->c->node) == MEMBERS_MAX)
        return EAGAIN;
    const struct session *session = session_find(a->s->sessions, a->c->node);
    return session && !session->is_expired ? EBUSY : put_bar(a, &q, a->c->node, true);
}

int apply_quota_unbar(struct apply *a)
{
    struct quota q;
    struct quota_setup setup;
    int rc = apply_quota_find_target(a, &q, &setup);
    if (rc)
        return rc;
    if (!session_has_all_before(session_find(a->s->sessions, a->author), a->sequence))
        return EAGAIN;
    return put_bar(a, &q, a->author, false);
}

/* ---- events on a host that is an owner, or barred ---- */

static int update_owned(struct apply *a, uint64_t former, uint64_t node, bool has_restarted)
{
    struct quota q = {.id = 0};
    int rc = 0;
    while (rc == 0 && (rc = quota_next(a->s, a->s->txn, q.id, &q)) == 0) {
        if (q.owner.node == former) {
            q.owner.node = node;
            q.owner.has_restarted |= has_restarted;
        } else if (!quota_is_barred(&q, former)) {
            continue;
        }
        for (uint32_t i = 0; i < q.bars.count; i++)
            if (q.bars.nodes[i] == former)
                q.bars.nodes[i] = node;
        rc = quota_put(a->s, &q);
    }
    return rc == -ENOENT ? 0 : rc;
}

int apply_quota_member_rejoined(struct apply *a, uint64_t former, uint64_t node)
{
    return update_owned(a, former, node, false);
}

/* The author stays the owner, or barred, because it may have saved a write buffer. */
int apply_quota_author_restarted(struct apply *a)
{
    return update_owned(a, a->author, a->author, true);
}
