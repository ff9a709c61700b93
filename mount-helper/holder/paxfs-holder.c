/* paxfs-holder: supervises paxfsd and keeps its mount open while the daemon is restarted.
 *
 * The holder knows nothing about files, and does as little as possible so that it does not crash.
 * If there is no mount to hold, it exits when the daemon exits, with the same status. After
 * HOLDER_STAY, it still restarts a daemon that has crashed.
 *
 * As the main process of a service, it forwards the daemon's notifications and acts as its
 * watchdog. A restart of the service begins with SIGINT. The holder then exits and leaves the
 * daemon running, and the next holder adopts it. If the unit does not allow that, the manager
 * stores /dev/fuse between two holders, and deadlocks if it accesses the mount meanwhile. */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/descriptor.h"
#include "base/libc.h"
#include "mount-helper/holder/holder.h"
#include "mount-helper/holder/holder_lock.h"
#include "mount-helper/holder/log_rotation.h"
#include "mount-helper/holder/manager.h"

#define FAILURES_MAX    4       /* consecutive failures after which the filesystem is remounted */
#define REAP_MS         200     /* maximum wait for a daemon to exit after its socket has closed */
#define PAUSE_MS        100     /* grows with each failure */
#define ABOVE_ALL       16      /* above all descriptors that a daemon starts with */
#define LIVENESS_CHECKS 4       /* liveness checks per watchdog timeout */
#define STOP_S          10      /* the daemon exits within 9 s */
#define MOUNT_PROGRAM   "paxfs" /* in the daemon's directory */

/* The strings of the last HOLDER_KEEP, in a memfd that the next holder inherits. */
struct texts {
    size_t size; /* 0: there is nothing to mount */
    char bytes[HOLDER_MESSAGE_MAX];
};

struct holder {
    char **command;
    const char *state_dir; /* NULL: the command names none */
    bool has_lock;
    int signals, memory, ahead;
    int device; /* -1: no mount is held */
    struct texts *texts;

    pid_t daemon;
    int socket;           /* to the daemon */
    bool is_adopted;      /* the daemon is not a child of this process */
    bool deposits_device; /* the daemon ends with this process, so the manager keeps the mount */
    bool stays;           /* the memory can have changes that an ended mount has left behind */
    bool is_ending;
    bool is_handing_over; /* this process is exiting, and another holder will take over */
    unsigned failures;    /* consecutive daemons that exited before HOLDER_HEALTHY */

    int check_interval_ms; /* interval of liveness checks; -1: no watchdog */
    bool sends_heartbeats; /* false until the daemon is serving */
    unsigned missed;       /* checks since the last heartbeat */
};

static void log_warning(const char *event, int number)
{
    const char *warning =
        manager_is_there() ? "<4>" : ""; /* sd-daemon(3): the journal's priority */
    log_rotation_follow();
    dprintf(STDERR_FILENO, "%sholder: event=%s number=%d\n", warning, event, number);
}

