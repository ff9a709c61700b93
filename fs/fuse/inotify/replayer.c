#include "fs/fuse/inotify/replayer.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/libc.h"
#include "base/privileges.h"
#include "fs/fuse/system/node_handle.h"
#include "fs/fuse/tables/replay_state.h"

#define SINK_ENTRY     "x"
#define REMOVED_SUFFIX " (deleted)"

enum { ROOT_NODE = 1 };

/* A path for an O_PATH descriptor. It refers to a symbolic link itself, not to its target. */
struct fd_path {
    char text[32];
};

static struct fd_path path_of(int fd)
{
    struct fd_path path;
    (void)snprintf(path.text, sizeof path.text, "/proc/self/fd/%d", fd);
    return path;
}

static int checked(int result)
{
    return result < 0 ? -errno : result;
}

/* Opens a private copy of the mount. Calls on the copy do not make `umount` fail with EBUSY, and
 * cannot reach the filesystems that are mounted below it. Returns a descriptor or -errno. */
static int copy_mount(const char *mountpoint, const char *minor)
{
    struct statx st;
    int root = open_tree(AT_FDCWD, mountpoint, OPEN_TREE_CLONE | AT_NO_AUTOMOUNT);
    if (root < 0 || statx(root, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st) < 0)
        return -errno;
    return st.stx_dev_major == 0 && st.stx_dev_minor == strtoul(minor, NULL, 10) ? root : -EXDEV;
}

static int hello(int root)
{
    if (root < 0)
        return root;
    return getxattr(path_of(root).text, REPLAY_XATTR, NULL, 0) == REPLAY_HELLO_SIZE ? 0 : -ESRCH;
}

/* Closing @root detaches the copy from mount propagation. */
static int enter(int root)
{
    if (fchdir(root) < 0)
        return -errno;
    int fd = node_handle_open(ROOT_NODE);
    if (fd < 0)
        return fd;
    close(fd);
    return checked(close(root));
}

static bool has_ino(int fd, uint64_t ino)
{
    struct statx st;
    return statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &st) == 0 &&
           st.stx_ino == ino;
}

/* The sink's name in the root is too long for a real entry. Returns a descriptor or -errno. */
static int open_sink(void)
{
    char name[FILE_NAME_MAX + 2] = "";
    memset(name, '-', FILE_NAME_MAX + 1);
    int fd = open(name, O_PATH | O_DIRECTORY | O_NOFOLLOW);
    if (fd < 0)
        return -errno;
    if (has_ino(fd, REPLAY_SINK_INO))
        return fd;
    close(fd);
    return -EXDEV;
}

/* A reconfiguration without parameters changes no option. The kernel evicts the unused dentries,
 * and then writes the modified pages back. */
static int evict_all(void)
{
    uint64_t before = privileges_raise(PRIVILEGE(CAP_SYS_ADMIN));
    int fd = checked(fspick(AT_FDCWD, "", PICK_EMPTY_PATH));
    int rc = fd < 0 ? fd : checked(fsconfig(fd, CONFIG_RECONFIGURE, NULL, NULL, 0));
    privileges_restore(before);
    if (fd >= 0)
        close(fd);
    return rc;
}

static int create(int dir, const struct replay_step *step)
{
    return checked(S_ISDIR(step->type) ? mkdirat(dir, step->name, REPLAY_MODE)
                                       : mknodat(dir, step->name, S_IFREG | REPLAY_MODE, 0));
}

static enum replay_dentry classify_dentry(int fd, const char *name)
{
    char path[PATH_MAX + 1] = "";
    const char *slash = readlink(path_of(fd).text, path, PATH_MAX) > 0 ? strrchr(path, '/') : NULL;
    if (!slash || strcmp(slash + 1, name) == 0)
        return REPLAY_DENTRY_SAME_NAME;
    if (strcmp(path, "/") == 0) /* the anonymous dentry that the file handle has created */
        return REPLAY_DENTRY_NONE;
    const char *suffix = strrchr(slash, ' ');
    return suffix && strcmp(suffix, REMOVED_SUFFIX) == 0 ? REPLAY_DENTRY_REMOVED
                                                         : REPLAY_DENTRY_OTHER_NAME;
}

/* The daemon refuses the LOOKUP of the creation. Until then, the call has waited for the
 * directory's lock without the rename mutex, and has dropped a negative dentry of the name. */
static int probe(int dir, const struct replay_step *step)
{
    int rc = create(dir, step);
    if (rc != -ENOMEM && rc != -EEXIST)
        return -EAGAIN;
    if (step->node == 0)
        return REPLAY_DENTRY_NONE;
    int fd = node_handle_open(step->node);
    if (fd < 0) /* the kernel needed a LOOKUP for the inode, or for the parent of a directory */
        return fd == -ESTALE || fd == -ENOMEM ? REPLAY_DENTRY_NONE : fd;
    rc = (int)classify_dentry(fd, step->name);
    close(fd);
    return rc;
}

