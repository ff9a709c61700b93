#include "cli/snapshot/restore/volume_guard.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/linux/mountinfo.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "volumes/volume.h"

/* @path is relative to the mount, and is empty for its root. */
static bool affects(const char *path, const char *volume, bool is_in_place)
{
    char users[PATH_MAX], data[PATH_MAX];
    snprintf(users, sizeof users, "/volumes/%s/users", volume);
    snprintf(data, sizeof data, "/volumes/%s/data", volume);
    return !path[0] || mountinfo_is_below(users, path) || (!is_in_place && strcmp(data, path) == 0);
}

static int list_volumes(const char *mount, struct volume_list *list)
{
    struct volume_error error = {.message = "out of memory"};
    struct volumes *v = volumes_open(&(struct volumes_config){.mount = mount});
    bool is_listed = v && volume_list(v, list, &error) == VOLUME_OK;
    volumes_close(v);
    if (!is_listed)
        complain("cannot check for volumes in use: %s", error.message);
    return is_listed ? 0 : -1;
}

int volume_guard_check(const struct place *target, bool is_in_place)
{
    const char *path = target->path + target->mount_size;
    char mount[PATH_MAX], work[PATH_MAX + 32];
    struct volume_list list = {0};
    snprintf(mount, sizeof mount, "%.*s", (int)target->mount_size, target->path);
    snprintf(work, sizeof work, "%s/volumes/.work", mount);
    if ((path[0] && !mountinfo_is_below(path, "/volumes")) || access(work, R_OK) < 0)
        return 0;
    int rc = list_volumes(mount, &list);
    for (size_t i = 0; i < list.count; i++) {
        const struct volume_info *v = &list.items[i];
        if (v->has_unknown_users && affects(path, v->name, is_in_place)) {
            complain("cannot check for volumes in use: %s", v->problem);
            rc = -1;
        }
        if (v->user_count == 0 || !affects(path, v->name, is_in_place))
            continue;
        complain("cannot restore %s: volume '%s' is in use on host %s; stop its containers, or if "
                 "that host has failed, run %s",
                 target->path, v->name, v->hosts[0],
                 COMMAND("volume release %s %s", v->name, v->hosts[0]));
        rc = -1;
    }
    free(list.items);
    return rc;
}
