#include "cli/snapshot/restore/locks_in_use.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/text/advice.h"
#include "base/text/complain.h"
#include "cli/snapshot/restore/lock_list.h"
#include "rpc/admin.h"

enum { SHOWN_MAX = 10 };

/* What a search does with a PID lock, which is the lock of a directory. */
enum pid_lock_action {
    NOTE_PID_LOCKS,
    REPORT_PID_LOCKS, /* except for silent ones */
    PROBE_PID_LOCKS,  /* reports those that their hosts confirm, and revokes the others */
    BREAK_PID_LOCKS,
};

struct search {
    enum pid_lock_action action;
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
    complain("%.1500s has %s %s lock of process %d on host %s%s", s->path,
             l->is_exclusive ? "an exclusive" : "a shared", l->kind, (int)l->pid, l->host,
             is_silent ? FORMATTED(", which is unresponsive; if it has failed, run %s",
                                   COMMAND("fence %s", l->host))
                       : "");
}

static const struct listed_lock *first_lock(const struct search *s, uint64_t ino)
{
    const struct listed_lock key = {.ino = ino}, *items = s->locks.items;
    const struct listed_lock *first = bsearch(&key, items, s->locks.count, sizeof key, by_inode);
    while (first && first > items && first[-1].ino == ino)
        first--;
    return first;
}

/* Reports one lock of each host, because a database can have thousands on one file. */
static void check_file(struct search *s, uint64_t ino)
{
    const struct listed_lock *first = s->action == BREAK_PID_LOCKS ? NULL : first_lock(s, ino);
    const struct listed_lock *end = s->locks.items + s->locks.count;
    for (const struct listed_lock *l = first; l && l < end && l->ino == ino; l++)
        if ((l == first || by_inode_and_host(l - 1, l) != 0) && s->found++ < SHOWN_MAX)
            report(s, l);
}

/* After a failure, the restore reports the PID file that it cannot change. */
static void break_lock(const struct search *s, uint64_t ino)
{
    struct admin_response response;
    struct buffer params = {0};
    pack_map(&params, 1);
    pack_key_u64(&params, "inode", ino);
    if (admin_ask(s->state_dir, "lock_break", &params, -1, 0, &response) == 0)
        admin_response_deinit(&response);
    buffer_deinit(&params);
}

/* After any other error, the lock counts as held. */
static bool is_confirmed(int dir)
{
    return fgetxattr(dir, "paxfs.pid_lock", NULL, 0) >= 0 || errno != ESRCH;
}

static void check_pid_lock(struct search *s, int dir, uint64_t ino)
{
    const struct listed_lock *l = first_lock(s, ino);
    bool is_held = false;
    if (!l)
        return;
    s->has_pid_lock = true;
    if (s->action == BREAK_PID_LOCKS)
        break_lock(s, ino);
    else if (s->action == PROBE_PID_LOCKS)
        is_held = is_confirmed(dir);
    else if (s->action == REPORT_PID_LOCKS)
        is_held = strcmp(l->state, "silent") != 0;
    if (is_held && s->found++ < SHOWN_MAX)
        complain("%.1500s is used by a database: process %d on host %s", s->path, (int)l->pid,
                 l->host);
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
    if (st.st_dev == s->device)
        check_pid_lock(s, fd, st.st_ino);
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
        check_file(s, top.st_ino);
    int rc = S_ISDIR(top.st_mode) ? check_directory(s, parent, name) : 0;
    return rc < 0 ? strerror(-rc) : NULL;
}

static const char *search_anew(struct search *s, const struct place *target, int parent)
{
    s->locks.items = NULL;
    memcpy(s->path, target->path, sizeof s->path);
    const char *problem = search(s, target, parent);
    free(s->locks.items);
    return problem;
}

void locks_in_use_break_pid_locks(const struct place *target, const char *state_dir)
{
    struct search s = {.action = BREAK_PID_LOCKS, .state_dir = state_dir};
    int parent = place_open_parent(target, NULL);
    if (parent < 0)
        return;
    (void)search_anew(&s, target, parent);
    close(parent);
}

/* A probe can fence a database, so it waits until no other lock refuses the restore. */
int locks_in_use_check(const struct place *target, bool is_dry_run)
{
    struct search s = {.action = is_dry_run ? REPORT_PID_LOCKS : NOTE_PID_LOCKS};
    int parent = place_open_parent(target, NULL);
    if (parent < 0)
        return -1;
    const char *problem = search_anew(&s, target, parent);
    if (!is_dry_run && s.has_pid_lock && s.found == 0 && !problem) {
        s.action = PROBE_PID_LOCKS;
        problem = search_anew(&s, target, parent);
    }
    close(parent);
    if (s.found > SHOWN_MAX)
        complain("more locks are not shown; see %s", COMMAND("locks"));
    if (s.found > 0)
        complain("cannot restore %s: it is in use; stop the programs that hold these locks, or use "
                 "--ignore-locks, which can corrupt their files",
                 target->path);
    else if (problem)
        complain("cannot check %.1500s for locks: %s; try again as root when %s shows a quorum, or "
                 "stop its programs and use --ignore-locks",
                 s.path, problem, COMMAND("status"));
    return s.found > 0 || problem ? -1 : 0;
}
