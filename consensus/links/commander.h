/* consensus/links/commander.h: counts the votes for the leader's proposals, and decides when to
 * resend them (PMMC §2.3, Fig. 6(b)).
 *
 * Each slot of the window has one commander, which is a bit mask of votes and not a process (§4.1).
 *
 * A fixed resend timeout would flood a slow link or disk. So a proposal is resent quickly only if
 * the member has acknowledged the same or a later message without voting for it, which shows that
 * it was lost or rejected. Otherwise the resend interval follows the member's measured response
 * time, with exponential backoff, and begins when the proposal has arrived (transit.h). Pure. */
#ifndef CONSENSUS_LINKS_COMMANDER_H
#define CONSENSUS_LINKS_COMMANDER_H

#include "consensus/links/transit.h"

/* The serial number of a p2a and the time when it was sent. */
struct p2a_sent {
    uint64_t number, at_ns;
};

struct commander {
    uint32_t votes; /* mask of members that accepted */
    uint32_t tries; /* p2as sent */
    struct p2a_sent first;
    uint64_t bytes; /* total size of the commands proposed up to this slot */
};

struct commanders {
    uint64_t messages;                     /* p2as sent */
    uint64_t bytes;                        /* total size of all proposed commands */
    struct commander at[WINDOW];           /* at slot % WINDOW */
    struct {                               /* by member index */
        uint64_t latency_ns;               /* latency of its last vote, from the first p2a */
        uint64_t acked;                    /* the highest p2a number that it acknowledged */
        uint64_t voted_ns;                 /* time of its last vote */
        uint64_t sending_ns;               /* when a missing proposal was last in transit */
        uint64_t carried_ns;               /* ... or that proposal or the vote for it */
        uint64_t wait_ns;                  /* current resend interval */
        uint64_t resent_first, resent_end; /* the slots that were last resent to it */
        struct p2a_sent resent;            /* the p2a that resent them */
    } members[MEMBERS_MAX];
};

void commanders_reset(struct commanders *c);
/* Records the proposal of a command of @size bytes in @slot, the next unused slot. */
void commanders_begin(struct commanders *c, uint64_t slot, uint64_t size);
/* Records that a p2a with the slots @first to @end - 1 was sent to the members in the mask @to. */
void commanders_sent(struct commanders *c, uint64_t first, uint64_t end, uint32_t to,
                     uint64_t now_ns);
void commanders_on_vote(struct commanders *c, uint64_t slot, uint32_t from, uint64_t now_ns);
/* Records a p2b from @from for the slots @first to @last; call it after commanders_on_vote() for
 * each slot. A p2b that covers the whole resent range acknowledges the resend. Votes for only a
 * part of the range may belong to earlier copies. */
void commanders_on_p2b(struct commanders *c, uint32_t from, uint64_t first, uint64_t last,
                       uint64_t now_ns);
static inline uint32_t commanders_votes(const struct commanders *c, uint64_t slot)
{
    return c->at[slot % WINDOW].votes;
}
/* True if @slot was sent long ago and the later proposals exceed one message. A member that lacks
 * @slot will then need some time to catch up. */
bool commanders_is_long_ago(const struct commanders *c, uint64_t slot, uint64_t now_ns);
/* Forgets the votes and timings of the member indexes in @changed, which were freed or
 * reassigned. */
void commanders_forget(struct commanders *c, uint32_t changed);

/* @lacking is the mask of members that have not voted for @slot. Returns the subset to which the
 * p2a must be resent now. */
uint32_t commanders_overdue(const struct commanders *c, uint64_t slot, uint32_t lacking,
                            uint64_t now_ns);
/* Restarts the timers of the members in @lacking if @slot or the vote can be on its way. */
void commanders_on_transit(struct commanders *c, uint64_t slot, uint32_t lacking,
                           const struct transit *transit, uint64_t now_ns);
/* The total size of this leader's proposals up to @slot, which must be within the window. */
static inline uint64_t commanders_bytes(const struct commanders *c, uint64_t slot)
{
    return c->at[slot % WINDOW].bytes;
}

/* The vote latency of @member: the latency of its last vote, or the age of its oldest missing vote
 * among the slots @first to @end - 1 if that is greater. 0: unknown. */
uint64_t commanders_latency_ns(const struct commanders *c, uint32_t member, uint64_t first,
                               uint64_t end, uint64_t now_ns);

#endif
