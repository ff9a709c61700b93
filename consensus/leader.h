/* consensus/leader.h: proposes at one ballot once its scout was adopted (PMMC §2.3, Fig. 7).
 *
 * What is proposed, adopted or new, waits for the flush and leaves in batches. Serves reads under a
 * majority's leader leases once all it adopted is decided (§4.5). Pure. */
#ifndef CONSENSUS_LEADER_H
#define CONSENSUS_LEADER_H

#include "consensus/links/commander.h"
#include "consensus/delegation.h"
#include "consensus/intake.h"
#include "consensus/links/laggards.h"
#include "consensus/lease.h"
#include "consensus/links/leader_links.h"
#include "consensus/links/lease_length.h"
#include "consensus/outbox.h"
#include "consensus/paxos.h"
#include "consensus/pvalue_table.h"
#include "consensus/read_lease.h"
#include "consensus/read_round.h"
#include "consensus/requests.h"
#include "consensus/wall.h"

/* Heartbeats in a row that no majority answered, nor a proposal, after which a leader gives up, so
 * that the others' leases end although they may still hear it: with LEASE_NS and an election it
 * stays under two seconds. */
enum { LEADER_UNANSWERED_MAX = 7 };

struct leader {
    bool active;
    struct ballot ballot;
    struct pvalue_table *proposals; /* adopted (the scout's pmax) and proposed */
    struct commanders commanders;   /* of slots below slot_in */
    uint64_t slot_in;               /* next slot to propose in */
    uint64_t slot_sent;             /* slots below had their first p2a */
    uint64_t collected;             /* nothing is proposed before these are decided here */
    uint64_t adopted;               /* slots <= this may hold another leader's pvalue */
    uint64_t announced;             /* decided-through last told to everyone */
    uint64_t checked;               /* slots <= it are decided as proposed, if they were */
    uint64_t started_ns;
    uint64_t stranded_ns; /* since when nothing of what was collected has come */
    uint64_t stranded_at; /* ... after this slot */
    uint64_t time_ns;     /* last given */
    uint64_t clock_from;  /* see struct configuration */
    bool takes_forwarded; /* whose turn it is */
    bool is_serving;      /* as last noted */

    struct lease_length lease_length; /* outlives the ballot */
    struct lease_held lease;
    uint64_t lease_before_ns; /* of a majority of the voters before the change ... */
    uint64_t lease_after_ns;  /* ... and of those from it on */
    uint64_t heartbeat_ns;    /* next */
    uint64_t beat_ns;         /* `sent_ns` of the last one: no two have the same */
    uint32_t unanswered;      /* heartbeats since a majority last answered ... */
    uint32_t voting;          /* ... or voted: mask of who has since */
    struct laggards laggards;
    struct wall wall;
    uint64_t members_decided[MEMBERS_MAX], members_checkpointed[MEMBERS_MAX];
    struct intake intake;
    struct read_holders holders;
    struct read_round round;
    struct leader_links links;
    bool measures_distance;
    uint32_t lease_refusals;
    struct lease_costs lease_costs;
    struct standby standby;
    struct delegator delegator;
    bool (*is_delegated)(void *context, const struct command *command); /* of paxos_config */
    bool (*is_reported)(void *context, const struct command *command);  /* of paxos_config */
    void *context;
};

/* What a leader needs to know of the node around it. */
struct leader_view {
    uint64_t decided, applied;
    uint64_t now_ns, wall_ns;
    const struct configuration *configuration; /* governs slots <= applied + WINDOW */
    uint32_t promised; /* mask: promised the ballot and reported; kept from the scout */
    uint32_t self;     /* own seat */
    const uint64_t *heard_ns; /* by member index: the time of its last message */
    uint64_t lowest_mark;     /* from the last heartbeat of any leader */
    uint32_t stopping;        /* mask of the members that are about to exit (departures.h) */
};

void leader_init(struct leader *l, struct pvalue_table *proposals);
void leader_stop(struct leader *l);
/* @collected: largest that the scout's majority reported. @time_ns: no proposal is earlier. The
 * read leases a former leader had out are inherited afterwards. */
