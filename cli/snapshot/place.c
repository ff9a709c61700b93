#include "cli/snapshot/place.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/linux/mountinfo.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "cli/common/locate.h"
#include "cli/path/given_path.h"
#include "fs/attr.h"
#include "fs/tree_snapshot.h"
#include "mount-helper/mount_fault.h"

#define DIRECTORY (O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

enum { SYMLINKS_MAX = 40, ROOT_SIZE = PATH_MAX + TREE_SNAPSHOT_NAME_MAX + 32 };

static bool is_mount_point(const char *path)
{
    char status[PATH_MAX + 32];
    struct statfs fs;
    struct stat st;
    snprintf(status, sizeof status, "%s/.paxfs/status", path);
    return lstat(path, &st) == 0 && st.st_ino == FS_ROOT_INO && statfs(path, &fs) == 0 &&
           fs.f_type == FUSE_SUPER_MAGIC && access(status, F_OK) == 0;
}

static bool is_bind_point(const char *path)
{
    struct mountinfo mount;
    return locate_mount(path, &mount) && !mount.is_whole && strcmp(mount.dir, path) == 0;
}

static void remove_last(struct place *p)
{
    char *slash = strrchr(p->path, '/');
    if (slash)
        *slash = '\0';
    if (strlen(p->path) < p->mount_size)
        p->mount_size = 0;
}

/* Returns the length of the symbolic link @path; 0 if it is none; or -EPERM if another user owns
 * it. fs.protected_symlinks does not apply to readlink(). */
static ssize_t read_trusted_link(const char *path, char target[PATH_MAX])
{
    struct stat st;
    int fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return 0;
    ssize_t length = readlinkat(fd, "", target, PATH_MAX);
    bool is_trusted =
        length > 0 && fstat(fd, &st) == 0 && (st.st_uid == 0 || st.st_uid == geteuid());
    close(fd);
    return length <= 0 ? 0 : is_trusted ? length : -EPERM;
}

/* Appends the components of @rest. Returns 0; 1 if it met a symbolic link above the mount point,
 * and has replaced @rest with what remains to be resolved; or -errno. */
