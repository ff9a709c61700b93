/* consensus/replica.h: learns decisions and hands them on in slot order (PMMC §2.1, Fig. 1).
 *
 * Departures: a leader concludes that a slot is decided (but see delegation.h), and
 * tells so in slot order: "decided
 * through s at ballot b" covers the slots one holds at exactly b; the others are fetched from
 * another node's log, in order too. So every decision known here is below one number. Pure. */
#ifndef CONSENSUS_REPLICA_H
#define CONSENSUS_REPLICA_H

#include "consensus/configuration.h"
#include "consensus/fetcher.h"
#include "consensus/outbox.h"
#include "consensus/pvalue_table.h"
#include "consensus/requests.h"

struct replica {
    uint32_t self;             /* seat */
    struct pvalue_table *held; /* the acceptor's */
    uint64_t decided;          /* slot_out - 1: every slot <= it is decided and was handed on */
    uint64_t applied, checkpointed;
    uint64_t time_ns;    /* latest among the decided */
    uint64_t clock_from; /* see struct configuration */
    uint64_t ticked_ns;
    uint64_t waiting_ns; /* for how long nothing was applied although something could be */
    /* Number of the newest PERSIST when a slot was decided, at slot % SLOTS_HELD_MAX: once that is
     * durable the log holds the slot's decided value last. */
    uint64_t decided_after[SLOTS_HELD_MAX];
    uint64_t durable;    /* newest PERSIST on disk, at the last tick */
    uint64_t hinted;     /* PERSIST_DECIDED says so */
    uint64_t hint_ns;    /* when the next may be written */
    uint64_t remembered; /* ... and lasts, in this life */

    /* What is known to be decided beyond `decided`: */
    uint64_t known;         /* through this slot; */
    struct ballot known_at; /* as held, where it is held at this ballot; */
    uint32_t known_by;      /* this member has it. */

    /* The leader's proposals come as fast as the link carries them, what it says of them may be
     * faster: what has yet to come is not asked for at once. */
    uint64_t received; /* highest slot of a proposal that came ... */
    uint64_t received_ns;
    uint64_t lacking_ns; /* since when more is known to be decided than is here; 0: it is not */
    uint64_t coming_until_ns; /* a large message from the leader was arriving a moment ago */
    uint64_t hold_ns;    /* how long proposals may take: longer after each question for nothing */

    struct fetcher fetcher;
    bool is_behind;     /* as noted */
    bool is_blank;      /* nothing can be applied before a snapshot is installed */
    uint64_t log_first; /* after an install: what the own log holds of slots below may have lost */

    struct requests requests;
};

void replica_init(struct replica *r, struct pvalue_table *held, uint32_t self);
/* Another node has the seats in @changed, or none; the own one is @self. */
void replica_configure(struct replica *r, uint32_t changed, uint32_t self);
/* The times of slots go back to what the clocks say, by @c. */
void replica_follow_clocks(struct replica *r, const struct configuration *c);

/* The store applied through @applied, durably through @checkpointed. */
void replica_on_applied(struct replica *r, uint64_t applied, uint64_t checkpointed);
/* @durable: newest PERSIST that is on disk. @is_store_idle: as in struct event. */
void replica_on_tick(struct replica *r, uint64_t durable, bool is_store_idle, uint64_t now_ns);
/* The store hangs, though the log has what is to be applied: this node should not lead. */
bool replica_is_stuck(const struct replica *r);

/* After a restart: the log says that every slot <= @through is decided as it is held. */
void replica_recall(struct replica *r, uint64_t through, struct outbox *o);
/* The next slot is decided: at most one PERSIST and one DECIDE. */
void replica_decide(struct replica *r, const struct pvalue *pvalue, struct outbox *o);
/* Slots <= @through are decided: those held at @ballot as held. */
void replica_on_decided(struct replica *r, uint32_t from, struct ballot ballot, uint64_t through,
                        struct outbox *o);
/* A proposal for @slot came from the leader. */
void replica_on_proposal(struct replica *r, uint64_t slot, uint64_t now_ns);
/* ... and @from has them; nothing is known of what is held here. */
void replica_on_others_decided(struct replica *r, uint32_t from, uint64_t through);
/* More is decided than was handed on here, or may be. */
static inline bool replica_knows_more(const struct replica *r)
{
    return r->decided < r->known || r->fetcher.early.count > 0;
}
/* Use what is known for what is held by now. */
void replica_advance(struct replica *r, struct outbox *o);
void replica_on_decisions(struct replica *r, uint32_t from, const struct message *m,
                          struct outbox *o);
void replica_on_fetch(const struct replica *r, uint32_t from, const struct message *m,
                      struct outbox *o);
/* Ask for what is missing, @leader first (MEMBERS_MAX: none known). */
void replica_fetch(struct replica *r, uint32_t leader, uint64_t now_ns, struct outbox *o);
/* No log known to this node gives the next slot. */
static inline bool replica_needs_snapshot(const struct replica *r)
{
    return r->is_blank || fetcher_needs_snapshot(&r->fetcher, r->decided);
}
/* The store holds every slot <= @slot, durably, by a snapshot. */
void replica_on_installed(struct replica *r, uint64_t slot, uint64_t time_ns, struct outbox *o);
/* Hint to the log what is decided, now and then ... */
void replica_hint(struct replica *r, uint64_t now_ns, struct outbox *o);
/* ... and before a pvalue of @slot is persisted, so that what a restart finds above the last hint
 * always fits the table: a vote that does not fit would be a vote forgotten. */
void replica_hint_for(struct replica *r, uint64_t slot, struct outbox *o);
/* Hint that @slot is decided, if it is and no hint that lasts has said so: true when it does now,
 * as the newest PERSIST. */
bool replica_remember(struct replica *r, uint64_t slot, struct outbox *o);
/* Lets the own commands that @leader, whose ballot is @ballot, has probably lost wait again. */
void replica_resend_lost(struct replica *r, uint32_t leader, struct ballot ballot, uint64_t now_ns,
                         const struct outbox *o);
/* True if the oldest command that was sent to @leader, or its proposal, can still be in transit. */
bool replica_is_submit_in_transit(const struct replica *r, uint32_t leader, const struct outbox *o);
/* Forward what waits: at most SUBMITS_MAX commands. */
void replica_forward(struct replica *r, uint32_t leader, uint64_t now_ns, struct outbox *o);

#endif
