/* state/lock_fence.h: the settings `lock-fence` and `lock-servers`, which `paxfs config` saves
 * in the state directory. */
#ifndef STATE_LOCK_FENCE_H
#define STATE_LOCK_FENCE_H

#include "fs/lock_policy.h"

/* @units: a list of patterns, or "none". Returns 0 or -errno; -EINVAL if it is invalid. */
int lock_servers_save(const char *state_dir, const char *units);
/* Returns 0 or -errno. After an error, @units is "none", which fences the most. */
int lock_servers_load(const char *state_dir, char units[LOCK_SERVERS_SIZE]);

/* Loads both settings into @policy. */
void lock_fence_apply(const char *state_dir, struct lock_policy *policy);

#endif
