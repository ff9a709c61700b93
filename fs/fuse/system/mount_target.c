#include "fs/fuse/system/mount_target.h"

#include <string.h>

#include "base/linux/mountinfo.h"
#include "fs/fuse/system/caller.h"

struct target {
    uint32_t device;
    const char *parent, *name;
};

static bool is_same_filesystem(const struct mountinfo *mount, const struct target *t)
{
    return mount->major == 0 && mount->minor == t->device;
}

/* The parent can have symbolic links and "..", so only the last component is compared. */
static bool has_name(const struct mountinfo *mount, const void *target)
{
    const struct target *t = target;
    const char *slash = strrchr(mount->dir, '/');
    return is_same_filesystem(mount, t) && slash && strcmp(slash + 1, t->name) == 0;
}

static bool contains_parent(const struct mountinfo *mount, const void *target)
{
    const struct target *t = target;
    return is_same_filesystem(mount, t) && mountinfo_is_below(t->parent, mount->dir);
}

enum mount_target mount_target_of(pid_t thread, uint32_t device)
{
    char path[CALLER_PATH_SIZE];
    struct mountinfo mount;
    if (!caller_examined_path(thread, path))
        return MOUNT_TARGET_NONE;
    for (size_t size = strlen(path); size > 1 && path[size - 1] == '/'; size--)
        path[size - 1] = '\0';
    char *slash = strrchr(path, '/');
    if (!slash)
        return MOUNT_TARGET_NONE;
    *slash = '\0';
    const struct target t = {device, path, slash + 1};
    uint64_t before = privileges_raise(CALLER_PRIVILEGES);
    enum mount_target target = MOUNT_TARGET_NONE;
    if (mountinfo_find_of(thread, contains_parent, &t, &mount) < 0) {
        if (mountinfo_find_of(thread, has_name, &t, &mount) == 0)
            target = MOUNT_TARGET_OWN;
    } else {
        *slash = '/';
        if (mountinfo_at_of(thread, path, &mount) == 0 && !is_same_filesystem(&mount, &t))
            target = MOUNT_TARGET_OTHER;
    }
    privileges_restore(before);
    return target;
}