static void close_if_open(int *fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

static void release_mount(struct holder *h)
{
    if (h->device >= 0 && h->deposits_device)
        manager_drop(KEEPS_DEVICE);
    close_if_open(&h->device);
}

/* ---- processes ---- */

/* Passes @fd to the child as descriptor @number. The original is above all such numbers. */
static void pass_descriptor(int fd, int number)
{
    if (fd >= 0 && dup2(fd, number) < 0)
        _exit(127);
}

static void unblock_signals(void)
{
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
}

[[noreturn]] static void run_daemon(const struct holder *h, int socket)
{
    pass_descriptor(socket, HOLDER_SOCKET);
    pass_descriptor(h->memory, HOLDER_MEMORY);
    pass_descriptor(h->device, HOLDER_DEVICE);
    pass_descriptor(h->ahead, HOLDER_AHEAD);
    if (h->device < 0)
        close(HOLDER_DEVICE);
    close_range(HOLDER_AHEAD + 1, ~0U, 0);
    unblock_signals();
    setenv(HOLDER_VARIABLE, h->device < 0 ? "none" : "mount", 1);
    execvp(h->command[0], h->command);
    dprintf(STDERR_FILENO, "cannot run %s: %s\n", h->command[0], strerror(errno));
    _exit(127);
}

static int above_all(int fd)
{
    int moved = fcntl(fd, F_DUPFD_CLOEXEC, ABOVE_ALL);
    close(fd);
    return moved;
}

/* Locks the state directory, and holds it, so that commands and the next daemon find it even if it
 * is covered or moved (mount-helper/holder/displaced.h). Returns as holder_lock_take(). */
static int take_state_dir(const char *state_dir)
{
    char real[PATH_MAX];
    int rc = holder_lock_take(state_dir);
    if (rc == 0 && realpath(state_dir, real))
        (void)anchor_hold(real);
    return rc;
}

/* Like take_state_dir(), but prefers the displaced directory of an adopted daemon. */
static int inherit_state_dir(const char *state_dir)
{
    char real[PATH_MAX];
    const char *displaced = getenv(HOLDER_DISPLACED_VARIABLE);
    if (!displaced)
        return take_state_dir(state_dir);
    const char *name = realpath(state_dir, real) ? real : state_dir;
    anchor_take(name, (int)strtol(displaced, NULL, 10));
    unsetenv(HOLDER_DISPLACED_VARIABLE);
    return holder_lock_take(name);
}

/* Returns true if the state directory was deleted, and another state was put in its place. */
static bool is_replaced(const char *state_dir)
{
    char config[PATH_MAX];
    return anchor_was_deleted() &&
           snprintf(config, sizeof config, "%s/config", state_dir) < (int)sizeof config &&
           access(config, F_OK) == 0;
}

static int start_daemon(struct holder *h)
{
    int ends[2];
    log_rotation_follow();
    if (h->state_dir && !h->has_lock)
        h->has_lock = take_state_dir(h->state_dir) == 0;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
        return -errno;
    h->socket = above_all(ends[0]);
    int socket = above_all(ends[1]);
    h->daemon = h->socket < 0 || socket < 0 ? -1 : fork();
    if (h->daemon == 0)
        run_daemon(h, socket);
    int rc = h->daemon < 0 ? -errno : 0;
    close_if_open(&socket);
    h->is_adopted = false;
    h->sends_heartbeats = false;
    manager_notify("WATCHDOG=1");
    return rc;
}

/* Returns string @index of the last HOLDER_KEEP, or NULL. */
static const char *text(const struct holder *h, int index)
{
    const char *t = h->texts->bytes, *end = t + h->texts->size;
    for (; index > 0 && t < end; index--)
        t += strlen(t) + 1;
    return t < end ? t : NULL;
}

/* Uses the directory of the daemon's program, or PATH if the daemon has no directory. */
static void find_mount_program(const char *daemon, char *out, size_t room)
{
    const char *slash = strrchr(daemon, '/');
    int size = slash ? (int)(slash - daemon) + 1 : 0;
    snprintf(out, room, "%.*s" MOUNT_PROGRAM, size, daemon);
}

/* Mounts again with the previous arguments. `paxfs mount` removes the dead mount first. */
static void remount(struct holder *h)
{
    char program[4096 + sizeof MOUNT_PROGRAM];
    release_mount(h);
    const char *state = text(h, 0), *dir = text(h, 1), *options = text(h, 2);
    if (!options)
        return;
    log_warning("mounts_anew", 0);
    find_mount_program(h->command[0], program, sizeof program);
    if (fork() == 0) {
        unblock_signals();
        prctl(PR_SET_PDEATHSIG, SIGTERM); /* it must not start a service that was stopped */
        execlp(program, MOUNT_PROGRAM, "mount", state, dir, "-o", options, (char *)NULL);
        _exit(127);
    }
}

/* The daemon has given up the privileges that are needed to delete the files of other users. */
static void purge(const struct holder *h, const char *bytes, int output)
{
    char program[4096 + sizeof MOUNT_PROGRAM];
    find_mount_program(h->command[0], program, sizeof program);
    log_rotation_follow();
    if (h->state_dir && output >= 0 && fork() == 0) {
        pass_descriptor(output, STDOUT_FILENO);
        close_range(STDERR_FILENO + 1, ~0U, 0);
        unblock_signals();
        execlp(program, HOLDER_PURGER_NAME, h->state_dir, bytes, (char *)nullptr);
        _exit(127);
    }
    close_if_open(&output);
}

/* ---- messages from the daemon ---- */

static void keep(struct holder *h, int device, const char *texts, size_t size)
{
    release_mount(h);
    h->device = device;
    if (h->deposits_device)
        manager_keep(KEEPS_DEVICE, device);
    if (size == 0)
        return;
    memcpy(h->texts->bytes, texts, size);
    h->texts->bytes[size] = '\0'; /* terminate the last string even if the message did not */
    h->texts->size = size;
}

/* Forwards a notification, because the manager accepts them only from the main process. */
static void forward_notification(struct holder *h, const char *state)
{
    if (strcmp(state, "WATCHDOG=1") == 0) {
        h->sends_heartbeats = true;
        h->missed = 0;
    }
    manager_notify(state);
}

/* Handles one message. Returns false if the daemon has exited, which closed all its files. */
static bool receive_message(struct holder *h)
{
    char bytes[HOLDER_MESSAGE_MAX];
    int fd;
    ssize_t size = descriptor_receive(h->socket, bytes, sizeof bytes, &fd);
    if (size == -EINTR)
        return true;
    if (size <= 0)
        return false;
    fd = fd < 0 ? -1 : above_all(fd);
    bytes[size < HOLDER_MESSAGE_MAX ? size : HOLDER_MESSAGE_MAX - 1] = '\0';
    switch ((enum holder_message)bytes[0]) {
    case HOLDER_KEEP:
        keep(h, fd, bytes + 1, (size_t)size - 1);
        break;
    case HOLDER_DROP:
        release_mount(h);
        h->texts->size = 0;
        break;
    case HOLDER_MOUNT:
        remount(h);
        break;
    case HOLDER_HEALTHY:
        h->failures = 0;
        break;
    case HOLDER_STAY:
        h->stays = true;
        break;
    case HOLDER_LEAVE:
        h->stays = false;
        break;
    case HOLDER_PURGE:
        purge(h, bytes + 1, fd);
        break;
    case HOLDER_NOTIFY:
        forward_notification(h, bytes + 1);
        break;
    }
    return true;
}

/* ---- restarting the daemon ---- */

/* Reaps the mount and purge commands, and the previous daemons that outlasted reap(). The status of
 * the current daemon is left for reap(). */
static void reap_others(const struct holder *h)
{
    for (;;) {
        siginfo_t child = {0};
        if (waitid(P_ALL, 0, &child, WEXITED | WNOHANG | WNOWAIT) < 0 || child.si_pid == 0 ||
            child.si_pid == h->daemon)
            return;
        (void)waitpid(child.si_pid, NULL, WNOHANG);
    }
}

/* Forwards termination signals to the daemon. */
static void forward_signal(struct holder *h)
{
    struct signalfd_siginfo info;
    if (read(h->signals, &info, sizeof info) != (ssize_t)sizeof info)
        return;
    if (info.ssi_signo == SIGCHLD) {
        reap_others(h);
        return;
    }
    if (info.ssi_signo == SIGALRM) {
        log_warning("daemon_hangs", h->daemon);
        kill(h->daemon, SIGKILL);
        return;
    }
    h->is_handing_over = info.ssi_signo == SIGINT && manager_is_there();
    if (h->is_handing_over && !h->deposits_device)
        _exit(HOLDER_EXIT_RESTART); /* the daemon serves the mount until it is adopted */
    if (!h->is_ending && manager_spares_daemon())
        alarm(STOP_S);
    h->is_ending = true;
    kill(h->daemon, h->is_handing_over ? HOLDER_SIGNAL_RESTART : (int)info.ssi_signo);
}

/* Runs when the daemon has been silent for one check interval. The manager's watchdog would kill
 * the whole service, including this process, and would not allow for a daemon that is starting. */
static void check_liveness(struct holder *h)
{
    if (!h->sends_heartbeats) {
        manager_notify("WATCHDOG=1");
    } else if (++h->missed == LIVENESS_CHECKS - 1) {
        log_warning("daemon_hangs", h->daemon);
        kill(h->daemon, SIGKILL);
    }
}

static void serve(struct holder *h)
{
    struct pollfd fds[] = {{.fd = h->socket, .events = POLLIN},
                           {.fd = h->signals, .events = POLLIN}};
    bool is_alive = true;
    while (is_alive) {
        int ready = poll(fds, 2, h->check_interval_ms);
        if (ready == 0)
            check_liveness(h);
        if (ready <= 0)
            continue;
        if (fds[1].revents)
            forward_signal(h);
        if (fds[0].revents)
            is_alive = receive_message(h);
    }
    close_if_open(&h->socket);
}

static void sleep_ms(long ms)
{
    struct timespec t = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};
    nanosleep(&t, NULL);
}

