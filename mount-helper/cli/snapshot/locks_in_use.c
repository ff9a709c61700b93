#include "mount-helper/cli/snapshot/locks_in_use.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "mount-helper/cli/snapshot/lock_list.h"
#include "mount-helper/complain.h"

enum { SHOWN_MAX = 10 };

struct search {
    struct lock_list locks; /* by inode, then by host */
    dev_t device;
    size_t found;        /* pairs of a name and a host */
    char path[PATH_MAX]; /* of the current file; only for messages, so it may be truncated */
};

static int by_inode(const void *left, const void *right)
{
    const struct listed_lock *a = left, *b = right;
    return (a->ino > b->ino) - (a->ino < b->ino);
}

static int by_inode_and_host(const void *left, const void *right)
{
    const struct listed_lock *a = left, *b = right;
    return a->ino != b->ino ? by_inode(a, b) : strcmp(a->host, b->host);
}

static void report(const struct search *s, const struct listed_lock *l)
{
    bool is_silent = strcmp(l->state, "silent") == 0;
    complain("%.1500s has %s %s lock of process %d on host %s%s%s", s->path,
             l->is_exclusive ? "an exclusive" : "a shared", l->kind, (int)l->pid, l->host,
             is_silent ? ", which is unresponsive; if it has failed, run paxfs fence " : "",
             is_silent ? l->host : "");
}

/* Reports one lock of each host, because a database can have thousands on one file. */
static void check_file(struct search *s, uint64_t ino)
{
    const struct listed_lock key = {.ino = ino}, *items = s->locks.items;
    const struct listed_lock *first = bsearch(&key, items, s->locks.count, sizeof key, by_inode);
    if (!first)
        return;
    while (first > items && first[-1].ino == ino)
        first--;
    for (const struct listed_lock *l = first; l < items + s->locks.count && l->ino == ino; l++)
        if ((l == first || by_inode_and_host(l - 1, l) != 0) && s->found++ < SHOWN_MAX)
            report(s, l);
}

static int check_directory(struct search *s, int parent, const char *name);

static int check_entries(struct search *s, DIR *dir)
{
    const size_t size = strlen(s->path);
    int rc = 0;
    while (rc == 0 && s->found <= SHOWN_MAX) {
        s->path[size] = '\0';
        errno = 0;
        const struct dirent *e = readdir(dir);
        if (!e)
            return -errno;
        snprintf(s->path + size, sizeof s->path - size, "/%s", e->d_name);
        if (e->d_type != DT_DIR)
            check_file(s, e->d_ino);
        else if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0)
            rc = check_directory(s, dirfd(dir), e->d_name);
    }
    return rc;
}

/* Returns 0 or -errno. Does not enter other filesystems. */
static int check_directory(struct search *s, int parent, const char *name)
{
    struct stat st;
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? 0 : -errno;
    DIR *dir = fstat(fd, &st) == 0 ? fdopendir(fd) : NULL;
    if (!dir) {
        int error = errno;
        close(fd);
        return -error;
    }
    int rc = st.st_dev == s->device ? check_entries(s, dir) : 0;
    closedir(dir);
    return rc;
}

/* Returns NULL, or the reason why the search is incomplete. */
static const char *search(struct search *s, const struct place *target, int parent)
{
    const char *name = strrchr(target->path, '/') + 1;
    struct stat top;
    if (fstatat(parent, name, &top, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT ? NULL : strerror(errno);
    if (lock_list_fetch(target, &top, &s->locks) < 0)
        return s->locks.error;
    if (s->locks.count == 0)
        return NULL;
    qsort(s->locks.items, s->locks.count, sizeof *s->locks.items, by_inode_and_host);
    s->device = top.st_dev;
    check_file(s, top.st_ino);
    int rc = S_ISDIR(top.st_mode) ? check_directory(s, parent, name) : 0;
    return rc < 0 ? strerror(-rc) : NULL;
}

int locks_in_use_check(const struct place *target)
{
    struct search s = {.found = 0};
    int parent = place_open_parent(target, NULL);
    if (parent < 0)
        return -1;
    memcpy(s.path, target->path, sizeof s.path);
    const char *problem = search(&s, target, parent);
    close(parent);
    free(s.locks.items);
    if (s.found > SHOWN_MAX)
        complain("more locks are not shown; see paxfs locks");
    if (s.found > 0)
        complain("cannot restore %s: it is in use; stop the programs that hold these locks, or use "
                 "--ignore-locks, which can corrupt their files",
                 target->path);
    else if (problem)
        complain("cannot check %.1500s for locks: %s; try again as root when paxfs status shows a "
                 "quorum, or stop its programs and use --ignore-locks",
                 s.path, problem);
    return s.found > 0 || problem ? -1 : 0;
}
