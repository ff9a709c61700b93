#include "cli/backup/outside.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/libc.h"
#include "base/linux/mountinfo.h"
#include "base/text/complain.h"
#include "state/config.h"

static uint64_t cluster_of(const char *state_dir)
{
    struct config c;
    return config_load_any_copy(state_dir, &c, nullptr, 0) == 0 ? c.cluster_id : 0;
}

/* One machine can run several members of a cluster. */
static bool is_same_cluster(const char *source, const char *state_dir)
{
    if (strcmp(source, state_dir) == 0)
        return true;
    uint64_t id = cluster_of(state_dir);
    return id != 0 && id == cluster_of(source);
}

static bool has_device(const struct mountinfo *mount, const void *file)
{
    const struct statx *status = file;
    return mount->major == status->stx_dev_major && mount->minor == status->stx_dev_minor;
}

int outside_check(int at, const char *path, const char *name, const char *state_dir)
{
    struct statx status;
    struct mountinfo mount;
    if (statx(at, path, AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &status) < 0 ||
        mountinfo_find(has_device, &status, &mount) < 0 ||
        !is_same_cluster(mount.source, state_dir))
        return 0;
    complain("backup: %s is inside the filesystem that it would back up; write the backup to "
             "another disk",
             name);
    return -1;
}
