/* volumes/layout.c: finds the mount, and opens the directories that all volumes share. */
#include "volumes/volume_internal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/escape.h"
#include "fs/fuse/system/mountinfo.h"
#include "node/state/config.h"

enum { NAMESPACES_MAX = 1024 }; /* further mount namespaces are searched once per process */

static bool is_trusted(uid_t user)
{
    return user == 0 || user == geteuid();
}

static int fail_not_mounted(struct volume_job *j, const char *place)
{
    return job_fail(j, VOLUME_NOT_MOUNTED, "%s%spaxfs is not mounted; mount it with paxfs mount",
                    ESCAPED(place), place[0] ? ": " : "");
}

int layout_find_mount(struct volume_job *j, const char *given)
{
    char path[PATH_MAX] = "", problem[512];
    struct mountinfo m;
    bool is_found = false;
    if (given[0] && mountinfo_resolve(given, path) < 0)
        return fail_not_mounted(j, given);
    for (unsigned i = 0; mountinfo_paxfs(i, &m) == 0; i++) {
        if (!m.is_whole || !is_trusted(m.user) ||
            (path[0] && strcmp(path, m.dir) != 0 && strcmp(path, m.source) != 0))
            continue;
        if (is_found && strcmp(m.source, j->host.state_dir) != 0)
            return job_fail(j, VOLUME_FAILED,
                            "several paxfs filesystems are mounted on this host; select one with "
                            "--mount");
        if (is_found)
            continue;
        is_found = true;
        TEXT_COPY(j->host.mount, m.dir);
        TEXT_COPY(j->host.state_dir, m.source);
        j->device = makedev(m.major, m.minor);
    }
    if (!is_found)
        return fail_not_mounted(j, given);
    struct config config;
    if (config_load(j->host.state_dir, &config, problem, sizeof problem) < 0)
        return job_fail(j, VOLUME_FAILED, "%s", problem);
    TEXT_COPY(j->host.name, config.name);
    return 0;
}

bool layout_is_trusted(const struct volume_job *j, const struct stat *st)
{
    return is_trusted(st->st_uid) && !(st->st_mode & (S_IWGRP | S_IWOTH)) &&
           st->st_dev == j->device;
}

static int check_trusted(struct volume_job *j, int dir, const char *path)
{
    struct stat st;
    if (fstat(dir, &st) < 0)
        return job_fail_errno(j, "examine a directory");
    if (layout_is_trusted(j, &st))
        return 0;
    return job_fail(j, VOLUME_FAILED,
                    "%s/" VOLUMES_DIR "/%s is a mount point, or a user other than root can change "
                    "it; unmount it, or apply chown root and chmod go-w to it",
                    ESCAPED(j->host.mount), path);
}

/* Container engines receive a path, so no other user may be able to replace any part of it. */
static int open_mount(struct volume_job *j)
{
    struct stat st;
    j->mount = open(j->host.mount, O_RDONLY | O_DIRECTORY | O_RSYNC | O_CLOEXEC);
    if (j->mount < 0 || fstat(j->mount, &st) < 0)
        return errno == ENOTCONN ? fail_not_mounted(j, j->host.mount)
                                 : job_fail_errno(j, "open the mount");
    if (st.st_dev != j->device)
        return fail_not_mounted(j, j->host.mount);
    if (is_trusted(st.st_uid) && (!(st.st_mode & (S_IWGRP | S_IWOTH)) || st.st_mode & S_ISVTX))
        return 0;
    return job_fail(j, VOLUME_FAILED,
                    "a user other than root can replace the entries of %s; apply chown root and "
                    "chmod +t to it",
                    ESCAPED(j->host.mount));
}

static int open_shared(struct volume_job *j, int parent, const char *name, bool creates, int *dir)
{
    const char *path = parent == j->mount ? "" : name;
    *dir = creates ? directory_make(parent, name, 0700) : directory_open(parent, name);
    if (*dir >= 0)
        return check_trusted(j, *dir, path);
    if (errno == ENOTDIR || errno == ELOOP)
        return job_fail(j, VOLUME_FAILED, "%s/" VOLUMES_DIR "/%s is not a directory; move it away",
                        ESCAPED(j->host.mount), path);
    return errno == ENOENT && !creates ? 0 : job_fail_errno(j, "open the volumes directory");
}

int layout_open(struct volume_job *j)
{
    j->mount = j->root = j->snapshots = j->trash = j->work = -1;
    if (open_mount(j) < 0 || open_shared(j, j->mount, VOLUMES_DIR, j->is_creation, &j->root) < 0)
        return -1;
    bool creates = j->root >= 0 && j->is_change && j->run != maintain_run;
    if (open_shared(j, j->root, SNAPSHOTS_DIR, creates, &j->snapshots) < 0 ||
        open_shared(j, j->root, TRASH_DIR, creates, &j->trash) < 0)
        return -1;
    return open_shared(j, j->root, WORK_DIR, creates, &j->work);
}

void layout_close(struct volume_job *j)
{
    const int dirs[] = {j->mount, j->root, j->snapshots, j->trash, j->work};
    for (size_t i = 0; i < ARRAY_COUNT(dirs); i++)
        directory_close(dirs[i]);
}

/* Returns 1 if process @pid sees a mount below @root, 0 if not, and -1 if that is unknown. */
static int search_mounts(pid_t pid, dev_t device, const char *root)
{
    struct mountinfo m;
    int rc;
    for (unsigned i = 0; (rc = mountinfo_paxfs_of(pid, i, &m)) == 0; i++)
        if (makedev(m.major, m.minor) == device && mountinfo_is_below(m.root, root))
            return 1;
    return rc == -ENOENT || rc == -EINVAL || rc == -ESRCH ? 0 : -1; /* it may have exited */
}

static ino_t namespace_of(pid_t pid)
{
    char path[64];
    struct stat st;
    snprintf(path, sizeof path, "/proc/%d/ns/mnt", (int)pid);
    return stat(path, &st) == 0 ? st.st_ino : 0;
}

bool layout_is_bound(const struct volume_job *j, const char *name)
{
    char root[PATH_MAX];
    ino_t seen[NAMESPACES_MAX];
    size_t count = 0;
    snprintf(root, sizeof root, "/" VOLUMES_DIR "/%s/" DATA_DIR, name);
    DIR *processes = opendir("/proc");
    if (!processes)
        return true;
    bool is_bound = false;
    for (const struct dirent *entry; !is_bound && (entry = readdir(processes));) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        ino_t space = pid > 0 ? namespace_of(pid) : 0;
        size_t i = 0;
        while (i < count && seen[i] != space)
            i++;
        if (pid <= 0 || i < count)
            continue;
        is_bound = search_mounts(pid, j->device, root) != 0;
        if (space && count < NAMESPACES_MAX && namespace_of(pid) == space)
            seen[count++] = space;
    }
    closedir(processes);
    return is_bound;
}
