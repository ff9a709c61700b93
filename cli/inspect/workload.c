#include "cli/inspect/workload.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"

#define SAMPLES_MAX (UINT64_C(1) << 18)
#define FILES_MAX   16384 /* small ones, of each kind */
#define SMALL       (4 * KIB)
#define LARGE       MIB
#define BIG_MAX     (256 * MIB)
#define APPENDS_MAX 8192
#define LOCK_BYTES  3 /* two processes follow each other round these */

static const char content[LARGE];

struct name {
    char text[32];
};

static struct name name_of(char kind, uint64_t number)
{
    struct name n;
    snprintf(n.text, sizeof n.text, "%c%" PRIu64, kind, number);
    return n;
}

/* The first of them have other names by now. */
static struct name small_name(const struct workload *w, uint64_t number)
{
    return name_of(number < w->renamed ? 'r' : 'f', number);
}

/* Turns the result of a write(2) or read(2) of @size bytes into 0 or -errno. */
static int done_of(ssize_t rc, size_t size)
{
    if (rc < 0)
        return -errno;
    return (size_t)rc == size ? 0 : -EIO;
}

/* ---- the steps: one operation each. 0; 1: there is no more to do; -errno ---- */

static int make_small(struct workload *w, struct name name, bool is_synced)
{
    int fd = openat(w->dir_fd, name.text, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    int rc = done_of(write(fd, content, SMALL), SMALL);
    if (rc == 0 && is_synced && fsync(fd) < 0)
        rc = -errno;
    if (close(fd) < 0 && rc == 0)
        rc = -errno;
    return rc;
}

static int create(struct workload *w)
{
    if (w->files == FILES_MAX)
        return 1;
    return make_small(w, name_of('f', w->files++), false);
}

static int create_and_sync(struct workload *w)
{
    if (w->synced == FILES_MAX)
        return 1;
    return make_small(w, name_of('s', w->synced++), true);
}

static int look_at(struct workload *w)
{
    struct stat st;
    struct name name = small_name(w, w->count % w->files);
    return fstatat(w->dir_fd, name.text, &st, 0) < 0 ? -errno : 0;
}

static int read_small(struct workload *w)
{
    char bytes[SMALL];
    struct name name = small_name(w, w->count % w->files);
    int fd = openat(w->dir_fd, name.text, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int rc = done_of(read(fd, bytes, sizeof bytes), sizeof bytes);
    close(fd);
    return rc;
}

static int rename_one(struct workload *w)
{
    if (w->renamed == w->files)
        return 1;
    struct name from = name_of('f', w->renamed), to = name_of('r', w->renamed);
    w->renamed++;
    return renameat(w->dir_fd, from.text, w->dir_fd, to.text) < 0 ? -errno : 0;
}

static int remove_one(struct workload *w)
{
    if (w->removed == w->files)
        return 1;
    struct name name = small_name(w, w->removed++);
    return unlinkat(w->dir_fd, name.text, 0) < 0 ? -errno : 0;
}

static int write_large(struct workload *w)
{
    if (w->big_bytes == BIG_MAX)
        return 1;
    w->big_bytes += LARGE;
    return done_of(write(w->file_fd, content, LARGE), LARGE);
}

static int read_large(struct workload *w)
{
    static char bytes[LARGE];
    if (w->count * LARGE == w->big_bytes)
        return 1;
    return done_of(read(w->file_fd, bytes, LARGE), LARGE);
}

/* At places that are spread over the big file, and the same in every run. */
static int overwrite(struct workload *w)
{
    uint64_t place = w->count * 7919 % (w->big_bytes / SMALL);
    int rc = done_of(pwrite(w->file_fd, content, SMALL, (off_t)(place * SMALL)), SMALL);
    return rc == 0 && fdatasync(w->file_fd) < 0 ? -errno : rc;
}

static int append(struct workload *w)
{
    return w->count == APPENDS_MAX ? 1 : done_of(write(w->file_fd, content, SMALL), SMALL);
}

static int lock_byte(int fd, short type, uint64_t byte)
{
    struct flock range = {
        .l_type = type, .l_whence = SEEK_SET, .l_start = (off_t)(byte % LOCK_BYTES), .l_len = 1};
    return fcntl(fd, F_SETLKW, &range) < 0 ? -errno : 0;
}

/* Two who do this, each with one byte locked, cannot overtake each other: each waits until the
 * other goes on. */
static int go_on_locking(int fd, uint64_t from)
{
    int rc = lock_byte(fd, F_WRLCK, from + 1);
    return rc == 0 ? lock_byte(fd, F_UNLCK, from) : rc;
}

static int hand_over_lock(struct workload *w)
{
    return go_on_locking(w->file_fd, w->count);
}

/* ---- what is there before a step ---- */

static int open_file(struct workload *w, const char *name, int flags)
{
    w->file_fd = openat(w->dir_fd, name, flags | O_CREAT | O_CLOEXEC, 0600);
    return w->file_fd < 0 ? -errno : 0;
}

static int begin_write(struct workload *w)
{
    return open_file(w, "big", O_WRONLY);
}

/* The file leaves the kernel's cache, so that reads come from the filesystem. */
static int begin_read(struct workload *w)
{
    int rc = open_file(w, "big", O_RDONLY);
    if (rc == 0)
        posix_fadvise(w->file_fd, 0, 0, POSIX_FADV_DONTNEED);
    return rc;
}

static int begin_append(struct workload *w)
{
    return open_file(w, "log", O_WRONLY | O_APPEND);
}

static _Noreturn void be_rival(struct workload *w, pid_t parent)
{
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    signal(SIGINT, SIG_IGN); /* of the terminal: the parent ends this process */
    int rc = getppid() == parent ? lock_byte(w->file_fd, F_WRLCK, 0) : -ESRCH;
    for (uint64_t i = 0; rc == 0; i++)
        rc = go_on_locking(w->file_fd, i);
    _exit(1);
}

static int begin_locks(struct workload *w)
{
    pid_t self = getpid();
    int rc = open_file(w, "lock", O_RDWR);
    if (rc == 0)
        rc = lock_byte(w->file_fd, F_WRLCK, 0);
    if (rc < 0)
        return rc;
    fflush(NULL);
    w->rival = fork();
    if (w->rival == 0)
        be_rival(w, self);
    return w->rival < 0 ? -errno : 0;
}

/* ---- all of them ---- */

const struct workload_step workload_steps[] = {
    {"create", "create a file of 4 KiB", 0},
    {"create_fsync", "create and fsync a file of 4 KiB", 0},
    {"stat", "stat", 0},
    {"read", "open and read a file of 4 KiB", 0},
    {"rename", "rename", 0},
    {"unlink", "unlink", 0},
    {"write_sequential", "write a large file", LARGE},
    {"read_sequential", "read a large file", LARGE},
    {"write_fdatasync", "overwrite 4 KiB and fdatasync", 0},
    {"append", "append 4 KiB", 0},
    {"lock", "take a lock from another process", 0},
};

static const struct {
    int (*begin)(struct workload *w); /* or NULL */
    int (*once)(struct workload *w);
} actions[] = {
    {NULL, create},
    {NULL, create_and_sync},
    {NULL, look_at},
    {NULL, read_small},
    {NULL, rename_one},
    {NULL, remove_one},
    {begin_write, write_large},
    {begin_read, read_large},
    {begin_write, overwrite},
    {begin_append, append},
    {begin_locks, hand_over_lock},
};
static_assert(ARRAY_COUNT(actions) == ARRAY_COUNT(workload_steps), "one action a step");

const unsigned workload_step_count = ARRAY_COUNT(workload_steps);

int workload_open(struct workload *w, const char *dir, volatile int *interrupted)
{
    *w = (struct workload){.file_fd = -1, .interrupted = interrupted};
    int size = snprintf(w->dir, sizeof w->dir, "%s/.paxfs-bench-XXXXXX", dir);
    if (size < 0 || (size_t)size >= sizeof w->dir)
        return -ENAMETOOLONG;
    w->samples = malloc(SAMPLES_MAX * sizeof *w->samples);
    if (!w->samples)
        return -ENOMEM;
    int rc = mkdtemp(w->dir) ? 0 : -errno;
    if (rc == 0) {
        w->dir_fd = open(w->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (w->dir_fd >= 0)
            return 0;
        rc = -errno;
        rmdir(w->dir);
    }
    free(w->samples);
    return rc;
}

static void end_rival(struct workload *w)
{
    if (w->rival <= 0)
        return;
    kill(w->rival, SIGKILL);
    while (waitpid(w->rival, NULL, 0) < 0 && errno == EINTR)
        ;
    w->rival = 0;
}

static int compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static int repeat(struct workload *w, int (*once)(struct workload *w), uint64_t limit_ns)
{
    uint64_t start = clock_now_ns(), before = start;
    int rc = 0;
    while (rc == 0 && before - start < limit_ns && w->count < SAMPLES_MAX) {
        if (*w->interrupted)
            return -EINTR;
        rc = once(w);
        uint64_t after = clock_now_ns();
        if (rc == 0)
            w->samples[w->count++] = after - before;
        before = after;
    }
    return rc < 0 ? rc : 0;
}

int workload_run(struct workload *w, unsigned index, uint64_t limit_ns)
{
    w->count = 0;
    int rc = actions[index].begin ? actions[index].begin(w) : 0;
    uint64_t start = clock_now_ns();
    if (rc == 0)
        rc = repeat(w, actions[index].once, limit_ns);
    if (rc == 0 && actions[index].once == write_large && fsync(w->file_fd) < 0)
        rc = -errno; /* as much has been written only when it is on the disk */
    w->duration_ns = clock_now_ns() - start;
    end_rival(w);
    if (w->file_fd >= 0)
        close(w->file_fd);
    w->file_fd = -1;
    qsort(w->samples, w->count, sizeof *w->samples, compare);
    return *w->interrupted ? -EINTR : rc;
}

uint64_t workload_percentile(const struct workload *w, double part)
{
    return w->count ? w->samples[(uint64_t)(part * (double)(w->count - 1))] : 0;
}

/* Remove what is in the directory; true: something was. */
static bool empty_once(const struct workload *w, DIR *dir, int *rc)
{
    struct dirent *entry;
    bool removed = false;
    rewinddir(dir);
    while ((entry = readdir(dir))) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
            continue;
        if (unlinkat(w->dir_fd, entry->d_name, 0) == 0)
            removed = true;
        else if (*rc == 0)
            *rc = -errno;
    }
    return removed;
}

int workload_close(struct workload *w)
{
    int rc = 0;
    DIR *dir = fdopendir(w->dir_fd);
    while (dir && empty_once(w, dir, &rc) && rc == 0)
        ; /* a directory that changes may not show all at once */
    if (dir)
        closedir(dir);
    if (rmdir(w->dir) < 0 && rc == 0)
        rc = -errno;
    free(w->samples);
    return rc;
}
