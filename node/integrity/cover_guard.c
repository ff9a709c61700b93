#include "node/integrity/cover_guard.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/escape.h"
#include "base/libc.h"
#include "base/log.h"
#include "base/privileges.h"
#include "base/text/advice.h"
#include "state/wal/fsck.h"

static constexpr int CHECK_MS = 500; /* a mount is noticed immediately, but not a rename */
static constexpr uint64_t EXAMINE_AGAIN_NS = 10 * NS_PER_S;

struct watched_path {
    char name[PATH_MAX];  /* "": none */
    struct stat examined; /* the last directory of this node that was found there */
    uint64_t retry_ns;
};

struct cover_guard {
    struct watched_path paths[2];
    uint64_t node_id, life;
    const struct incarnations *incarnations; /* constant while the daemon runs */
    int original, stop;
    _Atomic bool has_stopped;
};

/* A network or FUSE mount can show the original under another device number. The temporary file
 * then also appears in the working directory, which is the original. */
static bool create_mark(int dir)
{
    int file = openat(dir, "copied.new", O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (file < 0)
        return false;
    close(file);
    if (access("copied.new", F_OK) == 0) {
        (void)unlinkat(dir, "copied.new", 0);
        return false;
    }
    return renameat(dir, "copied.new", dir, "copied") == 0 && fsync(dir) == 0;
}

/* A write to a frozen disk cannot be killed. In a thread, it would keep the daemon from exiting,
 * and so from being restarted. A child that has none of the daemon's locks and sockets writes the
 * mark instead. */
static bool mark(int original, int dir)
{
    sigset_t all, before;
    int status = -1;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before); /* the child must run no handler */
    pid_t child = _Fork();
    if (child == 0) {
        bool is_ready = fchdir(original) == 0 && dup2(dir, 0) == 0;
        close_range(1, ~0U, 0);
        _exit(is_ready && create_mark(0) ? 0 : 1);
    }
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
    while (child > 0 && waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    return status == 0;
}

/* ---- at the start ---- */

static void mark_hidden(const struct host *h, int hidden)
{
    int own = open(ANCHORED(h->state_dir), O_PATH | O_DIRECTORY | O_CLOEXEC);
    int dir = openat(hidden, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (own >= 0 && dir >= 0 && mark(own, dir))
        log_event(LOG_INFO, "event=copy_marked path=\"%s\" hidden=1",
                  ESCAPED_IN_QUOTES(h->state_dir));
    if (own >= 0)
        close(own);
    if (dir >= 0)
        close(dir);
}

/* Returns true if a mount hides a later state. Marks one that this start will outdate. */
static bool check_hidden(const struct host *h)
{
    char mount_point[PATH_MAX];
    if (access(ANCHORED(FORMATTED("%s/comeback", h->state_dir)), F_OK) == 0)
        return false; /* a rejoin resets the history before the node ID changes */
    int hidden = config_open_covered(h->state_dir, &h->config, mount_point);
    if (hidden < 0)
        return false;
    enum kinship kinship = incarnations_compare(
        ANCHORED(h->state_dir), FORMATTED("/proc/self/fd/%d", hidden), h->config.node_id);
    if (kinship == KINSHIP_CONTAINS)
        mark_hidden(h, hidden);
    close(hidden);
    return kinship == KINSHIP_BEHIND;
}

int cover_guard_check(struct host *h, char *error, size_t error_size)
{
    char advice[CONFIG_ADVICE_SIZE];
    uint64_t before = privileges_raise(PRIVILEGE(CAP_SYS_ADMIN) | PRIVILEGE(CAP_DAC_READ_SEARCH));
    h->is_copy = check_hidden(h);
    if (h->is_copy) {
        (void)config_mark_copy(h->state_dir); /* without the mark, the next start checks again */
        (void)snprintf(error, error_size, "%s",
                       config_advise_copy(h->state_dir, &h->config, advice));
    }
    privileges_restore(before);
    return h->is_copy ? -EPERM : 0;
}

/* ---- while the daemon runs ---- */

static bool is_earlier_state(const struct cover_guard *g, const char *dir)
{
    struct progress found = {0};
    if (config_life(dir, &found.life) < 0)
        return false;
    if (found.life < g->life)
        found.batch = node_fsck_last_batch(dir);
    return incarnations_contain(g->incarnations, (struct progress){g->life, UINT64_MAX}, found);
}

/* A directory that stays unmarked would otherwise have its log read twice a second. */
static bool is_due(struct watched_path *p, int dir)
{
    struct stat found;
    if (fstat(dir, &found) < 0 ||
        (found.st_dev == p->examined.st_dev && found.st_ino == p->examined.st_ino &&
         clock_now_ns() < p->retry_ns))
        return false;
    p->examined = found;
    p->retry_ns = clock_now_ns() + EXAMINE_AGAIN_NS;
    return true;
}

static void check_path(const struct cover_guard *g, struct watched_path *p)
{
    struct config found;
    if (!p->name[0] || disk_check_place(g->original, p->name) == 0)
        return;
    int dir = open(p->name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return;
    const char *link = FORMATTED("/proc/self/fd/%d", dir);
    if (faccessat(dir, "copied", F_OK, 0) < 0 &&
        config_load_any_copy(link, &found, nullptr, 0) == 0 && found.node_id == g->node_id &&
        is_due(p, dir) && is_earlier_state(g, link) && mark(g->original, dir))
        log_event(LOG_INFO, "event=copy_marked path=\"%s\"", ESCAPED_IN_QUOTES(p->name));
    close(dir);
}

static void *run(void *guard)
{
    struct cover_guard *g = guard;
    struct pollfd events[] = {
        {.fd = g->stop, .events = POLLIN},
        {.fd = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC), .events = POLLPRI},
    };
    for (;;) {
        bool is_last = events[0].revents != 0;
        for (size_t i = 0; i < ARRAY_COUNT(g->paths); i++) {
            if (is_last)
                g->paths[i].retry_ns = 0;
            check_path(g, &g->paths[i]);
        }
        if (is_last)
            break;
        (void)poll(events, ARRAY_COUNT(events), CHECK_MS);
    }
    if (events[1].fd >= 0)
        close(events[1].fd);
    atomic_store(&g->has_stopped, true);
    return nullptr;
}

int cover_guard_open(const struct host *h, const char *alias, struct cover_guard **out)
{
    pthread_t thread = {0};
    struct cover_guard *g = calloc(1, sizeof *g);
    if (!g)
        return -ENOMEM;
    (void)snprintf(g->paths[0].name, PATH_MAX, "%s", h->state_dir);
    (void)snprintf(g->paths[1].name, PATH_MAX, "%s", alias ? alias : "");
    g->node_id = h->config.node_id;
    g->life = h->life;
    g->incarnations = &h->incarnations;
    g->original = open(ANCHORED(h->state_dir), O_PATH | O_DIRECTORY | O_CLOEXEC);
    g->stop = g->original < 0 ? -1 : eventfd(0, EFD_CLOEXEC);
    int error = g->stop < 0 ? errno : pthread_create(&thread, nullptr, run, g);
    if (error) {
        if (g->original >= 0)
            close(g->original);
        if (g->stop >= 0)
            close(g->stop);
        free(g);
        return -error;
    }
    pthread_setname_np(thread, "cover-guard");
    pthread_detach(thread);
    *out = g;
    return 0;
}

void cover_guard_stop(struct cover_guard *g)
{
    (void)eventfd_write(g->stop, 1);
}

bool cover_guard_has_stopped(const struct cover_guard *g)
{
    return atomic_load(&g->has_stopped);
}
