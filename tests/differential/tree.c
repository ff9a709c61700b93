/* Comparing all there is. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/limits.h"
#include "differential/facts.h"
#include "differential/world.h"

enum { NODES_MAX = 4096, LISTED_MAX = 256, TREE_DEPTH_MAX = 1024, CONTENT_MAX = 1 << 20 };

struct node {
    uint64_t ino[SIDES_COUNT];
    int64_t mtime_ns[SIDES_COUNT], ctime_ns[SIDES_COUNT];
};

struct walk {
    struct node nodes[NODES_MAX];
    uint32_t count;
    char path[PATH_MAX];
    char *why;
    size_t room;
};

static bool differ(struct walk *w, const char *format, ...)
{
    int used = snprintf(w->why, w->room, "tree: \"%.600s\": ", w->path);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(w->why + used, w->room - (size_t)used, format, arguments);
    va_end(arguments);
    return false;
}

/* ---- one file ---- */

static uint64_t hash_of_data(int directory, const char *name, int64_t size)
{
    static uint8_t bytes[CONTENT_MAX];
    int fd = openat(directory, name, O_RDONLY | O_NOFOLLOW);
    if (fd < 0)
        return (uint64_t)errno;
    ssize_t got = pread(fd, bytes, sizeof bytes, 0);
    uint64_t hash = got < 0 ? (uint64_t)errno : XXH3_64bits(bytes, (size_t)got);
    if (size > CONTENT_MAX) { /* far out: its end */
        got = pread(fd, bytes, sizeof bytes, size - (64 << 10));
        hash ^= got < 0 ? (uint64_t)errno : XXH3_64bits(bytes, (size_t)got);
    }
    close(fd);
    return hash;
}

static uint64_t hash_of_xattrs(int directory, const char *name)
{
    char path[PATH_SIZE_MAX + 32], names[4096], value[4096];
    snprintf(path, sizeof path, "/proc/self/fd/%d/%s", directory, name);
    ssize_t size = llistxattr(path, names, sizeof names);
    uint64_t hash = size < 0 ? (uint64_t)errno : 0;
    for (char *at = names; at < names + size; at += strlen(at) + 1) {
        ssize_t got = lgetxattr(path, at, value, sizeof value);
        uint64_t of_value = got < 0 ? (uint64_t)errno : XXH3_64bits(value, (size_t)got);
        hash += XXH3_64bits_withSeed(at, strlen(at), of_value);
    }
    return hash;
}

static uint64_t hash_of_link(int directory, const char *name)
{
    char target[PATH_MAX];
    ssize_t got = readlinkat(directory, name, target, sizeof target);
    return got < 0 ? (uint64_t)errno : XXH3_64bits(target, (size_t)got);
}

static int64_t ns_of(struct timespec t)
{
    return (int64_t)t.tv_sec * 1000000000 + t.tv_nsec;
}

static bool file_is_same(struct walk *w, const int directories[SIDES_COUNT], const char *name,
                         bool *is_directory)
{
    static const char *const names[] = {"mode", "nlink", "uid", "gid", "size", "rdev", "mtime"};
    uint64_t facts[SIDES_COUNT][8] = {0}, data[SIDES_COUNT] = {0}, xattrs[SIDES_COUNT];
    struct node *node = &w->nodes[w->count < NODES_MAX ? w->count++ : 0];
    struct stat st = {0};
    for (int side = 0; side < SIDES_COUNT; side++) {
        if (fstatat(directories[side], name, &st, AT_SYMLINK_NOFOLLOW) < 0)
            return differ(w, "stat on %s: %s", side == SIDE_LOCAL ? "the local side" : "the mount",
                          strerror(errno));
        facts_of(&st, facts[side]);
        node->ino[side] = st.st_ino;
        node->mtime_ns[side] = ns_of(st.st_mtim);
        node->ctime_ns[side] = ns_of(st.st_ctim);
        if (S_ISREG(st.st_mode))
            data[side] = hash_of_data(directories[side], name, st.st_size);
        if (S_ISLNK(st.st_mode))
            data[side] = hash_of_link(directories[side], name);
        xattrs[side] = hash_of_xattrs(directories[side], name);
    }
    *is_directory = S_ISDIR(st.st_mode);
    for (size_t i = 0; i < ARRAY_COUNT(names); i++)
        if (facts[0][i] != facts[1][i])
            return differ(w, "%s: local %llu (0%llo), cluster %llu (0%llo)", names[i],
                          (unsigned long long)facts[0][i], (unsigned long long)facts[0][i],
                          (unsigned long long)facts[1][i], (unsigned long long)facts[1][i]);
    if (data[0] != data[1])
        return differ(w, "what is in it differs");
    return xattrs[0] == xattrs[1] || differ(w, "extended attributes differ");
}

/* ---- directories ---- */

struct names {
    char *name[LISTED_MAX];
    uint32_t count;
};

static int by_name(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* 0 or an errno. readdir() would hide the ENOENT of a directory that the kernel takes for removed.
 */
static int list(int directory, struct names *names)
{
    static _Alignas(struct dirent64) char buffer[32768];
    names->count = 0;
    int fd = openat(directory, ".", O_RDONLY | O_DIRECTORY);
    if (fd < 0)
        return errno;
    ssize_t size;
    while ((size = getdents64(fd, buffer, sizeof buffer)) > 0) {
        for (ssize_t at = 0; at < size && names->count < LISTED_MAX;) {
            const struct dirent64 *e = (const void *)(buffer + at);
            if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0)
                names->name[names->count++] = strdup(e->d_name);
            at += e->d_reclen;
        }
    }
    int error = size < 0 ? errno : 0;
    close(fd);
    qsort(names->name, names->count, sizeof names->name[0], by_name);
    return error;
}

