/* fs/apply/apply_stale_access.c: the setting for who may enter MNT/.paxfs/stale. */
#include <errno.h>

#include "fs/apply/apply.h"
#include "fs/apply/apply_setting.h"
#include "fs/store/members.h"

int apply_set_stale_access(struct apply *a)
{
    if (a->c->number != STALE_ACCESS_ROOT && a->c->number != STALE_ACCESS_ALL)
        return ERANGE;
    bool was_root = a->s->membership.stale_access == STALE_ACCESS_ROOT;
    apply_setting_verdict(a, was_root != (a->c->number == STALE_ACCESS_ROOT));
    a->s->membership.stale_access = (enum stale_access)a->c->number;
    a->s->membership.version++;
    return members_put(a->s);
}
