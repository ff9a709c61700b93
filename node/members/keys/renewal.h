/* node/members/keys/renewal.h: replaces the hosts' own keys, and registers them in the membership
 * (docs/internals/keys.md). Loop thread.
 *
 * Each step follows from the stored keys, the membership and the members' reports. A renewal that
 * has begun therefore continues after any crash, without the request that began it. */
#ifndef NODE_MEMBERS_KEYS_RENEWAL_H
#define NODE_MEMBERS_KEYS_RENEWAL_H

#include "node/host/host.h"

struct renewal {
    struct host *host;
    bool is_registering;           /* a command of this leader is in flight */
    struct admin_request *request; /* of `paxfs keys rotate`, or nullptr */
};

/* Takes the next step, if one is due. To begin a rotation, first set `request`. */
void renewal_advance(struct renewal *r);
/* Answers the request with the members that have not finished. */
void renewal_answer(struct renewal *r);
/* Returns the members that have not stored the next key of this host. */
[[nodiscard]] uint32_t renewal_missing(const struct host *h);

#endif
