#include "base/anchor.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Commands of other versions look for this descriptor, so its number must stay. It is above those
 * that a holder or a daemon inherits. */
enum { ANCHOR_FD = 40 };

static struct {
    char dir[PATH_MAX], link[ANCHOR_LINK_SIZE];
    size_t dir_size; /* 0: nothing is anchored */
    int fd;          /* of anchor_take() */
} anchor;

static void set_anchor(const char *dir, const char *link)
{
    (void)snprintf(anchor.dir, sizeof anchor.dir, "%s", dir);
    (void)snprintf(anchor.link, sizeof anchor.link, "%s", link);
    anchor.dir_size = strlen(anchor.dir);
}

void anchor_take(const char *dir, int opened)
{
    char link[ANCHOR_LINK_SIZE];
    int fd = fcntl(opened, F_DUPFD_CLOEXEC, ANCHOR_FD);
    if (fd < 0)
        fd = opened; /* commands cannot find this one */
    else
        close(opened);
    anchor.fd = fd;
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (access(link, F_OK) == 0)
        set_anchor(dir, link);
}

int anchor_hold(const char *dir)
{
    int opened = open(ANCHORED(dir), O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (opened < 0)
        return -errno;
    anchor_take(dir, opened);
    return 0;
}

bool anchor_was_deleted(void)
{
    struct stat held;
    return anchor.dir_size && stat(anchor.link, &held) == 0 && held.st_nlink == 0;
}

void anchor_release(void)
{
    close(anchor.fd);
    anchor.dir_size = 0;
}

const char *anchor_link(pid_t process, char link[ANCHOR_LINK_SIZE])
{
    (void)snprintf(link, ANCHOR_LINK_SIZE, "/proc/%d/fd/%d", (int)process, ANCHOR_FD);
    return link;
}

void anchor_share(const char *dir, pid_t process)
{
    char link[ANCHOR_LINK_SIZE];
    set_anchor(dir, anchor_link(process, link));
}

const char *anchor_path(const char *path, char buffer[PATH_MAX])
{
    if (anchor.dir_size == 0 || strncmp(path, anchor.dir, anchor.dir_size) != 0)
        return path;
    const char *rest = path + anchor.dir_size;
    if (rest[0] == '\0')
        rest = "/."; /* a call that follows no link must still reach the directory */
    size_t link_size = strlen(anchor.link), rest_size = strlen(rest);
    if (rest[0] != '/' || link_size + rest_size >= PATH_MAX)
        return path;
    memcpy(buffer, anchor.link, link_size);
    memcpy(buffer + link_size, rest, rest_size + 1);
    return buffer;
}
