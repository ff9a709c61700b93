/* node/engine/lease_hint.h: records for the next daemon which leader lease this host has granted.
 *
 * Without this hint, a restarted host makes no promise for the length of a whole lease, and cannot
 * end the lease of its own previous daemon (consensus/lease.h). The hint is in the holder's memory,
 * which does not outlive the clock. It names the incarnation that wrote it and is valid only for
 * the next one, because a daemon in between may have granted leases without recording them. Loop
 * thread. */
#ifndef NODE_ENGINE_LEASE_HINT_H
#define NODE_ENGINE_LEASE_HINT_H

#include <stdatomic.h>

#include "consensus/paxos.h"

/* All zeros is the initial state. */
struct lease_hint {
    _Atomic uint64_t life; /* 0 while the other fields change */
    _Atomic uint64_t node;
    _Atomic uint64_t round, leader, until_ns;
};

/* Returns true and sets @granted if @hint is from the incarnation before @life of @node. */
bool lease_hint_load(const struct lease_hint *hint, uint64_t node, uint64_t life,
                     struct lease_memory *granted);
/* Call after each step of the core, before its effects are performed. */
void lease_hint_save(struct lease_hint *hint, uint64_t node, uint64_t life,
                     const struct lease_memory *granted);

#endif
