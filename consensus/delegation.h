/* consensus/delegation.h: a follower decides the slots that it waits for.
 *
 * Votes and lease acknowledgements travel to the leader, and the decision travels back. To save
 * one of these hops, a p2a can name *deciders*, and list the read leases that the leader would wait
 * for. Acceptors then also send their synced `held` reports and their `lease_ack` to the deciders.
 * A decider treats a slot up to the end of that p2a as decided when, at the p2a's ballot:
 *
 *   1. The slot is chosen (witness.h).
 *   2. Each listed incarnation has acknowledged it. A lease that begins later has a bound at or
 *      above the slot. Only the leader can wait for a lease to end.
 *   3. The leader has reported its vote, so the slot is pending there too.
 *
 * The leader still decides every slot, so a lost message only costs the saved hop. It is no longer
 * the first to know, however: its reads must allow for every slot that it has delegated. They
 * wait for its decision, or until the deciders have replied to a later heartbeat that they are not
 * ahead. Reads therefore continue while stalled disks prevent all decisions.
 *
 * Pure. */
#ifndef CONSENSUS_DELEGATION_H
#define CONSENSUS_DELEGATION_H

#include "consensus/witness.h"

struct leader;
struct leader_view;

/* ---- the leader ---- */

struct delegator {
    uint64_t through; /* the last slot that another member may decide at this ballot */
    uint64_t awaited; /* the last slot with a command whose author waits for the decision */
    uint64_t awaited_by[MEMBERS_MAX]; /* the same for each author */
    uint64_t unattributed; /* slots up to this one may have been delegated to a former member */
    struct {
        uint64_t through;
        uint64_t sent_ns, undecided; /* from its last heartbeat_ack */
    } deciders[MEMBERS_MAX];
};

/* The member @author waits for the decision of @slot. */
void delegator_on_proposal(struct delegator *d, uint32_t author, uint64_t slot);
/* Adds the deciders and the leases to @p2a, if it qualifies. */
void delegator_fill(struct leader *l, const struct leader_view *v, struct message *p2a,
                    struct outbox *o);
void delegator_on_heartbeat_ack(struct delegator *d, uint32_t from, const struct message *m);
/* The sending time of the last heartbeat before which no decider had passed @decided; 0: none. */
uint64_t delegator_cleared_ns(const struct delegator *d, uint64_t decided);

/* ---- the other members ---- */

struct delegation {
    uint32_t deciders;  /* mask of the members that get a copy of the next lease_ack */
    uint64_t inherited; /* the last slot that an earlier incarnation may have decided */

    /* The latest p2a that named this node. Its own current lease is not among the holders. */
    struct ballot ballot;
    uint64_t through;
    uint32_t holder_count;
    struct holder holders[MEMBERS_MAX];

    struct delegation_ack {
        uint64_t node, life, through;
        struct ballot ballot;
    } acks[MEMBERS_MAX]; /* the last lease_ack of each member */
};

/* After the acceptor has seen @p2a. @life is this node's incarnation. */
void delegation_on_p2a(struct delegation *d, const struct message *p2a, uint64_t life,
                       struct witness *w, const struct witness_view *v);
void delegation_on_lease_ack(struct delegation *d, uint32_t from, uint64_t node,
                             const struct message *m);
/* The slot up to which this node's votes at `d->ballot` are decided; it can be below `v->decided`.
 * Call witness_advance() first. */
uint64_t delegation_decided(const struct delegation *d, const struct witness *w,
                            const struct witness_view *v);
/* The first slot that no incarnation of this node can have decided as a decider. */
uint64_t delegation_undecided(const struct delegation *d, uint64_t decided);

#endif
