#include "mount-helper/service.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <spawn.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/escape.h"
#include "mount-helper/holder/holder.h"

#define DEFAULT_UNIT        "paxfsd"
#define INSTANCE_PREFIX     "/var/lib/paxfs-" /* also in packaging/CMakeLists.txt */
#define INSTANCE_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"
#define TIMED_OUT           124 /* exit code of timeout(1) */

/* Runs @command, a program and its arguments. Stores its stdout in @out, without trailing newlines,
 * and discards its stderr. Returns its exit code, or -1 if it did not run or was killed. */
static int run(const char *const *command, char *out, size_t room)
{
    posix_spawn_file_actions_t actions;
    int ends[2], status = -1;
    size_t size = 0;
    ssize_t got;
    pid_t child;
    out[0] = '\0';
    if (pipe2(ends, O_CLOEXEC) < 0)
        return -1;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO);
    posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
    int rc = posix_spawnp(&child, command[0], &actions, NULL, (char **)(uintptr_t)command, environ);
    posix_spawn_file_actions_destroy(&actions);
    close(ends[1]);
    while (rc == 0 && size < room - 1 && (got = read(ends[0], out + size, room - 1 - size)) != 0)
        size += got > 0 ? (size_t)got : 0; /* retry after EINTR */
    close(ends[0]);
    while (size > 0 && out[size - 1] == '\n')
        size--;
    out[size] = '\0';
    while (rc == 0 && waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    return rc == 0 && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static int systemctl(const struct service *s, const char *verb)
{
    const char *const command[] = {"systemctl", "--quiet", verb, s->unit, NULL};
    char out[256];
    return run(command, out, sizeof out) == 0 ? 0 : -EIO;
}

/* Sets @value to the unit's @property from `systemctl show`, or to "". */
static void show(const struct service *s, const char *property, char *value, size_t room)
{
    const char *const command[] = {"systemctl", "show",  "--value", "--property",
                                   property,    s->unit, NULL};
    run(command, value, room);
}

bool service_property(const char *unit, const char *property, char *value, size_t room)
{
    const char *const command[] = {"timeout",    "2",      "systemctl", "show", "--value",
                                   "--property", property, unit,        NULL};
    return access("/run/systemd/system", F_OK) == 0 && run(command, value, room) == 0;
}

static bool is_same_file(const char *one, const char *other)
{
    struct stat a, b;
    return stat(one, &a) == 0 && stat(other, &b) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}

/* Whether DIR in @command, "... argv[]=paxfsd --state DIR --foreground ; ...", is @state_dir. */
static bool uses_state_dir(char *command, const char *state_dir)
{
    char real[PATH_MAX], *rest = NULL;
    char *argv = strstr(command, "argv[]=");
    bool is_next = false;
    for (char *word = argv ? strtok_r(argv, " ", &rest) : NULL; word && strcmp(word, ";") != 0;
         word = strtok_r(NULL, " ", &rest)) {
        const char *dir = is_next ? word : strncmp(word, "--state=", 8) == 0 ? word + 8 : NULL;
        if (dir)
            return strcmp(realpath(dir, real) ? real : dir, state_dir) == 0;
        is_next = strcmp(word, "--state") == 0 || strcmp(word, "-s") == 0;
    }
    return false;
}

static bool runs(const struct service *s, const char *state_dir)
{
    char command[2 * PATH_MAX];
    show(s, "ExecStart", command, sizeof command);
    return uses_state_dir(command, state_dir);
}

bool service_find(const char *state_dir, struct service *s)
{
    if (geteuid() != 0 || access("/run/systemd/system", F_OK) < 0 ||
        !is_same_file("/proc/self/ns/mnt", "/proc/1/ns/mnt") || !is_same_file("/", "/proc/1/root"))
        return false;
    snprintf(s->unit, sizeof s->unit, DEFAULT_UNIT);
    if (runs(s, state_dir))
        return true;
    if (strncmp(state_dir, INSTANCE_PREFIX, strlen(INSTANCE_PREFIX)) != 0)
        return false;
    const char *name = state_dir + strlen(INSTANCE_PREFIX);
    /* The suffix is explicit because a name may itself end in a unit type. */
    int size = snprintf(s->unit, sizeof s->unit, DEFAULT_UNIT "@%s.service", name);
    return name[0] && !name[strspn(name, INSTANCE_CHARACTERS)] && (size_t)size < sizeof s->unit &&
           runs(s, state_dir);
}

/* Reads the daemon's last log line from the journal. */
static void read_last_line(const struct service *s, char *line, size_t size)
{
    char match[sizeof s->unit + 32];
    snprintf(match, sizeof match, "_SYSTEMD_UNIT=%s%s", s->unit,
             strchr(s->unit, '@') ? "" : ".service");
    const char *const sync[] = {"journalctl", "--sync", NULL};
    const char *const last[] = {
        "journalctl", "-q", "-ocat", "-n1", match, "SYSLOG_IDENTIFIER=paxfsd", NULL};
    run(sync, line, size);
    if (run(last, line, size) != 0 || !line[0])
        snprintf(line, size, "see: journalctl -u %s", s->unit);
    else
        escape_undo(line); /* complain() escapes it again */
}

int service_start(const struct service *s, char *line, size_t line_size)
{
    /* Ignore the unit's dependencies: the caller may be a mount that the boot is waiting for, and
     * waiting for the boot in turn would deadlock. */
    const char *const command[] = {
        "timeout", "--foreground", "80", "systemctl", "--job-mode=ignore-dependencies",
        "start",   s->unit,        NULL};
    systemctl(s, "reset-failed"); /* systemd refuses to start a unit that hit its start limit */
    int code = run(command, line, line_size);
    if (code == TIMED_OUT)
        return -ETIMEDOUT;
    if (code == 0)
        return service_is_up(s) ? 0 : -ENOENT;
    read_last_line(s, line, line_size);
    return -ECHILD;
}

int service_enable(const struct service *s)
{
    return systemctl(s, "enable");
}

bool service_is_up(const struct service *s)
{
    char state[64];
    show(s, "ActiveState", state, sizeof state);
    return strcmp(state, "active") == 0 || strcmp(state, "activating") == 0;
}

int service_stop(const struct service *s)
{
    return systemctl(s, "stop");
}

bool service_has_old_holder(const struct service *s, pid_t holder)
{
    char pid[64], environment[4096], path[64];
    char program[PATH_MAX] = "";
    show(s, "MainPID", pid, sizeof pid);
    show(s, "Environment", environment, sizeof environment);
    if (holder <= 0 || strtol(pid, NULL, 10) != holder ||
        !strstr(environment, HOLDER_KILL_MODE_VARIABLE "=process"))
        return false;
    snprintf(path, sizeof path, "/proc/%d/exe", (int)holder);
    if (readlink(path, program, sizeof program - 1) < 0)
        return false;
    return strstr(program, " (deleted)");
}

int service_restart(const struct service *s)
{
    return systemctl(s, "restart");
}
