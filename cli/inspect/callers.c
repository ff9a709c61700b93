#include "cli/inspect/callers.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { FDS_MAX = 1024 }; /* examined per process */

/* The inodes that earlier searches have seen, by descriptor. Threads share their descriptors, and a
 * full search for each of hundreds of threads would take seconds. */
static uint64_t seen_inodes[FDS_MAX];

void callers_name(uint64_t pid, char *out, size_t room)
{
    char path[64];
    snprintf(path, sizeof path, "/proc/%" PRIu64 "/comm", pid);
    FILE *f = pid ? fopen(path, "re") : NULL;
    if (!f || !fgets(out, (int)room, f))
        out[0] = '\0';
    out[strcspn(out, "\n")] = '\0';
    if (f)
        fclose(f);
}

/* The path, below @mount, of the descriptor @name if it is of @ino. */
static bool is_open_as(int fds, const char *name, const char *mount, uint64_t ino, char *out)
{
    struct statx status;
    size_t size = strlen(mount);
    ssize_t length = readlinkat(fds, name, out, PATH_MAX - 1);
    if (length <= (ssize_t)size || memcmp(out, mount, size) != 0 || out[size] != '/')
        return false;
    out[length] = '\0';
    if (statx(fds, name, AT_STATX_DONT_SYNC, STATX_INO, &status) < 0)
        return false;
    unsigned long fd = strtoul(name, NULL, 10);
    if (fd < FDS_MAX)
        seen_inodes[fd] = status.stx_ino;
    if (status.stx_ino != ino)
        return false;
    memmove(out, out + size, (size_t)length - size + 1);
    return true;
}

bool callers_find_path(uint64_t pid, const char *mount, uint64_t ino, char *out)
{
    char path[64];
    snprintf(path, sizeof path, "/proc/%" PRIu64 "/fd", pid);
    DIR *dir = pid && mount[0] ? opendir(path) : NULL;
    struct dirent *entry;
    bool found = false;
    for (int fd = 0; dir && ino && !found && fd < FDS_MAX; fd++) {
        if (seen_inodes[fd] != ino)
            continue;
        snprintf(path, sizeof path, "%d", fd);
        found = is_open_as(dirfd(dir), path, mount, ino, out);
    }
    char other[PATH_MAX];
    const bool must_search = dir && !found; /* to the end, for the sake of the other threads */
    for (int i = 0; must_search && i < FDS_MAX && (entry = readdir(dir)); i++)
        found |= is_open_as(dirfd(dir), entry->d_name, mount, ino, found ? other : out);
    if (dir)
        closedir(dir);
    return found;
}

uint64_t callers_process(uint64_t thread)
{
    static const char key[] = "Tgid:";
    char path[64], line[256];
    uint64_t pid = 0;
    snprintf(path, sizeof path, "/proc/%" PRIu64 "/status", thread);
    FILE *f = fopen(path, "re");
    if (!f)
        return 0;
    while (pid == 0 && fgets(line, sizeof line, f))
        if (strncmp(line, key, strlen(key)) == 0)
            pid = strtoull(line + strlen(key), NULL, 10);
    fclose(f);
    return pid;
}
