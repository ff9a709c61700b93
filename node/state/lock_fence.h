/* node/state/lock_fence.h: the settings `lock-fence` and `lock-servers`, which `paxfs config` saves
 * in the state directory. */
#ifndef NODE_STATE_LOCK_FENCE_H
#define NODE_STATE_LOCK_FENCE_H

#include "fs/fuse/tables/lock_policy.h"

#define LOCK_SERVERS_DEFAULT "smbd.service,smb.service,nfs-ganesha.service"

const char *lock_fence_name(enum lock_fence scope);
/* Returns 0 or -errno; -EINVAL if @name is not a scope. */
int lock_fence_save(const char *state_dir, const char *name);
/* Returns LOCK_FENCE_SERVICE if nothing is saved. If the file is unreadable, returns
 * LOCK_FENCE_HOST, which fences the most. */
enum lock_fence lock_fence_load(const char *state_dir);

/* @units: patterns separated by commas, or "none". Returns 0 or -errno; -EINVAL if it is invalid. */
int lock_servers_save(const char *state_dir, const char *units);
/* Returns 0 or -errno. After an error, @units is "none", which fences the most. */
int lock_servers_load(const char *state_dir, char units[LOCK_SERVERS_SIZE]);

/* Loads both settings into @policy. */
void lock_fence_apply(const char *state_dir, struct lock_policy *policy);

#endif
