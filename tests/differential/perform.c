/* Doing a step. Each function is called twice with the same step, once for each side, and must not
 * know which it is but for the place it works at. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>
#include <xxhash.h>

#include "differential/descriptors.h"
#include "differential/facts.h"
#include "differential/world.h"

enum { DATA_SIZE_MAX = 256 << 10, PAGE = 4096 };

/* Where a step works. */
struct scene {
    const struct step *s;
    int root; /* of the sequence */
    int *fd;  /* the handle's */
    struct outcome *out;
    bool has_opened; /* a file into the handle */
};

static uint8_t buffer[DATA_SIZE_MAX];

/* What step @number writes: a piece of one block of noise, which costs nothing to make. */
static const uint8_t *data_of(const struct step *s)
{
    static uint8_t noise[2 * DATA_SIZE_MAX];
    if (noise[0] == 0) {
        struct prng p = {.state = 1};
        for (size_t i = 0; i < sizeof noise; i++)
            noise[i] = (uint8_t)(prng_next(&p) | 1);
    }
    return noise + s->number * 4099 % DATA_SIZE_MAX;
}

static size_t size_of(const struct step *s)
{
    return s->size < DATA_SIZE_MAX ? (size_t)s->size : DATA_SIZE_MAX;
}

static void tell(struct scene *c, int64_t result)
{
    c->out->result = result;
    c->out->error = result < 0 ? errno : 0;
}

static void tell_data(struct scene *c, int64_t size)
{
    tell(c, size);
    if (size > 0)
        c->out->facts[0] = XXH3_64bits(buffer, (size_t)size);
}

/* ---- by path ---- */

static void do_open(struct scene *c)
{
    /* Never wait for the other end of a FIFO. */
    int more = O_NONBLOCK | O_CLOEXEC | (c->s->op == OP_TMPFILE ? O_TMPFILE : 0);
    int fd = openat(c->root, c->s->a, c->s->flags | more, c->s->mode & 0777);
    tell(c, fd < 0 ? fd : 0);
    if (fd < 0)
        return;
    struct stat st;
    if (fstat(fd, &st) < 0) {
        c->out->facts[7] = (uint64_t)errno;
    } else {
        facts_of(&st, c->out->facts);
        if (!S_ISREG(st.st_mode) && !S_ISDIR(st.st_mode) && !(c->s->flags & O_PATH)) {
            close(fd); /* a pipe belongs to one host; a device to no filesystem */
            return;
        }
    }
    if (*c->fd >= 0)
        close(*c->fd);
    *c->fd = fd;
    c->has_opened = true;
}

static void do_stat(struct scene *c)
{
    struct stat st;
    int rc = fstatat(c->root, c->s->a, &st, c->s->flags & 1 ? AT_SYMLINK_NOFOLLOW : 0);
    tell(c, rc);
    if (rc == 0)
        facts_of(&st, c->out->facts);
}

static void do_list(struct scene *c)
{
    int fd = openat(c->root, c->s->a, O_RDONLY | O_DIRECTORY);
    DIR *d = fd < 0 ? NULL : fdopendir(fd);
    tell(c, fd < 0 ? -1 : 0);
    if (!d)
        return;
    for (struct dirent *e; (errno = 0, e = readdir(d));) {
        c->out->result++;
        c->out->facts[0] += XXH3_64bits_withSeed(e->d_name, strlen(e->d_name), e->d_type);
    }
    c->out->error = errno;
    closedir(d);
}

/* The names from here to the end; @middle: a position after some of them, if it was 0, and what is
 * behind it in @rest. Order and positions are the filesystem's affair. */
static uint64_t hash_names(int fd, off_t *middle, uint64_t *rest)
{
    uint64_t hash = 0;
    long size;
    while ((size = syscall(SYS_getdents64, fd, buffer, 128)) > 0) {
        for (long at = 0; at < size;) {
            const struct dirent64 *e = (const void *)(buffer + at);
            uint64_t of_name = XXH3_64bits(e->d_name, strlen(e->d_name));
            hash += of_name;
            *rest += *middle ? of_name : 0;
            at += e->d_reclen;
            if (at >= size && *middle == 0)
                *middle = e->d_off;
        }
    }
    return size < 0 ? (uint64_t)errno : hash;
}