/* Returns the daemon's wait status. A thread of a killed daemon can be stuck in the kernel until
 * the next daemon replies to its FUSE request, so the wait is bounded. That thread never runs
 * again. */
static int reap(struct holder *h)
{
    int status = SIGKILL, other;
    if (h->is_adopted) /* only its parent receives the status */
        status = h->is_ending ? 0 : HOLDER_EXIT_RESTART << 8; /* as WEXITSTATUS() reads it */
    for (int waited_ms = 0; waited_ms < REAP_MS; waited_ms++) {
        if (h->is_adopted ? kill(h->daemon, 0) < 0
                          : waitpid(h->daemon, &status, WNOHANG) == h->daemon)
            break;
        sleep_ms(1);
    }
    while (waitpid(-1, &other, WNOHANG) > 0) {
    }
    return status;
}

/* Exits with the daemon's status, so that the parent of this process receives it. */
static int exit_like_daemon(int status)
{
    const struct rlimit no_core = {0, 0};
    if (WIFEXITED(status))
        return WEXITSTATUS(status);
    setrlimit(RLIMIT_CORE, &no_core);
    unblock_signals();
    signal(WTERMSIG(status), SIG_DFL);
    raise(WTERMSIG(status));
    return 1;
}

/* Returns true if a daemon that exited with @status must be restarted. */
static bool should_restart(const struct holder *h, int status)
{
    if (h->is_ending)
        return false;
    if (WIFEXITED(status) && WEXITSTATUS(status) == HOLDER_EXIT_RESTART)
        return true;
    if (WIFEXITED(status) && WEXITSTATUS(status) == 0)
        return false; /* a clean stop */
    bool is_needed = h->device >= 0 || (h->stays && WIFSIGNALED(status));
    return is_needed && h->failures <= 2 * FAILURES_MAX;
}

