#include "tests/crash/recorder/recorder.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/assert.h"

enum { SECTOR = 512, FDS_MAX = 4096, NAME_SIZE = 48, PATH_SIZE = 512 };

/* A file's change since its last sync: bytes written, or, where there are none, another length. */
struct change {
    size_t offset, size;
    uint8_t *bytes; /* NULL: the length is now @size */
};

enum naming_kind { NAMING_ADD, NAMING_REMOVE, NAMING_MOVE };

/* ... a directory's. */
struct naming {
    enum naming_kind kind;
    char name[NAME_SIZE], to[NAME_SIZE];
    struct object *object;
    struct object *exchanged; /* NAMING_MOVE: it takes `name` in the same step; NULL: none */
};

struct entry {
    char name[NAME_SIZE];
    struct object *object;
};

struct object {
    struct object *next;
    uint64_t ino;
    bool is_directory;
    uint8_t *bytes; /* durable */
    size_t size, room;
    struct change *changes;
    struct entry *entries; /* durable */
    struct naming *namings;
    uint32_t change_count, change_room, entry_count, entry_room, naming_count, naming_room;
};

static struct {
    pthread_mutex_t lock;
    char root[PATH_SIZE]; /* "": nothing is recorded */
    struct object *objects, *top;
    struct object *open[FDS_MAX];
    uint64_t operations, stop_at;
    void (*before)(void *context);
    void *context;
    bool hides_log;
} rec = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* ---- what libc would do ---- */

static int64_t done(long rc)
{
    return rc; /* syscall() has set errno */
}

static int raw_open(const char *path, int flags, mode_t mode)
{
    return (int)syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}

static void raw_write_all(int fd, const uint8_t *bytes, size_t size)
{
    while (size > 0) {
        long put = syscall(SYS_write, fd, bytes, size);
        ASSERT(put > 0);
        bytes += put;
        size -= (size_t)put;
    }
}

/* ---- objects ---- */

/* Room for one more in an array. */
#define GROW(array, count, room)                                                                   \
    do {                                                                                           \
        if ((count) == (room)) {                                                                   \
            (room) = (room) ? (room)*2 : 16;                                                       \
            (array) = realloc((array), (room) * sizeof *(array));                                  \
            ASSERT(array);                                                                         \
        }                                                                                          \
    } while (0)

static struct object *object_new(uint64_t ino, bool is_directory)
{
    struct object *o = calloc(1, sizeof *o);
    ASSERT(o);
    o->ino = ino;
    o->is_directory = is_directory;
    o->next = rec.objects; /* found before one whose number it has got */
    rec.objects = o;
    return o;
}

static struct object *object_of(uint64_t ino)
{
    struct object *o = rec.objects;
    while (o && o->ino != ino)
        o = o->next;
    return o;
}

static void reserve(struct object *o, size_t size)
{
    if (size <= o->room)
        return;
    size_t room = o->room ? o->room : 4096;
    while (room < size)
        room *= 2;
    o->bytes = realloc(o->bytes, room);
    ASSERT(o->bytes);
    memset(o->bytes + o->room, 0, room - o->room);
    o->room = room;
}

static void set_size(struct object *o, size_t size)
{
    reserve(o, size);
    if (size < o->size)
        memset(o->bytes + size, 0, o->size - size);
    o->size = size;
}

static void apply_change(struct object *o, const struct change *c)
{
    if (!c->bytes) {
        set_size(o, c->size);
        return;
    }
    if (c->offset + c->size > o->size)
        set_size(o, c->offset + c->size);
    memcpy(o->bytes + c->offset, c->bytes, c->size);
}

static struct entry *entry_find(struct object *d, const char *name)
{
    for (uint32_t i = 0; i < d->entry_count; i++)
        if (strcmp(d->entries[i].name, name) == 0)
            return &d->entries[i];
    return NULL;
}

