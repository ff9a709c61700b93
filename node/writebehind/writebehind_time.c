/* Timestamps of write-behind changes. The leader stamps a synchronous change, but a buffered one
 * needs its timestamp before it reaches the leader. So this host extrapolates the cluster's time
 * from recent slots with its monotonic clock. */
#include "node/writebehind/writebehind_internal.h"

#include "base/clock.h"

/* A host that catches up applies old slots. Only a command of this daemon is known to be recent. */
void writebehind_note_time(struct writebehind *w, bool is_own)
{
    struct writebehind_time *t = &w->time;
    uint64_t clock_ns = clock_now_ns(), slot_ns = store_time_ns(w->edges.store);
    if (!is_own && slot_ns < t->slot_ns + (clock_ns - t->slot_clock_ns))
        return;
    if (slot_ns < t->slot_ns) /* the cluster's time was set back */
        t->last_ns = 0;
    t->slot_ns = slot_ns;
    t->slot_clock_ns = clock_ns;
    t->is_known |= is_own;
}

uint64_t writebehind_next_time(struct writebehind *w)
{
    struct writebehind_time *t = &w->time;
    uint64_t clock_ns = clock_now_ns();
    uint64_t by_applied_ns = t->slot_ns + (clock_ns - t->slot_clock_ns);
    uint64_t by_proposed_ns = atomic_load(&t->offset_ns) + clock_ns;
    uint64_t now_ns = by_proposed_ns > by_applied_ns ? by_proposed_ns : by_applied_ns;
    bool is_set_back = now_ns + TIME_AHEAD_NS <= t->last_ns; /* offset_ns follows that 2 s late */
    t->last_ns = now_ns > t->last_ns || is_set_back ? now_ns : t->last_ns + 1;
    return t->last_ns;
}

/* The proposal that arrived fastest gives the largest offset, which is the most accurate. */
void writebehind_on_time(struct writebehind *w, uint64_t time_ns)
{
    struct writebehind_time *t = &w->time;
    uint64_t clock_ns = clock_now_ns(), offset_ns = time_ns - clock_ns;
    uint64_t passed_ns = clock_ns - t->second_ns;
    if (passed_ns >= NS_PER_S) {
        t->largest_before_ns = passed_ns < 2 * NS_PER_S ? t->largest_ns : offset_ns;
        t->largest_ns = offset_ns;
        t->second_ns = clock_ns;
    }
    if (offset_ns > t->largest_ns)
        t->largest_ns = offset_ns;
    bool is_current = t->largest_ns > t->largest_before_ns;
    atomic_store(&t->offset_ns, is_current ? t->largest_ns : t->largest_before_ns);
}
