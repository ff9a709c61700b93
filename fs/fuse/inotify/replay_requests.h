/* fs/fuse/inotify/replay_requests.h: serves the FUSE requests of the replayer.
 *
 * They are served immediately from this host's read view, without a lease or a claim check, and
 * without a timeout, so that the kernel asks again for any other process. This module submits no
 * command. Worker threads. */
#ifndef FS_REPLAY_REQUESTS_H
#define FS_REPLAY_REQUESTS_H

#include "fs/fuse/frontend_internal.h"

/* Returns true if the request @in must be diverted: it belongs to a replay, or has a reserved
 * argument (fs/fuse/inotify/replayer.h). Call it for every request, after translate_request(). */
bool replay_intercept(struct frontend *f, const struct fuse_in_header *in);
diverted_fn replay_serve;

/* Opens @l to read an entry; @attr is all zeros if there is none. Returns 0, -ESTALE if @parent is
 * removed, or another -errno if the result is not known yet. Any thread. */
int replay_look_up(struct look *l, uint64_t parent, const char *name, struct fs_attr *attr);

#endif