static void entry_put(struct object *d, const char *name, struct object *o)
{
    struct entry *e = entry_find(d, name);
    if (!e) {
        GROW(d->entries, d->entry_count, d->entry_room);
        e = &d->entries[d->entry_count++];
    }
    strcpy(e->name, name);
    e->object = o;
}

static void entry_drop(struct object *d, const char *name)
{
    struct entry *e = entry_find(d, name);
    if (e)
        *e = d->entries[--d->entry_count];
}

static void apply_naming(struct object *d, const struct naming *n)
{
    if (n->kind != NAMING_ADD)
        entry_drop(d, n->name);
    if (n->kind != NAMING_REMOVE)
        entry_put(d, n->kind == NAMING_MOVE ? n->to : n->name, n->object);
    if (n->exchanged)
        entry_put(d, n->name, n->exchanged);
}

static void forget_changes(struct object *o)
{
    for (uint32_t i = 0; i < o->change_count; i++)
        free(o->changes[i].bytes);
    o->change_count = o->naming_count = 0;
}

static void make_durable(struct object *o)
{
    for (uint32_t i = 0; i < o->change_count; i++)
        apply_change(o, &o->changes[i]);
    for (uint32_t i = 0; i < o->naming_count; i++)
        apply_naming(o, &o->namings[i]);
    forget_changes(o);
}

static void note_change(struct object *o, size_t offset, const void *bytes, size_t size)
{
    GROW(o->changes, o->change_count, o->change_room);
    struct change *c = &o->changes[o->change_count++];
    *c = (struct change){.offset = offset, .size = size};
    if (!bytes)
        return;
    c->bytes = malloc(size);
    ASSERT(c->bytes);
    memcpy(c->bytes, bytes, size);
}

static void note_naming(struct object *d, enum naming_kind kind, const char *name, const char *to,
                        struct object *o)
{
    GROW(d->namings, d->naming_count, d->naming_room);
    struct naming *n = &d->namings[d->naming_count++];
    *n = (struct naming){.kind = kind, .object = o};
    ASSERT(strlen(name) < NAME_SIZE && strlen(to) < NAME_SIZE);
    strcpy(n->name, name);
    strcpy(n->to, to);
}

/* ---- begin and end ---- */

static void load_file(struct object *o, const char *path)
{
    int fd = raw_open(path, O_RDONLY | O_CLOEXEC, 0);
    struct stat s;
    ASSERT(fd >= 0 && fstat(fd, &s) == 0);
    set_size(o, (size_t)s.st_size);
    ssize_t got = s.st_size ? pread(fd, o->bytes, o->size, 0) : 0;
    ASSERT(got == s.st_size);
    syscall(SYS_close, fd);
}

/* What is there, two levels deep as a state directory is. */
static struct object *load(const char *path, int depth)
{
    struct stat s;
    ASSERT(depth < 4 && stat(path, &s) == 0);
    struct object *o = object_new(s.st_ino, S_ISDIR(s.st_mode));
    if (!o->is_directory) {
        load_file(o, path);
        return o;
    }
    DIR *dir = opendir(path);
    ASSERT(dir);
    struct dirent *e;
    while ((e = readdir(dir))) {
        char child[PATH_SIZE];
        if (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0)
            continue;
        int size = snprintf(child, sizeof child, "%s/%s", path, e->d_name);
        ASSERT(size < (int)sizeof child);
        entry_put(o, e->d_name, load(child, depth + 1));
    }
    closedir(dir);
    return o;
}

void recorder_begin(const char *root)
{
    pthread_mutex_lock(&rec.lock);
    ASSERT(rec.root[0] == '\0' && root[0] == '/' && strlen(root) < sizeof rec.root);
    rec.top = load(root, 0);
    rec.operations = rec.stop_at = 0;
    strcpy(rec.root, root);
    pthread_mutex_unlock(&rec.lock);
}