static void do_list_in_parts(struct scene *c)
{
    int fd = openat(c->root, c->s->a, O_RDONLY | O_DIRECTORY);
    tell(c, fd < 0 ? -1 : 0);
    if (fd < 0)
        return;
    off_t middle = 0;
    uint64_t rest = 0, ignored = 0;
    c->out->facts[0] = hash_names(fd, &middle, &rest);
    lseek(fd, middle, SEEK_SET);
    c->out->facts[1] = hash_names(fd, &middle, &ignored) == rest;
    close(fd);
}

static void do_readlink(struct scene *c)
{
    tell_data(c, readlinkat(c->root, c->s->a, (char *)buffer, sizeof buffer));
}

static void do_mknod(struct scene *c)
{
    static const mode_t types[] = {S_IFIFO, S_IFSOCK, S_IFREG, S_IFCHR};
    mode_t type = types[c->s->flags & 3];
    tell(c, mknodat(c->root, c->s->a, type | (c->s->mode & 0777),
                    type == S_IFCHR ? makedev(60, 1) : 0)); /* 60: no driver has it */
}

/* Who may change attributes through a descriptor is judged by its kernel, which asks nobody for the
 * owner: below LEVEL_SETTLING, it is as new as the last look at the file on that host. */
static int looked_at(int fd)
{
    struct stat st;
    fstat(fd, &st);
    return fd;
}

static void do_times(struct scene *c, int (*set)(struct scene *c, const struct timespec *times))
{
    const struct step *s = c->s;
    struct timespec explicit = {.tv_sec = 1000000000 + s->number, .tv_nsec = s->size % 1000000000};
    struct timespec times[2] = {explicit, explicit};
    if (s->flags == 1)
        times[1].tv_nsec = UTIME_NOW;
    if (s->flags == 2)
        times[1].tv_nsec = UTIME_OMIT;
    tell(c, set(c, s->flags == 3 ? NULL : times));
}

static int times_by_path(struct scene *c, const struct timespec *times)
{
    return utimensat(c->root, c->s->a, times, c->s->mode & 1 ? AT_SYMLINK_NOFOLLOW : 0);
}

static int times_by_handle(struct scene *c, const struct timespec *times)
{
    return futimens(looked_at(*c->fd), times);
}

/* The calls for extended attributes want a whole path. */
static const char *absolute(struct scene *c)
{
    static char path[PATH_SIZE_MAX + 32];
    snprintf(path, sizeof path, "/proc/self/fd/%d/%s", c->root, c->s->a);
    return path;
}

static void do_listxattr(struct scene *c)
{
    ssize_t size = llistxattr(absolute(c), (char *)buffer, sizeof buffer);
    tell(c, size);
    for (ssize_t at = 0; at < size; at += (ssize_t)strlen((char *)buffer + at) + 1)
        c->out->facts[0] += XXH3_64bits(buffer + at, strlen((char *)buffer + at));
}

/* Setting that again leaves the ctime as it is on ext4 alone. */
static bool has_xattr(const char *path, const char *name, const void *value, size_t size)
{
    char now[256];
    return lgetxattr(path, name, now, sizeof now) == (ssize_t)size && memcmp(now, value, size) == 0;
}

static void do_xattr(struct scene *c)
{
    const struct step *s = c->s;
    if (s->op == OP_SETXATTR && has_xattr(absolute(c), s->b, data_of(s), (size_t)s->size % 200))
        tell(c, 0);
    else if (s->op == OP_SETXATTR)
        tell(c, lsetxattr(absolute(c), s->b, data_of(s), (size_t)s->size % 200, s->flags));
    else if (s->op == OP_REMOVEXATTR)
        tell(c, lremovexattr(absolute(c), s->b));
    else /* with room for it, or not, or asking for its size */
        tell_data(c, lgetxattr(absolute(c), s->b, buffer, s->flags ? 200 : (size_t)s->size % 200));
    if (s->op == OP_GETXATTR && !s->flags && s->size % 200 == 0)
        c->out->facts[0] = 0;
}

/* As the kernel takes it (linux/posix_acl_xattr.h): a version, then tag, permissions and id of each
 * entry. The mask is the group's part of the mode: with execution, see known.c. */
