/* fs/fuse/session/takeover_resume.h: resumes the FUSE session of the previous daemon
 * (node/takeover.h).
 *
 * The kernel does not know that the daemon was replaced; calls only take longer. The parameters
 * negotiated at FUSE_INIT therefore stay in force. On request (Linux 6.9), the kernel resends every
 * request that has no reply yet, marked as resent and queued before all new requests.
 *
 * 1. Before the first request, resume_session() replays the saved FUSE_INIT to libfuse.
 * 2. In resume_repeats(), a single worker serves the resent requests, so that each change finds its
 *    previous sequence number and is applied exactly once. Then the other workers start.
 * 3. Once the store has every change that was ever acknowledged, a thread (the sweep) releases
 *    the locks without a known owner, and asks the kernel which inodes it still holds. If the
 *    previous daemon has left a list of them, only those are probed, and caching resumes first. */
#ifndef FS_FUSE_SESSION_TAKEOVER_RESUME_H
#define FS_FUSE_SESSION_TAKEOVER_RESUME_H

#include "fs/fuse/frontend_internal.h"

/* Returns 0; -EPROTO if this daemon's FUSE_INIT reply would differ from the saved reply; or
 * -EOPNOTSUPP if the kernel cannot resend requests. */
int resume_session(struct frontend *f);
/* Serves the resent requests as the only worker, then starts the others. */
void resume_repeats(struct worker *w);

#endif
