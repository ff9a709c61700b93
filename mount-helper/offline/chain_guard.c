#include "mount-helper/offline/chain_guard.h"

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

struct headers {
    struct tree_header *of;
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

/* Likewise. Follows no symbolic link, which could lead to the file that is being replaced. */
static int read_header_at(int dir, const char *name, struct tree_header *h)
{
    struct stat status;
    if (fstatat(dir, name, &status, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT ? 0 : -errno;
    if (!S_ISREG(status.st_mode))
        return 0;
    int fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int rc = read_header(fd, h);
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

/* Collects the other backups in the directory of @path that may precede @last. */
static int list_others(const char *path, const struct tree_header *last, struct headers *all)
{
    char copy[PATH_MAX];
    const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
    snprintf(copy, sizeof copy, "%s", path);
    DIR *dir = opendir(dirname(copy));
    if (!dir)
        return -errno;
    int rc = 0;
    for (const struct dirent *entry; rc == 0 && (entry = readdir(dir));) {
        struct tree_header h = {0};
        if (strcmp(entry->d_name, name) == 0 || is_unfinished(entry->d_name) ||
            read_header_at(dirfd(dir), entry->d_name, &h) <= 0 || !may_precede(&h, last))
            continue;
        struct tree_header *larger = reallocarray(all->of, all->count + 1, sizeof h);
        if (larger) {
            all->of = larger;
            all->of[all->count++] = h;
        } else {
            rc = -ENOMEM;
        }
    }
    closedir(dir);
    return rc;
}

static int by_slot(const void *left, const void *right)
{
    const struct tree_header *a = left, *b = right;
    return (a->snapshot.slot > b->snapshot.slot) - (a->snapshot.slot < b->snapshot.slot);
}

static bool has_base(const struct headers *all, const struct tree_header *h)
{
    for (size_t i = 0; i < all->count; i++)
        if (all->of[i].snapshot.slot == h->base.slot &&
            all->of[i].snapshot.time_ns == h->base.time_ns)
            return true;
    return h->base.slot == 0;
}

/* Keeps the backups that a chain connects to a full one. */
static void keep_restorable(struct headers *all)
{
    size_t count = all->count;
    if (count > 0)
        qsort(all->of, count, sizeof *all->of, by_slot);
    all->count = 0;
    for (size_t i = 0; i < count; i++)
        if (has_base(all, &all->of[i]))
            all->of[all->count++] = all->of[i];
}

int chain_may_need(int fd, const char *path, struct tree_identity *found)
{
    struct tree_header last = {0}, old = {0};
    struct headers others = {0};
    int rc = read_header(fd, &last);
    if (rc > 0)
        rc = read_header_at(AT_FDCWD, path, &old);
    if (rc <= 0 || !may_precede(&old, &last))
        return rc < 0 ? rc : 0;
    *found = old.snapshot;
    rc = list_others(path, &last, &others);
    keep_restorable(&others);
    if (rc == 0)
        rc = !has_base(&others, &last);
    free(others.of);
    return rc;
}
