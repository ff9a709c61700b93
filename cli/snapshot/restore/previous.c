#include "cli/snapshot/restore/previous.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include "base/libc.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "fs/mirror/attributes.h"

#define PREVIOUS  ".paxfs-previous-"
#define UNDECIDED ".paxfs-other-version-"

enum { TIME_SIZE = 24, RANDOM_DIGITS = 8 };

/* ---- the place ---- */

/* A directory whose attributes the user cannot read may have a quota. */
static bool confines_renames(int dir)
{
    struct statx st;
    return statx(dir, "", AT_EMPTY_PATH, 0, &st) < 0 ||
           (st.stx_attributes & STATX_ATTR_MOUNT_ROOT) ||
           getxattr(mirror_link_of(dir).path, "paxfs.usage", nullptr, 0) >= 0 || errno != ENODATA;
}

void previous_choose_place(const struct place *target, struct place *dir)
{
    constexpr int flags = O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
    const char *path = target->path;
    const size_t last = (size_t)(strrchr(path, '/') - path);
    size_t chosen = last;
    size_t end = target->mount_size;
    int fd = open(FORMATTED("%.*s", (int)end, path), flags);
    while (fd >= 0) {
        if (confines_renames(fd))
            chosen = last;
        if (chosen == last && faccessat(fd, ".", W_OK | X_OK, 0) == 0)
            chosen = end;
        const size_t size = strcspn(path + end + 1, "/");
        const int above = fd;
        fd = end < last ? openat(above, FORMATTED("%.*s", (int)size, path + end + 1), flags) : -1;
        end += 1 + size;
        close(above);
    }
    *dir = *target;
    dir->path[end > last ? chosen + 1 : last + 1] = '\0';
}

static bool has_prefix(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

int previous_open(struct staging *s, const struct place *kept)
{
    struct place dir = *kept;
    struct stat st;
    if (place_name(kept)[0])
        *strrchr(dir.path, '/') = '\0';
    if (!has_prefix(place_name(&dir), PREVIOUS) && !has_prefix(place_name(&dir), UNDECIDED)) {
        complain("%s is not a previous version; give the path in a directory " PREVIOUS
                 "* that the restore has printed",
                 kept->path);
        return -1;
    }
    if (staging_open(s, &dir, place_name(kept)) < 0)
        return -1;
    if (fstatat(s->fd, s->name, &st, AT_SYMLINK_NOFOLLOW) == 0)
        return 0;
    complain("cannot find %s: %s; list %s", kept->path, strerror(errno), dir.path);
    staging_close(s);
    return -1;
}

/* ---- the exchange ---- */

struct read_only {
    int fd; /* -1: there is no mode to restore */
    mode_t mode;
};

/* Only root can move a read-only directory to another parent. */
static struct read_only make_movable(int dir, const char *name)
{
    struct stat st;
    const int fd =
        geteuid() == 0 ? -1 : openat(dir, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0 && fstat(fd, &st) == 0 && !(st.st_mode & S_IWUSR) &&
        chmod(mirror_link_of(fd).path, (st.st_mode & ALLPERMS) | S_IWUSR) == 0)
        return (struct read_only){fd, st.st_mode & ALLPERMS};
    if (fd >= 0)
        close(fd);
    return (struct read_only){.fd = -1};
}

static void restore_mode(struct read_only dir, const struct place *target)
{
    if (dir.fd < 0)
        return;
    if (chmod(mirror_link_of(dir.fd).path, dir.mode) < 0)
        complain("cannot make a version of %s read-only again: %s; use chmod u-w", target->path,
                 strerror(errno));
    close(dir.fd);
}

static int move(const struct staging *s, const struct place *target, unsigned flags)
{
    const char *name = place_name(target);
    const struct read_only ours = make_movable(s->fd, s->name);
    const struct read_only theirs =
        flags == RENAME_EXCHANGE ? make_movable(s->parent, name) : (struct read_only){.fd = -1};
    const int rc = renameat2(s->fd, s->name, s->parent, name, flags) < 0 ? -errno : 0;
    restore_mode(ours, target);
    restore_mode(theirs, target);
    return rc;
}

static int refuse(const struct place *target, int rc)
{
    const char *remedy = "";
    if (rc == -EACCES || rc == -EPERM)
        remedy = ". You lack the right to move it; run the command as root, or use --to";
    else if (rc == -EINVAL)
        remedy = ". One version may contain the other; check both paths";
    else if (rc == -EXDEV)
        remedy = ". The two versions are in different quotas or mounts; repeat the command when "
                 "paxfs quota set has returned, or move the files with mv";
    complain("cannot replace %s: %s; nothing was restored%s", target->path, strerror(-rc), remedy);
    return -1;
}

/* After another error, such as the EIO of a timeout, the exchange can still take effect. */
static bool is_refusal(int rc)
{
    return rc == -EACCES || rc == -EPERM || rc == -EXDEV || rc == -ENOENT || rc == -EBUSY ||
           rc == -EROFS || rc == -ENOSPC || rc == -EDQUOT || rc == -EINVAL;
}

static int exchange(struct staging *s, const struct place *target)
{
    const int rc = move(s, target, RENAME_EXCHANGE);
    if (rc < 0 && is_refusal(rc))
        return refuse(target, rc);
    s->is_kept = true;
    if (rc < 0)
        complain("cannot replace %s: %s; the other version is %s/%s; compare both before you "
                 "delete either",
                 target->path, strerror(-rc), s->dir.path, s->name);
    return rc < 0 ? -1 : 0;
}

/* The process can be killed between any two renames. One name holds the copy before the exchange
 * and the previous version after it, so it must be true of both and must not look temporary. The
 * random part keeps the path secret from the clients of a web server that runs as this user. */
static int exchange_copy(struct staging *s, const struct place *target)
{
    char now[TIME_SIZE] = "";
    struct tm utc;
    (void)strftime(now, sizeof now, "%Y%m%dT%H%M%SZ", gmtime_r(&(time_t){time(nullptr)}, &utc));
    const char *suffix = FORMATTED("%s-%s", now, s->name + strlen(s->name) - RANDOM_DIGITS);
    int rc = staging_rename_directory(s, FORMATTED(UNDECIDED "%s", suffix));
    if (rc == 0)
        rc = staging_rename_entry(s, place_name(target));
    if (rc < 0)
        return refuse(target, rc);
    if (exchange(s, target) < 0)
        return -1;
    rc = staging_rename_directory(s, FORMATTED(PREVIOUS "%s", suffix));
    if (rc < 0)
        complain("warning: cannot rename %s, which has the previous version: %s", s->dir.path,
                 strerror(-rc));
    return 0;
}

int previous_install(struct staging *s, const struct place *target, bool may_replace)
{
    int rc = move(s, target, RENAME_NOREPLACE);
    if (rc == -EEXIST && may_replace)
        rc = s->is_kept ? exchange(s, target) : exchange_copy(s, target);
    else if (rc < 0)
        rc = refuse(target, rc);
    else
        s->is_kept = false;
    if (rc < 0 || staging_sync(s) == 0)
        return rc;
    complain("cannot sync %s: %s; check that it was restored%s", target->path, strerror(errno),
             s->is_kept ? FORMATTED("; the other version is %s/%s", s->dir.path, s->name) : "");
    return -1;
}
