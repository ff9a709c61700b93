#include "consensus/arbiter_base.h"

#include "base/assert.h"

/* If the log has passed the mark only since it was saved, the voter may have advanced as well. */
void base_recover(struct base *b, uint64_t collected, const struct standby_state *saved)
{
    b->slot = collected;
    if (saved->lowest_mark >= collected || saved->lowest_mark < saved->base)
        b->heard.lowest_mark = saved->lowest_mark;
}

/* A restarted leader does not know the mark of a voter that is down, and learns it from here. */
void base_on_heartbeat(struct base *b, const struct standby_state *state)
{
    uint64_t known = b->heard.lowest_mark;
    b->heard = *state;
    if (state->lowest_mark == 0)
        b->heard.lowest_mark = known;
}

/* The log writes the base together with its next record, so an idle arbiter writes nothing. */
void base_raise(struct base *b, struct replica *r, uint64_t slot, struct outbox *o)
{
    if (slot <= b->slot)
        return;
    b->slot = slot;
    outbox_collect(o, slot);
    if (slot <= r->decided)
        return;
    r->decided = r->applied = r->hinted = slot;
    pvalue_table_advance(r->held, slot);
    pvalue_table_advance(&r->fetcher.early, slot);
}

struct standby_report base_report_of_arbiter(const struct base *b)
{
    return (struct standby_report){
        .mark = b->heard.lowest_mark, .base = b->slot, .log_percent = b->log_percent};
}

struct standby_report base_report_mark(struct base *b, const struct replica *r, uint64_t durable,
                                       struct outbox *o)
{
    if (!o->arbiters)
        return (struct standby_report){0};
    if (r->is_blank)
        return (struct standby_report){.mark = STANDBY_MARK_BLANK};
    if (b->next_persist <= durable) {
        b->mark = b->next_mark;
        if (r->decided > b->mark) {
            outbox_persist_decided_to_last(o, r->decided);
            b->next_mark = r->decided;
            b->next_persist = o->persists;
        }
    }
    ASSERT(b->mark <= r->decided); /* the arbiter drops its copy of the slots up to the mark */
    /* The leader trims its log up to the checkpoint, and the arbiter's base can then skip to it. A
     * lower mark would make this member outdated. */
    return (struct standby_report){.mark = b->mark > r->checkpointed ? b->mark : r->checkpointed};
}
