#include "fs/lock_policy.h"

#include <fnmatch.h>
#include <string.h>

#include "base/scoped_lock.h"

void lock_policy_set(struct lock_policy *policy, const struct lock_settings *settings)
{
    LOCK_UNTIL_RETURN(policy);
    policy->settings = *settings;
}

static struct lock_settings copy_settings(struct lock_policy *policy)
{
    LOCK_UNTIL_RETURN(policy);
    return policy->settings;
}

static bool is_listed(char *patterns, const char *unit)
{
    while (patterns) {
        if (fnmatch(strsep(&patterns, ","), unit, FNM_NOESCAPE) == 0)
            return true;
    }
    return false;
}

enum lock_fence lock_policy_scope(struct lock_policy *policy, const char *unit)
{
    if (!policy)
        return LOCK_FENCE_SERVICE;
    struct lock_settings settings = copy_settings(policy);
    bool is_server = settings.scope == LOCK_FENCE_SERVICE && unit[0] != '\0' &&
                     is_listed(settings.servers, unit);
    return is_server ? LOCK_FENCE_FILE : settings.scope;
}
