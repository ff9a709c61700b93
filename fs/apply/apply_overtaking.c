#include "fs/apply/apply_overtaking.h"

#include "migrate/old_rules.h"

/* A host that has yielded had no changes left. The generation of a former member stays in the
 * record for good, but apply_check_fences() refuses its changes. */
static bool may_others_be_late(const struct apply *a)
{
    const struct claims *c = a->s->claims;
    for (const struct host_term *t = c->terms; t < c->terms + c->count; t++)
        if (t->is_over && !t->is_yielded && t->node != a->author &&
            membership_seat(&a->s->membership, t->node) < MEMBERS_MAX)
            return true;
    return false;
}

static bool overtakes(const struct apply *a, struct inode_change change)
{
    return a->c->late.generation && change.slot > a->c->late.slot && change.author != a->author;
}

static void note(const struct apply *a, const struct inode *inode, struct inode_change *change)
{
    if (old_rule_applies(a->s->membership.level, OLD_NO_OVERTAKING) || !inode_is_file(inode))
        return;
    /* A late append must not hide the other host's change from the late writes that follow it. */
    if (overtakes(a, *change))
        *change = (struct inode_change){.slot = a->slot};
    else if (may_others_be_late(a))
        *change = (struct inode_change){.slot = a->slot, .author = a->author};
    else
        *change = (struct inode_change){.slot = 0};
}

void apply_note_data(const struct apply *a, struct inode *inode)
{
    note(a, inode, &inode->data_change);
}

void apply_note_attributes(const struct apply *a, struct inode *inode)
{
    note(a, inode, &inode->attr_change);
}

/* A late change of attributes could give newer data an old mtime, or the setuid bit. */
bool apply_is_overtaken(const struct apply *a, const struct inode *inode)
{
    if (a->c->op == FS_WRITE)
        return !(a->c->flags & FS_WRITE_APPEND) && overtakes(a, inode->data_change);
    return overtakes(a, inode->data_change) || overtakes(a, inode->attr_change);
}
