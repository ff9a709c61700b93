#include "mount-helper/cli/snapshot/left_behind.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "fs/fuse/system/mount_table.h"
#include "fs/fuse/system/mountinfo.h"
#include "mount-helper/complain.h"

enum { NAMESPACES_MAX = 1024, WARNINGS_MAX = 10, ENTRY_SIZE = 64 };

struct search {
    const struct place *target;
    const char *previous;
    dev_t device;
    unsigned found, namespace_count;
    ino_t namespaces[NAMESPACES_MAX];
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

static void find_bind_mounts(struct search *s, pid_t pid)
{
    char path[ENTRY_SIZE];
    struct stat space;
    struct mountinfo mount;
    snprintf(path, sizeof path, "/proc/%d/ns/mnt", (int)pid);
    if (stat(path, &space) < 0)
        return;
    for (unsigned i = 0; i < s->namespace_count; i++)
        if (s->namespaces[i] == space.st_ino)
            return;
    if (s->namespace_count < NAMESPACES_MAX)
        s->namespaces[s->namespace_count++] = space.st_ino;
    for (unsigned i = 0; mountinfo_paxfs_of(pid, i, &mount) == 0; i++)
        if (makedev(mount.major, mount.minor) == s->device &&
            mountinfo_is_below(mount.root, s->previous + s->target->mount_size))
            warn(s, "bind mount ", mount.dir, pid);
}

static void find_inner_mounts(struct search *s)
{
    char line[4 * PATH_MAX];
    FILE *mounts = fopen("/proc/self/mounts", "re");
    if (!mounts)
        return;
    for (struct mntent mount; mount_table_next(mounts, &mount, line, sizeof line);)
        if (mountinfo_is_below(mount.mnt_dir, s->previous))
            warn(s, "mount ", mount.mnt_dir, getpid());
    fclose(mounts);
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
    find_bind_mounts(&s, getpid());
    find_inner_mounts(&s);
    for (const struct dirent *entry; (entry = readdir(processes));) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (pid <= 0 || pid == getpid())
            continue;
        find_bind_mounts(&s, pid);
        find_working_directory(&s, pid);
    }
    closedir(processes);
    if (s.found > WARNINGS_MAX)
        complain("warning: %u more mounts or processes stay there", s.found - WARNINGS_MAX);
    if (s.found > 0)
        complain("mount or restart them again, also on other hosts; --in-place avoids this");
}
