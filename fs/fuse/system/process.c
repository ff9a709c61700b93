#include "fs/fuse/system/process.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/libc.h"
#include "base/limits.h"
#include "base/privileges.h"
#include "fs/fuse/system/caller.h"

enum {
    PID_BITS = 22,         /* the kernel's limit for pid_max */
    TASK_EXITING = 4,      /* PF_EXITING */
    TASK_IO_WORKER = 0x10, /* PF_IO_WORKER */
    STAT_FLAGS = 9,        /* fields of /proc/PID/stat */
    STAT_THREADS = 20,
    STAT_START_TIME = 22,
    STAT_EXIT_CODE = 52,
    ANCESTORS_MAX = 64,
};

/* Returns the number in field @index of the @text of /proc/PID/stat. The second field is the
 * program's name, which can contain any character. */
static uint64_t stat_field(const char *text, int index)
{
    const char *space = strrchr(text, ')');
    for (int i = 2; space && i < index; i++)
        space = strchr(space + 1, ' ');
    return space ? strtoull(space, NULL, 10) : 0;
}

static uint64_t identity_of(pid_t pid, const char *stat)
{
    return stat_field(stat, STAT_START_TIME) << PID_BITS | (uint64_t)pid;
}

pid_t process_id(uint64_t process)
{
    return (pid_t)(process & ((UINT64_C(1) << PID_BITS) - 1));
}

/* Returns the ID of @thread's process in the daemon's namespace, or 0. Sets @own_pid to the ID in
 * the process's own namespace. */
static pid_t read_pids(pid_t thread, pid_t *own_pid)
{
    char *status = caller_read_file(thread, "status");
    const char *line = status ? strstr(status, "\nNStgid:") : NULL;
    if (status && !line) /* the kernel has no PID namespaces */
        line = strstr(status, "\nTgid:");
    pid_t pid = *own_pid = 0;
    for (char *next = line ? strchr(line, ':') + 1 : NULL; next && *next == '\t';) {
        *own_pid = (pid_t)strtol(next, &next, 10);
        pid = pid ? pid : *own_pid;
    }
    free(status);
    return pid;
}

uint64_t process_with_pid(pid_t thread, pid_t own_pid)
{
    pid_t found, pid = read_pids(thread, &found);
    char *stat = pid && found == own_pid ? caller_read_file(pid, "stat") : NULL;
    uint64_t process = stat ? identity_of(pid, stat) : 0;
    free(stat);
    return process;
}

bool process_has_thread(uint64_t process, pid_t thread)
{
    pid_t own_pid;
    return read_pids(thread, &own_pid) == process_id(process);
}

/* The kernel finds the thread before it checks the permission, and signal 0 is never sent. */
bool process_id_has_thread(pid_t pid, pid_t thread)
{
    if (pid <= 0 || thread <= 0)
        return false;
    return pid == thread || syscall(SYS_tgkill, pid, thread, 0) == 0 || errno != ESRCH;
}

/* Returns true if @matches accepts one of the numeric names in the directory @path. */
static bool find_task(const char *path, bool (*matches)(pid_t task, const void *context),
                      const void *context)
{
    bool is_found = false;
    uint64_t before = privileges_raise(CALLER_PRIVILEGES);
    DIR *dir = opendir(path);
    for (const struct dirent *e; dir && !is_found && (e = readdir(dir));) {
        pid_t task = (pid_t)strtol(e->d_name, NULL, 10);
        is_found = task > 0 && matches(task, context);
    }
    if (dir)
        closedir(dir);
    privileges_restore(before);
    return is_found;
}

static bool is_running_thread(pid_t thread, const void *unused)
{
    (void)unused;
    char *stat = caller_read_file(thread, "stat");
    bool is_running = stat && !(stat_field(stat, STAT_FLAGS) & TASK_EXITING);
    free(stat);
    return is_running;
}

bool process_is_running(uint64_t process)
{
    char threads[48];
    pid_t pid = process_id(process);
    char *stat = caller_read_file(pid, "stat");
    if (!stat) /* the daemon may only be short of descriptors */
        return kill(pid, 0) == 0 || errno != ESRCH;
    bool is_same = identity_of(pid, stat) == process;
    bool has_main_thread = !(stat_field(stat, STAT_FLAGS) & TASK_EXITING);
    free(stat);
    snprintf(threads, sizeof threads, "/proc/%d/task", (int)pid);
    return is_same && (has_main_thread || find_task(threads, is_running_thread, NULL));
}