struct acl {
    uint32_t version;
    struct {
        uint16_t tag, permissions;
        uint32_t id;
    } entries[5];
};

static const char *acl_name(const struct step *s)
{
    return s->flags & 1 ? "system.posix_acl_default" : "system.posix_acl_access";
}

static void do_set_acl(struct scene *c)
{
    const struct step *s = c->s;
    enum { OWNER = 1, USER = 2, GROUP = 4, MASK = 16, OTHERS = 32, NOBODY = -1 };
    const struct acl acl = {2,
                            {{OWNER, s->mode >> 6 & 7, (uint32_t)NOBODY},
                             {USER, s->uid & 7, 1000 + (s->gid & 1)},
                             {GROUP, s->mode >> 3 & 7, (uint32_t)NOBODY},
                             {MASK, (s->gid >> 1 & 7) | 1, (uint32_t)NOBODY},
                             {OTHERS, s->mode & 7, (uint32_t)NOBODY}}};
    if (s->flags == 3 && getxattr(absolute(c), acl_name(s), NULL, 0) < 0 && errno == ENODATA)
        tell(c, 0); /* ext4 changes the ctime even so */
    else if (s->flags == 3)
        tell(c, removexattr(absolute(c), acl_name(s)));
    else if (has_xattr(absolute(c), acl_name(s), &acl, sizeof acl))
        tell(c, 0);
    else
        tell(c, setxattr(absolute(c), acl_name(s), &acl, sizeof acl, 0));
}

static void do_copy(struct scene *c)
{
    const struct step *s = c->s;
    int from = openat(c->root, s->a, O_RDONLY | O_NONBLOCK);
    int to = openat(c->root, s->b, O_WRONLY | O_NONBLOCK);
    off_t read_at = s->offset, write_at = s->mode;
    tell(c,
         from < 0 || to < 0 ? -1 : copy_file_range(from, &read_at, to, &write_at, size_of(s), 0));
    if (from >= 0)
        close(from);
    if (to >= 0)
        close(to);
}

static void do_truncate(struct scene *c)
{
    tell(c, truncate(absolute(c), c->s->offset));
}

/* ---- by handle ---- */

static void do_close(struct scene *c)
{
    tell(c, close(*c->fd));
    *c->fd = -1;
}

static bool is_zero(int fd, int64_t from, int64_t to)
{
    int64_t size = to - from < DATA_SIZE_MAX ? to - from : DATA_SIZE_MAX;
    ssize_t got = size > 0 ? pread(fd, buffer, (size_t)size, from) : 0;
    for (ssize_t i = 0; i < got; i++)
        if (buffer[i] != 0)
            return false;
    return true;
}

/* Where holes are is the filesystem's affair, as long as what it calls a hole reads as zeros: that
 * is compared instead. */
static void do_seek_data(struct scene *c)
{
    int fd = *c->fd;
    struct stat st;
    off_t before = lseek(fd, 0, SEEK_CUR);
    if (fstat(fd, &st) < 0 || !S_ISREG(st.st_mode)) {
        tell(c, 0);
        return;
    }
    bool for_data = c->s->flags & 1;
    off_t at = lseek(fd, c->s->offset, for_data ? SEEK_DATA : SEEK_HOLE);
    bool is_beyond = c->s->offset < 0 || c->s->offset >= st.st_size;
    if (is_beyond || (at < 0 && errno != ENXIO))
        tell(c, at);
    else if (for_data)
        c->out->result = is_zero(fd, c->s->offset, at < 0 ? st.st_size : at);
    else
        c->out->result = at >= c->s->offset && at <= st.st_size && is_zero(fd, at, at + 1);
    lseek(fd, before, SEEK_SET);
}

/* A mapping of the file where it has data: what is beyond its last page is a signal's affair. Below
 * LEVEL_SETTLING, pages are as new as the last look at the file on their host: fstat is one. */
