/* fs/fuse/session/outage.h: measures how long the mount has been unable to confirm its store.
 *
 * While the host has no lease, one read index request, the probe, can be outstanding. The time
 * counts from the start of the probe, so a pause of this host alone is not an outage. */
#ifndef FS_FUSE_SESSION_OUTAGE_H
#define FS_FUSE_SESSION_OUTAGE_H

#include "fs/fuse/frontend_internal.h"

/* Starts a probe, unless one is outstanding or the host has a lease. Returns true if it has a
 * lease. Loop thread. */
bool outage_probe(struct frontend *f, uint64_t now_ns);
/* Returns true if a probe has succeeded since the previous call. Loop thread. */
bool outage_take_reply(struct frontend *f);
/* Called after the last tick. */
void outage_stop(struct frontend *f);

#endif
