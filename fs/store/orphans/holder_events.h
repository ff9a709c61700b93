/* fs/store/orphans/holder_events.h: records in the holder table (fs/store/orphans/holders.h) that a
 * host has left, restarted or rejoined, and starts the sweep that updates its orphans.
 *
 * Only for a batch that uses the table. Functions return 0 or -errno. */
#ifndef FS_STORE_ORPHANS_HOLDER_EVENTS_H
#define FS_STORE_ORPHANS_HOLDER_EVENTS_H

#include "fs/store/records/state.h"

/* The session of the member @node has expired. Its programs may still have their files open. */
int holder_on_absence(struct store *s, uint64_t node);
/* The member @node has opened a session without its previous mount. */
int holder_on_restart(struct store *s, uint64_t node);
/* @node has no open session, and is no longer a member or is about to leave. */
int holder_on_removal(struct store *s, uint64_t node);
/* The absent host @former continues as @node. */
int holder_on_rejoin(struct store *s, uint64_t former, uint64_t node);
/* The state begins a new cluster, which has none of the hosts. */
int holder_on_new_cluster(struct store *s);

#endif