void recorder_end(void)
{
    pthread_mutex_lock(&rec.lock);
    rec.root[0] = '\0';
    rec.before = NULL;
    memset(rec.open, 0, sizeof rec.open);
    while (rec.objects) {
        struct object *o = rec.objects;
        rec.objects = o->next;
        forget_changes(o);
        free(o->bytes);
        free(o->changes);
        free(o->entries);
        free(o->namings);
        free(o);
    }
    pthread_mutex_unlock(&rec.lock);
}

uint64_t recorder_operations(void)
{
    return rec.operations;
}

uint32_t recorder_names_in_doubt(void)
{
    uint32_t count = 0;
    for (const struct object *o = rec.objects; o; o = o->next)
        count += o->naming_count;
    return count;
}

void recorder_watch(void (*before)(void *context), void *context)
{
    rec.before = before;
    rec.context = context;
}

void recorder_stop_at(uint64_t operation)
{
    rec.stop_at = operation;
}

bool recorder_has_stopped(void)
{
    return rec.stop_at && rec.operations >= rec.stop_at;
}

void recorder_hide_log(bool hide)
{
    rec.hides_log = hide;
}

/* ---- a power cut ---- */

/* Which part of a file's sectors was on the disk. */
enum arrival { ARRIVE_NONE, ARRIVE_FIRST, ARRIVE_LAST, ARRIVE_FEW, ARRIVE_MOST, ARRIVE_ALL };

static bool arrives(enum arrival arrival, uint32_t cut, uint32_t index, struct prng *p)
{
    switch (arrival) {
    case ARRIVE_NONE:
        return false;
    case ARRIVE_FIRST:
        return index < cut;
    case ARRIVE_LAST:
        return index >= cut;
    case ARRIVE_FEW:
        return prng_below(p, 4) == 0;
    case ARRIVE_MOST:
        return prng_below(p, 6) != 0;
    case ARRIVE_ALL:
        break;
    }
    return true;
}

/* The sectors of @c, as they are in @now, that have arrived in @disk. */
static void arrive(struct object *disk, const struct object *now, const struct change *c,
                   enum arrival arrival, uint32_t cut, uint32_t index, struct prng *p)
{
    size_t end = c->offset + c->size;
    reserve(disk, now->room);
    for (size_t at = c->offset / SECTOR * SECTOR; at < end; at += SECTOR)
        if (arrives(arrival, cut, index, p))
            memcpy(disk->bytes + at, now->bytes + at,
                   now->room - at < SECTOR ? now->room - at : SECTOR);
}

static void copy_durable(struct object *to, const struct object *from)
{
    reserve(to, from->size + 1);
    if (from->size)
        memcpy(to->bytes, from->bytes, from->size);
    to->size = from->size;
}

/* @o as the disk has it, to @path. */
static void crash_file(const struct object *o, struct prng *p, const char *path)
{
    struct object now = {.size = 0}, disk = {.size = 0};
    copy_durable(&disk, o);
    if (o->change_count)
        copy_durable(&now, o);
    enum arrival arrival = (enum arrival)prng_below(p, ARRIVE_ALL + 1);
    uint32_t cut = (uint32_t)prng_below(p, o->change_count + UINT64_C(1));
    uint32_t sized = arrival == ARRIVE_ALL    ? o->change_count
                     : arrival == ARRIVE_NONE ? 0
                                              : (uint32_t)prng_below(p, o->change_count + 1);
    size_t size = o->size;
    for (uint32_t i = 0; i < o->change_count; i++) {
        const struct change *c = &o->changes[i];
        apply_change(&now, c);
        if (c->bytes)
            arrive(&disk, &now, c, arrival, cut, i, p);
        if (i >= sized)
            continue;
        if (now.size < size) {
            reserve(&disk, size);
            memset(disk.bytes + now.size, 0, disk.room - now.size);
        }
        size = now.size;
    }
    reserve(&disk, size);
    int fd = raw_open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    ASSERT(fd >= 0);
    raw_write_all(fd, disk.bytes, size);
    syscall(SYS_close, fd);
    free(now.bytes);
    free(disk.bytes);
}

