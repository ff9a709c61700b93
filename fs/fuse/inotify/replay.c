#include "fs/fuse/inotify/replay.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <linux/fuse.h>

#include "fs/fuse/frontend_internal.h"
#include "fs/fuse/inotify/replayer.h"

#define MOUNT_TABLE     "/proc/self/mountinfo"
#define ATTEMPTS_NS_MAX (10 * NS_PER_S) /* after this time, only IN_ATTRIB is raised */

enum {
    NOTIFY_PRUNE = 9,      /* Linux 6.18 */
    EVICTION_ATTEMPTS = 8, /* while queued invalidations may still evict an inode */
    POLL_MS = 50,          /* how long a cancellation may go unnoticed */
};

struct replay {
    struct frontend *frontend;
    const atomic_bool *is_cancelled;
    struct look look;
    pid_t pid;       /* of the replayer; 0: it is not running */
    int socket;      /* while it is running */
    int mount_table; /* MOUNT_TABLE */
    int mount_error; /* 0, -ENODEV (not mounted) or -EROFS */
};

/* ---- the replayer ---- */

/* Reads the mount table, because an access to the mount point could make `umount` fail. */
static int find_mount(uint32_t minor)
{
    FILE *table = fopen(MOUNT_TABLE, "re");
    if (!table)
        return -errno;
    char *line = NULL, wanted[16], device[16], access[3];
    size_t room = 0;
    int rc = -ENODEV;
    (void)snprintf(wanted, sizeof wanted, "0:%u", minor);
    while (rc < 0 && getline(&line, &room, table) > 0) {
        if (sscanf(line, "%*s %*s %15s %*s %*s %2s", device, access) == 2 &&
            strcmp(device, wanted) == 0)
            rc = strcmp(access, "rw") == 0 ? 0 : -EROFS;
    }
    free(line);
    (void)fclose(table);
    return rc;
}

/* The process ID is withdrawn after the last request, but before it can be reused. */
static void stop(struct replay *r)
{
    siginfo_t info;
    if (r->pid == 0)
        return;
    kill(r->pid, SIGKILL);
    (void)waitid(P_PID, (id_t)r->pid, &info, WEXITED | WNOWAIT);
    atomic_store(&r->frontend->replay.pid, 0);
    (void)waitpid(r->pid, NULL, 0);
    close(r->socket);
    r->socket = -1;
    r->pid = 0;
}

static int spawn(struct replay *r)
{
    char name[] = REPLAYER_NAME, minor[16];
    char *arguments[] = {name, (char *)r->frontend->config.mountpoint, minor, NULL};
    posix_spawn_file_actions_t files;
    int sockets[2];
    (void)snprintf(minor, sizeof minor, "%u", r->frontend->device_minor);
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets) < 0)
        return -errno;
    (void)posix_spawn_file_actions_init(&files); /* allocates nothing */
    int rc = posix_spawn_file_actions_adddup2(&files, sockets[1], REPLAYER_SOCKET);
    if (rc == 0)
        rc = posix_spawn(&r->pid, "/proc/self/exe", &files, NULL, arguments, environ);
    posix_spawn_file_actions_destroy(&files);
    close(sockets[1]);
    if (rc != 0) {
        close(sockets[0]);
        r->pid = 0;
        return -rc;
    }
    r->socket = sockets[0];
    atomic_store(&r->frontend->replay.pid, r->pid);
    return 0;
}

/* Returns true if the socket has a message or is closed. The replayer's copy of the mount keeps the
 * filesystem alive, so the process is ended as soon as the mount leaves the mount table. */
static bool await_socket(struct replay *r, int ms)
{
    struct pollfd fds[] = {{.fd = r->socket, .events = POLLIN},
                           {.fd = r->mount_table, .events = POLLPRI}};
    (void)poll(fds, ARRAY_COUNT(fds), ms < POLL_MS ? ms : POLL_MS);
    if (fds[1].revents)
        r->mount_error = find_mount(r->frontend->device_minor);
    if (r->mount_error || atomic_load(r->is_cancelled) || atomic_load(&r->frontend->stopping))
        stop(r);
    return r->pid && fds[0].revents;
}