static void names_free(struct names *names)
{
    for (uint32_t i = 0; i < names->count; i++)
        free(names->name[i]);
}

static bool directory_is_same(struct walk *w, const int directories[SIDES_COUNT], int depth);

static bool below_is_same(struct walk *w, const int directories[SIDES_COUNT], const char *name,
                          int depth)
{
    if (depth == TREE_DEPTH_MAX)
        return differ(w, "too deep to be compared");
    int below[SIDES_COUNT];
    for (int side = 0; side < SIDES_COUNT; side++)
        below[side] = openat(directories[side], name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    bool is_same = below[0] >= 0 && below[1] >= 0 ? directory_is_same(w, below, depth + 1)
                                                  : differ(w, "a directory cannot be opened");
    for (int side = 0; side < SIDES_COUNT; side++)
        if (below[side] >= 0)
            close(below[side]);
    return is_same;
}

static bool entry_is_same(struct walk *w, const int directories[SIDES_COUNT], const char *name,
                          int depth)
{
    size_t before = strlen(w->path);
    snprintf(w->path + before, sizeof w->path - before, "/%s", name);
    bool is_directory = false;
    bool is_same = file_is_same(w, directories, name, &is_directory) &&
                   (!is_directory || below_is_same(w, directories, name, depth));
    if (is_same)
        w->path[before] = '\0';
    return is_same;
}

/* Recursion ends at the depth that paths of steps can make, and a bound. */
static bool directory_is_same(struct walk *w, const int directories[SIDES_COUNT], int depth)
{
    struct names names[SIDES_COUNT];
    bool is_same = true;
    for (int side = 0; side < SIDES_COUNT; side++) {
        int error = list(directories[side], &names[side]);
        if (error)
            is_same = differ(w, "listing on %s: %s",
                             side == SIDE_LOCAL ? "the local side" : "the mount", strerror(error));
    }
    uint32_t most = names[0].count > names[1].count ? names[0].count : names[1].count;
    for (uint32_t i = 0; is_same && i < most; i++) {
        const char *local = i < names[0].count ? names[0].name[i] : "";
        const char *cluster = i < names[1].count ? names[1].name[i] : "";
        if (strcmp(local, cluster) != 0)
            is_same = differ(w, "entries differ: local \"%s\", cluster \"%s\"", local, cluster);
        else
            is_same = entry_is_same(w, directories, local, depth);
    }
    for (int side = 0; side < SIDES_COUNT; side++)
        names_free(&names[side]);
    return is_same;
}

/* ---- all of it ---- */

static int by_ino(const void *a, const void *b)
{
    const struct node *x = a, *y = b;
    return (x->ino[0] > y->ino[0]) - (x->ino[0] < y->ino[0]);
}

static int by_mtime(const void *a, const void *b)
{
    const struct node *x = a, *y = b;
    return (x->mtime_ns[0] > y->mtime_ns[0]) - (x->mtime_ns[0] < y->mtime_ns[0]);
}

static int by_ctime(const void *a, const void *b)
{
    const struct node *x = a, *y = b;
    return (x->ctime_ns[0] > y->ctime_ns[0]) - (x->ctime_ns[0] < y->ctime_ns[0]);
}

/* Names of one file here are names of one file there. */
static bool links_are_same(struct walk *w)
{
    qsort(w->nodes, w->count, sizeof w->nodes[0], by_ino);
    for (uint32_t i = 1; i < w->count; i++) {
        const struct node *a = &w->nodes[i - 1], *b = &w->nodes[i];
        if ((a->ino[0] == b->ino[0]) != (a->ino[1] == b->ino[1]))
            return differ(w, "hard links differ: inodes %llu and %llu on the mount",
                          (unsigned long long)a->ino[1], (unsigned long long)b->ino[1]);
    }
    return true;
}

/* What changed later here changed later there. The local clock is the coarser one: files of one
 * time here may have any order there. */
static bool times_are_in_order(struct walk *w, const char *what,
                               int (*order)(const void *, const void *), size_t field)
{
    qsort(w->nodes, w->count, sizeof w->nodes[0], order);
    int64_t before = INT64_MIN, latest = INT64_MIN, group = INT64_MIN;
    for (uint32_t i = 0; i < w->count; i++) {
        const int64_t *t = (const int64_t *)(const void *)((const char *)&w->nodes[i] + field);
        if (t[0] != group) {
            before = latest; /* the latest there of all that are earlier here */
            group = t[0];
        }
        if (t[1] < before)
            return differ(w,
                          "%s in another order: inode %llu on the mount is older than one that "
                          "changed before it",
                          what, (unsigned long long)w->nodes[i].ino[1]);
        latest = t[1] > latest ? t[1] : latest;
    }
    return true;
}

bool tree_is_same(struct world *world, uint32_t host, char *why, size_t room)
{
    static struct walk w;
    w.count = 0;
    w.path[0] = '\0';
    w.why = why;
    w.room = room;
    world_become(world, 0);
    const int tops[SIDES_COUNT] = {world->top[0], world->top[1 + host]};
    return directory_is_same(&w, tops, 0) && links_are_same(&w) &&
           times_are_in_order(&w, "mtimes", by_mtime, offsetof(struct node, mtime_ns)) &&
           times_are_in_order(&w, "ctimes", by_ctime, offsetof(struct node, ctime_ns));
}
