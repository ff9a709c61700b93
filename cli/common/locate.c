#include "cli/common/locate.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "cli/common/asking.h"
#include "cli/common/bounded.h"
#include "base/text/complain.h"
#include "cli/common/host.h"
#include "cli/common/own_state.h"
#include "cli/common/unmounted.h"
#include "base/linux/mountinfo.h"
#include "mount-helper/holder/displaced.h"
#include "mount-helper/mount_fault.h"

#define SILENT_WAIT_S 4 /* a shorter wait for a quorum is not worth a message */

bool locate_mount(const char *path, struct mountinfo *mount)
{
    return mountinfo_of(path, mount) == 0 && strcmp(mount->type, PAXFS_MOUNT_TYPE) == 0;
}

int locate_lazily(const char *given, char path[PATH_MAX])
{
    struct mountinfo mount;
    char next[PATH_MAX];
    if (given[0] == '\0')
        return -ENOENT;
    if (given[0] == '/')
        memcpy(path, "/", 2);
    else if (!getcwd(path, PATH_MAX))
        return -errno;
    for (size_t size; *(given += strspn(given, "/")); given += size) {
        size = strcspn(given, "/");
        if (size == 1 && given[0] == '.')
            continue;
        if (snprintf(next, sizeof next, "%s/%.*s", path, (int)size, given) >= PATH_MAX)
            return -ENAMETOOLONG;
        bool is_parent = size == 2 && given[0] == '.' && given[1] == '.';
        if (!is_parent && locate_mount(path, &mount))
            memcpy(path, next, PATH_MAX);
        else if (!realpath(next, path))
            return -errno;
    }
    return 0;
}

bool locate_current(struct mountinfo *mount)
{
    char dir[PATH_MAX];
    return getcwd(dir, sizeof dir) && locate_mount(dir, mount);
}

static bool is_candidate(bool own, const struct mountinfo *mount)
{
    return own ? mount->user == geteuid() : access(mount->source, X_OK) == 0 || errno != EACCES;
}

struct candidates {
    bool own;
    const char *except; /* a state directory */
};

static bool is_among(const struct mountinfo *mount, const void *candidates)
{
    const struct candidates *c = candidates;
    return strcmp(mount->source, c->except) != 0 && is_candidate(c->own, mount);
}

/* As locate_mounted(), among the caller's own mounts or, without @own, those of others whose state
 * the caller may look into. */
static int locate_among(bool own, char *out)
{
    struct mountinfo mount;
    if (mountinfo_find(is_among, &(struct candidates){own, ""}, &mount) < 0)
        return -ENOENT;
    memcpy(out, mount.source, sizeof(mount.source));
    return mountinfo_find(is_among, &(struct candidates){own, out}, &mount) == 0 ? -EEXIST : 0;
}

int locate_mounted(char *out)
{
    int rc = locate_among(true, out);
    return rc == -ENOENT ? locate_among(false, out) : rc;
}

/* Returns 0, 1 if the current directory made the choice, or -errno after printing an error. */
static int locate_only_mount(bool uses_current, char *out)
{
    struct mountinfo current;
    char cover[COVER_TEXT_SIZE];
    bool own = true;
    int rc = locate_among(own, out);
    if (rc == -ENOENT && own_state_default(out)) /* before somebody else's */
        return 0;
    if (rc == -ENOENT) {
        own = false;
        rc = locate_among(own, out);
    }
    /* Any user can mount a filesystem with any source, so the current directory only chooses among
     * the candidates. */
    if (rc == -EEXIST && uses_current && locate_current(&current) && is_candidate(own, &current)) {
        memcpy(out, current.source, sizeof current.source);
        return 1;
    }
    if (rc == -EEXIST)
        complain("several paxfs filesystems are mounted on this host; select one with --state DIR");
    else if (rc < 0 && cover_hides_state(HOST_STATE_DIR, cover))
        complain("%s", cover);
    else if (rc < 0 && own_state_is_unmounted())
        complain(OWN_STATE_UNMOUNTED);
    else if (rc < 0 && access(HOST_STATE_DIR, X_OK) < 0 && errno == EACCES)
        complain("you have no access to " HOST_STATE_DIR
                 "; run the command as root, or specify your own state directory with --state DIR");
    else if (rc < 0)
        complain(
            "no paxfs is mounted on this host, and there is no state directory at " HOST_STATE_DIR
            "; specify one with --state DIR");
    return rc;
}

/* On a host with several filesystems, names the one that was chosen without --state. */
static void name_choice(const char *state_dir)
{
    glob_t found = {0};
    struct mountinfo current;
    if (locate_current(&current) && strcmp(current.source, state_dir) != 0) {
        complain("using %s, because the mount on %s belongs to another user; to select that "
                 "filesystem, add --state %s",
                 state_dir, current.dir, current.dir);
        return;
    }
    bool has_default = glob(HOST_STATE_DIR "/config", 0, NULL, &found) == 0;
    if (glob(HOST_STATE_DIR "-*/config", has_default ? GLOB_APPEND : 0, NULL, &found) != 0 &&
        !has_default)
        return;
    char own[PATH_MAX + sizeof "/config"], real[PATH_MAX];
    bool has_other = false;
    snprintf(own, sizeof own, "%s/config", state_dir);
    for (size_t i = 0; i < found.gl_pathc; i++)
        has_other |= !realpath(found.gl_pathv[i], real) || strcmp(real, own) != 0;
    if (has_other)
        complain("using %s; this host has several filesystems, select one with --state DIR",
                 state_dir);
    globfree(&found);
}