static int exchange(struct replay *r, const struct replay_step *step)
{
    int result;
    if (r->pid && send(r->socket, step, sizeof *step, MSG_NOSIGNAL) == sizeof *step) {
        while (r->pid && !await_socket(r, POLL_MS)) {
        }
        if (r->pid && recv(r->socket, &result, sizeof result, 0) == sizeof result)
            return result;
    }
    stop(r);
    return -ECHILD;
}

static void publish(struct replay_state *s, const struct replay_step *step)
{
    LOCK_UNTIL_RETURN(s);
    s->step = *step;
}

/* Returns the result of @step. -ECHILD: the process has ended. */
static int run_step(struct replay *r, const struct replay_step *step)
{
    struct replay_state *s = &r->frontend->replay;
    atomic_store(&s->refusal, 0);
    publish(s, step);
    int rc = exchange(r, step);
    atomic_store(&s->setting.ino, 0);
    publish(s, &(struct replay_step){0});
    int refusal = atomic_load(&s->refusal);
    return rc < 0 && rc != -ECHILD && refusal < 0 ? refusal : rc;
}

struct replay *replay_open(struct frontend *f, const atomic_bool *is_cancelled)
{
    struct replay *r = calloc(1, sizeof *r);
    if (!r)
        return NULL;
    if (look_init(&r->look, f->config.store, f->config.layer) < 0 || !frontend_thread_begins(f)) {
        look_deinit(&r->look);
        free(r);
        return NULL;
    }
    r->frontend = f;
    r->is_cancelled = is_cancelled;
    r->socket = -1;
    r->mount_table = open(MOUNT_TABLE, O_RDONLY | O_CLOEXEC);
    r->mount_error = r->mount_table < 0 ? -errno : find_mount(f->device_minor);
    return r;
}

void replay_close(struct replay *r)
{
    struct frontend *f = r->frontend;
    stop(r);
    if (r->mount_table >= 0)
        close(r->mount_table);
    look_deinit(&r->look);
    free(r);
    frontend_thread_ends(f);
}

const atomic_bool *replay_stopping(const struct replay *r)
{
    return &r->frontend->stopping;
}

int replay_start(struct replay *r)
{
    /* After a takeover, the kernel may at first know a newer state than the store has. */
    if (!atomic_load(&r->frontend->caches.may_grant))
        return -EAGAIN;
    if (r->pid || r->mount_error)
        return r->mount_error ? r->mount_error : r->pid;
    int rc = spawn(r);
    if (rc == 0)
        rc = run_step(r, &(struct replay_step){.actions = REPLAY_HELLO});
    if (rc == 0)
        rc = run_step(r, &(struct replay_step){.actions = REPLAY_ENTER, .node = FS_ROOT_INO});
    if (rc < 0)
        stop(r);
    return rc < 0 ? rc : r->pid;
}

void replay_sleep(struct replay *r, int ms)
{
    if (await_socket(r, ms))
        stop(r);
}

bool replay_may_be_watched(struct replay *r, uint64_t ino)
{
    return ino == FS_ROOT_INO || (ino && inode_refs_holds(r->frontend->config.inodes, ino));
}

int replay_list_watchable(struct replay *r, uint64_t **inos, size_t *count)
{
    return inode_refs_list(r->frontend->config.inodes, inos, count);
}

/* ---- steps ---- */

/* Evicts the dentries of @node that are not in use, as memory pressure would. */
static void prune(const struct replay *r, uint64_t node)
{
    const struct {
        struct fuse_out_header header;
        uint32_t count, padding;
        uint64_t spare, node;
    } notice = {.header = {.len = sizeof notice, .error = NOTIFY_PRUNE}, .count = 1, .node = node};
    ssize_t size = write(r->frontend->config.fuse_fd, &notice, sizeof notice);
    (void)size; /* an older kernel keeps the dentries */
}

static int perform_once(struct replay *r, const struct replay_item *item, uint32_t actions)
{
    struct inode_refs *refs = r->frontend->config.inodes;
    struct replay_step step = {.actions = actions,
                               .type = item->type,
                               .node = inode_refs_node(refs, item->ino),
                               .parent = item->parent ? inode_refs_node(refs, item->parent) : 0};
    memcpy(step.name, item->name, sizeof step.name);
    return run_step(r, &step);
}

static int read_path(struct replay *r, uint64_t dir, char path[PATH_MAX])
{
    uint32_t entries = UINT32_MAX;
    if (look_begin(&r->look) < 0)
        return -EAGAIN;
    int rc = store_path(r->look.both, dir, &entries, path, PATH_MAX);
    look_end(&r->look);
    return rc;
}

