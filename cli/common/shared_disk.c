#include "cli/common/shared_disk.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/escape.h"
#include "base/linux/mountinfo.h"
#include "state/config.h"
#include "state/known.h"

struct search {
    struct statx own;
    struct config config;
    char found[PATH_MAX];
};

/* Does not wait for a FUSE or network filesystem that is mounted at @path. */
static bool examine(const char *path, int flags, struct statx *status)
{
    return statx(AT_FDCWD, path, flags | AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, STATX_TYPE,
                 status) == 0;
}

/* Returns true if @dir is the state of a member whose disk counts as capacity. */
static bool read_full_member(const char *dir, struct config *config)
{
    struct membership known;
    struct statx status;
    char path[PATH_MAX], error[512];
    if (snprintf(path, sizeof path, "%s/config", dir) >= (int)sizeof path ||
        !examine(path, AT_SYMLINK_NOFOLLOW, &status) || !S_ISREG(status.stx_mode) ||
        config_load(dir, config, error, sizeof error) < 0)
        return false;
    known_read(dir, &known);
    return !config->is_arbiter && !config->is_light &&
           !membership_has_retired(&known, config->node_id);
}

/* A directory with the same address cannot run at the same time: it was moved aside. */
static bool competes(struct search *s, const char *dir)
{
    struct statx status;
    struct config other;
    if (!examine(dir, AT_SYMLINK_NOFOLLOW, &status) || !S_ISDIR(status.stx_mode) ||
        status.stx_dev_major != s->own.stx_dev_major ||
        status.stx_dev_minor != s->own.stx_dev_minor || !read_full_member(dir, &other) ||
        other.cluster_id == s->config.cluster_id || strcmp(other.listen, s->config.listen) == 0)
        return false;
    (void)snprintf(s->found, sizeof s->found, "%s", dir);
    return true;
}

static bool search_directory(struct search *s, const char *parent)
{
    DIR *dir = opendir(parent);
    bool is_found = false;
    for (const struct dirent *entry; dir && !is_found && (entry = readdir(dir));) {
        char path[PATH_MAX];
        is_found = entry->d_name[0] != '.' &&
                   snprintf(path, sizeof path, "%s/%s", parent, entry->d_name) < (int)sizeof path &&
                   competes(s, path);
    }
    if (dir)
        closedir(dir);
    return is_found;
}

/* The source of a paxfs mount is its state directory. */
static bool search_mounts(struct search *s)
{
    struct mountinfo mount;
    for (unsigned i = 0; mountinfo_paxfs(i, &mount) == 0; i++)
        if (competes(s, mount.source))
            return true;
    return false;
}

void shared_disk_warn(const char *state)
{
    struct search s;
    char parent[PATH_MAX];
    if (!realpath(state, parent) || !examine(state, 0, &s.own) ||
        !read_full_member(state, &s.config))
        return;
    *strrchr(parent, '/') = '\0';
    if (search_directory(&s, parent) || search_directory(&s, "/var/lib") || search_mounts(&s))
        printf("WARNING: the paxfs filesystem in %s shares the same disk, and both count its free "
               "space as their capacity; give each its own partition or volume\n",
               ESCAPED(s.found));
}
