#include "cli/snapshot/restore/left_behind.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/linux/mountinfo.h"
#include "base/linux/namespaces.h"
#include "base/text/complain.h"

enum { WARNINGS_MAX = 10, ENTRY_SIZE = 64 };

struct search {
    const struct place *target;
    const char *previous;
    dev_t device;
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

void left_behind_warn(const struct place *target, const char *previous)
{
    struct stat st;
    DIR *processes = lstat(previous, &st) < 0 ? NULL : opendir("/proc");
    if (!processes)
        return;
    struct search s = {target, previous, .device = st.st_dev};
    find_mounts(&s);
    for (const struct dirent *entry; (entry = readdir(processes));) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (pid > 0 && pid != getpid())
            find_working_directory(&s, pid);
    }
    closedir(processes);
    if (s.found > WARNINGS_MAX)
        complain("warning: %u more mounts or processes stay there", s.found - WARNINGS_MAX);
    if (s.found > 0)
        complain("mount or restart them again, also on other hosts; --in-place avoids this");
}
