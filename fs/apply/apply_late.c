#include "fs/apply/apply_late.h"

#include <errno.h>

#include "base/level.h"

/* ---- the changes that overtake late ones ---- */

/* A host that has yielded had no changes left. */
static bool may_others_be_late(const struct apply *a)
{
    const struct claims *c = a->s->claims;
    for (const struct host_term *t = c->terms; t < c->terms + c->count; t++)
        if (t->is_over && !t->is_yielded && t->node != a->author)
            return true;
    return false;
}

static bool overtakes(const struct apply *a, struct inode_change change)
{
    return a->c->late.generation && change.slot > a->c->late.slot && change.author != a->author;
}

static void note(const struct apply *a, const struct inode *inode, struct inode_change *change)
{
    if (a->s->membership.level < LEVEL_LATE_CHANGES || !inode_is_file(inode))
        return;
    /* A late append must not hide the other host's change from the late writes that follow it. */
    if (overtakes(a, *change))
        *change = (struct inode_change){.slot = a->slot};
    else if (may_others_be_late(a))
        *change = (struct inode_change){.slot = a->slot, .author = a->author};
    else
        *change = (struct inode_change){.slot = 0};
}

void apply_late_note_data(const struct apply *a, struct inode *inode)
{
    note(a, inode, &inode->data_change);
}

void apply_late_note_attributes(const struct apply *a, struct inode *inode)
{
    note(a, inode, &inode->attr_change);
}

/* A late change of attributes could give newer data an old mtime, or the setuid bit. */
static bool is_overtaken(const struct apply *a, const struct inode *inode)
{
    if (a->c->op == FS_WRITE)
        return !(a->c->flags & FS_WRITE_APPEND) && overtakes(a, inode->data_change);
    return overtakes(a, inode->data_change) || overtakes(a, inode->attr_change);
}

/* ---- late changes ---- */

/* Returns the author's ended generation @generation if @number is its next change, or NULL. */
static struct host_term *find_turn(const struct apply *a, uint64_t generation, uint64_t number)
{
    struct claims *c = a->s->claims;
    for (struct host_term *t = c->terms; t < c->terms + c->count; t++)
        if (t->node == a->author && t->number == generation && t->is_over && !t->is_yielded)
            return number == t->ahead + 1 ? t : NULL;
    return NULL;
}

static int advance(struct apply *a, struct host_term *t)
{
    t->ahead++;
    a->s->claims->is_changed = true;
    return 0;
}

/* The space was checked when the call returned. A host begins no other generation before its late
 * changes have ended, so they stay within the share that is set aside for its write buffer. */
static int perform_without_capacity(struct apply *a, int (*perform)(struct apply *a))
{
    uint64_t capacity = a->s->meta.capacity;
    a->s->meta.capacity = 0;
    int rc = perform(a);
    a->s->meta.capacity = capacity;
    return rc;
}

int apply_late(struct apply *a, int (*perform)(struct apply *a))
{
    struct inode inode;
    struct host_term *t = find_turn(a, a->c->late.generation, a->c->late.number);
    if (!t)
        return EALREADY;
    int rc = apply_inode(a, a->c->ino, &inode);
    if (rc)
        return rc;
    if (!inode_is_file(&inode)) /* only files record their changes */
        return EINVAL;
    rc = is_overtaken(a, &inode) ? ESTALE : perform_without_capacity(a, perform);
    return rc ? rc : advance(a, t);
}

int apply_skip(struct apply *a)
{
    struct host_term *t = find_turn(a, a->c->term, a->c->number);
    return t ? advance(a, t) : EALREADY;
}