bool process_has_exited(uint64_t process)
{
    pid_t pid = process_id(process);
    char *stat = caller_read_file(pid, "stat");
    if (!stat)
        return kill(pid, 0) < 0 && errno == ESRCH;
    const char *name_end = strrchr(stat, ')');
    bool is_zombie = name_end && strncmp(name_end, ") Z", 3) == 0;
    bool has_exited =
        identity_of(pid, stat) != process || (is_zombie && stat_field(stat, STAT_THREADS) <= 1);
    free(stat);
    return has_exited;
}

uint64_t process_start_time_ns(pid_t pid)
{
    struct timespec uptime;
    char *stat = caller_read_file(pid, "stat");
    if (!stat)
        return 0;
    const uint64_t ticks = stat_field(stat, STAT_START_TIME);
    free(stat);
    clock_gettime(CLOCK_BOOTTIME, &uptime);
    const uint64_t boot_ns =
        clock_wall_ns() - (uint64_t)uptime.tv_sec * NS_PER_S - (uint64_t)uptime.tv_nsec;
    return boot_ns + ticks * (NS_PER_S / (uint64_t)sysconf(_SC_CLK_TCK));
}

/* Returns 0 if it is unknown. Unlike `stat`, `status` does not wait for an execve(). */
static pid_t parent_of(pid_t thread)
{
    char *status = caller_read_file(thread, "status");
    const char *line = status ? strstr(status, "\nPPid:") : NULL;
    pid_t parent = line ? (pid_t)strtol(strchr(line, ':') + 1, NULL, 10) : 0;
    free(status);
    return parent;
}

bool process_is_ancestor(uint64_t process, pid_t thread)
{
    pid_t own_pid, pid = read_pids(thread, &own_pid);
    for (int i = 0; i < ANCESTORS_MAX && pid && pid != process_id(process); i++)
        pid = parent_of(pid);
    return pid == process_id(process);
}

bool process_was_killed(pid_t thread)
{
    char *stat = caller_read_file(thread, "stat");
    const int status = stat ? (int)stat_field(stat, STAT_EXIT_CODE) : 0;
    free(stat);
    return WIFSIGNALED(status);
}

bool process_is_blocked(pid_t thread)
{
    char *status = caller_read_file(thread, "status");
    bool is_blocked = status && strstr(status, "\nState:\tD");
    free(status);
    return is_blocked;
}

bool process_is_io_worker(pid_t thread)
{
    char *stat = caller_read_file(thread, "stat");
    bool is_worker = stat && (stat_field(stat, STAT_FLAGS) & TASK_IO_WORKER);
    free(stat);
    return is_worker;
}

static bool file_begins_with(pid_t pid, const char *file, const char *prefix)
{
    char *text = caller_read_file(pid, file);
    bool begins = text && strncmp(text, prefix, strlen(prefix)) == 0;
    free(text);
    return begins;
}

bool process_is_postgresql(pid_t thread)
{
    return file_begins_with(thread, "comm", "postgres") ||
           file_begins_with(thread, "comm", "postmaster");
}

/* Only a child has the title "postgres: ". */
static bool is_backend_in(pid_t pid, const void *context)
{
    const struct statx *dir = context;
    struct statx cwd;
    char link[48];
    snprintf(link, sizeof link, "/proc/%d/cwd", (int)pid);
    return process_is_postgresql(pid) &&
           statx(AT_FDCWD, link, AT_STATX_DONT_SYNC, STATX_INO, &cwd) == 0 &&
           cwd.stx_dev_major == 0 && cwd.stx_dev_minor == dir->stx_dev_minor &&
           cwd.stx_ino == dir->stx_ino && file_begins_with(pid, "cmdline", "postgres: ");
}

bool process_is_backend_in(uint32_t device, uint64_t ino)
{
    return find_task("/proc", is_backend_in,
                     &(struct statx){.stx_dev_minor = device, .stx_ino = ino});
}

bool process_is_backend(pid_t thread, uint32_t device, uint64_t ino)
{
    uint64_t before = privileges_raise(CALLER_PRIVILEGES);
    bool is_backend =
        is_backend_in(thread, &(struct statx){.stx_dev_minor = device, .stx_ino = ino});
    privileges_restore(before);
    return is_backend;
}
