#include <errno.h>

#include "base/assert.h"
#include "fs/apply/apply.h"
#include "fs/apply/apply_quota.h"
#include "fs/apply/apply_setting.h"
#include "fs/store/members.h"
#include "migrate/old_rules.h"

struct entries {
    uint32_t count;
    uint64_t cookie; /* of the last one */
    uint64_t inos[CLAIM_ENTRIES_MAX];
};

static int note_entry(void *context, const struct dirent *d, const char *name, size_t size)
{
    struct entries *e = context;
    (void)name, (void)size;
    e->inos[e->count++] = d->ino;
    e->cookie = d->cookie;
    return e->count == CLAIM_ENTRIES_MAX;
}

/* Among the next entries of @dir, takes in the files that are unparented or whose own claim has
 * ended. Programs see no change. */
static int adopt_strays(struct apply *a, uint64_t dir)
{
    struct entries e = {.count = 0};
    int rc = dirent_walk(a->s, a->s->txn, dir, a->c->offset, note_entry, &e);
    for (uint32_t i = 0; rc == 0 && i < e.count; i++) {
        struct inode inode;
        rc = inode_get(a->s, e.inos[i], &inode);
        if (rc || !(inode_is_stray(&inode) || claims_rejoin(a->s->claims, &inode)))
            continue;
        inode.parent = dir;
        rc = inode_put(a->s, &inode);
    }
    a->outcome->offset = e.count == CLAIM_ENTRIES_MAX ? e.cookie : 0;
    return rc == -ENOENT ? -EIO : rc; /* the inode of an entry must exist */
}

/* A claim may be speculative, and no call waits for it, so it does not recall another host. */
static int check_unclaimed(struct apply *a)
{
    struct inode inode;
    struct host_term *t;
    uint64_t dir;
    int rc = inode_get(a->s, a->c->ino, &inode);
    if (rc)
        return rc == -ENOENT ? ESTALE : rc;
    rc = claims_of(a->s, &inode, &t, &dir);
    if (rc || !t || t->node == a->author)
        return rc;
    a->outcome->from = t->number;
    return ERESTART;
}

/* EALREADY: the author has the file, and may have buffered its inode without the new claim. */
static int find_target(struct apply *a, struct inode *inode)
{
    struct host_term *t;
    uint64_t holder;
    int rc = apply_dir(a, a->c->ino, inode);
    if (rc != ENOTDIR)
        return rc;
    if (!inode_is_file(inode) || inode_claimed_with(inode) == 0)
        return EINVAL;
    rc = claims_of(a->s, inode, &t, &holder);
    return rc == 0 && t ? EALREADY : rc;
}

int apply_claim(struct apply *a)
{
    struct inode inode;
    if (a->s->membership.ahead != AHEAD_ON)
        return EPERM;
    int rc = old_rule_applies(a->s->membership.level, OLD_REFUSED_CLAIM_RECALLS)
                 ? 0
                 : check_unclaimed(a);
    if (rc == 0)
        rc = find_target(a, &inode);
    if (rc)
        return rc;
    if (inode.attr.ino == FS_ROOT_INO) /* every path leads through it */
        return EINVAL;
    /* The host must know that its previous generation has ended before it begins another. */
    const struct host_term *t = claims_find_host(a->s->claims, a->author);
    if ((t ? t->number : 0) != a->c->number)
        return ESTALE;
    rc = apply_quota_may_claim(a);
    if (rc)
        return rc;
    t = claims_begin(a->s, a->author);
    if (!t)
        return EUSERS;
    inode.claim = t->number;
    rc = inode_put(a->s, &inode);
    return rc || !inode_is_dir(&inode) ? rc : adopt_strays(a, inode.attr.ino);
}

/* Finds the generation of the command, and checks that the command is its next change. */
static int find_turn(const struct apply *a, struct host_term **t)
{
    *t = claims_find(a->s->claims, a->c->term);
    if (!*t || (*t)->node != a->author)
        return ESTALE;
    return a->c->number == (*t)->ahead + 1 ? 0 : EAGAIN;
}