static bool names_one_of(const struct naming *n, const struct naming *lost)
{
    return strcmp(n->name, lost->name) == 0 || strcmp(n->name, lost->to) == 0 ||
           (n->to[0] && (strcmp(n->to, lost->name) == 0 || strcmp(n->to, lost->to) == 0));
}

/* Whether @n builds on what is lost. */
static bool is_lost_with(const struct naming *n, const struct naming *const *lost, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        if (names_one_of(n, lost[i]))
            return true;
    return false;
}

/* The names of @d that the disk has, as the durable ones of @disk. */
static void crash_names(const struct object *d, struct object *disk, struct prng *p)
{
    for (uint32_t i = 0; i < d->entry_count; i++)
        entry_put(disk, d->entries[i].name, d->entries[i].object);
    if (d->naming_count == 0)
        return;
    bool in_order = prng_below(p, 2) == 0;
    uint64_t kept = prng_below(p, d->naming_count + UINT64_C(1));
    const struct naming **lost = calloc(d->naming_count, sizeof *lost);
    uint32_t lost_count = 0;
    ASSERT(lost);
    for (uint32_t i = 0; i < d->naming_count; i++) {
        const struct naming *n = &d->namings[i];
        bool stays =
            in_order ? i < kept : prng_below(p, 2) == 0 && !is_lost_with(n, lost, lost_count);
        if (stays)
            apply_naming(disk, n);
        else
            lost[lost_count++] = n;
    }
    free(lost);
}

static void crash_object(const struct object *o, struct prng *p, const char *path, int depth)
{
    ASSERT(depth < 4);
    if (!o->is_directory) {
        crash_file(o, p, path);
        return;
    }
    struct object disk = {.size = 0};
    crash_names(o, &disk, p);
    long rc = syscall(SYS_mkdir, path, 0700);
    ASSERT(rc == 0);
    for (uint32_t i = 0; i < disk.entry_count; i++) {
        char child[PATH_SIZE];
        int size = snprintf(child, sizeof child, "%s/%s", path, disk.entries[i].name);
        ASSERT(size < (int)sizeof child);
        crash_object(disk.entries[i].object, p, child, depth + 1);
    }
    free(disk.entries);
}

void recorder_crash(struct prng *p, const char *to)
{
    pthread_mutex_lock(&rec.lock);
    ASSERT(rec.root[0]);
    crash_object(rec.top, p, to, 0);
    pthread_mutex_unlock(&rec.lock);
}

/* ---- libc's names ---- */

static bool is_recorded(const char *path)
{
    size_t size = strlen(rec.root);
    return size && strncmp(path, rec.root, size) == 0 && (path[size] == '/' || path[size] == '\0');
}

static struct object *opened(int fd)
{
    return fd >= 0 && fd < FDS_MAX && rec.root[0] ? rec.open[fd] : NULL;
}

/* One more operation. False: it is not done; errno is set. The lock is held then, or not. */
static bool begin(void)
{
    if (rec.before && !recorder_has_stopped())
        rec.before(rec.context);
    pthread_mutex_lock(&rec.lock);
    if (!recorder_has_stopped())
        rec.operations++;
    if (!recorder_has_stopped())
        return true;
    pthread_mutex_unlock(&rec.lock);
    errno = EIO;
    return false;
}

static int64_t end(int64_t rc)
{
    int error = errno;
    pthread_mutex_unlock(&rec.lock);
    errno = error;
    return rc;
}

/* The directory that @path is in, and its name there. */
static struct object *parent_of(const char *path, const char **name)
{
    char parent[PATH_SIZE];
    const char *slash = strrchr(path, '/');
    struct stat s;
    snprintf(parent, sizeof parent, "%.*s", (int)(slash - path), path);
    *name = slash + 1;
    return stat(parent, &s) == 0 ? object_of(s.st_ino) : NULL;
}

