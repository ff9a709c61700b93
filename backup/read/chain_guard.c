#include "backup/read/chain_guard.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/read/chain.h"

struct other {
    struct tree_header header;
    char name[NAME_MAX + 1];
    bool is_verified;
};

/* The other backups in the directory. */
struct others {
    DIR *dir;
    struct other *of;
    size_t count;
};

/* Returns 1, 0 if @fd is not a snapshot backup, or -errno. */
static int read_header(int fd, struct tree_header *h)
{
    uint8_t bytes[TREE_HEADER_SIZE];
    uint64_t checksum;
    ssize_t got = pread(fd, bytes, sizeof bytes, 0);
    if (got < 0)
        return -errno;
    return got == (ssize_t)sizeof bytes && tree_header_decode(bytes, h, &checksum);
}

/* Returns 1 if @fd is a complete snapshot backup, 0 or -errno. A fresh copy is made durable. */
static int read_all(int fd, struct tree_header *h)
{
    int rc = chain_file_is_complete(fd, h);
    return rc > 0 && fsync(fd) < 0 && errno != EINVAL && errno != EROFS ? -errno : rc;
}

/* Returns the result of @reader, or 0 if @name is not a regular file. Follows no symbolic link,
 * which could lead to the file that is being replaced. */
static int read_at(int dir, const char *name, int (*reader)(int fd, struct tree_header *h),
                   struct tree_header *h)
{
    struct stat status;
    if (fstatat(dir, name, &status, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT ? 0 : -errno;
    if (!S_ISREG(status.st_mode))
        return 0;
    int fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int rc = reader(fd, h);
    close(fd);
    return rc;
}

static bool may_precede(const struct tree_header *h, const struct tree_header *last)
{
    return h->cluster_id == last->cluster_id && h->snapshot.slot <= last->base.slot;
}

static bool is_unfinished(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot && strcmp(dot, ".new") == 0;
}

/* Where names ignore case, as on exFAT, the directory can list @path under another spelling. */
static bool is_only_name_of(const char *path, int dir, const char *name)
{
    struct stat a, b;
    return lstat(path, &a) == 0 && fstatat(dir, name, &b, AT_SYMLINK_NOFOLLOW) == 0 &&
           a.st_dev == b.st_dev && a.st_ino == b.st_ino && a.st_nlink == 1;
}

/* Collects the other backups in the directory of @path that may precede @last. */
static int list_others(const char *path, const struct tree_header *last, struct others *all)
{
    char copy[PATH_MAX];
    const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
    snprintf(copy, sizeof copy, "%s", path);
    all->dir = opendir(dirname(copy));
    if (!all->dir)
        return -errno;
    for (const struct dirent *entry; (entry = readdir(all->dir));) {
        struct other one = {.is_verified = false};
        int dir = dirfd(all->dir);
        if (strcmp(entry->d_name, name) == 0 || is_unfinished(entry->d_name) ||
            read_at(dir, entry->d_name, read_header, &one.header) <= 0 ||
            !may_precede(&one.header, last) || is_only_name_of(path, dir, entry->d_name))
            continue;
        struct other *larger = reallocarray(all->of, all->count + 1, sizeof one);
        if (!larger)
            return -ENOMEM;
        snprintf(one.name, sizeof one.name, "%s", entry->d_name);
        all->of = larger;
        all->of[all->count++] = one;
    }
    return 0;
}

static bool is_same(const struct tree_identity *a, const struct tree_identity *b)
{
    return a->slot == b->slot && a->time_ns == b->time_ns && strcmp(a->name, b->name) == 0;
}

static struct other *find_base(const struct others *all, const struct tree_header *h)
{
    for (size_t i = 0; i < all->count; i++)
        if (is_same(&all->of[i].header.snapshot, &h->base))
            return &all->of[i];
    return NULL;
}

static bool verify(const struct others *all, struct other *one)
{
    struct tree_header h = {0};
    if (!one->is_verified)
        one->is_verified = read_at(dirfd(all->dir), one->name, read_all, &h) > 0 &&
                           is_same(&h.base, &one->header.base) &&
                           is_same(&h.snapshot, &one->header.snapshot);
    return one->is_verified;
}

/* Follows the bases from @last to a full backup. A file that is damaged or has no base is dropped,
 * and the search starts again. Slots decrease along the way, so it ends. */
static bool has_complete_chain(struct others *all, const struct tree_header *last)
{
    for (struct other *one; (one = find_base(all, last)); *one = all->of[--all->count]) {
        struct other *base;
        while (verify(all, one) && (base = find_base(all, &one->header)))
            one = base;
        if (one->is_verified && one->header.base.slot == 0)
            return true;
    }
    return false;
}

int chain_may_need(int fd, const char *path, struct tree_identity *found)
{
    struct tree_header last = {0}, old = {0};
    struct others others = {0};
    int rc = read_header(fd, &last);
    if (rc > 0)
        rc = read_at(AT_FDCWD, path, read_header, &old);
    if (rc <= 0 || !may_precede(&old, &last))
        return rc < 0 ? rc : 0;
    *found = old.snapshot;
    rc = list_others(path, &last, &others);
    if (rc == 0)
        rc = !has_complete_chain(&others, &last);
    if (others.dir)
        closedir(others.dir);
    free(others.of);
    return rc;
}

bool chain_is_complete_at(const char *path)
{
    struct tree_header h;
    return read_at(AT_FDCWD, path, chain_file_is_complete, &h) > 0;
}
