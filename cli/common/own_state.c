#include "cli/common/own_state.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/linux/mountinfo.h"
#include "cli/common/host.h"
#include "mount-helper/daemon.h"
#include "mount-helper/fstab.h"
#include "mount-helper/holder/displaced.h"
#include "state/config.h"

#define FSTAB "/etc/fstab"

static bool load(const char *dir, struct config *c)
{
    return config_load_any_copy(dir, c, NULL, 0) == 0;
}

static bool find_same_node(char *out)
{
    struct config standard, listed;
    char source[PATH_MAX];
    if (!load(HOST_STATE_DIR, &standard))
        return false;
    for (unsigned i = 0; fstab_source(FSTAB, i, source) == 0; i++)
        if (load(source, &listed) && listed.node_id == standard.node_id)
            return realpath(source, out) != NULL;
    return false;
}

static bool find_only_source(char *out)
{
    struct config c;
    char source[PATH_MAX];
    char real[PATH_MAX];
    if (fstab_source(FSTAB, 0, source) < 0 || !load(source, &c) || !realpath(source, out))
        return false;
    for (unsigned i = 1; fstab_source(FSTAB, i, source) == 0; i++)
        if (!realpath(source, real) || strcmp(real, out) != 0)
            return false;
    return true;
}

bool own_state_default(char *out)
{
    if (host_has_state())
        return find_same_node(out) || realpath(HOST_STATE_DIR, out);
    if (displaced_resolve(HOST_STATE_DIR, out) == 0 && displaced_follow(out))
        return true;
    return find_only_source(out);
}

/* @wanted has the cluster ID, and a node ID unless that is 0. */
static bool runs(const char *dir, const struct config *wanted, char *out)
{
    struct config c;
    return load(dir, &c) && c.cluster_id == wanted->cluster_id &&
           (wanted->node_id == 0 || c.node_id == wanted->node_id) && daemon_probe(dir) == 0 &&
           realpath(dir, out);
}

bool own_state_moved_from(const char *previous, uint64_t cluster_id, char *out)
{
    struct mountinfo mount;
    struct config wanted;
    char source[PATH_MAX];
    if (!load(previous, &wanted))
        wanted.node_id = 0;
    wanted.cluster_id = cluster_id;
    for (unsigned i = 0; mountinfo_paxfs(i, &mount) == 0; i++)
        if (mount.user == geteuid() && runs(mount.source, &wanted, out))
            return true;
    for (unsigned i = 0; fstab_source(FSTAB, i, source) == 0; i++)
        if (runs(source, &wanted, out))
            return true;
    return runs(HOST_STATE_DIR, &wanted, out);
}

bool own_state_is_unmounted(void)
{
    struct stat status;
    return lstat(HOST_STATE_DIR, &status) == 0 && stat(HOST_STATE_DIR, &status) < 0 &&
           errno == ENOENT;
}
