#include "fs/fuse/browse/browse_times.h"

#include <errno.h>
#include <string.h>
#include <time.h>

#include "base/limits.h"

static const char *name_of(const struct tree_snapshot *t, char name[BROWSE_TIME_NAME_SIZE])
{
    time_t seconds = (time_t)(t->time_ns / NS_PER_S);
    struct tm utc = {0};
    gmtime_r(&seconds, &utc);
    strftime(name, BROWSE_TIME_NAME_SIZE, "@GMT-%Y.%m.%d-%H.%M.%S", &utc);
    return name;
}

static bool is_listed(const struct browse_times *at, uint64_t time_s)
{
    for (size_t i = 0; i < at->count; i++)
        if (at->listed_s[i] == time_s)
            return true;
    return false;
}

int browse_times_next(struct store_reader *r, struct browse_times *at)
{
    struct tree_snapshot *t = &at->snapshot;
    if (at->count == TREE_SNAPSHOTS_MAX)
        return -ENOENT;
    do {
        int rc = store_snapshot_after(r, tree_snapshot_slot(t), t);
        if (rc)
            return rc;
    } while (is_listed(at, t->time_ns / NS_PER_S));
    at->listed_s[at->count++] = t->time_ns / NS_PER_S;
    name_of(t, at->name);
    return 0;
}

int browse_times_find(struct store_reader *r, const char *name, struct tree_snapshot *t)
{
    char other[BROWSE_TIME_NAME_SIZE];
    int rc = store_snapshot_after(r, 0, t);
    while (rc == 0 && strcmp(name_of(t, other), name) != 0)
        rc = store_snapshot_after(r, tree_snapshot_slot(t), t);
    return rc;
}
