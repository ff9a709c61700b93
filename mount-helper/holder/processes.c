#include "mount-helper/holder/processes.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PROC_PATH_SIZE = 64 };

bool processes_read(pid_t pid, const char *name, char *out, size_t room)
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

static bool is_shared(pid_t pid, const char *name)
{
    char own_path[PROC_PATH_SIZE], other_path[PROC_PATH_SIZE];
    struct stat own, other;
    snprintf(own_path, sizeof own_path, "/proc/self/%s", name);
    snprintf(other_path, sizeof other_path, "/proc/%d/%s", (int)pid, name);
    return stat(other_path, &other) == 0 && stat(own_path, &own) == 0 &&
           own.st_dev == other.st_dev && own.st_ino == other.st_ino;
}

/* Compares the real user ID, because any user can choose the arguments of a setuid program. */
bool processes_is_trusted(pid_t pid)
{
    char status[1024] = "", line[32];
    snprintf(line, sizeof line, "\nUid:\t%u\t", (unsigned)geteuid());
    return processes_read(pid, "status", status, sizeof status) && strstr(status, line) &&
           is_shared(pid, "ns/mnt") && is_shared(pid, "root");
}

/* The name is compared first, because reading the arguments of a blocked process can block. */
static bool is_wanted(pid_t pid, const char *program, processes_matches *matches,
                      const char *state_dir)
{
    char name[32] = "", command[3 * PATH_MAX] = "";
    if (!processes_read(pid, "comm", name, sizeof name))
        return false;
    name[strcspn(name, "\n")] = '\0';
    if (strcmp(name, program) != 0 || !processes_is_trusted(pid) ||
        !processes_read(pid, "cmdline", command, sizeof command))
        return false;
    for (const char *word = command; *word; word += strlen(word) + 1)
        if (strcmp(word, "--state") == 0)
            return matches(pid, word + sizeof "--state", state_dir);
    return matches(pid, "", state_dir);
}

pid_t processes_search(const char *program, processes_matches *matches, const char *state_dir)
{
    pid_t found = 0;
    DIR *processes = opendir("/proc");
    if (!processes)
        return 0;
    for (const struct dirent *entry; found == 0 && (entry = readdir(processes));) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (pid > 0 && is_wanted(pid, program, matches, state_dir))
            found = pid;
    }
    closedir(processes);
    return found;
}
