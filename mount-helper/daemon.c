#include "mount-helper/daemon.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/escape.h"
#include "base/in_place.h"
#include "base/libc.h"
#include "base/limits.h"
#include "base/programs.h"
#include "mount-helper/holder/displaced.h"
#include "mount-helper/holder/holder_lock.h"
#include "mount-helper/holder/holding.h"
#include "mount-helper/service.h"
#include "state/config.h"
#include "rpc/admin.h"

#define ANSWER_S    80 /* a large store is read first; systemd gives a mount 90 s */
#define TAKEOVER_S  15
#define PROBE_MS    2000
#define POLL_US     20000
#define DAEMON_NAME "paxfsd"

/* Runs in the child. Nothing of the caller's may stay open: whoever reads our output would wait for
 * ever. */
static _Noreturn void run_daemon(const struct daemon_launch *launch, const char *program, int log)
{
    char holder[PATH_MAX + sizeof(HOLDER_NAME) + 1];
    programs_find(HOLDER_NAME, holder, sizeof(holder));
    setsid();
    int null = open("/dev/null", O_RDONLY);
    if (null < 0 || dup2(null, STDIN_FILENO) < 0 || dup2(log, STDOUT_FILENO) < 0 ||
        dup2(log, STDERR_FILENO) < 0 || chdir("/") < 0)
        _exit(127);
    close_range(STDERR_FILENO + 1, ~0U, 0);
    const char *alias = displaced_alias(launch->state_dir);
    if (alias)
        setenv(DISPLACED_ALIAS_VARIABLE, alias, 1);
    char *arguments[] = {
        (char *)HOLDER_NAME,      (char *)program,
        (char *)"--state",        (char *)launch->state_dir,
        (char *)"--foreground",   (char *)(launch->pid_path ? "--pid-file" : NULL),
        (char *)launch->pid_path, NULL,
    };
    if (holding_is_wanted())
        execvp(holder, arguments);
    arguments[1] = (char *)DAEMON_NAME;
    execvp(program, arguments + 1);
    dprintf(STDERR_FILENO, "cannot run %s: %s\n", program, strerror(errno));
    _exit(127);
}

