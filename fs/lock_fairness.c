#include "fs/lock_fairness.h"

enum { WRITERS_EXAMINED_MAX = 16 }; /* each takes a pass over the held locks */

/* A new open file can have the owner number of one whose close the kernel has not reported yet. */
static bool is_own(const struct lock *held, const struct lock *asked)
{
    return lock_is_same_owner(held, asked) &&
           (!lock_may_be_closed(held) || held->as.handle == asked->as.handle);
}

/* Returns true if all locks that block @writer are likely to end while @asked is delayed. */
static bool is_due_soon(const struct lock_table *t, const struct lock *asked,
                        const struct lock *writer)
{
    for (uint32_t i = 0; i < t->held_count; i++) {
        const struct lock *held = &t->held[i];
        if (!lock_conflicts(held, writer) || (held->as.flags & FS_LOCK_SILENT))
            continue;
        if (is_own(held, asked) || held->time_ns + LOCK_YIELD_NS <= asked->time_ns)
            return false;
    }
    return true;
}

struct lock_yield lock_table_yield(const struct lock_table *t, const struct lock *asked)
{
    if (lock_table_conflict(t, asked)) /* it cannot overtake, and needs its place in the queue */
        return (struct lock_yield){0};
    for (uint32_t i = 0, examined = 0; i < t->wait_count && examined < WRITERS_EXAMINED_MAX; i++) {
        const struct lock *writer = &t->waits[i];
        if (!(writer->as.flags & FS_LOCK_WAIT) || !lock_conflicts(writer, asked))
            continue;
        examined++;
        if (is_due_soon(t, asked, writer))
            return (struct lock_yield){writer->node, writer->as.id};
    }
    return (struct lock_yield){0};
}
