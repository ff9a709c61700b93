#include "mount-helper/holder/displaced.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/linux/mountinfo.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "mount-helper/holder/holder_lock.h"
#include "mount-helper/holder/processes.h"

/* The last resolved directory whose given name was different. */
static struct {
    char dir[PATH_MAX], name[PATH_MAX];
} alias;

/* The directory that a process holds. */
struct held_dir {
    pid_t process;
    struct stat status;
    char path[PATH_MAX]; /* its present name, as the kernel shows it */
    bool has_state;
};

static bool read_held(pid_t process, struct held_dir *held)
{
    char link[ANCHOR_LINK_SIZE], config[ANCHOR_LINK_SIZE + sizeof "/config"];
    ssize_t size = readlink(anchor_link(process, link), held->path, sizeof held->path - 1);
    if (size < 0 || stat(link, &held->status) < 0 || !S_ISDIR(held->status.st_mode))
        return false;
    held->path[size] = '\0';
    held->process = process;
    (void)snprintf(config, sizeof config, "%s/config", link);
    held->has_state = access(config, F_OK) == 0;
    return held->has_state || held->status.st_nlink == 0;
}

static bool is_at(const struct held_dir *held, const char *path)
{
    struct stat named;
    return stat(path, &named) == 0 && named.st_dev == held->status.st_dev &&
           named.st_ino == held->status.st_ino;
}

static bool is_displaced_from(pid_t process, const char *argument, const char *state_dir)
{
    struct held_dir held;
    char real[PATH_MAX];
    if (process == getpid() || !read_held(process, &held))
        return false;
    bool has_same_name =
        strcmp(held.path, state_dir) == 0 || strcmp(argument, state_dir) == 0 ||
        (argument[0] == '/' && realpath(argument, real) && strcmp(real, state_dir) == 0);
    return has_same_name && !is_at(&held, state_dir);
}

/* The holder comes first, because it outlasts its daemons. */
static bool find(const char *state_dir, struct held_dir *held)
{
    bool is_followed = ANCHORED(state_dir) != state_dir;
    if (!is_followed && holder_lock_owner(state_dir) != 0)
        return false; /* the usual case needs no search */
    pid_t process = processes_search(HOLDER_NAME, is_displaced_from, state_dir);
    if (process == 0)
        process = processes_search("paxfsd", is_displaced_from, state_dir);
    return process != 0 && read_held(process, held);
}

/* The daemon keeps looking up this name. It must not lead through a directory that ".." leaves
 * again, which can be the daemon's own mount point. */
static void remember_alias(const char *given, const char *dir)
{
    char start[PATH_MAX], real[PATH_MAX];
    size_t size = given[0] == '/';
    for (const char *at = given; (at = strstr(at, "..")); at++)
        if ((at == given || at[-1] == '/') && (at[2] == '/' || at[2] == '\0'))
            size = (size_t)(at + 2 - given);
    (void)snprintf(start, sizeof start, "%.*s", (int)size, given);
    if (strcmp(given, dir) == 0 || !realpath(size ? start : ".", real))
        return;
    bool fits = snprintf(alias.name, sizeof alias.name, "%s/%s", real[1] ? real : "",
                         given + size + (given[size] == '/')) < (int)sizeof alias.name;
    (void)snprintf(alias.dir, sizeof alias.dir, "%s", fits ? dir : "");
}

const char *displaced_alias(const char *state_dir)
{
    return strcmp(alias.dir, state_dir) == 0 ? alias.name : getenv(DISPLACED_ALIAS_VARIABLE);
}

int displaced_resolve(const char *given, char *out)
{
    struct held_dir held;
    char path[PATH_MAX];
    int rc = mountinfo_resolve(given, out);
    if (rc == 0)
        remember_alias(given, out);
    if (rc != -ENOENT || given[0] != '/' ||
        snprintf(path, sizeof path, "%s", given) >= (int)sizeof path)
        return rc;
    for (size_t size = strlen(path); size > 1 && path[size - 1] == '/'; size--)
        path[size - 1] = '\0';
    if (!find(path, &held) || !held.has_state)
        return rc;
    memcpy(out, path, strlen(path) + 1);
    return 0;
}

static void describe(const char *state_dir, const struct held_dir *held, char text[COVER_TEXT_SIZE])
{
    char mount_point[PATH_MAX];
    memcpy(mount_point, held->path, sizeof mount_point);
    if (!held->has_state)
        (void)snprintf(text, COVER_TEXT_SIZE,
                       "the state directory %.250s was deleted, but its daemon still runs; replace "
                       "this member or copy the files from its mount, and only then run: kill %d",
                       state_dir, (int)held->process);
    else if (is_at(held, held->path))
        (void)snprintf(text, COVER_TEXT_SIZE,
                       "the state directory %.200s was moved to %.200s while its daemon runs; move "
                       "it back, or stop the daemon with: paxfs stop --state %.250s",
                       state_dir, held->path, SHELL_WORD(held->path));
    else if (strcmp(held->path, state_dir) == 0 && cover_find_mount_point(mount_point))
        cover_describe(state_dir, mount_point, text);
    else
        (void)snprintf(text, COVER_TEXT_SIZE,
                       "the disk of the state directory %.250s was unmounted while its daemon "
                       "runs; mount it again",
                       state_dir);
}

bool displaced_explain(const char *state_dir, char text[COVER_TEXT_SIZE])
{
    struct held_dir held;
    if (!find(state_dir, &held))
        return false;
    describe(state_dir, &held, text);
    return true;
}

bool displaced_follow(const char *state_dir)
{
    struct held_dir held;
    if (!find(state_dir, &held) || !held.has_state)
        return false;
    anchor_share(state_dir, held.process);
    return true;
}

void displaced_warn(const char *state_dir)
{
    static bool has_warned;
    char text[COVER_TEXT_SIZE];
    if (!displaced_explain(state_dir, text))
        return;
    (void)displaced_follow(state_dir);
    if (!has_warned)
        complain("warning: %s", text);
    has_warned = true;
}

bool displaced_refuses(const char *verb, const char *given)
{
    struct held_dir held;
    char state_dir[PATH_MAX], text[COVER_TEXT_SIZE];
    if (displaced_resolve(given, state_dir) < 0 || !find(state_dir, &held) || !held.has_state)
        return false;
    describe(state_dir, &held, text);
    complain("%s: nothing was changed, because %s", verb, text);
    return true;
}
