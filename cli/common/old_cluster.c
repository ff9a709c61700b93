#include "cli/common/old_cluster.h"

#include <string.h>

#include "base/level.h"
#include "cli/common/asking.h"

bool old_cluster_is_running(const msgpack_object *status)
{
    char version[64];
    const msgpack_object *membership = admin_get(status, "membership");
    if (asking_has_reason(status, "migrating"))
        return false;
    if (admin_get_u64(membership, "version", 0) != 0)
        return admin_get_u64(membership, "level", 0) < LEVEL_FLOOR;
    /* A host that is still founding or joining its cluster does not know the feature level. */
    admin_get_text(admin_get(status, "node"), "version", version, sizeof version, "");
    return strverscmp(version, FLOOR_RELEASE) < 0;
}

const char *old_cluster_advise(char out[ADVICE_SIZE])
{
    return advice_format(
        out,
        "the cluster is below feature level %d, so a host that starts the installed version would "
        "leave it, even after a crash or a reboot. Either take a backup, stop all hosts with %s, "
        "install this version on each, and start all hosts with %s; or first upgrade all hosts "
        "to " FLOOR_RELEASE ", including this one, and run %s. See \"Older clusters\" in "
        "docs/UPGRADING.md",
        LEVEL_FLOOR, COMMAND("stop"), COMMAND("start"), COMMAND("upgrade finish"));
}
