/* consensus/arbiter_base.h: each member's side of standby.h. An arbiter follows the base that the
 * leader sends. A data member keeps its mark on disk, and reports it. Pure. */
#ifndef CONSENSUS_ARBITER_BASE_H
#define CONSENSUS_ARBITER_BASE_H

#include "consensus/replica.h"

struct base {
    struct standby_state heard; /* in the last heartbeat */

    /* An arbiter. */
    uint64_t slot; /* the slots up to this one are decided, and have left the log */
    uint32_t log_percent;

    /* A data member. */
    uint64_t mark;
    uint64_t next_mark, next_persist; /* the mark that is being written, and its PERSIST */
};

/* The log begins after @collected. @saved has the base and the lowest mark from some time before
 * this start, or zeros. */
void base_recover(struct base *b, uint64_t collected, const struct standby_state *saved);
void base_on_heartbeat(struct base *b, const struct standby_state *state);
/* An arbiter drops the slots up to @slot. Its promise and its later votes remain. */
void base_raise(struct base *b, struct replica *r, uint64_t slot, struct outbox *o);
/* An arbiter must wait for a higher base before it logs more. A log without decided slots cannot
 * shrink, and is bounded by the memory for votes. */
static inline bool base_is_full(const struct base *b, const struct replica *r)
{
    return b->log_percent >= 100 && r->decided > b->slot;
}

struct standby_report base_report_of_arbiter(const struct base *b);
/* Also starts to write the next mark, with at most one PERSIST. */
struct standby_report base_report_mark(struct base *b, const struct replica *r, uint64_t durable,
                                       struct outbox *o);

#endif
