/* consensus/requests.h: the replica's own clients' commands until they are decided (PMMC §2.1).
 *
 * `waiting` to be proposed or forwarded to the leader followed; `sent` since. In submission order.
 * Pure. */
#ifndef CONSENSUS_REQUESTS_H
#define CONSENSUS_REQUESTS_H

#include "base/limits.h"
#include "consensus/command.h"

struct request {
    struct command *command; /* one reference */
    uint64_t sent_ns;
    bool is_ambiguous; /* it was sent again although the first copy may not be lost */
    struct request *prev, *next; /* utlist */
};

struct requests {
    uint32_t count;
    uint64_t now_ns;    /* as of the last tick */
    uint64_t passed_ns; /* one sent then was decided: the earlier ones were lost */
    uint64_t heard_ns;  /* when one was last decided; from then on ... */
    uint64_t wait_ns;   /* ... so long before one goes again unasked */
    uint64_t carried_ns; /* when the oldest was last seen on its way to the leader */
    struct request *waiting, *sent, *unused;
    struct request pool[SUBMITS_MAX];
};

void requests_init(struct requests *r);
void requests_deinit(struct requests *r);
/* Fewer than SUBMITS_MAX are in. */
void requests_submit(struct requests *r, struct command *command);
/* The oldest that waits, borrowed; NULL when none does. */
struct command *requests_peek(const struct requests *r);
/* The oldest that waits counts as sent. */
void requests_sent(struct requests *r, uint64_t now_ns);
/* @command, which may be one that waits, is proposed already: it counts as sent. */
void requests_note(struct requests *r, const struct command *command, uint64_t now_ns);
/* All are to be sent again: the leader changed. */
void requests_resend_all(struct requests *r);
/* Those that were lost on the way to the leader are to be sent again. It proposes them in their
 * order, so they are when a later one is decided; where none is, the oldest go again, a few at the
 * pace of former decisions: all may only be waiting behind each other on a narrow link.
 * If @may_be_queued, the replies can be on their way, and the timer repeats only small commands. */
void requests_resend_lost(struct requests *r, bool may_be_queued, uint64_t now_ns);
/* The oldest that was sent, borrowed; NULL: none. */
static inline const struct request *requests_oldest_sent(const struct requests *r)
{
    return r->sent;
}
/* Sending it again costs little on any link. */
bool request_is_small(const struct request *q);
/* The timer of the oldest has run out. */
bool requests_is_overdue(const struct requests *r, uint64_t now_ns);
/* That one is known not to be lost: its timer begins again. */
static inline void requests_keep_waiting(struct requests *r, uint64_t now_ns)
{
    r->heard_ns = now_ns;
}
/* @command was decided: whoever waits for it is done. */
void requests_decided(struct requests *r, const struct command *command);

#endif
