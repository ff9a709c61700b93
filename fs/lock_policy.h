/* fs/lock_policy.h: the settings that select what the revocation of a lock fences. The
 * loop changes them while the workers read them. */
#ifndef FS_LOCK_POLICY_H
#define FS_LOCK_POLICY_H

#include <pthread.h>

enum { LOCK_SERVERS_SIZE = 512 };

enum lock_fence {
    LOCK_FENCE_SERVICE,
    LOCK_FENCE_HOST,
    LOCK_FENCE_FILE,
    LOCK_FENCE_DESCRIPTOR, /* the previous name of LOCK_FENCE_FILE */
};

struct lock_settings {
    enum lock_fence scope;
    /* The units that lock for their clients, as fnmatch() patterns separated by commas. */
    char servers[LOCK_SERVERS_SIZE];
};

struct lock_policy {
    pthread_mutex_t lock; /* never held across a call out */
    struct lock_settings settings;
};

void lock_policy_set(struct lock_policy *policy, const struct lock_settings *settings);
/* Returns the scope of a new lock of @unit, which is "" if the lock cannot be for a client. A listed
 * server narrows only the default scope. @policy may be NULL. */
enum lock_fence lock_policy_scope(struct lock_policy *policy, const char *unit);

#endif
