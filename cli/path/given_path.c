#include "cli/path/given_path.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/linux/mountinfo.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "cli/common/locate.h"
#include "cli/common/unmounted.h"
#include "fs/tree_snapshot.h"

static bool is_missing(const char *path)
{
    struct stat st;
    return lstat(path, &st) < 0 && errno == ENOENT;
}

/* A symbolic link that leads nowhere may name a deleted directory in a mount, and other errors may
 * come from a mount without a daemon. No command prints "..", which could leave the mount. */
static bool keeps_meaning(const char *given)
{
    char start[PATH_MAX];
    char resolved[PATH_MAX];
    struct mountinfo mount;
    struct stat st;
    if (given[0] != '/' || strlen(given) >= PATH_MAX || strstr(FORMATTED("%s/", given), "/../"))
        return true;
    for (size_t size = 0; given[size];) {
        size += 1 + strcspn(given + size + 1, "/");
        snprintf(start, sizeof start, "%.*s", (int)size, given);
        const int rc = locate_lazily(start, resolved);
        if (rc < 0)
            return (rc != -ENOENT && rc != -ENOTDIR && rc != -EACCES) || lstat(start, &st) == 0;
        if (locate_mount(resolved, &mount) || unmounted_is_marked(resolved))
            return true;
    }
    return false;
}

/* ---- selecting the mount ---- */

/* Any user can mount a filesystem with any source, so the search names the user. */
struct wanted {
    uid_t user;
    const char *source, *except; /* state directories; null: any, and none */
};

static bool is_wanted(const struct mountinfo *mount, const void *wanted)
{
    const struct wanted *w = wanted;
    struct mountinfo top;
    return mount->is_whole && mount->user == w->user &&
           (!w->source || strcmp(mount->source, w->source) == 0) &&
           (!w->except || strcmp(mount->source, w->except) != 0) &&
           mountinfo_at(mount->dir, &top) == 0 && top.is_whole && top.major == mount->major &&
           top.minor == mount->minor;
}

static bool find(struct wanted w, struct mountinfo *mount)
{
    return mountinfo_find(is_wanted, &w, mount) == 0;
}

static bool select_by_state(const char *state, struct mountinfo *mount)
{
    char dir[PATH_MAX];
    struct mountinfo named;
    struct stat st;
    if (mountinfo_resolve(state, dir) == 0 && mountinfo_at(dir, &named) == 0 &&
        strcmp(named.type, PAXFS_MOUNT_TYPE) == 0)
        return find((struct wanted){.user = named.user, .source = named.source}, mount);
    if (locate_path(state, dir) < 0)
        exit(EXIT_FAILED);
    if (find((struct wanted){.user = 0, .source = dir}, mount) ||
        (stat(dir, &st) == 0 && find((struct wanted){.user = st.st_uid, .source = dir}, mount)))
        return true;
    complain("the filesystem of %s is not mounted on this host, which a path without its mount "
             "point needs",
             state);
    return false;
}

static bool select_default(struct mountinfo *mount)
{
    struct mountinfo other;
    if (!find((struct wanted){.user = geteuid()}, mount) &&
        !find((struct wanted){.user = 0}, mount))
        return false;
    const uid_t user = mount->user;
    if (!find((struct wanted){.user = user, .except = mount->source}, &other) ||
        (locate_current(&other) && other.user == user &&
         find((struct wanted){.user = user, .source = other.source}, mount)))
        return true;
    complain("several paxfs filesystems are mounted on this host; for a path without its mount "
             "point, select one with --state DIR");
    return false;
}

/* ---- adding the mount point ---- */

static bool is_in_snapshot(const char *mount, const char *top)
{
    struct stat st;
    bool is_found = false;
    DIR *all = opendir(FORMATTED("%s/.paxfs/" TREE_SNAPSHOT_DIR, mount));
    if (!all)
        return false;
    for (const struct dirent *e = readdir(all); e && !is_found; e = readdir(all))
        is_found =
            tree_snapshot_is_name(e->d_name, strlen(e->d_name)) &&
            fstatat(dirfd(all), FORMATTED("%s%s", e->d_name, top), &st, AT_SYMLINK_NOFOLLOW) == 0;
    closedir(all);
    return is_found;
}

static bool is_only_on_host(const char *given, const char *mount)
{
    const size_t slashes = strspn(given, "/");
    const char *top = FORMATTED("%.*s", (int)(slashes + strcspn(given + slashes, "/")), given);
    const char *inside = FORMATTED("%s%s", mount, top);
    if (is_missing(top))
        return false;
    if (locate_await_quorum(inside) < 0)
        exit(EXIT_FAILED);
    return is_missing(inside) && !is_in_snapshot(mount, top);
}

const char *given_path(const char *given, const char *state, char out[PATH_MAX])
{
    struct mountinfo mount;
    if (!given || keeps_meaning(given) ||
        !(state ? select_by_state(state, &mount) : select_default(&mount)) ||
        is_only_on_host(given, mount.dir))
        return given;
    const char *inside = strcmp(given, "/") == 0 ? "" : given;
    return snprintf(out, PATH_MAX, "%s%s", mount.dir, inside) < PATH_MAX ? out : given;
}

/* A lookup in a mount could wait, so keeps_meaning() comes first. */
const char *given_path_anywhere(const char *given, const char *state, char out[PATH_MAX])
{
    return given && !keeps_meaning(given) && is_missing(given) ? given_path(given, state, out)
                                                               : given;
}

static const char *directory_of(const char *path, char room[PATH_MAX])
{
    snprintf(room, PATH_MAX, "%s", path);
    return dirname(room);
}

const char *given_path_of_copy(const char *given, const char *original, const char *state,
                               char out[PATH_MAX])
{
    char room[2][PATH_MAX];
    if (!given || keeps_meaning(given))
        return given;
    const char *dir = directory_of(given, room[0]);
    const bool is_beside =
        strcmp(dir, directory_of(original, room[1])) == 0 && !keeps_meaning(original);
    return is_beside || is_missing(dir) ? given_path(given, state, out) : given;
}
