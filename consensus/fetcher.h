/* consensus/fetcher.h: fetches missed decisions from the logs of other members (PMMC §2.1).
 *
 * One request at a time would be slow on a link with high latency. The fetcher therefore requests
 * pages of slots in order, and deepens the pipeline while replies arrive promptly. Slots that
 * arrive out of order wait here. It uses one member for as long as that member replies, and skips
 * members whose logs no longer contain the next slot. If no log contains it, the node needs a
 * snapshot. Pure. */
#ifndef CONSENSUS_FETCHER_H
#define CONSENSUS_FETCHER_H

#include <stddef.h>

#include "consensus/outbox.h"
#include "consensus/pvalue_table.h"

enum { FETCHES_MAX = 16 }; /* outstanding requests */

/* The slots to fetch, and the members that probably have them. */
struct fetch_need {
    uint64_t decided;                /* the last slot that this node has */
    uint64_t last;                   /* the last slot that it needs and has room for */
    const struct pvalue_table *held; /* votes at `known_at` need no fetch; may be NULL */
    struct ballot known_at;
    uint32_t leader; /* MEMBERS_MAX: none is known */
    uint32_t known_by;
    uint64_t now_ns;
};

/* The slots of one request. */
struct fetch_page {
    uint64_t first, last;
    uint64_t at_ns; /* when it was sent; 0: to be sent or resent */
};

struct fetcher {
    uint32_t self;
    uint32_t from;                           /* the member to fetch from; MEMBERS_MAX: none yet */
    struct fetch_page requests[FETCHES_MAX]; /* outstanding, in slot order */
    uint32_t request_count;
    uint32_t depth;       /* limit on outstanding requests */
    uint32_t page;        /* slots per request; replies are also limited in bytes */
    uint64_t page_bytes;  /* size of the last reply */
    uint64_t retry_ns;    /* when to switch members if no reply arrives */
    uint64_t proposal_ns; /* when a proposal of any ballot last came from the member asked */
    uint64_t proposed;    /* bytes of such proposals since the wait for the next page began */
    uint64_t timeout_ns;  /* longest wait between two replies */

    struct pvalue_table early; /* decided values that arrived out of order */

    uint32_t short_logs;     /* mask of members whose logs begin after the next slot */
    uint64_t short_first;    /* the first slot of the last such log reported */
    uint32_t timeouts;       /* since the first such report, or since a later reply */
    uint64_t snapshot_first; /* no member's log has a slot below this one */
    uint32_t snapshot_from;  /* the member to request a snapshot from */
    uint64_t snapshot_ns;    /* when to repeat the snapshot request */
};

void fetcher_init(struct fetcher *f, uint32_t self);
void fetcher_deinit(struct fetcher *f);
/* The member indexes in @changed were freed or reassigned. @self is this node's index. */
void fetcher_configure(struct fetcher *f, uint32_t changed, uint32_t self);
/* Forgets all outstanding requests and everything learned about the members. */
void fetcher_reset(struct fetcher *f);

/* Requests the missing slots, with at most FETCHES_MAX SENDs. */
void fetcher_ask(struct fetcher *f, const struct fetch_need *need, struct outbox *o);
/* Handles the reply @m from @from. This node has all decisions up to @decided. @now_ns may be the
 * time of the last tick. Returns true if the reply contained a new slot. */
bool fetcher_on_reply(struct fetcher *f, uint32_t from, const struct message *m, uint64_t decided,
                      uint64_t now_ns);
/* The decided value of @slot, the first slot that this node lacks; NULL if it has not arrived. */
static inline const struct pvalue *fetcher_next(const struct fetcher *f, uint64_t slot)
{
    return f->early.count ? pvalue_table_get(&f->early, slot) : NULL;
}
/* The log of @from begins at @slot, after the next slot that this node needs. */
void fetcher_on_short_log(struct fetcher *f, uint32_t from, uint64_t slot);

/* Determines whether a member in @everyone can still supply the next slot. Call it before
 * the two functions below. */
void fetcher_check_logs(struct fetcher *f, const struct fetch_need *need, uint32_t everyone);
/* True if no log contains the slot after @decided. */
static inline bool fetcher_needs_snapshot(const struct fetcher *f, uint64_t decided)
{
    return decided + 1 < f->snapshot_first;
}
/* Requests a snapshot periodically: first from the member that reported a truncated log, since its
 * store covers the gap, and then from the other members in turn. */
void fetcher_ask_for_snapshot(struct fetcher *f, const struct fetch_need *need, struct outbox *o);

/* The p2a @m has arrived from @from. */
void fetcher_on_proposal(struct fetcher *f, uint32_t from, const struct message *m,
                         uint64_t now_ns);

#endif