static struct object *object_at(const char *path)
{
    struct stat s;
    return stat(path, &s) == 0 ? object_of(s.st_ino) : NULL;
}

/* Open a file that is made, or cut, by it. */
static int open_changing(const char *path, int flags, mode_t mode)
{
    if (!begin())
        return -1;
    bool is_new = access(path, F_OK) != 0;
    int fd = raw_open(path, flags, mode);
    struct stat s;
    if (fd < 0 || fstat(fd, &s) != 0)
        return (int)end(fd);
    const char *name;
    struct object *d = parent_of(path, &name);
    ASSERT(d && fd < FDS_MAX);
    struct object *o = is_new ? object_new(s.st_ino, false) : object_of(s.st_ino);
    ASSERT(o);
    if (is_new)
        note_naming(d, NAMING_ADD, name, "", o);
    else if (flags & O_TRUNC)
        note_change(o, 0, NULL, 0);
    rec.open[fd] = o;
    return (int)end(fd);
}

int open(const char *path, int flags, ...)
{
    mode_t mode = 0;
    if (flags & O_CREAT) {
        va_list arguments;
        va_start(arguments, flags);
        mode = va_arg(arguments, mode_t);
        va_end(arguments);
    }
    if (!is_recorded(path))
        return raw_open(path, flags, mode);
    if ((flags & O_CREAT && access(path, F_OK) != 0) || flags & O_TRUNC)
        return open_changing(path, flags, mode);
    int fd = raw_open(path, flags, mode);
    if (fd < 0)
        return fd;
    pthread_mutex_lock(&rec.lock);
    struct stat s;
    ASSERT(fd < FDS_MAX && fstat(fd, &s) == 0);
    rec.open[fd] = object_of(s.st_ino);
    return (int)end(fd);
}

int close(int fd)
{
    if (opened(fd))
        rec.open[fd] = NULL;
    return (int)done(syscall(SYS_close, fd));
}

ssize_t pwrite(int fd, const void *bytes, size_t size, off_t offset)
{
    struct object *o = opened(fd);
    if (!o)
        return done(syscall(SYS_pwrite64, fd, bytes, size, offset));
    if (!begin())
        return -1;
    ssize_t put = done(syscall(SYS_pwrite64, fd, bytes, size, offset));
    if (put > 0)
        note_change(o, (size_t)offset, bytes, (size_t)put);
    return end(put);
}

ssize_t write(int fd, const void *bytes, size_t size)
{
    struct object *o = opened(fd);
    if (o) {
        off_t at = lseek(fd, 0, SEEK_CUR);
        ssize_t put = pwrite(fd, bytes, size, at);
        if (put > 0)
            lseek(fd, at + put, SEEK_SET);
        return put;
    }
    if (rec.hides_log && fd == STDERR_FILENO && size > 5 && memcmp(bytes, "time=", 5) == 0)
        return (ssize_t)size;
    return done(syscall(SYS_write, fd, bytes, size));
}

ssize_t writev(int fd, const struct iovec *iov, int count)
{
    if (!opened(fd))
        return done(syscall(SYS_writev, fd, iov, count));
    ssize_t all = 0;
    for (int i = 0; i < count; i++) {
        ssize_t put = write(fd, iov[i].iov_base, iov[i].iov_len);
        if (put < 0)
            return all ? all : put;
        all += put;
    }
    return all;
}

int ftruncate(int fd, off_t size)
{
    struct object *o = opened(fd);
    if (!o)
        return (int)done(syscall(SYS_ftruncate, fd, size));
    if (!begin())
        return -1;
    int rc = (int)done(syscall(SYS_ftruncate, fd, size));
    if (rc == 0)
        note_change(o, 0, NULL, (size_t)size);
    return (int)end(rc);
}

