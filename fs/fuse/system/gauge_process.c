/* The process `paxfs-gauge`. It keeps no reference to the mount between two measurements, so the
 * filesystem ends within its last `umount`, as without this process. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/libc.h"
#include "base/linux/mountinfo.h"
#include "base/privileges.h"
#include "fs/fuse/system/gauge_internal.h"
#include "fs/fuse/system/node_handle.h"

constexpr unsigned WANTED = STATX_BASIC_STATS;
constexpr int NO_DETOUR = AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT;

static unsigned long device_minor;

struct server {
    int socket;
    struct mountinfo mount; /* where the filesystem was last found */
    int copy;               /* of that mount, and the working directory; -1: none */
};

static bool is_ours(const struct statx *st)
{
    return st->stx_dev_major == 0 && st->stx_dev_minor == device_minor;
}

/* Any bind mount of a directory serves for file handles, but a path needs the root. */
static bool is_usable(const struct mountinfo *mount, const void *needs_root)
{
    struct statx st;
    return mount->major == 0 && mount->minor == device_minor &&
           (mount->is_whole || !*(const bool *)needs_root) &&
           statx(AT_FDCWD, mount->dir, NO_DETOUR | AT_STATX_DONT_SYNC, 0, &st) == 0 &&
           is_ours(&st) && S_ISDIR(st.stx_mode);
}

static int find_mount(struct server *s, bool needs_root)
{
    s->mount.dir[0] = '\0';
    return mountinfo_find(is_usable, &needs_root, &s->mount) == 0 ? 0 : -ENODEV;
}

/* Calls on a copy of the mount do not make `umount` fail with EBUSY. */
static int enter_copy(struct server *s)
{
    struct statx st;
    s->copy = open_tree(AT_FDCWD, s->mount.dir, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | NO_DETOUR);
    if (s->copy < 0)
        return errno == ENOENT ? -ENODEV : -EPERM; /* an unbindable mount has no copy either */
    if (statx(s->copy, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st) < 0 || !is_ours(&st))
        return -ENODEV;
    return fchdir(s->copy) < 0 ? -errno : 0;
}

static void leave_copy(struct server *s)
{
    if (s->copy < 0)
        return;
    if (chdir("/") < 0)
        _exit(EXIT_FAILURE);
    close(s->copy);
    s->copy = -1;
}

static int by_handle(struct server *s, uint64_t node, int sync, struct statx *st)
{
    int rc = enter_copy(s);
    int fd = rc < 0 ? rc : node_handle_open(node);
    if (fd < 0)
        return fd;
    rc = statx(fd, "", AT_EMPTY_PATH | sync, WANTED, st) < 0 ? -errno : 0;
    close(fd);
    return rc;
}

static int by_path(const struct server *s, const char *below, int sync, struct statx *st)
{
    char path[2 * PATH_MAX];
    (void)snprintf(path, sizeof path, "%s%s", s->mount.dir, below);
    if (!is_usable(&s->mount, &(bool){*below != '\0'}))
        return -ENODEV;
    if (statx(AT_FDCWD, path, NO_DETOUR | sync, WANTED, st) < 0)
        return errno == EPERM ? -EACCES : -errno;
    return is_ours(st) ? 0 : -EXDEV;
}

static int attempt(struct server *s, const struct gauge_request *r, struct statx *st)
{
    int sync = r->refreshes ? AT_STATX_FORCE_SYNC : AT_STATX_DONT_SYNC;
    if (s->mount.dir[0] == '\0')
        return -ENODEV;
    return r->node ? by_handle(s, r->node, sync, st) : by_path(s, r->path, sync, st);
}

static int measure(struct server *s, const struct gauge_request *r, struct statx *st)
{
    int rc = attempt(s, r, st);
    if (rc != -ENODEV)
        return rc;
    leave_copy(s);
    rc = find_mount(s, r->path[0] != '\0');
    return rc < 0 ? rc : attempt(s, r, st);
}

static void *serve(void *server)
{
    struct server *s = server;
    struct gauge_request request = {};
    bool goes_on = unshare(CLONE_FS) == 0; /* its own working directory */
    while (goes_on && recv(s->socket, &request, sizeof request - 1, 0) > 0) {
        struct gauge_result result = {};
        result.error = measure(s, &request, &result.attributes);
        goes_on = send(s->socket, &result, sizeof result, MSG_NOSIGNAL) > 0;
        leave_copy(s);
    }
    close(s->socket);
    free(s);
    return nullptr;
}

/* Returns false when the daemon has gone. */
static bool accept_socket(void)
{
    struct gauge_delivery d;
    pthread_t thread;
    int socket;
    gauge_delivery_init(&d);
    if (recvmsg(GAUGE_CONTROL, &d.header, 0) <= 0 || !CMSG_FIRSTHDR(&d.header))
        return false;
    memcpy(&socket, CMSG_DATA(CMSG_FIRSTHDR(&d.header)), sizeof socket);
    struct server *s = malloc(sizeof *s);
    if (s)
        *s = (struct server){.socket = socket, .copy = -1};
    if (s && pthread_create(&thread, nullptr, serve, s) == 0) {
        pthread_detach(thread);
        return true;
    }
    close(socket);
    free(s);
    return true;
}

int gauge_main(const char *minor)
{
    const uint64_t needed = PRIVILEGE(CAP_DAC_READ_SEARCH) | PRIVILEGE(CAP_SYS_ADMIN);
    sigset_t none;
    /* With /dev/fuse open, this process could wait for itself forever. */
    close_range(GAUGE_CONTROL + 1, ~0U, 0);
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, nullptr); /* the daemon's threads block all signals */
    device_minor = strtoul(minor, nullptr, 10);
    if (privileges_restrict(needed, needed) < 0 || prctl(PR_SET_NAME, GAUGE_NAME) < 0 ||
        chdir("/") < 0)
        return EXIT_FAILURE;
    while (accept_socket()) {
    }
    return EXIT_SUCCESS;
}
