/* node/takeover_floor.h: decides whether an inherited mount is recent enough to be taken over.
 *
 * The layout of the takeover state does not show the age of a mount: a daemon below LEVEL_FLOOR can
 * have left the same layout, and the last release can have inherited its mount from such a daemon.
 * The locks and handles of that mount may follow rules that this daemon lacks. A fence would then
 * miss some writes of a program that has lost its lock, so the filesystem is mounted again instead.
 *
 * A daemon records its floor in the takeover state. That mount is not examined again, because the
 * store can be below the floor for other reasons, as during a migration or after a join. */
#ifndef NODE_TAKEOVER_FLOOR_H
#define NODE_TAKEOVER_FLOOR_H

#include "node/host/takeover_state.h"

/* Records that this daemon has made the mount. */
void takeover_floor_mark(struct takeover_state *e);
/* Returns false if the inherited mount must end, and otherwise marks it. @level is the feature
 * level after the replay of the log. */
[[nodiscard]] bool takeover_floor_admit(struct takeover_state *e, uint32_t level);

#endif
