#include "fs/apply/apply_late.h"

#include <errno.h>

#include "fs/apply/apply_overtaking.h"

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

int apply_late_check(struct apply *a)
{
    struct inode inode;
    int rc = apply_inode(a, a->c->ino, &inode);
    if (rc)
        return rc;
    if (!inode_is_file(&inode)) /* only files record their changes */
        return EINVAL;
    return apply_is_overtaken(a, &inode) ? ESTALE : 0;
}

int apply_late(struct apply *a, int (*perform)(struct apply *a))
{
    struct host_term *t = find_turn(a, a->c->late.generation, a->c->late.number);
    if (!t)
        return EALREADY;
    int rc = perform_without_capacity(a, perform);
    return rc ? rc : advance(a, t);
}

int apply_skip(struct apply *a)
{
    struct host_term *t = find_turn(a, a->c->term, a->c->number);
    return t ? advance(a, t) : EALREADY;
}
