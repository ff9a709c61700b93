#include "mount-helper/holder/log_rotation.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/in_place.h"

#define LOG_NAME "/paxfsd.log"

/* Sets @path to "" unless stderr is the log. */
static void find_path(char path[PATH_MAX])
{
    ssize_t size = readlink("/proc/self/fd/2", path, PATH_MAX - 1);
    path[size < 0 ? 0 : size] = '\0';
    const char *name = strrchr(path, '/');
    if (!name || strcmp(name, LOG_NAME) != 0)
        path[0] = '\0';
}

static bool is_same_file(const struct stat *a, const struct stat *b)
{
    return a->st_dev == b->st_dev && a->st_ino == b->st_ino;
}

void log_rotation_follow(void)
{
    static char path[PATH_MAX];
    struct stat used, named, out;
    if (!path[0])
        find_path(path);
    if (!path[0] || fstat(STDERR_FILENO, &used) < 0 ||
        (stat(ANCHORED(path), &named) == 0 && is_same_file(&named, &used)))
        return;
    int fd = open(ANCHORED(path), O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        return; /* the lines go to the previous file until a later call succeeds */
    in_place_grow_exactly(fd);
    if (fstat(STDOUT_FILENO, &out) == 0 && is_same_file(&out, &used))
        dup2(fd, STDOUT_FILENO);
    dup2(fd, STDERR_FILENO);
    close(fd);
}
