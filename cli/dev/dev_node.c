#include "cli/dev/dev_node.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/text/complain.h"
#include "cli/cluster/joining.h"
#include "mount-helper/mounting.h"
#include "mount-helper/holder/holder_lock.h"
#include "state/config.h"
#include "state/keyfile.h"

#define KILL_MS 10000
#define STOP_MS 12000 /* the daemon promises 10 s */

enum { STOP_ROUNDS = 3 };

static int set_path(char *out, const char *format, ...) __attribute__((format(printf, 2, 3)));
static int set_path(char *out, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(out, PATH_MAX, format, arguments);
    va_end(arguments);
    return size < 0 || size >= PATH_MAX ? -ENAMETOOLONG : 0;
}

int dev_node_init(struct dev_node *n, const char *cluster_dir, unsigned number, unsigned port)
{
    *n = (struct dev_node){.number = number};
    snprintf(n->name, sizeof(n->name), "n%u", number);
    snprintf(n->address, sizeof(n->address), "127.0.0.%u:%u", number, port);
    if (set_path(n->dir, "%s/%s", cluster_dir, n->name) < 0 ||
        set_path(n->state, "%s/state", n->dir) < 0 || set_path(n->mnt, "%s/mnt", n->dir) < 0 ||
        set_path(n->pid_path, "%s/paxfsd.pid", n->dir) < 0 ||
        set_path(n->log_path, "%s/paxfsd.log", n->dir) < 0)
        return -ENAMETOOLONG;
    return 0;
}

static int make_dir(const char *path)
{
    if (mkdir(path, 0755) == 0 || errno == EEXIST)
        return 0;
    int rc = -errno;
    complain("cannot create %s: %s; check the path", path, strerror(-rc));
    return rc;
}

static bool has_config(const struct dev_node *n)
{
    char path[PATH_MAX];
    return set_path(path, "%s/config", n->state) == 0 && access(path, F_OK) == 0;
}

static int make_dirs(const struct dev_node *n)
{
    int rc = make_dir(n->dir);
    /* A dead mount answers mkdir with ENOTCONN: whatever is mounted there is looked at later. */
    if (rc == 0 && mounting_state(n->mnt, n->state) == MOUNT_NONE)
        rc = make_dir(n->mnt);
    return rc;
}

int dev_node_join(const struct dev_node *n, const char *text)
{
    struct token token;
    if (token_parse(text, &token) < 0) {
        complain("%s: the daemon returned no valid token; check that paxfs and paxfsd have the "
                 "same version",
                 n->name);
        return -EBADMSG;
    }
    int rc = make_dirs(n);
    struct endpoint e;
    (void)snprintf(e.local, sizeof e.local, "%s", n->address);
    memcpy(e.advertised, e.local, sizeof e.advertised);
    return rc < 0 ? rc : joining_join(n->state, &e, &token);
}

int dev_node_retire(const struct dev_node *n)
{
    char path[PATH_MAX];
    if (set_path(path, "%s/removed", n->dir) < 0)
        return -ENAMETOOLONG;
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0)
        complain("cannot create %s: %s", path, strerror(errno));
    else
        close(fd);
    return fd < 0 ? -EIO : 0;
}

bool dev_node_is_retired(const struct dev_node *n)
{
    char path[PATH_MAX];
    return set_path(path, "%s/removed", n->dir) == 0 && access(path, F_OK) == 0;
}

int dev_node_keys(const struct dev_node *n, struct credentials *keys)
{
    char error[512];
    return has_config(n) ? keyfile_read(n->state, keys, error, sizeof error) : -ENOENT;
}

int dev_node_create(const struct dev_node *n, const char *cluster, const struct keyring *keys)
{
    struct config c = {0};
    char error[512];
    int rc = make_dirs(n);
    if (rc < 0 || has_config(n))
        return rc;
    rc = config_parse_cluster(&c, cluster, n->name, error, sizeof(error));
    c.keys.shared = *keys;
    if (rc == 0)
        rc = config_init(n->state, &c, error, sizeof(error));
    if (rc < 0)
        complain("%s: %s", n->name, error);
    return rc;
}

static struct daemon_launch launch_of(const struct dev_node *n)
{
    return (struct daemon_launch){
        .state_dir = n->state,
        .log_path = n->log_path,
        .pid_path = n->pid_path,
    };
}