static void do_mmap(struct scene *c)
{
    const struct step *s = c->s;
    bool writes = s->op == OP_MMAP_WRITE;
    struct stat st = {0};
    fstat(*c->fd, &st);
    int64_t offset = s->offset < 0 ? 0 : s->offset / PAGE * PAGE;
    int64_t size = s->size + 1 < st.st_size - offset ? s->size + 1 : st.st_size - offset;
    if (size <= 0 || size > DATA_SIZE_MAX)
        size = st.st_size > 0 || *c->fd < 0 ? 1 : 0;
    if (offset >= st.st_size)
        offset = 0;
    if (!S_ISREG(st.st_mode) || size == 0) {
        tell(c, 0);
        return;
    }
    uint8_t *at = mmap(NULL, (size_t)size, writes ? PROT_READ | PROT_WRITE : PROT_READ,
                       s->flags & 1 && !writes ? MAP_PRIVATE : MAP_SHARED, *c->fd, offset);
    tell(c, at == MAP_FAILED ? -1 : 0);
    if (at == MAP_FAILED)
        return;
    c->out->facts[0] = XXH3_64bits(at, (size_t)size);
    if (writes) {
        memcpy(at, data_of(s), (size_t)size);
        tell(c, msync(at, (size_t)size, MS_SYNC));
    }
    munmap(at, (size_t)size);
}

/* Where a directory's entries are is the filesystem's affair. */
static void do_seek(struct scene *c)
{
    struct stat st;
    bool is_directory = fstat(*c->fd, &st) == 0 && S_ISDIR(st.st_mode);
    tell(c, is_directory ? 0 : lseek(*c->fd, c->s->offset, c->s->flags % 3));
}

/* Only those of regular files hold on all hosts (GUARANTEES.md): others' are the kernel's own. */
static bool is_locked_locally(int fd)
{
    struct stat st;
    return fstat(fd, &st) == 0 && !S_ISREG(st.st_mode);
}

static void do_flock(struct scene *c)
{
    static const int ways[] = {LOCK_SH, LOCK_EX, LOCK_EX, LOCK_UN};
    if (is_locked_locally(*c->fd)) {
        tell(c, 0);
        return;
    }
    tell(c, flock(*c->fd, ways[c->s->flags & 3] | LOCK_NB));
}

/* Locks of an open file, as flock(2)'s are: on a local disk, too, two descriptors of one process
 * exclude each other. */
static void do_ofd_lock(struct scene *c)
{
    const struct step *s = c->s;
    static const short types[] = {F_RDLCK, F_WRLCK, F_WRLCK, F_UNLCK};
    if (is_locked_locally(*c->fd)) {
        tell(c, 0);
        return;
    }
    struct flock lock = {.l_type = types[s->flags & 3], .l_start = s->offset, .l_len = s->size};
    bool asks = s->mode & 1 && lock.l_type != F_UNLCK;
    tell(c, fcntl(*c->fd, asks ? F_OFD_GETLK : F_OFD_SETLK, &lock));
    if (asks && c->out->result == 0)
        c->out->facts[0] = lock.l_type == F_UNLCK;
}

static void do_fstat(struct scene *c)
{
    struct stat st;
    int rc = fstat(*c->fd, &st);
    tell(c, rc);
    if (rc == 0)
        facts_of(&st, c->out->facts);
}

static void do_setfl(struct scene *c)
{
    int flags = fcntl(*c->fd, F_GETFL);
    tell(c, flags < 0 ? -1 : fcntl(*c->fd, F_SETFL, flags ^ O_APPEND));
}

