/* consensus/links/departures.h: the members that are about to stop or restart.
 *
 * A member that exited with a read lease would delay all decisions until the lease expired. After
 * EVENT_STOP it therefore serves no local read, and then sends a notice: a lease_ack for all future
 * slots. The notice holds for the rest of its incarnation, at any ballot. All members receive it,
 * because the next leader may inherit the lease after its holder has exited. A lost notice costs
 * only the wait for the lease. Pure. */
#ifndef CONSENSUS_LINKS_DEPARTURES_H
#define CONSENSUS_LINKS_DEPARTURES_H

#include <stdint.h>

#include "base/limits.h"

struct departures {
    bool is_stopping;   /* this node has had EVENT_STOP */
    uint64_t since_ns;  /* the time of that event */
    uint64_t repeat_ns; /* when it sends its next notice */

    struct departure {
        uint64_t node, life, received_ns;
    } notices[MEMBERS_MAX]; /* the last notice of each member */
    uint32_t stopping;      /* mask of the members that still send notices */
    uint32_t recent;        /* includes the members that may be in the silence after a restart */
};

/* Returns true if this node must send its notice now. */
bool departures_take_notice(struct departures *d, uint64_t now_ns);
void departures_on_notice(struct departures *d, uint32_t from, struct departure notice);
void departures_on_tick(struct departures *d, uint64_t now_ns);
/* Whether the incarnation @life of @node has given its read lease back. */
bool departures_include(const struct departures *d, uint64_t node, uint64_t life);

#endif
