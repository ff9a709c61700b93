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
                        const struct lock *writer, uint64_t round_ns)
{
    for (uint32_t i = 0; i < t->held_count; i++) {
        const struct lock *held = &t->held[i];
        if (!lock_conflicts(held, writer) || (held->as.flags & FS_LOCK_SILENT))
            continue;
        if (is_own(held, asked) || held->time_ns + round_ns <= asked->time_ns)
            return false;
    }
    return true;
}

static uint64_t round_length(const struct lock *asked, uint64_t waited_ns)
{
    uint64_t round_ns = LOCK_ROUND_NS_MIN;
    while ((asked->as.flags & FS_LOCK_WAIT) && round_ns < LOCK_ROUND_NS_MAX &&
           2 * round_ns <= waited_ns)
        round_ns *= 2;
    return round_ns;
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
        const uint64_t waited_ns =
            asked->time_ns > writer->time_ns ? asked->time_ns - writer->time_ns : 0;
        const uint64_t round_ns = round_length(asked, waited_ns);
        const uint64_t delay_ns = round_ns - waited_ns % round_ns;
        if (is_due_soon(t, asked, writer, round_ns))
            return (struct lock_yield){writer->node, writer->as.id, delay_ns,
                                       writer->time_ns + waited_ns + delay_ns};
    }
    return (struct lock_yield){0};
}
