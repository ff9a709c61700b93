#include "cli/snapshot/restore/staging.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/libc.h"
#include "base/text/complain.h"
#include "cli/common/progress.h"
#include "fs/mirror/mirror.h"
#include "fs/store/acl.h"

enum { PROGRESS_NS = 250 * 1000 * 1000 };

static sigset_t awaited_signals(void)
{
    const int stops[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT};
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGCHLD);
    for (size_t i = 0; i < sizeof stops / sizeof *stops; i++) {
        struct sigaction action;
        if (sigaction(stops[i], NULL, &action) == 0 && action.sa_handler != SIG_IGN) /* nohup */
            sigaddset(&set, stops[i]);
    }
    return set;
}

/* The kernel counts the bytes that @child has written or copied, whichever program it is. */
static void show_progress(pid_t child)
{
    static const char label[] = "wchar:";
    char line[64];
    uint64_t bytes = 0;
    snprintf(line, sizeof line, "/proc/%d/io", (int)child);
    FILE *file = fopen(line, "re");
    while (file && fgets(line, sizeof line, file))
        if (strncmp(line, label, strlen(label)) == 0)
            bytes = strtoull(line + strlen(label), NULL, 10);
    if (file)
        fclose(file);
    progress_update("restoring", bytes, 0);
}

/* Waits for @child, a result of fork(). Returns 0; -EINTR if @is_copy and a signal came; or
 * another -errno. The child prints its own errors. */
static int await(pid_t child, bool is_copy)
{
    const sigset_t signals = awaited_signals();
    if (child < 0)
        return -errno;
    bool is_stopped = false;
    int status = 1;
    while (waitpid(child, &status, WNOHANG) == 0) {
        if (is_copy && progress_is_shown())
            show_progress(child);
        int number = sigtimedwait(&signals, NULL, &(struct timespec){.tv_nsec = PROGRESS_NS});
        if (is_copy && number > 0 && number != SIGCHLD) {
            kill(child, SIGKILL);
            is_stopped = true;
        }
    }
    return is_stopped ? -EINTR : status == 0 ? 0 : -EIO;
}

/* Runs a program in the directory @cwd; it inherits the descriptor @kept. */
static int run(const char *const argv[], int cwd, int kept, bool is_copy)
{
    pid_t child = fork();
    if (child != 0)
        return await(child, is_copy);
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && fchdir(cwd) == 0 && fcntl(kept, F_SETFD, 0) == 0)
        execvp(argv[0], (char *const *)argv);
    complain("cannot run %s: %s", argv[0], strerror(errno));
    _exit(1);
}

/* cp reads and writes sparse files, so their copies would not share the snapshot's data. */
static int copy_shared(const struct staging *s, int from, const char *name, bool has_lost)
{
    char message[MIRROR_MESSAGE_SIZE];
    pid_t child = fork();
    if (child != 0)
        return await(child, true);
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (mirror_copy(from, name, s->fd, s->name, has_lost, message) == 0)
        _exit(0);
    escape_undo(message); /* complain() escapes it again */
    complain("%s", message);
    _exit(1);
}

/* Unlike place_name(), this also works outside a paxfs mount. */
static char *directory_name(struct staging *s)
{
    return strrchr(s->dir.path, '/') + 1;
}

static bool has_room_for(struct staging *s, const char *name)
{
    return (size_t)(directory_name(s) - s->dir.path) + strlen(name) < sizeof s->dir.path;
}

static void set_directory_name(struct staging *s, const char *name)
{
    memcpy(directory_name(s), name, strlen(name) + 1);
}

/* Whoever can write to the parent can replace the directory before it is opened. Any private
 * directory will do, because only the entry with the random name is created and removed. */
