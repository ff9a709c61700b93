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
#include "rpc/admin.h"

enum {
    SHOWN_MAX = 10,
    PID_LOCK_END_US = 500000, /* a PID lock outlives its process by up to a tick of its daemon */
    BREAK_MS = 15000,
};

enum purpose { COUNT_LOCKS, REPORT_LOCKS, BREAK_PID_LOCKS };

struct search {
    enum purpose purpose;
    const char *state_dir; /* for BREAK_PID_LOCKS */
    bool has_pid_lock;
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

/* After a failure, the restore reports the PID file that it cannot change. */
static void break_lock(const struct search *s, uint64_t ino)
{
    struct admin_response response;
    struct buffer params = {0};
    pack_map(&params, 1);
    pack_key_u64(&params, "inode", ino);
    if (admin_call(s->state_dir, "lock_break", &params, -1, BREAK_MS, &response) == 0)
        admin_response_deinit(&response);
    buffer_deinit(&params);
}

/* Reports one lock of each host, because a database can have thousands on one file. The lock of a
 * directory is a PID lock. If it is silent, a change of its PID file revokes it. */
static void check_file(struct search *s, uint64_t ino, bool is_dir)
{
    const struct listed_lock key = {.ino = ino}, *items = s->locks.items;
    const struct listed_lock *first = bsearch(&key, items, s->locks.count, sizeof key, by_inode);
    if (!first)
        return;
    while (first > items && first[-1].ino == ino)
        first--;
    for (const struct listed_lock *l = first; l < items + s->locks.count && l->ino == ino; l++) {
        if ((l > first && by_inode_and_host(l - 1, l) == 0) ||
            (is_dir && strcmp(l->state, "silent") == 0))
            continue;
        s->has_pid_lock |= is_dir;
        if (s->purpose == BREAK_PID_LOCKS && is_dir)
            break_lock(s, ino);
        else if (s->purpose != BREAK_PID_LOCKS && s->found++ < SHOWN_MAX &&
                 s->purpose == REPORT_LOCKS)
            report(s, l);
    }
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
            check_file(s, e->d_ino, false);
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
    if (st.st_dev == s->device)
        check_file(s, st.st_ino, true);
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
    if (!S_ISDIR(top.st_mode))
        check_file(s, top.st_ino, false);
    int rc = S_ISDIR(top.st_mode) ? check_directory(s, parent, name) : 0;
    return rc < 0 ? strerror(-rc) : NULL;
}

static const char *search_anew(struct search *s, const struct place *target, int parent)
{
    s->found = 0;
    s->locks.items = NULL;
    memcpy(s->path, target->path, sizeof s->path);
    const char *problem = search(s, target, parent);
    free(s->locks.items);
    return problem;
}

void locks_in_use_break_pid_locks(const struct place *target, const char *state_dir)
{
    struct search s = {.purpose = BREAK_PID_LOCKS, .state_dir = state_dir};
    int parent = place_open_parent(target, NULL);
    if (parent < 0)
        return;
    (void)search_anew(&s, target, parent);
    close(parent);
}

int locks_in_use_check(const struct place *target)
{
    struct search s = {.purpose = COUNT_LOCKS};
    int parent = place_open_parent(target, NULL);
    if (parent < 0)
        return -1;
    const char *problem = search_anew(&s, target, parent);
    if (s.has_pid_lock)
        usleep(PID_LOCK_END_US);
    s.purpose = REPORT_LOCKS;
    if (s.found > 0)
        problem = search_anew(&s, target, parent);
    close(parent);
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