static int append(struct place *p, char rest[PATH_MAX], bool knows_binds)
{
    char target[PATH_MAX], joined[PATH_MAX];
    for (char *next = rest, *name; (name = strsep(&next, "/"));) {
        size_t size = strlen(p->path), left = sizeof p->path - size;
        if (strcmp(name, "..") == 0)
            remove_last(p);
        if (!name[0] || strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
            continue;
        if ((size_t)snprintf(p->path + size, left, "/%s", name) >= left)
            return -ENAMETOOLONG;
        if (p->mount_size)
            continue;
        ssize_t length = next ? read_trusted_link(p->path, target) : 0;
        if (length < 0)
            return (int)length;
        if (length == 0) {
            bool is_paxfs = is_mount_point(p->path) || (knows_binds && is_bind_point(p->path));
            p->mount_size = is_paxfs ? strlen(p->path) : 0;
            continue;
        }
        if (snprintf(joined, sizeof joined, "%.*s/%s", (int)length, target, next) >= PATH_MAX)
            return -ENAMETOOLONG;
        memcpy(rest, joined, sizeof joined);
        p->path[target[0] == '/' ? 0 : size] = '\0';
        return 1;
    }
    return 0;
}

static bool is_whole_of(const struct mountinfo *mount, const void *bind_mount)
{
    const struct mountinfo *bind = bind_mount;
    struct mountinfo top;
    return mount->is_whole && mount->major == bind->major && mount->minor == bind->minor &&
           mountinfo_at(mount->dir, &top) == 0 && top.is_whole && top.major == bind->major &&
           top.minor == bind->minor;
}

/* The kernel's path of a bind mount's source is outdated if another host has renamed that. */
static int check_source(const struct mountinfo *bind, const char *source)
{
    struct stat bound, found;
    int rc = lstat(bind->dir, &bound) < 0 || lstat(source, &found) < 0 ? -errno : 0;
    if (rc == 0 && bound.st_dev == found.st_dev && bound.st_ino == found.st_ino)
        return 0;
    if (rc == -EACCES)
        complain("%s is a bind mount of %s, which you cannot access; run the command as root",
                 bind->dir, source);
    else if (rc == 0 || rc == -ENOENT || rc == -ESTALE ||
             !mount_fault_report_at("snapshot", source))
        complain("%s is a bind mount of %s, which has been moved, removed or covered; use the "
                 "file's path in the mount of the whole filesystem",
                 bind->dir, source);
    return -1;
}

/* Replaces the path of @p, which begins with a bind mount, as place.h describes. */
static int leave_bind_mount(struct place *p)
{
    struct mountinfo bind, whole;
    char path[PATH_MAX];
    if (!locate_mount(p->path, &bind) || bind.is_whole) { /* something else is mounted inside */
        p->mount_size = 0;
        return 0;
    }
    if (mountinfo_find(is_whole_of, &bind, &whole) < 0) {
        if (!mount_fault_report_at("snapshot", p->path))
            complain("%s is a bind mount of a part of a paxfs filesystem, and snapshots need a "
                     "mount of all of it; mount it here, or run the command where it is mounted",
                     bind.dir);
        return -1;
    }
    /* The kernel appends this if the name was missing at a lookup, although it may be back. */
    char *mark = strstr(bind.root, "//deleted");
    if (mark)
        *mark = '\0';
    const char *inside = p->path + strlen(bind.dir);
    if (snprintf(path, sizeof path, "%s%s%s", whole.dir, bind.root, inside) >= PATH_MAX) {
        complain("cannot resolve the path '%s': %s", p->path, strerror(ENAMETOOLONG));
        return -1;
    }
    if (check_source(&bind, FORMATTED("%s%s", whole.dir, bind.root)) < 0)
        return -1;
    p->is_bind_point = !inside[0];
    p->is_read_only = strncmp(bind.options, "ro,", strlen("ro,")) == 0;
    p->mount_size = strlen(whole.dir);
    memcpy(p->path, path, sizeof path);
    if (!place_is_covered(p, path))
        return 0;
    complain("%s is a bind mount, and the file's path in the whole filesystem, %s, is covered by "
             "another mount; unmount that, or run the command on another host",
             bind.dir, path);
    return -1;
}

static int resolve(const char *path, struct place *p, bool knows_binds)
{
    char cwd[PATH_MAX] = "", rest[PATH_MAX];
    int rc = 1;
    *p = (struct place){.mount_size = 0};
    if (!path[0] || (path[0] != '/' && !getcwd(cwd, sizeof cwd)))
        rc = path[0] ? -errno : -ENOENT;
    else if (snprintf(rest, sizeof rest, "%s/%s", cwd, path) >= PATH_MAX)
        rc = -ENAMETOOLONG;
    for (int links = 0; rc == 1; links++)
        rc = links > SYMLINKS_MAX ? -ELOOP : append(p, rest, knows_binds);
    return rc;
}

static int find(const char *path, struct place *p, bool knows_binds)
{
    if (locate_await_quorum(path) < 0)
        return -1;
    /* A link in a bind mount may lead to a whole mount. */
    int rc = resolve(path, p, false);
    if (rc == 0 && !p->mount_size && knows_binds)
        rc = resolve(path, p, true);
    if (rc == -EPERM)
        complain("%s is a symbolic link of another user; use the path that it points to", p->path);
    else if (rc < 0)
        complain("cannot resolve the path '%s': %s", path, strerror(-rc));
    else if (!p->mount_size && mount_fault_report_at("snapshot", p->path))
        return -1;
    else if (p->mount_size && is_bind_point(FORMATTED("%.*s", (int)p->mount_size, p->path)))
        rc = leave_bind_mount(p);
    struct mountinfo mount;
    if (rc == 0 && p->mount_size && mountinfo_of(p->path, &mount) == 0 &&
        strcmp(mount.type, PAXFS_MOUNT_TYPE) == 0)
        advice_set_state(mount.source);
    return rc < 0 ? -1 : 0;
}

int place_find(const char *path, struct place *p)
{
    return find(path, p, true);
}

int place_find_given(const char *path, const char *state, struct place *p)
{
    char full[PATH_MAX], state_dir[PATH_MAX];
    uint64_t ino;
    if (place_find(given_path(path, state, full), p) < 0)
        return -1;
    if (!state || !p->mount_size)
        return 0;
    const char *point = FORMATTED("%.*s", (int)p->mount_size, p->path);
    return locate_named("snapshot", point, state, false, state_dir, &ino) < 0 ? -1 : 0;
}

int place_find_new(const char *path, struct place *p)
{
    return find(path, p, false);
}

bool place_is_covered(const struct place *p, const char *path)
{
    struct mountinfo mount;
    if (mountinfo_of(path, &mount) < 0)
        return true;
    const char *inside = mount.dir + strnlen(mount.dir, p->mount_size);
    return inside[0] &&
           (strcmp(mount.type, PAXFS_MOUNT_TYPE) != 0 || strcmp(mount.root, inside) != 0);
}

const char *place_name(const struct place *p)
{
    const char *slash = strrchr(p->path + p->mount_size, '/');
    return slash ? slash + 1 : "";
}

int place_state_dir(const struct place *p, char *state_dir)
{
    char point[PATH_MAX];
    uint64_t ino;
    snprintf(point, sizeof point, "%.*s", (int)p->mount_size, p->path);
    return locate_named("snapshot restore", point, NULL, false, state_dir, &ino) < 0 ? -1 : 0;
}

static void explain(int dir, const char *name, const char *path, const char *snapshot)
{
    int error = errno;
    struct stat st;
    const char *in = snapshot ? " in the snapshot" : "";
    if (fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISLNK(st.st_mode))
        complain("%s is a symbolic link%s; use the path that it points to", path, in);
    else if (error == ENOENT && snapshot)
        complain("%s does not exist in snapshot '%s'", path, snapshot);
    else if (error == ENOENT)
        complain("directory %s does not exist; restore or create it first", path);
    else
        complain("cannot open directory %s%s: %s", path, in, strerror(error));
}

/* Opens the directories of @p from the offset @at on. Takes @dir. */
static int descend(int dir, const struct place *p, size_t at, const char *snapshot)
{
    char path[PATH_MAX];
    memcpy(path, p->path, sizeof path);
    char *name = path + at + 1, *slash;
    for (; dir >= 0 && path[at] && (slash = strchr(name, '/')); name = slash + 1) {
        *slash = '\0';
        int next = openat(dir, name, DIRECTORY);
        if (next < 0)
            explain(dir, name, path, snapshot);
        *slash = '/';
        close(dir);
        dir = next;
    }
    return dir;
}

static void find_snapshot(const struct place *p, const char *snapshot, char root[ROOT_SIZE])
{
    snprintf(root, ROOT_SIZE, "%.*s/.paxfs/" TREE_SNAPSHOT_DIR "/%s", (int)p->mount_size, p->path,
             snapshot);
}

int place_pin_snapshot(const struct place *p, const char *snapshot)
{
    char root[ROOT_SIZE];
    find_snapshot(p, snapshot, root);
    return open(root, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
}

int place_open_parent(const struct place *p, const char *snapshot)
{
    char root[ROOT_SIZE] = "/";
    if (snapshot)
        find_snapshot(p, snapshot, root);
    int dir = open(root, DIRECTORY);
    if (dir >= 0)
        return descend(dir, p, snapshot ? p->mount_size : 0, snapshot);
    if (errno == ENOENT)
        complain("snapshot '%s' does not exist; see %s", snapshot, COMMAND("snapshot list"));
    else
        complain("cannot open %s: %s%s", root, strerror(errno),
                 errno == EACCES ? FORMATTED("; run as root, or see %s", COMMAND("snapshot access"))
                                 : "");
    return -1;
}
