/* node/engine/synced_votes.h: records for the next daemon whether the log has every vote.
 *
 * A restarted voter may have forgotten a vote that it reported before the sync, so it stays out of
 * elections until it has recovered (consensus/witness.h). With a member down, that can stop the
 * cluster for 3 s. A daemon that ends with all its votes on disk leaves nothing to recover, and
 * shows this by a flag in the holder's memory. Loop thread. */
#ifndef NODE_ENGINE_SYNCED_VOTES_H
#define NODE_ENGINE_SYNCED_VOTES_H

#include <stdatomic.h>

#include "consensus/paxos.h"

struct synced_votes {
    _Atomic bool *flag;      /* NULL: there is no next daemon */
    uint64_t voted, durable; /* PERSIST numbers: of the last vote, and synced */
    bool is_recovering;      /* a previous daemon may have forgotten a vote */
};

/* Returns true if this daemon must recover: @may_have_reported, and @flag does not rule it out. */
bool synced_votes_init(struct synced_votes *v, _Atomic bool *flag, bool may_have_reported);
/* Call after each step of the core, before its view or its @effects are used. */
void synced_votes_on_step(struct synced_votes *v, enum event_kind kind,
                          const struct effects *effects);
/* The log is durable through PERSIST @number. */
void synced_votes_on_durable(struct synced_votes *v, uint64_t number);

#endif