static int choose_default(bool uses_current, char *out)
{
    int rc = locate_only_mount(uses_current, out);
    if (rc >= 0)
        advice_set_state(out);
    if (rc == 0)
        name_choice(out);
    if (rc == 1)
        complain("using %s, the filesystem of the current directory", out);
    return rc < 0 ? rc : 0;
}

int locate_default(bool uses_current, char *out)
{
    int rc = choose_default(uses_current, out);
    if (rc == 0)
        displaced_warn(out);
    return rc;
}

int locate_path(const char *given, char *out)
{
    struct mountinfo mount;
    if (!given)
        return choose_default(true, out);
    char cover[COVER_TEXT_SIZE];
    int rc = displaced_resolve(given, out);
    if (rc == -ENOENT && cover_hides_state(given, cover)) {
        complain("%s", cover);
        return rc;
    }
    if (rc < 0) {
        complain("state directory %s: %s; check the path, or create it: paxfs init --state %s",
                 given, strerror(-rc), SHELL_WORD(given));
        return rc;
    }
    /* Before any look inside: in a mount without a quorum that look would wait. */
    if ((mountinfo_at(out, &mount) == 0 && strcmp(mount.type, PAXFS_MOUNT_TYPE) == 0) ||
        unmounted_find_source(out, mount.source)) {
        memcpy(out, mount.source, sizeof(mount.source));
    } else if (unmounted_is_marked(out)) {
        complain("%s is not mounted, and /etc/fstab does not list it; name its state directory "
                 "with --state DIR",
                 out);
        return -ENODEV;
    }
    advice_set_state(out);
    return 0;
}

int locate_state_dir(const char *given, char *out)
{
    int rc = locate_path(given, out);
    if (rc == 0)
        displaced_warn(out);
    return rc;
}

static bool is_number(const char *text, uint64_t *number)
{
    char *end;
    errno = 0;
    *number = strtoull(text, &end, 10);
    return text[0] >= '0' && text[0] <= '9' && *end == '\0' && errno == 0 && *number;
}

static int look_up(void *path)
{
    struct stat status;
    return lstat(path, &status) < 0;
}

/* Unlike lstat(), this also waits at a mount point. */
static int read_slot(void *path)
{
    return lgetxattr(path, "paxfs.slot", NULL, 0) < 0;
}

/* Waits in a call on the mount, so that the options `timeo` and `fallback` apply. */
static void await_first_quorum(const char *state_dir, char path[PATH_MAX])
{
    const struct bounded call = {read_slot, path, PATH_MAX, .timeout_s = SILENT_WAIT_S};
    if (bounded_run(&call) >= 0)
        return;
    advice_set_state(state_dir);
    asking_complain_of_quorum(", so the command is waiting");
    (void)read_slot(path);
}

/* Some lookups return without a quorum, as with the option `fallback`. */
int locate_await_quorum(const char *path)
{
    char resolved[PATH_MAX];
    struct mountinfo mount;
    if (locate_lazily(path, resolved) < 0 || !locate_mount(resolved, &mount) ||
        (mount.user != 0 && mount.user != geteuid()))
        return 0;
    const struct bounded lookup = {look_up, resolved, sizeof resolved,
                                   .timeout_s = ADMIN_DEADLINE_MS / 1000};
    enum asking_progress progress = asking_progress(mount.source);
    if (progress == ASKING_BEHIND) {
        if (bounded_run(&lookup) != -ETIMEDOUT || !asking_lacks_quorum(mount.source))
            return 0;
        progress = asking_progress(mount.source); /* a starting daemon may not have replied */
    }
    if (progress == ASKING_BEFORE_FIRST_QUORUM)
        await_first_quorum(mount.source, resolved);
    if (progress != ASKING_BEHIND)
        return 0;
    advice_set_state(mount.source);
    asking_complain_of_quorum("");
    return -ETIMEDOUT;
}

static int locate_file(const char *verb, const char *file, bool follow, char *state_dir,
                       uint64_t *ino)
{
    struct stat status;
    struct mountinfo mount;
    if (locate_await_quorum(file) < 0)
        return -ETIMEDOUT;
    if (fstatat(AT_FDCWD, file, &status, follow ? 0 : AT_SYMLINK_NOFOLLOW) < 0) {
        int rc = -errno;
        if (!mount_fault_report_at(verb, file))
            complain("%s: %s: %s; check the path", verb, file, strerror(-rc));
        return rc;
    }
    *ino = status.st_ino;
    for (unsigned i = 0; mountinfo_paxfs(i, &mount) == 0; i++) {
        if (makedev(mount.major, mount.minor) == status.st_dev) {
            memcpy(state_dir, mount.source, sizeof mount.source);
            advice_set_state(state_dir);
            displaced_warn(state_dir);
            return 0;
        }
    }
    complain("%s: %s is not on a paxfs mount; name a file inside the mount", verb, file);
    return -EINVAL;
}

int locate_named(const char *verb, const char *what, const char *given, bool follow,
                 char *state_dir, uint64_t *number)
{
    *number = 0;
    bool is_file = what && !is_number(what, number);
    int rc = is_file ? locate_file(verb, what, follow, state_dir, number) : 0;
    char named[PATH_MAX];
    if (rc == 0 && (!is_file || given))
        rc = locate_state_dir(given, is_file ? named : state_dir);
    if (rc == 0 && is_file && given && strcmp(named, state_dir) != 0) {
        complain("%s: %s is not on the mount of %s; omit --state", verb, what, given);
        rc = -EINVAL;
    }
    return rc < 0 ? rc : is_file;
}