/* With O_NONBLOCK, the call does not wait for the holder of a lease. */
static int open_and_close(const char *path)
{
    int fd = open(path, O_WRONLY | O_NONBLOCK);
    if (fd < 0)
        return -errno;
    close(fd);
    return 0;
}

static int touch(int fd, uint32_t actions)
{
    /* The kernel reports a change of the mtime alone as IN_MODIFY. */
    const struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, {REPLAY_MTIME_S, REPLAY_MTIME_NS}};
    const struct fd_path path = path_of(fd);
    struct statx st;
    int rc = 0;
    if (actions == REPLAY_CLOSE)
        return open_and_close(path.text);
    if (actions & REPLAY_REFRESH)
        rc = statx(fd, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, &st);
    if (rc == 0 && actions & REPLAY_MODIFY)
        rc = utimensat(AT_FDCWD, path.text, times, 0);
    if (rc == 0 && actions & REPLAY_ATTRIB)
        rc = removexattr(path.text, REPLAY_XATTR);
    return checked(rc);
}

static int touch_name(int dir, const struct replay_step *step)
{
    int fd = openat(dir, step->name, O_PATH | O_NOFOLLOW);
    if (fd < 0)
        return -errno;
    /* A stale dentry can lead to another inode, such as a device, whose open the daemon misses. */
    bool is_wrong = step->actions == REPLAY_CLOSE && !has_ino(fd, NODE_INO(step->node));
    int rc = is_wrong ? -EAGAIN : touch(fd, step->actions);
    close(fd);
    return rc;
}

static int rename_into(int dir, const struct replay_step *step)
{
    int source = node_handle_open(step->source.parent);
    if (source < 0)
        return -ESTALE;
    int rc = checked(renameat2(source, step->source.name, dir, step->name, REPLAY_RENAME_FLAGS));
    close(source);
    return rc;
}

static int perform(const struct replay_step *step, int sink)
{
    int rc, fd = node_handle_open(step->parent ? step->parent : step->node);
    if (fd < 0)
        return -ESTALE;
    if (step->actions == REPLAY_PROBE)
        rc = probe(fd, step);
    else if (step->actions == REPLAY_MOVE_OUT)
        rc = checked(renameat(fd, step->name, sink, SINK_ENTRY));
    else if (step->actions == REPLAY_MOVE_IN)
        rc = checked(renameat(sink, SINK_ENTRY, fd, step->name));
    else if (step->actions == REPLAY_RENAME)
        rc = rename_into(fd, step);
    else if (step->actions == REPLAY_CREATE)
        rc = create(fd, step);
    else if (step->parent)
        rc = touch_name(fd, step);
    else if (step->actions == REPLAY_CLOSE && classify_dentry(fd, "/") != REPLAY_DENTRY_NONE)
        rc = -ENOENT; /* the event would have an old name, perhaps that of an unfinished file */
    else
        rc = touch(fd, step->actions);
    close(fd);
    return rc;
}

int replayer_main(const char *mountpoint, const char *minor)
{
    const uint64_t needed =
        PRIVILEGE(CAP_DAC_OVERRIDE) | PRIVILEGE(CAP_DAC_READ_SEARCH) | PRIVILEGE(CAP_FOWNER);
    /* With /dev/fuse open, this process could wait for itself forever. */
    close_range(REPLAYER_SOCKET + 1, ~0U, 0);
    int root = copy_mount(mountpoint, minor);
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL); /* the replay thread blocks all signals */
    umask(REPLAY_UMASK);
    if (privileges_restrict(needed | PRIVILEGE(CAP_SYS_ADMIN), needed) < 0 ||
        prctl(PR_SET_NAME, REPLAYER_NAME) < 0 || prctl(PR_SET_PDEATHSIG, SIGKILL) < 0)
        return EXIT_FAILURE;
    bool is_recognized = false, has_entered = false;
    int sink = -1;
    struct replay_step step;
    while (recv(REPLAYER_SOCKET, &step, sizeof step, 0) == sizeof step) {
        int rc = -EPROTO;
        if (has_entered && step.actions == REPLAY_OPEN_SINK) {
            rc = open_sink();
            sink = rc < 0 ? -1 : rc;
        } else if (has_entered) {
            rc = step.actions == REPLAY_EVICT_ALL ? evict_all() : perform(&step, sink);
        } else if (step.actions == REPLAY_HELLO) {
            rc = hello(root);
            is_recognized = rc == 0;
        } else if (step.actions == REPLAY_ENTER && is_recognized) {
            rc = enter(root);
            has_entered = rc == 0;
        }
        if (send(REPLAYER_SOCKET, &rc, sizeof rc, MSG_NOSIGNAL) < 0)
            break;
    }
    return EXIT_SUCCESS;
}
