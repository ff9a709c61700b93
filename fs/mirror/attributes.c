#include "fs/mirror/attributes.h"

#include <errno.h>
#include <linux/limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/libc.h"
#include "base/privileges.h"

struct xattrs {
    struct mirror_link link;
    const char *end;
    char names[XATTR_LIST_MAX], value[XATTR_SIZE_MAX];
};

struct mirror_link mirror_link_of(int fd)
{
    struct mirror_link link;
    snprintf(link.path, sizeof link.path, "/proc/self/fd/%d", fd);
    return link;
}

ssize_t mirror_list_xattrs(int fd, char *names, size_t room)
{
    const struct mirror_link link = mirror_link_of(fd);
    ssize_t size = -1;
    if (geteuid() == 0 &&
        (!(privileges_raise(0) & PRIVILEGE(CAP_SYS_ADMIN)) || privileges_are_nested(0)))
        size = getxattr(link.path, "paxfs.xattr_names", names, room);
    return size < 0 ? listxattr(link.path, names, room) : size;
}

static int list_names(struct xattrs *x, int fd)
{
    x->link = mirror_link_of(fd);
    ssize_t size = mirror_list_xattrs(fd, x->names, sizeof x->names);
    x->end = x->names + (size < 0 ? 0 : size);
    return size < 0 && errno != EOPNOTSUPP ? -errno : 0;
}

static bool has_name(const struct xattrs *x, const char *wanted)
{
    for (const char *name = x->names; name < x->end; name += strlen(name) + 1)
        if (strcmp(name, wanted) == 0)
            return true;
    return false;
}

/* Removes first, because the total size of a file's attributes is limited. */
static int match_lists(struct xattrs *from, struct xattrs *to, bool changes)
{
    for (const char *name = to->names; name < to->end; name += strlen(name) + 1) {
        if (has_name(from, name))
            continue;
        if (!changes)
            return 1;
        if (removexattr(to->link.path, name) < 0 && errno != ENODATA)
            return -errno;
    }
    for (int grows = 0; grows <= 1; grows++) {
        for (const char *name = from->names; name < from->end; name += strlen(name) + 1) {
            ssize_t size = getxattr(from->link.path, name, from->value, sizeof from->value);
            if (size < 0)
                return -errno;
            ssize_t old = getxattr(to->link.path, name, to->value, sizeof to->value);
            if (old == size && memcmp(from->value, to->value, (size_t)size) == 0)
                continue;
            if (!changes)
                return 1;
            if ((grows || size <= old) &&
                setxattr(to->link.path, name, from->value, (size_t)size, 0) < 0)
                return -errno;
        }
    }
    return 0;
}

/* Makes the extended attributes equal if @changes. Otherwise returns 1 if they differ. */
static int match_xattrs(int source, int target, bool changes)
{
    struct xattrs *both = malloc(2 * sizeof *both);
    int rc = both ? list_names(&both[0], source) : -ENOMEM;
    if (rc == 0)
        rc = list_names(&both[1], target);
    if (rc == 0)
        rc = match_lists(&both[0], &both[1], changes);
    free(both);
    return rc;
}

static bool is_same_time(struct timespec a, struct timespec b)
{
    return a.tv_sec == b.tv_sec && a.tv_nsec == b.tv_nsec;
}

int mirror_attributes_compare(int source, int target)
{
    struct stat from, to;
    if (fstat(source, &from) < 0 || fstat(target, &to) < 0)
        return -errno;
    if (from.st_mode != to.st_mode || from.st_uid != to.st_uid || from.st_gid != to.st_gid ||
        !is_same_time(from.st_mtim, to.st_mtim))
        return 1;
    return match_xattrs(source, target, false);
}

/* The order matters: chown clears setuid and capabilities, and an ACL changes the mode. */
int mirror_attributes_copy(int source, int target)
{
    const struct mirror_link link = mirror_link_of(target);
    struct stat from, to;
    if (fstat(source, &from) < 0 || fstat(target, &to) < 0)
        return -errno;
    if ((from.st_uid != to.st_uid || from.st_gid != to.st_gid) &&
        fchownat(target, "", from.st_uid, from.st_gid, AT_EMPTY_PATH) < 0)
        return -errno;
    int rc = match_xattrs(source, target, true);
    if (rc < 0 || fstat(target, &to) < 0)
        return rc < 0 ? rc : -errno;
    if (from.st_mode != to.st_mode && !S_ISLNK(to.st_mode) &&
        chmod(link.path, from.st_mode & ALLPERMS) < 0)
        return -errno;
    if (is_same_time(from.st_mtim, to.st_mtim) && is_same_time(from.st_atim, to.st_atim))
        return 0;
    const struct timespec times[] = {from.st_atim, from.st_mtim};
    return utimensat(AT_FDCWD, link.path, times, 0) < 0 ? -errno : 0;
}
