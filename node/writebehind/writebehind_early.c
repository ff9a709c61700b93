/* Lets calls return before their changes are confirmed, and makes snapshots and recalls
 * wait for those changes. See docs/internals/write-behind.md. */
#include "node/writebehind/writebehind_internal.h"

#include <sys/param.h>

/* The late changes of a file with an error are skipped, so such a file gets no early ones. */
bool writebehind_return_early(struct writebehind *w, const struct request *r)
{
    const struct barrier_position own = r->passing.barrier;
    if (r->early.role != EARLY_ALLOWED || !r->passing.is_buffered ||
        !claimer_may_return(&w->claimer, reads_may_begin(w->edges.reads), own) ||
        refusals_file_error(w->refusals, r->early.ino) ||
        write_buffer_return(w->buffer, own.number) < 0)
        return false;
    claimer_on_returned(&w->claimer, own.number);
    w->totals.early_total++;
    w->totals.buffered_total += r->early.is_buffered;
    return true;
}

bool writebehind_has_early(const struct writebehind *w)
{
    return write_buffer_is_unconfirmed(w->buffer, write_buffer_last_returned(w->buffer));
}

void writebehind_delay_barrier(struct writebehind *w, uint64_t slot)
{
    struct writebehind_early *e = &w->early;
    const struct claimer_queue *q = &w->claimer.queue;
    if (!claimer_is_unconfirmed(&w->claimer, e->barrier) || slot < e->barrier_slot)
        e->barrier_slot = slot;
    e->barrier = (struct barrier_position){q->generation, q->returned};
    writebehind_send_held(w);
}

/* Once the generation may be ending, its changes need decisions, and so cannot delay one. */
uint64_t writebehind_ack_limit(struct writebehind *w)
{
    if (!writebehind_has_early(w))
        return UINT64_MAX;
    LOCK_UNTIL_RETURN(w);
    const struct claimer *c = &w->claimer;
    bool delays = claimer_is_unconfirmed(c, w->early.barrier) && claimer_has_generation(c) &&
                  claimer_may_read_own(c);
    return delays ? w->early.barrier_slot - 1 : UINT64_MAX;
}

void writebehind_view_early(const struct writebehind *w, struct writebehind_view *view)
{
    view->returned = claimer_count_returned(&w->claimer);
    if (view->returned == 0)
        return;
    const struct claimer_queue *q = &w->claimer.queue;
    uint64_t first = q->confirmed + 1;
    view->last_returned = (struct barrier_position){q->generation, q->returned};
    for (uint64_t number = first; number < first + view->returned; number++)
        view->buffered_bytes += w->claimer.sizes[number % CLAIMER_QUEUE_MAX];
    /* An inherited change has no time, and counts as older than any request. */
    view->oldest_buffer_ns = MAX(w->made_ns[first % CLAIMER_QUEUE_MAX], 1);
}
