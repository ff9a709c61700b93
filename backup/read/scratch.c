#include "backup/read/scratch.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/disk.h"

static pid_t start_remover(const char *path, const int ends[2])
{
    sigset_t all, previous;
    char byte;
    /* A terminal or a service manager signals the whole process group. */
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &previous);
    pid_t child = fork();
    if (child == 0) {
        close(ends[1]);
        _exit(read(ends[0], &byte, 1) != 0 || disk_remove_tree(path) < 0);
    }
    int error = errno;
    sigprocmask(SIG_SETMASK, &previous, NULL);
    return child < 0 ? -error : child;
}

/* /tmp is often in memory, and too small for a backup. */
const char *scratch_default_parent(void)
{
    const char *dir = getenv("TMPDIR");
    return dir && dir[0] ? dir : "/var/tmp";
}

int scratch_create(struct scratch *s, const char *parent)
{
    int ends[2];
    if (snprintf(s->path, sizeof s->path, "%s/.paxfs-backup-XXXXXX", parent) >= PATH_MAX)
        return -ENAMETOOLONG;
    if (pipe2(ends, O_CLOEXEC) < 0)
        return -errno;
    bool exists = mkdtemp(s->path) != NULL;
    s->remover = exists ? start_remover(s->path, ends) : -errno;
    s->pipe = ends[1];
    close(ends[0]);
    if (s->remover > 0)
        return 0;
    close(ends[1]);
    if (exists)
        rmdir(s->path);
    return s->remover;
}

void scratch_release(struct scratch *s)
{
    close(s->pipe);
    while (waitpid(s->remover, NULL, 0) < 0 && errno == EINTR) {
    }
}
