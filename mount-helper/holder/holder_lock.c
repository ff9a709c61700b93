#include "mount-helper/holder/holder_lock.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/anchor.h"

#define LOCK_FILE "holder.lock"

enum { HOLDER_EXIT_MS = 1000, POLL_MS = 10 };

static int open_in(const char *state_dir, const char *name, int flags)
{
    char path[PATH_MAX];
    if (snprintf(path, sizeof path, "%s/%s", state_dir, name) >= (int)sizeof path)
        return -ENAMETOOLONG;
    int fd = open(ANCHORED(path), flags | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
    return fd < 0 ? -errno : fd;
}

/* `paxfs init` and `paxfs restore` would refuse a directory that has only this file. */
static int create(const char *state_dir)
{
    int config = open_in(state_dir, "config", O_PATH);
    if (config < 0)
        return config;
    close(config);
    return open_in(state_dir, LOCK_FILE, O_RDWR | O_CREAT);
}

int holder_lock_take(const char *state_dir)
{
    struct flock lock = {.l_type = F_WRLCK};
    int fd = open_in(state_dir, LOCK_FILE, O_RDWR); /* O_CREAT can block on a frozen disk */
    if (fd == -ENOENT)
        fd = create(state_dir);
    if (fd < 0)
        return fd;
    if (fcntl(fd, F_SETLK, &lock) == 0)
        return 0;
    int rc = errno == EACCES ? -EWOULDBLOCK : -errno;
    close(fd);
    return rc;
}

pid_t holder_lock_owner(const char *state_dir)
{
    struct flock lock = {.l_type = F_RDLCK};
    int fd = open_in(state_dir, LOCK_FILE, O_RDONLY);
    if (fd < 0)
        return 0;
    int rc = fcntl(fd, F_GETLK, &lock);
    close(fd);
    if (rc < 0 || lock.l_type == F_UNLCK)
        return 0;
    return lock.l_pid > 0 ? lock.l_pid : HOLDER_PID_UNKNOWN;
}

bool holder_lock_stays(const char *state_dir)
{
    for (int ms = 0; holder_lock_owner(state_dir) != 0; ms += POLL_MS) {
        if (ms >= HOLDER_EXIT_MS)
            return true;
        usleep(POLL_MS * 1000);
    }
    return false;
}

const char *holder_label(pid_t holder, char out[HOLDER_LABEL_SIZE])
{
    if (holder > 0)
        (void)snprintf(out, HOLDER_LABEL_SIZE, HOLDER_NAME " (pid %d)", (int)holder);
    else
        (void)snprintf(out, HOLDER_LABEL_SIZE, HOLDER_NAME "%s",
                       holder < 0 ? " (in another PID namespace)" : "");
    return out;
}