/* Only what makes a file longer is known here. */
int fallocate(int fd, int mode, off_t offset, off_t size)
{
    struct object *o = opened(fd);
    if (!o)
        return (int)done(syscall(SYS_fallocate, fd, mode, offset, size));
    ASSERT(mode == 0);
    if (!begin())
        return -1;
    int rc = (int)done(syscall(SYS_fallocate, fd, mode, offset, size));
    if (rc == 0)
        note_change(o, 0, NULL, (size_t)(offset + size));
    return (int)end(rc);
}

static int sync_one(int fd, long number)
{
    struct object *o = opened(fd);
    if (!o)
        return (int)done(syscall(number, fd));
    if (!begin())
        return -1;
    make_durable(o); /* no sync of the real one: nobody cuts its power */
    return (int)end(0);
}

int fsync(int fd)
{
    return sync_one(fd, SYS_fsync);
}

int fdatasync(int fd)
{
    return sync_one(fd, SYS_fdatasync);
}

/* It only begins to write: nothing is durable because of it. */
int sync_file_range(int fd, off_t offset, off_t size, unsigned flags)
{
    return opened(fd) ? 0 : (int)done(syscall(SYS_sync_file_range, fd, offset, size, flags));
}

int mkdir(const char *path, mode_t mode)
{
    if (!is_recorded(path))
        return (int)done(syscall(SYS_mkdir, path, mode));
    if (!begin())
        return -1;
    int rc = (int)done(syscall(SYS_mkdir, path, mode));
    struct stat s;
    if (rc == 0 && stat(path, &s) == 0) {
        const char *name;
        struct object *d = parent_of(path, &name);
        note_naming(d, NAMING_ADD, name, "", object_new(s.st_ino, true));
    }
    return (int)end(rc);
}

static int remove_name(const char *path, long number)
{
    if (!is_recorded(path))
        return (int)done(syscall(number, path));
    if (!begin())
        return -1;
    const char *name;
    struct object *d = parent_of(path, &name);
    int rc = (int)done(syscall(number, path));
    if (rc == 0)
        note_naming(d, NAMING_REMOVE, name, "", NULL);
    return (int)end(rc);
}

int unlink(const char *path)
{
    return remove_name(path, SYS_unlink);
}

int rmdir(const char *path)
{
    return remove_name(path, SYS_rmdir);
}

int remove(const char *path)
{
    struct stat s;
    return lstat(path, &s) == 0 && S_ISDIR(s.st_mode) ? rmdir(path) : unlink(path);
}

int link(const char *from, const char *to)
{
    if (!is_recorded(to))
        return (int)done(syscall(SYS_link, from, to));
    if (!begin())
        return -1;
    int rc = (int)done(syscall(SYS_link, from, to));
    const char *name;
    struct object *d = parent_of(to, &name);
    if (rc == 0)
        note_naming(d, NAMING_ADD, name, "", object_at(to));
    return (int)end(rc);
}

int renameat2(int from_dir, const char *from, int to_dir, const char *to, unsigned flags)
{
    if (!is_recorded(to))
        return (int)done(syscall(SYS_renameat2, from_dir, from, to_dir, to, flags));
    ASSERT(from_dir == AT_FDCWD && to_dir == AT_FDCWD);
    if (!begin())
        return -1;
    const char *name, *name_to;
    struct object *d = parent_of(from, &name), *d_to = parent_of(to, &name_to);
    struct object *o = object_at(from), *exchanged = flags & RENAME_EXCHANGE ? object_at(to) : NULL;
    ASSERT(d == d_to); /* one that moves between directories is not known here */
    int rc = (int)done(syscall(SYS_renameat2, from_dir, from, to_dir, to, flags));
    if (rc == 0) {
        note_naming(d, NAMING_MOVE, name, name_to, o);
        d->namings[d->naming_count - 1].exchanged = exchanged;
    }
    return (int)end(rc);
}

int rename(const char *from, const char *to)
{
    return renameat2(AT_FDCWD, from, AT_FDCWD, to, 0);
}
