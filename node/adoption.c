#include "node/adoption.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/disk.h"
#include "base/log.h"
#include "mount-helper/holder/displaced.h"
#include "mount-helper/holder/holder.h"
#include "mount-helper/holder/holding.h"
#include "mount-helper/holder/manager.h"
#include "rpc/admin.h"
#include "state/config.h"

#define REPLY_MS    45000 /* as long as the holder's watchdog waits */
#define POLL_US     20000
#define CGROUP_SIZE 4096

static bool is_locked(const char *state_dir)
{
    int lock = config_lock(state_dir);
    if (lock >= 0)
        close(lock);
    return lock == -EWOULDBLOCK;
}

/* Returns the process that listens on the admin socket, even if it hangs; 0 if there is none yet;
 * or -1 if it cannot be determined. */
static pid_t find_listener(const char *state_dir)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct ucred peer = {.pid = -1};
    socklen_t size = sizeof peer;
    int length =
        snprintf(address.sun_path, sizeof address.sun_path, "%s/admin.sock", ANCHORED(state_dir));
    if (length < 0 || (size_t)length >= sizeof address.sun_path)
        return -1;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return -1;
    if (connect(fd, (struct sockaddr *)&address, sizeof address) == 0)
        (void)getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size);
    else if (errno == ENOENT || errno == ECONNREFUSED)
        peer.pid = 0;
    close(fd);
    return peer.pid;
}

/* @cgroups is the text of /proc/self/cgroup. */
static bool is_listed_in(const char *cgroups, pid_t pid)
{
    char path[CGROUP_SIZE + 32], line[32], pids[CGROUP_SIZE] = "\n";
    size_t size = 0;
    const char *unified = strstr(cgroups, "0::/");
    if (!unified)
        return false;
    const char *name = strchr(unified, '/');
    snprintf(path, sizeof path, "/sys/fs/cgroup%.*s/cgroup.procs", (int)strcspn(name, "\n"), name);
    snprintf(line, sizeof line, "\n%d\n", (int)pid);
    return disk_read_all(path, pids + 1, sizeof pids - 2, &size) == 0 && strstr(pids, line);
}

static bool is_in_this_service(pid_t pid)
{
    char path[64], own[CGROUP_SIZE] = "", other[CGROUP_SIZE] = "";
    size_t size = 0;
    if (disk_read_all("/proc/self/cgroup", own, sizeof own - 1, &size) < 0)
        return false;
    snprintf(path, sizeof path, "/proc/%d/cgroup", (int)pid);
    if (disk_read_all(path, other, sizeof other - 1, &size) < 0) /* as with hidepid */
        return is_listed_in(own, pid);
    return strcmp(own, other) == 0;
}

/* Returns 0 if the daemon @pid now uses the new socket, or -errno. */
static int request_adoption(const char *state_dir, pid_t pid)
{
    struct admin_response response;
    char adopted[64];
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends) < 0) /* the holder inherits ends[0] */
        return -errno;
    int rc = admin_call(state_dir, "adopt", NULL, ends[1], REPLY_MS, &response);
    close(ends[1]);
    if (rc == 0) {
        rc = response.error[0] ? -EOPNOTSUPP : 0;
        admin_response_deinit(&response);
    }
    if (rc < 0) {
        close(ends[0]);
        return rc;
    }
    snprintf(adopted, sizeof adopted, "%d %d", ends[0], (int)pid);
    return setenv(HOLDER_ADOPTED_VARIABLE, adopted, 1) < 0 ? -errno : 0;
}

/* If a daemon's directory is no longer at its path, this process and the holder use that directory.
 * It is opened now, because the daemon exits once it is adopted. Returns its name. */
static const char *follow_daemon(const char *state_dir, char real[PATH_MAX])
{
    char number[16];
    if (displaced_resolve(state_dir, real) < 0 || !displaced_follow(real))
        return state_dir;
    int dir = open(ANCHORED(real), O_PATH | O_DIRECTORY); /* the holder inherits it */
    snprintf(number, sizeof number, "%d", dir);
    if (dir >= 0) {
        setenv(HOLDER_DISPLACED_VARIABLE, number, 1);
        anchor_take(real, dup(dir)); /* the path through the daemon's descriptor ends with it */
    }
    return real;
}

void adoption_begin(const char *state_dir)
{
    char real[PATH_MAX];
    if (!manager_spares_daemon() || !holding_is_wanted() || holding_had_holder())
        return;
    state_dir = follow_daemon(state_dir, real);
    /* A daemon that is starting or exiting has the lock but does not listen. */
    for (; is_locked(state_dir); usleep(POLL_US)) {
        pid_t pid = find_listener(state_dir);
        if (pid == 0)
            continue;
        if (pid < 0 || !is_in_this_service(pid))
            return;
        int rc = request_adoption(state_dir, pid);
        if (rc == 0)
            return;
        if (rc == -ETIMEDOUT || rc == -EOPNOTSUPP) {
            log_event(LOG_WARN, "event=not_adopted pid=%d error=\"%s\"", (int)pid, strerror(-rc));
            kill(pid, SIGKILL);
        }
    }
}

void adoption_on_request(struct restart *restart, struct admin_request *r, int socket)
{
    if (socket < 0 || !restart->host->takeover || holding_is_there()) {
        if (socket >= 0)
            close(socket);
        admin_reply_error(r, "adopt: this daemon is not waiting for a new paxfs-holder");
        return;
    }
    holding_adopt(socket);
    admin_reply(r, NULL);
    restart_on_adoption(restart);
}