int daemon_start(const struct daemon_launch *launch, struct daemon_child *child, char *error,
                 size_t error_size)
{
    char program[PATH_MAX + sizeof(DAEMON_NAME) + 1];
    programs_find(DAEMON_NAME, program, sizeof(program));
    int log = open(ANCHORED(launch->log_path), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (log < 0) {
        int rc = -errno;
        snprintf(error, error_size, "cannot open the log %s: %s; check the directory",
                 launch->log_path, strerror(-rc));
        return rc;
    }
    in_place_grow_exactly(log);
    child->log_start = lseek(log, 0, SEEK_END);
    fflush(NULL); /* or the child would print what we have not yet */
    child->pid = fork();
    if (child->pid == 0)
        run_daemon(launch, program, log);
    int rc = child->pid < 0 ? -errno : 0;
    close(log);
    if (rc < 0)
        snprintf(error, error_size, "cannot start " DAEMON_NAME ": fork: %s; try again",
                 strerror(-rc));
    return rc;
}

/* The last line at or after @start: why it ended, in its own words. */
static void last_log_line(const char *path, off_t start, char *out, size_t room)
{
    char bytes[4096];
    snprintf(out, room, "no output in %s", path);
    int fd = open(ANCHORED(path), O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    off_t end = lseek(fd, 0, SEEK_END);
    off_t from = end - (off_t)sizeof(bytes) + 1;
    if (from < start)
        from = start;
    ssize_t size = pread(fd, bytes, sizeof(bytes) - 1, from);
    close(fd);
    if (size <= 0)
        return;
    while (size > 0 && bytes[size - 1] == '\n')
        size--;
    if (size == 0)
        return;
    bytes[size] = '\0';
    char *newline = strrchr(bytes, '\n');
    const char *line = newline ? newline + 1 : bytes;
    snprintf(out, room, "%.*s", (int)room - 1, line);
    escape_undo(out); /* complain() escapes it again */
}

int daemon_status(const char *state_dir, struct admin_response *response)
{
    uint64_t deadline = clock_now_ns() + PROBE_MS * NS_PER_MS;
    for (;;) {
        int rc = admin_call(state_dir, "status", NULL, -1, PROBE_MS, response);
        bool hung_up = rc == -ECONNRESET || rc == -EPIPE;
        if (!hung_up || clock_now_ns() >= deadline)
            return rc;
        usleep(POLL_US);
    }
}

int daemon_probe(const char *state_dir)
{
    struct admin_response response;
    int rc = daemon_status(state_dir, &response);
    if (rc == 0)
        admin_response_deinit(&response);
    return rc == -ECONNREFUSED ? -ENOENT : rc;
}

/* Is there a holder or a daemon, answering or not? The holder is checked first, because its daemon
 * could not start while this function has the lock. */
static bool is_taken(const char *state_dir)
{
    if (holder_lock_owner(state_dir) != 0)
        return true;
    int lock = config_lock(state_dir);
    if (lock >= 0)
        close(lock);
    return lock == -EWOULDBLOCK;
}

int daemon_await(const struct daemon_launch *launch, const struct daemon_child *child,
                 const volatile int *interrupted, char *error, size_t error_size)
{
    char line[768];
    int status = 0;
    bool has_exited = false;
    uint64_t deadline = clock_now_ns() + ANSWER_S * NS_PER_S;
    do {
        if (daemon_probe(launch->state_dir) == 0)
            return 0;
        has_exited = has_exited || waitpid(child->pid, &status, WNOHANG) == child->pid;
        /* Another one that is just starting is as good. */
        if (has_exited && !is_taken(launch->state_dir)) {
            last_log_line(launch->log_path, child->log_start, line, sizeof(line));
            if (WIFSIGNALED(status))
                snprintf(error, error_size,
                         DAEMON_NAME " was killed by signal %d (%s); see %s; last log line: %s",
                         WTERMSIG(status), strsignal(WTERMSIG(status)), launch->log_path, line);
            else
                snprintf(error, error_size, DAEMON_NAME " exited during startup: %s", line);
            return -ECHILD;
        }
        if (interrupted && *interrupted) {
            snprintf(error, error_size, "interrupted; " DAEMON_NAME " (pid %d) is still starting",
                     (int)child->pid);
            return -EINTR;
        }
        usleep(POLL_US);
    } while (clock_now_ns() < deadline);
    last_log_line(launch->log_path, child->log_start, line, sizeof(line));
    snprintf(error, error_size,
             DAEMON_NAME " (pid %d) did not respond within %d s and may still be opening its "
                         "store; mount again later, or see %s; last log line: %s",
             (int)child->pid, ANSWER_S, launch->log_path, line);
    return -ETIMEDOUT;
}

/* 0, or -errno with @error; -ENOENT: it cannot be started like this. */
static int start_service(const struct service *service, const char *state_dir,
                         const volatile int *interrupted, char *error, size_t error_size)
{
    char line[768];
    uint64_t deadline = clock_now_ns() + ANSWER_S * NS_PER_S;
    int rc = service_start(service, line, sizeof line);
    while (rc == 0 && daemon_probe(state_dir) != 0) { /* it may be between two daemons */
        usleep(POLL_US);
        if (clock_now_ns() >= deadline)
            rc = -ETIMEDOUT;
    }
    if (rc < 0 && interrupted && *interrupted)
        rc = -EINTR;
    if (rc == -EINTR)
        snprintf(error, error_size, "interrupted; the service %s is still starting", service->unit);
    else if (rc == -ETIMEDOUT)
        snprintf(error, error_size,
                 DAEMON_NAME " did not respond within %d s and may still be opening its store; "
                             "mount again later, or see: journalctl -u %s",
                 (int)ANSWER_S, service->unit);
    else if (rc == -ECHILD)
        snprintf(error, error_size, DAEMON_NAME " exited during startup: %s", line);
    return rc;
}

/* Like daemon_probe(), but waits up to @seconds for the next daemon of a holder. Returns
 * -EINPROGRESS, with @error, if that daemon is still expected. */
static int probe_next(const char *state_dir, unsigned seconds, const volatile int *interrupted,
                      char *error, size_t error_size)
{
    uint64_t deadline = clock_now_ns() + seconds * NS_PER_S;
    for (;;) {
        int rc = daemon_probe(state_dir);
        pid_t holder = rc == -ENOENT ? holder_lock_owner(state_dir) : 0;
        if (holder == 0)
            return rc;
        if (interrupted && *interrupted) {
            snprintf(error, error_size, "interrupted; " DAEMON_NAME " is still starting");
            return -EINPROGRESS;
        }
        if (clock_now_ns() >= deadline) {
            char label[HOLDER_LABEL_SIZE];
            snprintf(error, error_size,
                     "%s is still starting " DAEMON_NAME
                     " after %u s; see the daemon's log, and \"A daemon that does not "
                     "finish starting\" in docs/TROUBLESHOOTING.md",
                     holder_label(holder, label), seconds);
            return -EINPROGRESS;
        }
        usleep(POLL_US);
    }
}

bool daemon_await_takeover(const char *state_dir, char *error, size_t error_size)
{
    return probe_next(state_dir, TAKEOVER_S, NULL, error, error_size) != -EINPROGRESS;
}

int daemon_ensure(const struct daemon_launch *launch, const volatile int *interrupted, char *error,
                  size_t error_size)
{
    struct daemon_child child;
    /* A holder may be about to start its next daemon, or to exit and release its lock. */
    int rc = probe_next(launch->state_dir, ANSWER_S, interrupted, error, error_size);
    if (rc == 0)
        return 0;
    if (rc == -EINPROGRESS)
        return interrupted && *interrupted ? -EINTR : -ETIMEDOUT;
    if (rc != -ENOENT) {
        snprintf(error, error_size,
                 "its daemon is not responding: %s; see the daemon's log, or stop it",
                 strerror(-rc));
        return rc;
    }
    struct service service;
    if (service_find(launch->state_dir, &service)) {
        rc = start_service(&service, launch->state_dir, interrupted, error, error_size);
        if (rc != -ENOENT)
            return rc;
    }
    rc = daemon_start(launch, &child, error, error_size);
    return rc < 0 ? rc : daemon_await(launch, &child, interrupted, error, error_size);
}

/* True when the command line of @pid is "...paxfsd ... --state @state_dir ...": a pid in an old
 * file may by now be anybody's. */
static bool is_daemon_of(pid_t pid, const char *state_dir)
{
    char path[64], line[3 * PATH_MAX];
    size_t size;
    snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)pid);
    if (disk_read_all(path, line, sizeof(line) - 1, &size) < 0 || size == 0)
        return false; /* a zombie has none */
    line[size] = '\0';
    const char *end = line + size;
    const char *base = strrchr(line, '/');
    if (strcmp(base ? base + 1 : line, DAEMON_NAME) != 0)
        return false;
    for (const char *word = line + strlen(line) + 1; word < end; word += strlen(word) + 1) {
        if (strcmp(word, state_dir) == 0)
            return true;
    }
    return false;
}

