/* consensus/paxos_node.h: what struct paxos is made of; for paxos.c, election.c and the tests. */
#ifndef CONSENSUS_PAXOS_NODE_H
#define CONSENSUS_PAXOS_NODE_H

#include "consensus/acceptor.h"
#include "consensus/arbiter_base.h"
#include "consensus/links/departures.h"
#include "consensus/detector.h"
#include "consensus/leader.h"
#include "consensus/paxos.h"
#include "consensus/read_lease.h"
#include "consensus/reader.h"
#include "consensus/replica.h"
#include "consensus/scout.h"
#include "consensus/links/sync_pace.h"
#include "consensus/links/voter_links.h"
#include "consensus/witness.h"

struct paxos {
    struct paxos_config config;
    struct configuration configuration;
    uint32_t self; /* seat; MEMBERS_MAX: none (any more), so it is silent */
    /* Of the current step. In the order of struct event two would be copied as one, which has to
     * wait where they were only just written. */
    uint64_t wall_ns, now_ns, durable;
    struct outbox box;
    enum paxos_role role;
    uint64_t recovered;      /* slots <= it are decided as a restart found them in the log */
    uint64_t round_max;      /* highest round seen anywhere */
    struct ballot following; /* highest ballot known to be adopted; never goes down */
    uint64_t followed_ns;    /* when that leader was last heard */
    struct ballot released;  /* highest whose leader gave it up: its late messages lead nobody */
    uint32_t leader_index;   /* its leader's seat while it is trusted; MEMBERS_MAX: none */
    uint64_t collect_through;
    uint64_t heard_ns[MEMBERS_MAX];
    uint64_t told_persist;   /* what is told of the slots before a change of voters waits for it */
    struct ballot candidate; /* may win yet: is waited for ... */
    uint64_t candidate_since_ns, candidate_until_ns; /* ... so long */
    struct sync_pace syncs;

    struct pvalue_table held;      /* acceptor and replica */
    struct pvalue_table proposals; /* scout (pmax) and leader */
    struct acceptor acceptor;
    struct scout scout;
    struct leader leader;
    struct replica replica;
    struct reader reader;
    struct detector detector;
    struct read_lease lease;
    struct witness witness;
    struct delegation delegation;
    struct departures departures;
    struct voter_links links;
    uint32_t lease_refusals; /* from the last heartbeat */
    struct base base;
};

static inline bool paxos_leads(const struct paxos *p)
{
    return p->role == ROLE_LEADER;
}

static inline bool paxos_has_seat(const struct paxos *p)
{
    return p->self < MEMBERS_MAX;
}

struct in_play paxos_in_play(const struct paxos *p);
struct leader_view paxos_leader_view(const struct paxos *p);
void paxos_saw_round(struct paxos *p, struct ballot ballot);

/* election.c: who leads. */
void election_on_tick(struct paxos *p);
void election_on_message(struct paxos *p, uint32_t from, const struct message *m);
/* A message of the leader of @ballot came from @from: follow it, unless it was replaced. */
void election_follow(struct paxos *p, uint32_t from, struct ballot ballot);
/* This leader learnt that an acceptor promised @ballot. */
void election_on_preemption(struct paxos *p, struct ballot ballot);
/* Slots were decided: where this leader proposed something else it was replaced, and must not say
 * of its own ballot any more that what it proposed there is decided. Before anything is announced.
 */
void election_check_decided(struct paxos *p);
/* The own acceptor may have promised to another in this step. */
void election_check_promise(struct paxos *p);
void election_hand_over(struct paxos *p);
/* Lead and run no longer: this node must not, or cannot go on. */
void election_resign(struct paxos *p);
/* The configuration changed while this node leads: go on with phase 1 where it is needed. */
void election_on_configuration(struct paxos *p);

/* Compares this node's links with those of a slow leader (links/comparison.h). Call it after each
 * message from another member. */
void election_compare_links(struct paxos *p, uint32_t from, const struct message *m);
/* The last comparison found faster links to a majority of the voters. */
bool election_has_faster_links(const struct paxos *p);
/* This voter's round-trip time to a majority; 0: unknown. */
uint64_t election_trip_ns(const struct paxos *p);

/* reconfiguration.c: who has a seat. */
void paxos_configure(struct paxos *p, const struct configuration *c);

#endif
