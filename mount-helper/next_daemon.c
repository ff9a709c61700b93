#include "mount-helper/next_daemon.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"
#include "base/text/complain.h"

enum { TRIAL_S = 10, POLL_US = 1000, PROC_PATH_SIZE = 64, CAUSE_SIZE = 128 };

/* Reads the start of /proc/@pid/@name into @out, which must be zeroed. Two NUL bytes remain. */
static bool read_proc(pid_t pid, const char *name, char *out, size_t room)
{
    char path[PROC_PATH_SIZE];
    snprintf(path, sizeof path, "/proc/%d/%s", (int)pid, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    ssize_t size = read(fd, out, room - 2);
    close(fd);
    return size > 0;
}

/* Compares the real user ID, because any user can choose the arguments of a setuid program. */
static bool is_trusted(pid_t pid)
{
    char status[1024] = "", line[32], path[PROC_PATH_SIZE];
    struct stat own, other;
    snprintf(line, sizeof line, "\nUid:\t%u\t", (unsigned)geteuid());
    snprintf(path, sizeof path, "/proc/%d/ns/mnt", (int)pid);
    return read_proc(pid, "status", status, sizeof status) && strstr(status, line) &&
           stat(path, &other) == 0 && stat("/proc/self/ns/mnt", &own) == 0 &&
           own.st_ino == other.st_ino;
}

/* Leaves @cause unchanged if @child succeeds. */
static void await_trial(pid_t child, char cause[CAUSE_SIZE])
{
    uint64_t deadline = clock_now_ns() + TRIAL_S * NS_PER_S;
    int status = 0;
    while (waitpid(child, &status, WNOHANG) == 0) {
        if (clock_now_ns() >= deadline) {
            kill(child, SIGKILL);
            snprintf(cause, CAUSE_SIZE, "--version did not finish within %d s", TRIAL_S);
            return;
        }
        usleep(POLL_US);
    }
    if (WIFSIGNALED(status))
        snprintf(cause, CAUSE_SIZE, "--version was ended by signal %d", WTERMSIG(status));
    else if (WEXITSTATUS(status) != 0)
        snprintf(cause, CAUSE_SIZE, "--version exited with %d", WEXITSTATUS(status));
}

static void try_program(char *program, char cause[CAUSE_SIZE])
{
    char *arguments[] = {program, (char *)"--version", NULL};
    posix_spawn_file_actions_t actions;
    pid_t child;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    int error = posix_spawn(&child, program, &actions, NULL, arguments, environ);
    posix_spawn_file_actions_destroy(&actions);
    if (error)
        snprintf(cause, CAUSE_SIZE, "%s", strerror(error));
    else
        await_trial(child, cause);
}

bool next_daemon_is_broken(pid_t holder)
{
    char command[2 * PATH_MAX] = "", cause[CAUSE_SIZE] = "";
    if (!is_trusted(holder) || !read_proc(holder, "cmdline", command, sizeof command))
        return false;
    char *program = command + strlen(command) + 1;
    if (program[0] == '/') /* any other name depends on the holder's environment */
        try_program(program, cause);
    if (cause[0])
        complain("restart: cannot run %s: %s; the current daemon keeps running. Reinstall paxfs, "
                 "then run the command again",
                 program, cause);
    return cause[0] != '\0';
}

/* The name is compared first, because reading the arguments of a blocked process can block. */
static bool is_holder_of(pid_t pid, const char *state_dir)
{
    char name[32] = "", command[3 * PATH_MAX] = "";
    if (!read_proc(pid, "comm", name, sizeof name) || strcmp(name, HOLDER_NAME "\n") != 0 ||
        !is_trusted(pid) || !read_proc(pid, "cmdline", command, sizeof command))
        return false;
    for (const char *word = command; *word; word += strlen(word) + 1)
        if (strcmp(word, "--state") == 0)
            return strcmp(word + sizeof "--state", state_dir) == 0;
    return false;
}

/* Up to version 0.14.1, a holder takes no lock, and it outlives an upgrade of its daemon. */
static pid_t search_holder(const char *state_dir)
{
    pid_t holder = 0;
    DIR *processes = opendir("/proc");
    if (!processes)
        return 0;
    for (const struct dirent *entry; holder == 0 && (entry = readdir(processes));) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (pid > 0 && is_holder_of(pid, state_dir))
            holder = pid;
    }
    closedir(processes);
    return holder;
}

pid_t next_daemon_holder(const char *state_dir)
{
    pid_t holder = holder_lock_owner(state_dir);
    return holder != 0 ? holder : search_holder(state_dir);
}