pid_t daemon_parent_of(pid_t pid)
{
    char path[64], text[512];
    size_t size;
    int parent = 0;
    snprintf(path, sizeof(path), "/proc/%d/stat", (int)pid);
    if (disk_read_all(path, text, sizeof(text) - 1, &size) < 0)
        return 0;
    text[size] = '\0';
    const char *after = strrchr(text, ')'); /* the name before may have blanks */
    return after && sscanf(after, ") %*c %d", &parent) == 1 ? parent : 0;
}

pid_t daemon_holder(pid_t pid)
{
    char path[64], name[sizeof(HOLDER_NAME) + 1] = "";
    size_t size;
    pid_t parent = daemon_parent_of(pid);
    snprintf(path, sizeof(path), "/proc/%d/comm", (int)parent);
    bool is_one = parent > 1 && disk_read_all(path, name, sizeof(name) - 1, &size) == 0 &&
                  strncmp(name, HOLDER_NAME, strlen(HOLDER_NAME)) == 0;
    return is_one ? parent : 0;
}

static pid_t pid_in_file(const char *path)
{
    char text[32] = "";
    size_t size;
    if (disk_read_all(path, text, sizeof(text) - 1, &size) < 0)
        return 0;
    long pid = strtol(text, NULL, 10);
    return pid > 1 && pid <= INT_MAX ? (pid_t)pid : 0;
}

pid_t daemon_asked_pid(const char *state_dir)
{
    struct admin_response response;
    if (daemon_status(state_dir, &response) < 0)
        return 0;
    uint64_t pid = admin_get_u64(admin_get(&response.result, "node"), "pid", 0);
    admin_response_deinit(&response);
    return pid <= INT_MAX ? (pid_t)pid : 0;
}

pid_t daemon_pid(const char *pid_path, const char *state_dir)
{
    pid_t pid = pid_in_file(pid_path);
    if (pid > 0 && is_daemon_of(pid, state_dir))
        return pid;
    pid = daemon_asked_pid(state_dir);
    return pid > 1 && is_daemon_of(pid, state_dir) ? pid : 0;
}

int daemon_wait_gone(pid_t pid, int timeout_ms)
{
    /* A pidfd reports the end of a process also while nobody has reaped it. */
    int fd = (int)syscall(SYS_pidfd_open, pid, 0);
    if (fd < 0)
        return errno == ESRCH || errno == EINVAL ? 0 : -errno;
    struct pollfd wait = {.fd = fd, .events = POLLIN};
    uint64_t deadline = clock_now_ns() + (uint64_t)timeout_ms * NS_PER_MS;
    int ready;
    for (;;) {
        uint64_t now = clock_now_ns();
        int left_ms = now < deadline ? (int)((deadline - now) / NS_PER_MS) + 1 : 0;
        ready = poll(&wait, 1, left_ms);
        if (ready >= 0 || errno != EINTR)
            break;
    }
    int rc = ready > 0 ? 0 : ready == 0 ? -ETIMEDOUT : -errno;
    close(fd);
    return rc;
}
