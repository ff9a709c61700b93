#include "node/takeover_floor.h"

#include "base/level.h"
#include "base/log.h"

/* Such an entry binds a database's writes to the lock of another file. */
static bool has_lock_without_handle(const struct takeover_mount *mount)
{
    for (size_t i = 0; i < KEPT_LOCKS_MAX; i++)
        if (mount->locks[i].ino != 0 && mount->locks[i].handle == 0)
            return true;
    return false;
}

/* Returns why the mount cannot be taken over, or nullptr. */
static const char *find_obstacle(const struct takeover_state *e, uint32_t level)
{
    if (e->floor >= LEVEL_FLOOR)
        return nullptr;
    if (level == 0)
        return "this host does not know the feature level at which it was served";
    if (level < LEVEL_FLOOR)
        return "the cluster must first be migrated";
    if (!e->has_current_services)
        return "the version that made it identified services differently";
    if (has_lock_without_handle(&e->kept))
        return "a database has held its lock since before fences existed";
    return nullptr;
}

void takeover_floor_mark(struct takeover_state *e)
{
    e->has_current_services = true;
    e->floor = LEVEL_FLOOR;
}

bool takeover_floor_admit(struct takeover_state *e, uint32_t level)
{
    const char *obstacle = find_obstacle(e, level);
    if (obstacle)
        log_event(LOG_INFO, "event=mount_too_old why=\"%s\"", obstacle);
    else
        takeover_floor_mark(e);
    return !obstacle;
}
