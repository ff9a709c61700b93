/* volumes/group.c: gives the files of a volume to a group, for the fsGroup of Kubernetes.
 *
 * A container can rename and replace files meanwhile. Each change therefore goes through the
 * descriptor that was examined, and no symbolic link is followed. */
#include "volumes/volume_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <utlist.h>

struct level {
    struct level *next; /* the parent */
    int dir;
    struct directory_names list;
    size_t done;
};

/* @fd may be an O_PATH descriptor. The group of a directory changes last, because that of the root
 * marks the work as complete. The mode of a file changes last, because chown clears setuid. */
static int change(int fd, const struct stat *st, gid_t group)
{
    char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    mode_t mode = (st->st_mode & 07777) | S_IRUSR | S_IWUSR | S_IRGRP | S_IWGRP;
    if (S_ISDIR(st->st_mode) && chmod(path, mode | S_IXUSR | S_IXGRP | S_ISGID) < 0)
        return -1;
    if (fchownat(fd, "", (uid_t)-1, group, AT_EMPTY_PATH) < 0)
        return -1;
    return S_ISDIR(st->st_mode) || S_ISLNK(st->st_mode) ? 0 : chmod(path, mode);
}

static int enter(struct level **stack, int dir)
{
    struct level *level = calloc(1, sizeof *level);
    if (!level)
        return -1;
    LL_PREPEND(*stack, level);
    level->dir = directory_open(dir, ".");
    return level->dir < 0 ? -1 : directory_list(level->dir, &level->list);
}

static void leave(struct level **stack)
{
    struct level *level = *stack;
    int error = errno;
    *stack = level->next;
    directory_close(level->dir);
    free(level->list.names);
    free(level);
    errno = error;
}

static int visit(const struct volume_job *j, struct level **stack, const char *name)
{
    struct stat st;
    int fd = openat((*stack)->dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    int rc = fd < 0 ? -1 : fstat(fd, &st);
    if (rc == 0 && st.st_dev == j->device)
        rc = change(fd, &st, j->options.gid);
    if (rc == 0 && st.st_dev == j->device && S_ISDIR(st.st_mode))
        rc = enter(stack, fd);
    directory_close(fd);
    return rc < 0 && directory_is_gone() ? 0 : rc;
}

static int change_below(const struct volume_job *j, int root)
{
    struct level *stack = NULL;
    int rc = enter(&stack, root);
    while (stack) {
        if (rc == 0 && stack->done < stack->list.count)
            rc = visit(j, &stack, stack->list.names[stack->done++]);
        else
            leave(&stack);
    }
    return rc;
}

static int apply(struct volume_job *j, struct volume_entry *e)
{
    struct stat root;
    if (fstat(e->data, &root) < 0)
        return job_fail_errno(j, "examine its directory");
    if (root.st_gid == j->options.gid) /* a new volume can have the group without its permissions */
        return (root.st_mode & S_IRWXG) == S_IRWXG || change(e->data, &root, root.st_gid) == 0
                   ? 0
                   : job_fail_errno(j, "make its directory writable for the group");
    if (job_begin_long(j) < 0)
        return -1;
    /* The fsync keeps a crash from losing changes that precede that of the root. */
    if (change_below(j, e->data) < 0 || fsync(e->data) < 0 ||
        change(e->data, &root, j->options.gid) < 0)
        return job_fail_errno(j, "change the group of its files");
    return 0;
}

int group_run(struct volume_job *j)
{
    return entry_with_volume(j, apply);
}
