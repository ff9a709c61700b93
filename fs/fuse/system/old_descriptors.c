#include "fs/fuse/system/old_descriptors.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "base/libc.h"
#include "base/privileges.h"
#include "fs/fuse/system/caller.h"
#include "fs/fuse/system/process.h"
#include "fs/fuse/system/service.h"

enum { PROC_PATH_SIZE = 64 };

struct search {
    struct old_file *files, *end;
    size_t missing; /* files without a holder */
    uint32_t device;
    const _Atomic bool *is_cancelled;
    /* The process that is being examined. */
    pid_t pid;
    uint16_t service;
    bool has_descriptors;
};

/* Returns 0, 1 to end the walk, or -errno. */
typedef int visit_fn(struct search *s, const char *dir, int number);

/* Visits the numeric names in @path. A directory that has vanished is empty. */
static int walk(struct search *s, const char *path, visit_fn *visit)
{
    DIR *dir = opendir(path);
    if (!dir)
        return errno == ENOENT || errno == ESRCH ? 0 : -errno;
    int rc = 0;
    for (const struct dirent *e; rc == 0 && s->missing > 0 && (e = readdir(dir));) {
        if (*s->is_cancelled)
            rc = -ECANCELED;
        else if (e->d_name[0] >= '0' && e->d_name[0] <= '9')
            rc = visit(s, path, (int)strtol(e->d_name, nullptr, 10));
    }
    closedir(dir);
    return rc < 0 ? rc : 0;
}

static bool is_locker(const struct search *s, const struct old_file *file)
{
    return process_id_has_thread(s->pid, file->locker);
}

static bool may_hold(const struct search *s, const struct old_file *file)
{
    return !file->holder && (s->service == SERVICE_ANY || fence_covers(file->service, s->service) ||
                             s->pid == file->locker);
}

static void set_holder(struct search *s, struct old_file *file)
{
    file->holder = s->pid;
    s->missing--;
}

/* ---- one descriptor ---- */

static struct old_file *first_from(const struct search *s, uint64_t ino)
{
    struct old_file *low = s->files, *high = s->end;
    while (low < high) {
        struct old_file *middle = low + (high - low) / 2;
        if (middle->ino < ino)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool has_ended(const char *link)
{
    struct statfs unused;
    return statfs(link, &unused) < 0 && (errno == ENOTCONN || errno == ECONNABORTED);
}

/* This statx() sends no request to a FUSE mount, and needs no permission there. */
static int examine_link(struct search *s, const char *link, bool only_for_locker)
{
    struct statx found;
    if (statx(AT_FDCWD, link, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &found) < 0)
        return errno == EACCES || errno == EPERM || errno == ENOMEM ? -errno : 0;
    if (found.stx_dev_minor == s->device)
        return 0;
    bool is_ended = false;
    for (struct old_file *file = first_from(s, found.stx_ino);
         file < s->end && file->ino == found.stx_ino; file++) {
        if ((file->device && file->device != found.stx_dev_minor) || !may_hold(s, file) ||
            (only_for_locker && !is_locker(s, file)))
            continue;
        is_ended = is_ended || has_ended(link);
        if (!is_ended)
            break;
        set_holder(s, file);
    }
    return 0;
}

static int visit_descriptor(struct search *s, const char *dir, int fd)
{
    char link[PROC_PATH_SIZE];
    snprintf(link, sizeof link, "%s/%d", dir, fd);
    s->has_descriptors = true;
    return examine_link(s, link, false);
}

/* ---- one process ---- */

/* A main thread that has exited shows no descriptors, although its process still has them. */
static int visit_thread(struct search *s, const char *dir, int thread)
{
    char path[PROC_PATH_SIZE];
    snprintf(path, sizeof path, "%s/%d/fd", dir, thread);
    int rc = walk(s, path, visit_descriptor);
    return rc ? rc : s->has_descriptors;
}

/* The daemon may not examine the process. It counts until it exits, unless it is younger than the
 * lock, as the next instance of a service is. */
static void assume_holder(struct search *s)
{
    const uint64_t started_ns = process_start_time_ns(s->pid);
    for (struct old_file *file = s->files; started_ns && file < s->end; file++) {
        if (!file->holder && started_ns <= file->locked_ns &&
            (is_locker(s, file) || (s->service != SERVICE_ANY && s->service == file->service)))
            set_holder(s, file);
    }
}

static int visit_process(struct search *s, const char *dir, int pid)
{
    char path[PROC_PATH_SIZE];
    s->pid = pid;
    s->service = service_of_thread(pid).number;
    s->has_descriptors = false;
    const struct old_file *file = s->files;
    while (file < s->end && !may_hold(s, file))
        file++;
    if (file == s->end)
        return 0;
    snprintf(path, sizeof path, "%s/%d/task", dir, pid);
    int rc = walk(s, path, visit_thread);
    snprintf(path, sizeof path, "%s/%d/cwd", dir, pid);
    if (rc == 0) /* PostgreSQL has only this reference to the directory of its PID lock */
        rc = examine_link(s, path, true);
    if (rc != -EACCES && rc != -EPERM)
        return rc;
    assume_holder(s);
    return 0;
}

static int compare_inodes(const void *a, const void *b)
{
    const struct old_file *x = a, *y = b;
    return (x->ino > y->ino) - (x->ino < y->ino);
}

int old_descriptors_find(struct old_file *files, size_t count, uint32_t device,
                         const _Atomic bool *is_cancelled)
{
    struct search s = {.files = files,
                       .end = files + count,
                       .missing = count,
                       .device = device,
                       .is_cancelled = is_cancelled};
    qsort(files, count, sizeof *files, compare_inodes);
    const uint64_t before = privileges_raise(CALLER_PRIVILEGES);
    int rc = walk(&s, "/proc", visit_process);
    if (rc == 0) /* a descriptor can have moved to a lower number, or to a new child */
        rc = walk(&s, "/proc", visit_process);
    privileges_restore(before);
    return rc;
}
