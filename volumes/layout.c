/* volumes/layout.c: opens the directories that all volumes share. */
#include "volumes/volume_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/escape.h"

static bool is_trusted(uid_t user)
{
    return user == 0 || user == geteuid();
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
        return errno == ENOTCONN ? layout_fail_not_mounted(j, j->host.mount)
                                 : job_fail_errno(j, "open the mount");
    if (st.st_dev != j->device)
        return layout_fail_not_mounted(j, j->host.mount);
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

static int open_all(struct volume_job *j)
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

static bool is_certainly_absent(const struct volume_job *j)
{
    int root = directory_open(j->mount, VOLUMES_DIR);
    if (root < 0)
        return errno == ENOENT;
    struct stat st;
    int dir = directory_open(root, j->name);
    bool is_absent = dir < 0 && errno == ENOENT && fstat(root, &st) == 0 && st.st_dev == j->device;
    directory_close(dir);
    directory_close(root);
    return is_absent;
}

int layout_open(struct volume_job *j)
{
    if (open_all(j) == 0)
        return 0;
    /* An engine attempts a creation, and shows its error, only if it knows that the name is free.
     */
    if (j->run == entry_run_get && j->error.code == VOLUME_FAILED && is_certainly_absent(j))
        j->error.code = VOLUME_NOT_FOUND;
    return -1;
}

void layout_close(struct volume_job *j)
{
    const int dirs[] = {j->mount, j->root, j->snapshots, j->trash, j->work};
    for (size_t i = 0; i < ARRAY_COUNT(dirs); i++)
        directory_close(dirs[i]);
}