/* Takes the daemon that the previous holder left running. Returns false if there is none. */
static bool adopt(struct holder *h)
{
    const char *adopted = getenv(HOLDER_ADOPTED_VARIABLE);
    if (!adopted)
        return false;
    char *end = NULL;
    h->socket = above_all((int)strtol(adopted, &end, 10));
    h->daemon = (pid_t)strtol(end, NULL, 10);
    unsetenv(HOLDER_ADOPTED_VARIABLE);
    h->is_adopted = h->sends_heartbeats = h->socket >= 0 && h->daemon > 1;
    return h->is_adopted;
}

static int run(struct holder *h)
{
    if (adopt(h)) {
        serve(h); /* it sends its mount, and then exits for a restart */
        int status = reap(h);
        if (h->is_ending)
            return h->is_handing_over ? HOLDER_EXIT_RESTART : exit_like_daemon(status);
    }
    bool is_lost =
        h->device < 0 && h->texts->size > 0; /* the previous holder exited before it remounted */
    for (;;) {
        bool is_given_up = h->failures == FAILURES_MAX;
        if (is_given_up) /* the inherited state makes every daemon fail */
            release_mount(h);
        int rc = start_daemon(h);
        if (rc < 0) {
            log_warning("cannot_start", rc);
            return 1;
        }
        if (is_given_up || is_lost)
            remount(h);
        is_lost = false;
        h->failures++; /* reset by HOLDER_HEALTHY */
        serve(h);
        int status = reap(h);
        if (h->is_handing_over)
            return HOLDER_EXIT_RESTART;
        if (!should_restart(h, status))
            return exit_like_daemon(status);
        log_warning("daemon_ended", status);
        /* As long as the original exists, the next daemon continues in it: a copy is outdated. */
        if (WIFSIGNALED(status) && h->state_dir && is_replaced(h->state_dir)) {
            anchor_release();
            h->has_lock = false;
        }
        manager_notify(
            "STATUS=paxfsd exited and was restarted; see the warnings in this unit's journal");
        if (h->failures > 1)
            sleep_ms(PAUSE_MS * (long)h->failures);
    }
}

static int new_memory(const char *name)
{
    return above_all(memfd_create(name, MFD_CLOEXEC));
}

