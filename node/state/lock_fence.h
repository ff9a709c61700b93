/* node/state/lock_fence.h: the setting `lock-fence`, which `paxfs config` saves in the state
 * directory. */
#ifndef NODE_STATE_LOCK_FENCE_H
#define NODE_STATE_LOCK_FENCE_H

#include "fs/fuse/frontend.h"

const char *lock_fence_name(enum lock_fence scope);
/* Returns 0 or -errno; -EINVAL if @name is not a scope. */
int lock_fence_save(const char *state_dir, const char *name);
/* Returns LOCK_FENCE_SERVICE if nothing is saved. If the file is unreadable, returns
 * LOCK_FENCE_HOST, which fences the most. */
enum lock_fence lock_fence_load(const char *state_dir);

#endif
