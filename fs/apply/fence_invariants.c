#include "fs/apply/fence_invariants.h"

#include <stdlib.h>

#include "fs/store/locks.h"

static bool agrees(const struct fences *fences, const struct lock *l)
{
    bool is_covered = fences_cover(fences, lock_service(l));
    if (lock_is_fencing(l))
        return is_covered;
    return !is_covered || (l->as.flags & (FS_LOCK_SILENT | FS_LOCK_NO_FENCE)) != FS_LOCK_SILENT;
}

/* A removed member needs no fences, because apply refuses all its changes. */
static int has_violation(void *context, uint64_t ino, const struct lock_table *t)
{
    (void)ino;
    const struct membership *m = context;
    for (uint32_t i = 0; i < t->held_count; i++) {
        uint32_t owner = membership_seat(m, t->held[i].node);
        if (owner < MEMBERS_MAX && !agrees(&m->members[owner].fences, &t->held[i]))
            return 1;
    }
    return 0;
}

bool fence_invariants_hold(struct store *s)
{
    struct lock_table *table = malloc(sizeof *table);
    int rc = table ? locks_walk(s, s->txn, table, has_violation, &s->membership) : 0;
    free(table);
    return rc <= 0;
}
