/* consensus/links/transit.h: what the transport knows of the data that is on its way.
 *
 * A command of 1 MiB takes 4 s at 2 Mbit/s, so no timeout can tell a slow link from a lost message.
 * One rule replaces that guess: the timer of a message does not run while the message, or its
 * reply, can still be on a working connection. Afterwards it runs as on a fast link, and so repairs
 * what the receiver has discarded. A member that has fallen silent has nothing in transit. Pure. */
#ifndef CONSENSUS_LINKS_TRANSIT_H
#define CONSENSUS_LINKS_TRANSIT_H

#include "base/limits.h"

#define TRANSIT_BEAT_NS (100 * NS_PER_MS) /* between two heartbeats */

/* By member index. The times are on this host's clock; 0 means that nothing is in transit. */
struct transit {
    /* When the oldest message with data was sent that the member has not received yet. */
    uint64_t sending_ns[MEMBERS_MAX];
    /* Set while a message from the member is partly received. The reply to a request that was sent
     * at this time or later can be queued behind that message. */
    uint64_t arriving_ns[MEMBERS_MAX];
    /* Mask of the members whose `arriving_ns` is only presumed, because a relay hides the link. */
    uint32_t presumed;
    /* Mask of the members whose packets wait in a full queue, which other traffic can fill too. */
    uint32_t congested;
    /* This host is sending older data, as for a catch-up. Any other host would be as loaded by it.
     */
    bool is_supplying;
};

/* The message with data that was sent to @member at @sent_ns has not arrived. @t may be NULL. */
static inline bool transit_is_sending(const struct transit *t, uint32_t member, uint64_t sent_ns)
{
    return t && member < MEMBERS_MAX && t->sending_ns[member] && t->sending_ns[member] <= sent_ns;
}

/* The reply to a request that was sent at @sent_ns can be on its way. @t may be NULL. */
static inline bool transit_is_arriving(const struct transit *t, uint32_t member, uint64_t sent_ns)
{
    return t && member < MEMBERS_MAX && t->arriving_ns[member] && t->arriving_ns[member] <= sent_ns;
}

/* A small message from @member can be late although the member works. @t may be NULL. */
static inline bool transit_is_delayed(const struct transit *t, uint32_t member)
{
    return t && member < MEMBERS_MAX && (t->arriving_ns[member] || (t->congested >> member & 1));
}

/* Small messages to or from @member can be waiting behind data. @t may be NULL. */
static inline bool transit_is_backed_up(const struct transit *t, uint32_t member, uint64_t now_ns)
{
    return transit_is_delayed(t, member) ||
           (now_ns > TRANSIT_BEAT_NS && transit_is_sending(t, member, now_ns - TRANSIT_BEAT_NS));
}

/* The mask of all such members. */
static inline uint32_t transit_backed_up(const struct transit *t, uint64_t now_ns)
{
    uint32_t members = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        members |= (uint32_t)transit_is_backed_up(t, i, now_ns) << i;
    return members;
}

#endif