void leader_start(struct leader *l, struct ballot ballot, uint64_t collected, uint64_t time_ns,
                  const struct leader_view *v, struct outbox *o);

/* A voter reported late: slots <= @collected are decided, pvalues of slots <= @reported were merged
 * into the proposals. */
void leader_on_report(struct leader *l, uint64_t collected, uint64_t reported);
/* Another configuration, in @v; another node has the seats in @changed, or none. */
void leader_configure(struct leader *l, uint32_t changed, const struct leader_view *v);

void leader_on_p2b(struct leader *l, uint32_t from, const struct message *m, uint64_t now_ns);
/* The proposal of @slot, the first undecided, if a majority of its voters accepted it and no read
 * lease stands against it; or NULL. */
const struct pvalue *leader_decision(struct leader *l, uint64_t slot, const struct leader_view *v,
                                     struct outbox *o);
/* It proposed something else than @decided in that slot: a higher ballot was adopted. */
bool leader_is_contradicted(const struct leader *l, const struct pvalue *decided);
void leader_on_heartbeat_ack(struct leader *l, uint32_t from, const struct message *m,
                             const struct leader_view *v);
/* At most one SEND: the grant. Silence refuses. */
void leader_on_lease_ask(struct leader *l, uint32_t from, const struct message *m,
                         const struct leader_view *v, struct outbox *o);

/* Heartbeats, and p2as that were not answered: at most 1 + MEMBERS_MAX SENDs. False when it is time
 * to give up: no majority answers. */
bool leader_on_tick(struct leader *l, const struct leader_view *v, struct outbox *o);
/* Propose what fits the window and send it: at most 1 + WINDOW SENDs. */
void leader_flush(struct leader *l, const struct leader_view *v, struct requests *own,
                  struct outbox *o);

/* Tell all others what is decided, if they have not been told. */
void leader_announce(struct leader *l, uint64_t decided, struct outbox *o);

/* The median of the voters' clocks; 0: it is not known. */
uint64_t leader_wall_ns(const struct leader *l, const struct leader_view *v);
/* How far the times of slots are ahead of what the clocks of a majority of the voters say. */
uint64_t leader_lag_ns(const struct leader *l, const struct leader_view *v);
/* All that a former leader may have decided is decided here. */
bool leader_is_ready(const struct leader *l, const struct leader_view *v);
bool leader_may_serve(const struct leader *l, const struct leader_view *v);
/* Until when a majority of every configuration in play gave a lease. */
uint64_t leader_lease_until_ns(const struct leader *l, const struct leader_view *v);
/* `sent_ns` of the last heartbeat that a majority of every configuration in play answered as its
 * followers. */
uint64_t leader_confirmed_ns(const struct leader *l, const struct leader_view *v);
/* Reads wait for the answers to another heartbeat: one at a time. */
void leader_ask_round(struct leader *l, const struct leader_view *v, struct outbox *o);
/* It has no vote from the change on, and decided everything before. */
bool leader_is_done(const struct leader_view *v);
/* It still fetches what others know decided, and proposes nothing meanwhile. */
bool leader_is_behind(const struct leader *l, const struct leader_view *v);
/* What others know decided does not come: who had it may be gone. Then another ballot finds out
 * from the votes of the rest what it was. */
bool leader_is_stranded(const struct leader *l, const struct leader_view *v);
/* Its own log needs STUCK_NS and more for a vote, and a majority without it half of that or less:
 * they decide, while it can hardly apply. */
bool leader_is_outpaced(const struct leader *l, const struct leader_view *v);
/* The leader is still delayed, and a majority of the voters has much faster links without it. */
bool leader_has_slow_links(const struct leader *l, const struct leader_view *v);
/* A round trip to @member takes much longer than one to a majority. */
bool leader_is_distant(const struct leader *l, uint32_t member, const struct leader_view *v);
/* The slot that the durable checkpoint of all in @everyone covers. */
uint64_t leader_collect_through(const struct leader *l, uint32_t everyone);

#endif
