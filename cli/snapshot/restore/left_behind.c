#include "cli/snapshot/restore/left_behind.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/libc.h"
#include "base/linux/mountinfo.h"
#include "base/linux/namespaces.h"
#include "base/text/complain.h"

enum { WARNINGS_MAX = 10, ENTRY_SIZE = 64 };

struct search {
    const struct place *target;
    const char *previous;
    dev_t device;
    ino_t ino;
    unsigned found;
};

static void warn(struct search *s, const char *what, const char *path, pid_t pid)
{
    char process[ENTRY_SIZE] = "";
    if (pid != getpid())
        snprintf(process, sizeof process, " of process %d", (int)pid);
    if (s->found++ < WARNINGS_MAX)
        complain("warning: the %s%s%s stays on the previous version of %s", what, path, process,
                 s->target->path);
}

static bool find_bind_mounts_of(struct search *s, pid_t pid)
{
    struct mountinfo mount;
    unsigned before = s->found;
    for (unsigned i = 0; mountinfo_paxfs_of(pid, i, &mount) == 0; i++)
        if (makedev(mount.major, mount.minor) == s->device &&
            mountinfo_is_below(mount.root, s->previous + s->target->mount_size))
            warn(s, "bind mount ", mount.dir, pid);
    return s->found > before;
}

static void find_mounts(struct search *s)
{
    struct mountinfo mount;
    struct namespaces all;
    (void)find_bind_mounts_of(s, getpid());
    for (unsigned i = 0; mountinfo_below(s->previous, i, &mount) == 0; i++)
        warn(s, "mount ", mount.dir, getpid());
    if (!namespaces_begin(&all))
        return;
    namespaces_skip(&all, getpid());
    for (pid_t pid; (pid = namespaces_next(&all));)
        if (all.id && find_bind_mounts_of(s, pid))
            namespaces_skip(&all, pid);
    namespaces_end(&all);
}

static void find_working_directory(struct search *s, pid_t pid)
{
    char path[ENTRY_SIZE], cwd[PATH_MAX] = "";
    snprintf(path, sizeof path, "/proc/%d/cwd", (int)pid);
    if (readlink(path, cwd, sizeof cwd - 1) > 0 && mountinfo_is_below(cwd, s->previous))
        warn(s, "working directory", "", pid);
}

/* The mode of the link shows that of the descriptor. In another mount, a file has another path.
 * Attributes come from the cache, because another filesystem may hang. */
static bool writes_to_previous(const struct search *s, int descriptors, const char *name)
{
    char path[PATH_MAX] = "";
    struct stat link;
    struct statx file;
    if (fstatat(descriptors, name, &link, AT_SYMLINK_NOFOLLOW) < 0 || !S_ISLNK(link.st_mode) ||
        !(link.st_mode & S_IWUSR) ||
        statx(descriptors, name, AT_STATX_DONT_SYNC, STATX_INO, &file) < 0 ||
        makedev(file.stx_dev_major, file.stx_dev_minor) != s->device)
        return false;
    return file.stx_ino == s->ino || (readlinkat(descriptors, name, path, sizeof path - 1) > 0 &&
                                      mountinfo_is_below(path, s->previous));
}

static void find_writer(struct search *s, pid_t pid)
{
    char path[ENTRY_SIZE];
    snprintf(path, sizeof path, "/proc/%d/fd", (int)pid);
    DIR *descriptors = opendir(path);
    if (!descriptors)
        return;
    const struct dirent *entry = readdir(descriptors);
    while (entry && !writes_to_previous(s, dirfd(descriptors), entry->d_name))
        entry = readdir(descriptors);
    if (entry)
        warn(s, "writable descriptor ", entry->d_name, pid);
    closedir(descriptors);
}

void left_behind_warn(const struct place *target, const char *previous)
{
    struct stat st;
    DIR *processes = lstat(previous, &st) < 0 ? NULL : opendir("/proc");
    if (!processes)
        return;
    struct search s = {target, previous, .device = st.st_dev, .ino = st.st_ino};
    find_mounts(&s);
    for (const struct dirent *entry; (entry = readdir(processes));) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (pid <= 0 || pid == getpid())
            continue;
        find_working_directory(&s, pid);
        find_writer(&s, pid);
    }
    closedir(processes);
    if (s.found > WARNINGS_MAX)
        complain("warning: %u more mounts or processes stay there", s.found - WARNINGS_MAX);
    if (s.found > 0)
        complain("mount or restart them again, also on other hosts; --in-place avoids this");
}