static void do_by_handle(struct scene *c)
{
    const struct step *s = c->s;
    int fd = *c->fd;
    switch ((int)s->op) {
    case OP_CLOSE:
        do_close(c);
        return;
    case OP_READ:
        tell_data(c, read(fd, buffer, size_of(s)));
        return;
    case OP_WRITE:
        tell(c, write(fd, data_of(s), size_of(s)));
        return;
    case OP_PREAD:
        tell_data(c, pread(fd, buffer, size_of(s), s->offset));
        return;
    case OP_PWRITE:
        tell(c, pwrite(fd, data_of(s), size_of(s), s->offset));
        return;
    case OP_SEEK:
        do_seek(c);
        return;
    case OP_SEEK_DATA:
        do_seek_data(c);
        return;
    case OP_FSTAT:
        do_fstat(c);
        return;
    case OP_FTRUNCATE:
        tell(c, ftruncate(fd, s->offset));
        return;
    case OP_FALLOCATE:
        tell(c, fallocate(fd, s->flags, s->offset, s->size));
        return;
    case OP_FSYNC:
        tell(c, s->flags & 1 ? fsync(fd) : fdatasync(fd));
        return;
    case OP_FCHMOD:
        tell(c, fchmod(looked_at(fd), s->mode));
        return;
    case OP_FCHOWN:
        tell(c, fchown(looked_at(fd), s->uid, s->gid));
        return;
    case OP_FUTIMENS:
        do_times(c, times_by_handle);
        return;
    case OP_SETFL:
        do_setfl(c);
        return;
    case OP_MMAP_READ:
    case OP_MMAP_WRITE:
        do_mmap(c);
        return;
    case OP_FLOCK:
        do_flock(c);
        return;
    case OP_OFD_LOCK:
        do_ofd_lock(c);
        return;
    case OP_LINK_HANDLE:
        tell(c, linkat(fd, "", c->root, s->a, AT_EMPTY_PATH));
        return;
    }
    abort();
}

static void do_by_path(struct scene *c)
{
    const struct step *s = c->s;
    int root = c->root;
    int nofollow = s->flags & 1 ? AT_SYMLINK_NOFOLLOW : 0;
    switch ((int)s->op) {
    case OP_OPEN:
    case OP_TMPFILE:
        do_open(c);
        return;
    case OP_STAT:
        do_stat(c);
        return;
    case OP_ACCESS:
        tell(c, faccessat(root, s->a, s->flags, AT_EACCESS));
        return;
    case OP_READLINK:
        do_readlink(c);
        return;
    case OP_MKDIR:
        tell(c, mkdirat(root, s->a, s->mode));
        return;
    case OP_RMDIR:
        tell(c, unlinkat(root, s->a, AT_REMOVEDIR));
        return;
    case OP_UNLINK:
        tell(c, unlinkat(root, s->a, 0));
        return;
    case OP_RENAME:
        tell(c, syscall(SYS_renameat2, root, s->a, root, s->b, s->flags));
        return;
    case OP_LINK:
        tell(c, linkat(root, s->a, root, s->b, s->flags & 1 ? AT_SYMLINK_FOLLOW : 0));
        return;
    case OP_SYMLINK:
        tell(c, symlinkat(s->b, root, s->a));
        return;
    case OP_MKNOD:
        do_mknod(c);
        return;
    case OP_CHMOD:
        tell(c, fchmodat(root, s->a, s->mode, 0));
        return;
    case OP_CHOWN:
        tell(c, fchownat(root, s->a, s->uid, s->gid, nofollow));
        return;
    case OP_UTIMENS:
        do_times(c, times_by_path);
        return;
    case OP_TRUNCATE:
        do_truncate(c);
        return;
    case OP_LIST:
        do_list(c);
        return;
    case OP_LIST_IN_PARTS:
        do_list_in_parts(c);
        return;
    case OP_SET_ACL:
        do_set_acl(c);
        return;
    case OP_GET_ACL:
        tell_data(c, getxattr(absolute(c), acl_name(s), buffer, sizeof buffer));
        return;
    case OP_SETXATTR:
    case OP_GETXATTR:
    case OP_REMOVEXATTR:
        do_xattr(c);
        return;
    case OP_LISTXATTR:
        do_listxattr(c);
        return;
    case OP_COPY:
        do_copy(c);
        return;
    }
    abort();
}

void world_do(struct world *w, const struct step *s, enum side side, struct outcome *out)
{
    *out = (struct outcome){0};
    struct handle *h = &w->handles[s->handle];
    uint8_t host = s->op > OP_TREE ? h->host : s->host;
    struct scene c = {
        .s = s,
        .root = w->root[side == SIDE_LOCAL ? 0 : 1 + host],
        .fd = &h->fd[side],
        .out = out,
    };
    if (s->op >= OP_IO_OPEN)
        descriptors_do(w, s, side, out);
    else if (s->op > OP_TREE)
        do_by_handle(&c);
    else
        do_by_path(&c);
    if (side == SIDE_CLUSTER && c.has_opened)
        h->host = s->host;
}