static int open_private(struct staging *s)
{
    struct stat st;
    s->fd = openat(s->home, directory_name(s), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (s->fd < 0)
        return -errno;
    if (fstat(s->fd, &st) == 0 && st.st_uid == geteuid() && !(st.st_mode & (S_IRWXG | S_IRWXO)))
        return 0;
    close(s->fd);
    return -EPERM;
}

static int make_private(struct staging *s)
{
    uint64_t number = 0;
    if (getrandom(&number, sizeof number, 0) < 0)
        return -errno;
    snprintf(s->name, sizeof s->name, ".paxfs-restore-%016" PRIx64, number);
    if (!has_room_for(s, s->name))
        return -ENAMETOOLONG;
    set_directory_name(s, s->name);
    int rc = mkdirat(s->home, s->name, 0700) < 0 ? -errno : open_private(s);
    if (rc < 0)
        (void)unlinkat(s->home, s->name, AT_REMOVEDIR);
    return rc;
}

int staging_create(struct staging *s, const struct place *sibling)
{
    const sigset_t signals = awaited_signals();
    (void)signal(SIGCHLD, SIG_DFL);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    s->dir = *sibling;
    s->is_kept = false;
    s->home = place_open_parent(sibling, nullptr);
    if (s->home < 0)
        return -EIO;
    int rc = make_private(s);
    if (rc < 0) {
        complain("cannot create the private directory %s: %s", s->dir.path, strerror(-rc));
        close(s->home);
        return rc;
    }
    /* The copy must inherit neither a default ACL nor the setgid bit. The mode disables an
     * inherited ACL only until someone changes the group's bits. */
    (void)fremovexattr(s->fd, ACL_DEFAULT_NAME);
    (void)fremovexattr(s->fd, ACL_ACCESS_NAME);
    (void)fchmod(s->fd, 0700);
    return 0;
}

int staging_open(struct staging *s, const struct place *dir, const char *name)
{
    s->dir = *dir;
    s->is_kept = true;
    snprintf(s->name, sizeof s->name, "%s", name);
    s->home = place_open_parent(dir, nullptr);
    if (s->home < 0)
        return -EIO;
    int rc = open_private(s);
    if (rc == -EPERM || rc == -EACCES)
        complain("%s is not your directory with mode 0700, so another user could change it; run "
                 "the command as the user who made the restore",
                 dir->path);
    else if (rc < 0)
        complain("cannot open directory %s: %s; check the path", dir->path, strerror(-rc));
    if (rc < 0)
        close(s->home);
    return rc;
}

int staging_rename_directory(struct staging *s, const char *name)
{
    if (!has_room_for(s, name))
        return -ENAMETOOLONG;
    if (renameat2(s->home, directory_name(s), s->home, name, RENAME_NOREPLACE) < 0)
        return -errno;
    set_directory_name(s, name);
    return 0;
}

int staging_rename_entry(struct staging *s, const char *name)
{
    if (renameat2(s->fd, s->name, s->fd, name, RENAME_NOREPLACE) < 0)
        return -errno;
    snprintf(s->name, sizeof s->name, "%s", name);
    return 0;
}

/* Older kernels do not pass syncfs() to paxfs, where any fsync() has the same effect. */
int staging_sync(const struct staging *s)
{
    return syncfs(s->fd) < 0 ? -1 : fsync(s->fd);
}

/* cp handles the attributes that a user or another filesystem cannot keep. With --archive alone, it
 * ignores a failure to copy extended attributes. */
int staging_copy(struct staging *s, int from, const char *name, bool has_lost)
{
    char to[sizeof s->name + 32];
    snprintf(to, sizeof to, "/proc/self/fd/%d/%s", s->fd, s->name);
    const char *const cp[] = {
        "cp", "--archive", "--preserve=xattr", "--no-target-directory", "--", name, to, NULL};
    struct stat source, target;
    bool is_exact = geteuid() == 0 && fstat(from, &source) == 0 && fstat(s->fd, &target) == 0 &&
                    (source.st_dev == target.st_dev || has_lost);
    progress_update("restoring", 0, 0); /* before the fork, so that the child's errors erase it */
    int rc = is_exact ? copy_shared(s, from, name, has_lost) : run(cp, from, s->fd, true);
    if (rc == 0 && staging_sync(s) < 0)
        rc = -errno;
    progress_erase();
    if (rc == -EINTR)
        complain("interrupted; nothing was restored");
    else if (rc < 0)
        complain("cannot copy the files from the snapshot%s%s; nothing was restored",
                 rc == -EIO ? "" : ": ", rc == -EIO ? "" : strerror(-rc));
    return rc;
}

static void remove_directory(struct staging *s)
{
    const char *const chmod[] = {"chmod", "-fR", "--", "u+rwX", s->name, NULL};
    const char *const rm[] = {"rm", "-rf", "--one-file-system", "--", s->name, NULL};
    struct stat st;
    if (fstatat(s->fd, s->name, &st, AT_SYMLINK_NOFOLLOW) == 0) {
        if (S_ISDIR(st.st_mode) && geteuid() != 0)
            (void)run(chmod, s->fd, s->fd, false);
        (void)run(rm, s->fd, s->fd, false);
    }
    if (unlinkat(s->home, directory_name(s), AT_REMOVEDIR) < 0)
        complain("cannot remove the temporary directory %s: %s; delete it later", s->dir.path,
                 strerror(errno));
}

void staging_close(struct staging *s)
{
    if (!s->is_kept)
        remove_directory(s);
    close(s->fd);
    close(s->home);
}