int dev_node_launch(const struct dev_node *n, struct daemon_child *child)
{
    char error[1024];
    struct daemon_launch launch = launch_of(n);
    child->pid = 0;
    if (dev_node_pid(n) > 0 || holder_lock_owner(n->state) != 0)
        return 0;
    int rc = daemon_start(&launch, child, error, sizeof(error));
    if (rc < 0)
        complain("%s: %s", n->name, error);
    return rc;
}

int dev_node_mount(const struct dev_node *n, const struct daemon_child *child)
{
    char error[1024];
    struct daemon_launch launch = launch_of(n);
    if (child->pid > 0) {
        int rc = daemon_await(&launch, child, NULL, error, sizeof(error));
        if (rc < 0) {
            complain("%s: %s", n->name, error);
            return rc;
        }
    }
    if (config_is_arbiter(n->state) || mounting_state(n->mnt, n->state) == MOUNT_OURS)
        return 0;
    struct mounting m = {.launch = launch, .dir = n->mnt};
    return mounting_mount(&m) == MOUNT_OK ? 0 : -EIO;
}

int dev_node_start(const struct dev_node *n, int timeout_ms)
{
    struct daemon_child child;
    int rc = dev_node_launch(n, &child);
    if (rc == 0)
        rc = dev_node_mount(n, &child);
    if (rc < 0)
        return rc;
    rc = mounting_await_usable(n->mnt, timeout_ms);
    if (rc == -ETIMEDOUT) {
        printf("%s: mounted on %s; waiting for a quorum\n", n->name, ESCAPED(n->mnt));
        return 0;
    }
    if (rc < 0)
        complain("%s is mounted on %s but not usable: %s; see %s", n->name, n->mnt, strerror(-rc),
                 n->log_path);
    return rc;
}

pid_t dev_node_pid(const struct dev_node *n)
{
    char error[256];
    pid_t pid = daemon_pid(n->pid_path, n->state);
    if (pid > 0)
        return pid;
    if (!daemon_await_takeover(n->state, error, sizeof error))
        complain("%s: %s", n->name, error);
    return daemon_pid(n->pid_path, n->state);
}

int dev_node_kill(const struct dev_node *n)
{
    pid_t pid = dev_node_pid(n), holder = pid > 0 ? daemon_holder(pid) : 0;
    if (holder > 0) /* as a host that crashes: it would start the next daemon */
        kill(holder, SIGKILL);
    bool is_starting = pid == 0;
    if (is_starting) /* the holder's process group includes a daemon that does not listen yet */
        pid = holder_lock_owner(n->state);
    if (pid <= 1 || kill(is_starting ? -pid : pid, SIGKILL) < 0) {
        complain("%s is not running; nothing to kill", n->name);
        return -ESRCH;
    }
    mounting_abort(n->mnt); /* a notification may wait for a lock that a waiting call holds */
    if (daemon_wait_gone(pid, KILL_MS) == 0)
        return 0;
    complain("%s (pid %d) is blocked in the kernel and did not exit on SIGKILL; to release it, "
             "run as root: umount -f %s",
             n->name, (int)pid, n->mnt);
    return -ETIMEDOUT;
}

static int await_exit(const struct dev_node *n, pid_t pid)
{
    int rc = daemon_wait_gone(pid, STOP_MS);
    if (rc < 0) {
        complain("%s (pid %d) did not stop within %d s; sending SIGKILL. See %s", n->name, (int)pid,
                 STOP_MS / 1000, n->log_path);
        kill(pid, SIGKILL);
        daemon_wait_gone(pid, KILL_MS);
    }
    return rc;
}

int dev_node_finish_stop(const struct dev_node *n, pid_t pid)
{
    int rc = 0;
    /* A daemon that was already exiting misses the signal, and its holder starts another. */
    for (unsigned round = 0; pid > 0 && round < STOP_ROUNDS; round++) {
        int exited = await_exit(n, pid);
        rc = rc < 0 ? rc : exited;
        pid = dev_node_pid(n);
        if (pid > 0)
            kill(pid, SIGTERM);
    }
    if (holder_lock_owner(n->state) != 0) {
        complain("%s has not stopped; to kill it, run: paxfs dev kill %s", n->name, n->name);
        return -EBUSY;
    }
    if (daemon_probe(n->state) != -ENOENT) {
        complain("%s: a daemon is still running on %s; stop it: paxfs stop --state %s", n->name,
                 n->state, n->state);
        return -EBUSY;
    }
    int detached = mounting_detach_dead(n->mnt);
    if (detached < 0) {
        complain("%s: cannot detach %s: %s; run as root: umount -l %s", n->name, n->mnt,
                 strerror(-detached), n->mnt);
        return detached;
    }
    return rc;
}