/* The capacity is not checked: the claimer checked it against its own reserve before replying. */
int apply_perform_ahead(struct apply *a, struct host_term *t, int (*perform)(struct apply *a))
{
    struct meta *m = &a->s->meta;
    const struct meta before = *m;
    struct claim_numbers next;
    int rc = claims_next_numbers(a->s, t, a->term_change, &next);
    if (rc)
        return rc;
    m->next_ino = next.ino;
    m->next_cookie = next.cookie;
    m->capacity = 0;
    rc = perform(a);
    if (rc >= 0) {
        ASSERT(m->next_ino <= next.ino + 1);
        ASSERT(m->next_cookie <= next.cookie + 1);
    }
    if (rc == 0 && (m->next_ino != next.ino || m->next_cookie != next.cookie))
        rc = claims_use_numbers(a->s, t, (struct claim_numbers){m->next_ino, m->next_cookie});
    m->next_ino = before.next_ino;
    m->next_cookie = before.next_cookie;
    m->capacity = before.capacity;
    return rc;
}

/* A change that was stamped before the cluster's time was set back must not undo that. */
static bool advances_time(const struct apply *a, uint64_t time_ns)
{
    const struct store *s = a->s;
    bool was_set_back = s->membership.clock_from != 0 &&
                        !old_rule_applies(s->membership.level, OLD_WRITE_BEHIND_UNDOES_CLOCKS);
    return time_ns > s->meta.time_ns &&
           !(was_set_back && time_ns - a->proposed_ns >= TIME_AHEAD_NS);
}

/* Applies the next change of @t, which it takes from @changes. */
static int apply_next(const struct apply *a, struct host_term *t, struct cursor *changes,
                      int (*perform)(struct apply *a))
{
    struct fs_command change;
    struct fs_outcome outcome = {.error = 0}; /* the claimer has replied already */
    struct apply ahead = *a;
    ahead.c = &change;
    ahead.outcome = &outcome;
    ahead.term = t->number;
    ahead.term_change = t->ahead + 1;
    ahead.shares_slot = ahead.term_change > a->c->number;
    if (fs_ahead_take(changes, &ahead.time_ns, &change) || ahead.term_change > TERM_CHANGES_MAX)
        return EINVAL;
    int rc = apply_perform_ahead(&ahead, t, perform);
    if (rc == 0)
        t->ahead++;
    if (rc == 0 && advances_time(a, ahead.time_ns))
        a->s->meta.time_ns = ahead.time_ns;
    return rc;
}

int apply_ahead(struct apply *a, int (*perform)(struct apply *a))
{
    struct host_term *t;
    int rc = find_turn(a, &t);
    if (rc)
        return rc;
    struct cursor changes = cursor_of(a->c->data, a->c->data_size);
    do
        rc = apply_next(a, t, &changes, perform);
    while (rc == 0 && changes.left > 0);
    /* The claimer executed this change on a different state, and therefore all later ones too. */
    if (rc > 0 && rc != EAGAIN)
        t->is_over = true;
    a->s->claims->is_changed = true;
    return rc;
}

static int end(struct apply *a, struct host_term *t)
{
    t->is_over = true;
    a->s->claims->is_changed = true;
    return 0;
}

int apply_yield(struct apply *a)
{
    struct host_term *t;
    int rc = find_turn(a, &t);
    if (rc)
        return rc;
    t->is_yielded = t->is_dense;
    return end(a, t);
}

int apply_want(struct apply *a)
{
    struct host_term *t = claims_find(a->s->claims, a->c->term);
    if (t)
        claims_want(a->s->claims, t, a->c->parent);
    return t ? 0 : ESTALE;
}

int apply_end(struct apply *a)
{
    struct host_term *t = claims_find(a->s->claims, a->c->term);
    if (!t)
        return ESTALE;
    return a->c->number == t->ahead ? end(a, t) : EAGAIN;
}

int apply_work_ahead(struct apply *a)
{
    struct membership *m = &a->s->membership;
    bool is_on = a->c->flags & FS_WORK_ON, is_kept = a->c->flags & FS_WORK_UNLESS_DECIDED;
    if (membership_is_empty(m))
        return EINVAL;
    apply_setting_verdict(a, is_on != (m->ahead == AHEAD_ON));
    if ((is_kept && m->ahead != AHEAD_UNDECIDED) ||
        !membership_set_ahead(m, is_on ? AHEAD_ON : AHEAD_OFF))
        return EALREADY;
    if (!is_on)
        (void)claims_want_all(a->s->claims);
    return members_put(a->s);
}
