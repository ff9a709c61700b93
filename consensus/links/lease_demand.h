/* consensus/links/lease_demand.h: when a distant member (distance.h) gets a read lease.
 *
 * Without a lease, each of its reads takes a long round trip. With one, each decision does. The
 * member therefore states in every `lease_ask` whether it is reading, and the leader estimates how
 * long a lease would delay the changes of the other members. It grants the lease if the member is
 * reading and that delay is small. Neither input depends on whether the member has a lease.
 *
 * A refused lease runs out like any other, so this choice does not affect safety. Pure. */
#ifndef CONSENSUS_LINKS_LEASE_DEMAND_H
#define CONSENSUS_LINKS_LEASE_DEMAND_H

#include "base/limits.h"

/* The host's setting `distant-reads`. */
enum distant_reads { DISTANT_READS_AUTO, DISTANT_READS_LOCAL, DISTANT_READS_REMOTE };

/* These numbers are sent. A request without the field has DEMAND_NONE. */
enum lease_demand { DEMAND_NONE, DEMAND_READING, DEMAND_ALWAYS };

/* ---- the member ---- */

/* A member is reading while its last DEMAND_READS reads are more recent than DEMAND_NS. */
enum { DEMAND_READS = 4 };
#define DEMAND_NS (2 * NS_PER_S)

struct recent_reads {
    uint64_t until_ns[DEMAND_READS]; /* a ring of the times at which the reads cease to count */
    uint32_t oldest;
};

void recent_reads_add(struct recent_reads *r, uint32_t count, uint64_t now_ns);
enum lease_demand lease_demand_of(const struct recent_reads *r, enum distant_reads setting,
                                  uint64_t now_ns);

/* ---- the leader ---- */

struct lease_costs {
    uint64_t weight; /* of all proposals so far */
    struct lease_cost {
        uint64_t settled;  /* the part of `weight` that is charged, or is the member's own */
        uint64_t delay_ns; /* a leaky bucket of the delays that the member's lease would cause */
        uint64_t updated_ns;
    } at[MEMBERS_MAX]; /* by member index */
};

/* @author is MEMBERS_MAX if it is no member. @is_awaited: a call waits for the decision. */
void lease_costs_on_proposal(struct lease_costs *c, uint32_t author, uint64_t size,
                             bool is_awaited);
/* Charges @member for the proposals since the previous call. */
void lease_costs_update(struct lease_costs *c, uint32_t member, uint64_t trip_ns, uint64_t now_ns);
/* Returns true if the distant @member should have a lease. An unknown @demand counts as none. */
bool lease_costs_allow(const struct lease_costs *c, uint32_t member, uint32_t demand);

#endif
