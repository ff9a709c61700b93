/* consensus/read_round.h: the requests for a read index that wait at the leader.
 *
 * A request waits while another member may have decided more than the leader
 * (delegation.h).
 *
 * Where reads must not depend on clocks (PMMC §4.5 without leases), it also waits for a majority.
 * A leader may have been replaced without knowing it. So it grants a read index only after a
 * majority has acknowledged a heartbeat sent after the request arrived. A leader that was replaced
 * before the read began finds a higher promise in every majority. One heartbeat serves all earlier
 * requests. Pure. */
#ifndef CONSENSUS_READ_ROUND_H
#define CONSENSUS_READ_ROUND_H

#include "base/limits.h"

struct read_round {
    uint32_t open; /* mask of members that wait for a reply */
    struct {
        uint64_t id;       /* of the request */
        uint64_t after_ns; /* `sent_ns` of the last heartbeat before the request */
        uint64_t slot;     /* the last slot that was delegated before the request */
    } asked[MEMBERS_MAX];
};

/* Records request @id of @member; the last heartbeat was sent at @after_ns. An open request is not
 * replaced, because frequent requests could otherwise postpone the reply indefinitely. */
static inline void read_round_ask(struct read_round *r, uint32_t member, uint64_t id,
                                  uint64_t after_ns, uint64_t slot)
{
    uint32_t bit = UINT32_C(1) << member;
    if (r->open & bit)
        return;
    r->open |= bit;
    r->asked[member].id = id;
    r->asked[member].after_ns = after_ns;
    r->asked[member].slot = slot;
}

/* Removes a request that arrived before the heartbeat sent at @confirmed_ns, which a majority has
 * acknowledged. If it waits for a slot above @decided, it must also precede @cleared_ns (see
 * delegator_cleared_ns()). Returns the index of its member, or MEMBERS_MAX if there is none. */
static inline uint32_t read_round_take(struct read_round *r, uint64_t confirmed_ns,
                                       uint64_t decided, uint64_t cleared_ns)
{
    for (uint32_t open = r->open; open != 0; open &= open - 1) {
        uint32_t member = (uint32_t)__builtin_ctz(open);
        if (r->asked[member].slot > decided && r->asked[member].after_ns >= cleared_ns)
            continue;
        if (r->asked[member].after_ns >= confirmed_ns)
            continue;
        r->open &= ~(UINT32_C(1) << member);
        return member;
    }
    return MEMBERS_MAX;
}

/* Whether a request needs a later heartbeat than the one sent at @confirmed_ns. */
static inline bool read_round_is_unconfirmed(const struct read_round *r, uint64_t confirmed_ns)
{
    for (uint32_t open = r->open; open != 0; open &= open - 1)
        if (r->asked[__builtin_ctz(open)].after_ns >= confirmed_ns)
            return true;
    return false;
}

#endif
