#include "mount-helper/containers.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/disk.h"
#include "base/linux/mountinfo.h"
#include "base/linux/namespaces.h"
#include "base/text/complain.h"
#include "mount-helper/mounting.h"

#define PROBE_MS       200
#define ENTRY_SIZE     64

struct identity {
    unsigned major, minor;
    unsigned long long inode; /* 0: the file does not exist */
};

/* Does not wait for a network or FUSE filesystem to refresh the attributes. */
static struct identity identify(pid_t pid, const char *entry, const char *below)
{
    char path[PATH_MAX + ENTRY_SIZE];
    struct statx st;
    if (pid)
        snprintf(path, sizeof path, "/proc/%d/%s%s", (int)pid, entry, below);
    else
        snprintf(path, sizeof path, "/proc/self/%s%s", entry, below);
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_INO, &st) < 0)
        return (struct identity){0};
    return (struct identity){st.stx_dev_major, st.stx_dev_minor, st.stx_ino};
}

static bool is_same(struct identity a, struct identity b)
{
    return a.major == b.major && a.minor == b.minor && a.inode == b.inode;
}

static bool is_inherited(pid_t pid, const struct mountinfo *mount)
{
    struct mountinfo own;
    return is_same(identify(pid, "root", ""), identify(0, "root", "")) &&
           (mount->is_whole || (mountinfo_at(mount->dir, &own) == 0 && own.major == mount->major &&
                                own.minor == mount->minor));
}

static bool find_volume(pid_t pid, const char *state_dir, struct mountinfo *mount)
{
    for (unsigned i = 0; mountinfo_paxfs_of(pid, i, mount) == 0; i++) {
        if (strcmp(mount->source, state_dir) != 0 || is_inherited(pid, mount))
            continue;
        /* The container may run its own paxfs, with a state directory of the same name. */
        struct identity state = identify(pid, "root", state_dir);
        return state.inode == 0 || is_same(state, identify(0, "root", state_dir));
    }
    return false;
}

static void add(struct containers *found, const char *name, const char *path)
{
    size_t used = strlen(found->names), room = sizeof found->names - used;
    bool fits = used == 0 || strlen(name) + ENTRY_SIZE < room;
    if (!found->is_cut_short)
        snprintf(found->names + used, room, "%s%.900s", used ? ", " : "", fits ? name : "and more");
    found->is_cut_short |= !fits;
    if (found->is_served)
        return;
    int rc = mounting_await_usable(path, PROBE_MS);
    found->is_served = rc == 0 || rc == -ETIMEDOUT;
}

static void add_process(struct containers *found, pid_t pid, const struct mountinfo *mount)
{
    char path[PATH_MAX + ENTRY_SIZE], command[ENTRY_SIZE] = "", name[ENTRY_SIZE];
    size_t size = 0;
    snprintf(path, sizeof path, "/proc/%d/comm", (int)pid);
    if (disk_read_all(path, command, sizeof command - 1, &size) < 0 || size == 0)
        return;
    command[size - 1] = '\0';
    snprintf(name, sizeof name, "%.16s (pid %d)", command, (int)pid);
    snprintf(path, sizeof path, "/proc/%d/root%s", (int)pid, mount->dir);
    add(found, name, path);
}

bool containers_find(const char *state_dir, struct containers *found)
{
    struct namespaces all;
    struct mountinfo mount;
    *found = (struct containers){0};
    for (unsigned i = 0; mountinfo_paxfs(i, &mount) == 0; i++) {
        if (strcmp(mount.source, state_dir) == 0)
            add(found, mount.dir, mount.dir);
    }
    if (!namespaces_begin(&all))
        return false;
    namespaces_skip(&all, getpid());
    for (pid_t pid; (pid = namespaces_next(&all));) {
        if (!all.id || !find_volume(pid, state_dir, &mount))
            continue;
        add_process(found, pid, &mount);
        namespaces_skip(&all, pid);
    }
    namespaces_end(&all);
    return found->names[0] != '\0';
}

static bool find_detached(const char *state_dir, struct containers *found)
{
    char dir[PATH_MAX];
    return mounting_of_daemon(state_dir, dir) == DAEMON_DETACHED &&
           containers_find(state_dir, found);
}

bool containers_prevent_mount(const char *state_dir)
{
    struct containers found;
    if (!find_detached(state_dir, &found) || !found.is_served)
        return false;
    complain("cannot mount %s: bind mounts or containers still use its previous mount, which a new "
             "mount would end: %s. Unmount or stop them first, or disconnect them: paxfs stop "
             "--state %s",
             state_dir, found.names, state_dir);
    return true;
}

void containers_warn_if_detached(const char *state_dir)
{
    struct containers found;
    if (find_detached(state_dir, &found))
        complain("warning: bind mounts or containers still use the filesystem: %s. Unmount or stop "
                 "them before you mount it again.",
                 found.names);
}
