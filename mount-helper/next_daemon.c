#include "mount-helper/next_daemon.h"

#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"
#include "base/text/complain.h"
#include "mount-helper/holder/processes.h"

enum { TRIAL_S = 10, POLL_US = 1000, CAUSE_SIZE = 128 };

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
    if (!processes_is_trusted(holder) ||
        !processes_read(holder, "cmdline", command, sizeof command))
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
