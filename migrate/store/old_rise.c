#include "migrate/store/old_rise.h"

#include "migrate/old_formats.h"

static bool gains(const struct store *s, uint32_t level, enum format_part part)
{
    return !old_format_has(s->membership.level, part) && old_format_has(level, part);
}

/* Without fences, the end of every epoch has freed its locks. */
static void record_freed_epochs(struct store *s)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        struct member *member = &s->membership.members[i];
        const struct session *session = session_find(s->sessions, member->node);
        if (session)
            member->fences.freed_epoch = session->epoch - !session->is_expired;
    }
}

void old_rise_convert_membership(struct store *s, uint32_t level)
{
    if (gains(s, level, PART_FENCES))
        record_freed_epochs(s);
    /* At the first level, no program can have used the stale view. */
    if (s->membership.level == OLD_UNSTATED_LEVEL && gains(s, level, PART_STALE_ACCESS))
        s->membership.stale_access = STALE_ACCESS_ROOT;
}

int old_rise_date_root(struct store *s, uint32_t level, uint64_t time_ns, struct inode *root)
{
    if (s->membership.level != OLD_UNSTATED_LEVEL || !gains(s, level, PART_ROOT_TIMES))
        return 0;
    int rc = inode_get(s, FS_ROOT_INO, root);
    if (rc || root->attr.mtime_ns != 0)
        return rc;
    /* Its ctime equals its btime until it is changed (node/members/root_owner.h). */
    root->attr.btime_ns = root->attr.ctime_ns ? root->attr.ctime_ns : time_ns;
    root->attr.atime_ns = time_ns;
    return 1;
}