/* A watch keeps a directory's inode cached, but not its dentry. Looks up its path again. */
static int reconnect(struct replay *r, uint64_t dir)
{
    struct inode_refs *refs = r->frontend->config.inodes;
    struct replay_item entry = {.type = S_IFDIR, .ino = FS_ROOT_INO};
    char path[PATH_MAX], *rest = path;
    int rc = read_path(r, dir, path);
    for (char *name; rc == 0 && (name = strtok_r(NULL, "/", &rest));) {
        entry.parent = entry.ino;
        entry.ino = look_attr(&r->look, entry.parent, name, strlen(name)).ino;
        memcpy(entry.name, name, strlen(name) + 1);
        struct inode_moves moves = inode_refs_moves(refs, entry.ino);
        rc = entry.ino ? perform_once(r, &entry, 0) : -ENOENT;
        if (rc == 0 && moves.first_parent)
            inode_refs_placed(refs, entry.ino, moves.count);
        if (rc == -ENOENT || rc == -ESTALE) /* a directory on the path is being moved */
            rc = -EAGAIN;
    }
    return rc;
}

static int perform(struct replay *r, const struct replay_item *item, uint32_t actions)
{
    uint64_t handle = item->parent ? item->parent : item->ino;
    if (!replay_may_be_watched(r, handle))
        return -ESTALE;
    int rc = perform_once(r, item, actions);
    if (rc != -ESTALE || !S_ISDIR(look_attr(&r->look, handle, NULL, 0).mode))
        return rc;
    rc = reconnect(r, handle);
    return rc < 0 ? rc : perform_once(r, item, actions);
}

static int perform_on_inode(struct replay *r, uint64_t ino, uint32_t actions)
{
    return perform(r, &(struct replay_item){.ino = ino}, actions);
}

/* ---- events ---- */

static bool is_transient(int rc)
{
    return rc == -EAGAIN || rc == -ECHILD;
}

static int raise_create(struct replay *r, const struct replay_item *item)
{
    struct frontend *f = r->frontend;
    if (replay_may_be_watched(r, item->ino))
        prune(r, inode_refs_node(f->config.inodes, item->ino));
    int rc = perform(r, item, REPLAY_CREATE);
    if (rc == 0)
        prune(r, atomic_load(&f->replay.placeholder));
    if (rc != -EEXIST)
        return rc;
    /* The inode is in use. A call that is in progress may release it soon. */
    return item->attempts < EVICTION_ATTEMPTS ? -EAGAIN
                                              : perform_on_inode(r, item->parent, REPLAY_ATTRIB);
}

/* A directory has one dentry, which its file handle finds. A lookup could move that dentry. */
static int raise_change(struct replay *r, const struct replay_item *item)
{
    uint32_t actions = item->actions | (item->actions & REPLAY_MODIFY ? REPLAY_REFRESH : 0);
    bool has_name = item->parent && !S_ISDIR(item->type);
    int rc = has_name ? perform(r, item, actions) : -ENOENT;
    if (rc == 0 || is_transient(rc))
        return rc;
    if (S_ISDIR(item->type) && !replay_may_be_watched(r, item->ino) && item->parent)
        return perform(r, item, actions);
    return perform_on_inode(r, item->ino, actions);
}

bool replay_raise(struct replay *r, struct replay_item *item)
{
    if (item->attempts++ == 0)
        item->since_ns = clock_now_ns();
    /* FUSE_NOTIFY_DELETE raises IN_DELETE_SELF only if no lookup has removed the dentry. */
    if (item->attempts < EVICTION_ATTEMPTS && notify_is_busy(r->frontend->inodes.notify))
        return false;
    if (clock_now_ns() - item->since_ns > ATTEMPTS_NS_MAX) {
        (void)perform_on_inode(r, item->ino, REPLAY_ATTRIB);
        (void)perform_on_inode(r, item->parent, REPLAY_ATTRIB);
        return true;
    }
    if (item->actions & REPLAY_CREATE) {
        if (is_transient(raise_create(r, item)))
            return false;
        item->actions &= ~(uint32_t)REPLAY_CREATE;
    }
    return item->actions == 0 || !is_transient(raise_change(r, item));
}
