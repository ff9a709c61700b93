/* node/host/takeover_progress.h: records the slot through which the kernel has been notified of
 * changes. The next daemon resends the notifications for later slots (node/takeover.h). Also
 * records that a takeover has failed. */
#ifndef NODE_HOST_TAKEOVER_PROGRESS_H
#define NODE_HOST_TAKEOVER_PROGRESS_H

#include "node/host/host.h"

/* Records that the frontend has received all changes through @slot. Store thread. */
void takeover_progress_on_announced(struct host *h, uint64_t slot);
/* Advances the recorded slot if the frontend has no notifications left to send. */
void takeover_progress_update(struct host *h);
/* Invalidates the takeover state and exits, so that the next daemon mounts again. Any thread. */
[[noreturn]] void takeover_progress_abandon(struct host *h, int error);

#endif