/* Inherits the descriptors of the previous holder, or creates new ones. Returns 0 or -errno. */
static int begin(struct holder *h)
{
    int kept[KEEPS_COUNT];
    manager_take(kept);
    for (int k = 0; k < KEEPS_COUNT; k++)
        kept[k] = kept[k] < 0 ? -1 : above_all(kept[k]);
    bool is_first = kept[KEEPS_MEMORY] < 0 || kept[KEEPS_TEXTS] < 0;
    h->device = is_first ? -1 : kept[KEEPS_DEVICE];
    if (kept[KEEPS_DEVICE] >= 0 && !h->deposits_device) /* the unit has changed */
        manager_drop(KEEPS_DEVICE);
    h->memory = is_first ? new_memory("paxfs") : kept[KEEPS_MEMORY];
    h->ahead = kept[KEEPS_AHEAD] < 0 ? new_memory("ahead") : kept[KEEPS_AHEAD];
    int texts = is_first ? new_memory("texts") : kept[KEEPS_TEXTS];
    if (h->memory < 0 || h->ahead < 0 || texts < 0 || ftruncate(texts, sizeof *h->texts) < 0)
        return -errno;
    h->texts = mmap(NULL, sizeof *h->texts, PROT_READ | PROT_WRITE, MAP_SHARED, texts, 0);
    if (h->texts == MAP_FAILED)
        return -errno;
    if (is_first) {
        manager_keep(KEEPS_MEMORY, h->memory);
        manager_keep(KEEPS_TEXTS, texts);
    }
    if (kept[KEEPS_AHEAD] < 0)
        manager_keep(KEEPS_AHEAD, h->ahead);
    close(texts);
    return 0;
}

/* Returns the state directory among the daemon's arguments, or NULL. */
static const char *find_state_dir(int count, char **command)
{
    static const struct option options[] = {{"state", required_argument, NULL, 's'}, {0}};
    const char *state_dir = NULL;
    /* "-" keeps the order of the arguments, and ":" suppresses errors about the other options. */
    for (int option; (option = getopt_long(count, command, "-:s:l:p:", options, NULL)) != -1;)
        if (option == 's')
            state_dir = optarg;
    return state_dir;
}

/* Returns false if another holder has the state directory. After any other failure, the daemon
 * may still be able to run, or else reports the cause. An adopted daemon is about to exit, so its
 * holder must stay in any case. */
static bool lock_state_dir(const char *state_dir, bool *has_lock)
{
    char other[HOLDER_LABEL_SIZE];
    int rc = state_dir ? inherit_state_dir(state_dir) : 0;
    *has_lock = rc == 0;
    if (rc == -EWOULDBLOCK && !getenv(HOLDER_ADOPTED_VARIABLE)) {
        dprintf(STDERR_FILENO,
                HOLDER_NAME ": %s: another %s is running on this state directory; use its daemon, "
                            "or stop it with paxfs stop --state '%s'\n",
                state_dir, holder_label(holder_lock_owner(state_dir), other), state_dir);
        return false;
    }
    if (rc < 0 && rc != -ENOENT)
        log_warning("cannot_lock", rc);
    return true;
}

int main(int argc, char **argv)
{
    if (argc < 2) {
        fputs("usage: paxfs-holder PROGRAM ARGUMENT...\n"
              "Supervise paxfsd and keep its mount open while it restarts. This program is started "
              "by\n"
              "paxfs mount, or by paxfsd when it runs as a service.\n",
              stderr);
        return 1;
    }
    const char *state_dir = find_state_dir(argc - 1, argv + 1);
    bool has_lock;
    if (!lock_state_dir(state_dir, &has_lock))
        return 1;
    sigset_t handled;
    sigemptyset(&handled);
    sigaddset(&handled, SIGTERM);
    sigaddset(&handled, SIGINT);
    sigaddset(&handled, SIGHUP);
    sigaddset(&handled, SIGCHLD);
    sigaddset(&handled, SIGALRM);
    sigprocmask(SIG_BLOCK, &handled, NULL);
    int watchdog_ms = manager_watchdog_ms();
    struct holder h = {.command = argv + 1,
                       .state_dir = state_dir,
                       .has_lock = has_lock,
                       .device = -1,
                       .socket = -1,
                       .deposits_device = !manager_spares_daemon(),
                       .check_interval_ms = watchdog_ms > 0 ? watchdog_ms / LIVENESS_CHECKS : -1};
    int rc = begin(&h);
    h.signals = above_all(signalfd(-1, &handled, SFD_CLOEXEC));
    if (rc < 0 || h.signals < 0) {
        log_warning("cannot_start", rc < 0 ? rc : -errno);
        return 1;
    }
    return run(&h);
}
