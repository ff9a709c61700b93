/* fsx: one file, changed in every way through the mounts of several hosts in turn, against a model
 * in memory; after the well-known exerciser of that name. Sizes and places lie around the borders
 * of pages and chunks, and overlap what was there:
 *
 *     fsx [--seconds S] [--seed N] [--files N] [--aio] MOUNT...
 *
 * Each file has a process, and a sequence that its seed makes. With --aio, reads and writes use
 * io_submit(), and some writes use O_DIRECT. SIGUSR1 to the process group ends the run early.
 * A run continues beyond its end until each kind of step has been done EACH_MIN times. */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <inttypes.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits.h"
#include "base/prng.h"
#include "tests/differential/aio_transfer.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"

enum {
    HOSTS_MAX = 8,
    FILES_MAX = 64,
    PAGE = 4096,
    FILE_SIZE_MAX = 300000,
    LOG_SIZE = 40,
    LOOKS_MAX = 1000,
    EACH_MIN = 3,
    STEPS_ENOUGH = 3000, /* for EACH_MIN, with any seed */
};
/* Ways to have the file open: each takes another path through the kernel. */
enum way { BOTH, ONLY_WRITE, APPEND, DIRECT, WAYS };

static const int flags_of[WAYS] = {O_RDWR, O_WRONLY, O_WRONLY | O_APPEND, O_RDWR | O_DIRECT};

static const char *const names[] = {"read",     "read",      "direct", "read",     "write",
                                    "write",    "overwrite", "append", "mapread",  "mapwrite",
                                    "truncate", "punch",     "zero",   "zerokeep", "allocate",
                                    "copy",     "reopen",    "stat"};

/* Shared by all processes. */
static struct {
    atomic_ulong steps;
    atomic_ulong done[ARRAY_COUNT(names)]; /* the steps that were not skipped */
} * counts;

struct step {
    const char *name;
    uint32_t host;
    int64_t from, to, size;
    bool is_skipped; /* it did not fit the size of the file */
};

static struct {
    char path[HOSTS_MAX][256];
    int fd[HOSTS_MAX][WAYS];
    uint32_t hosts;
    struct prng prng;
    uint64_t seed, count;
    struct step log[LOG_SIZE];    /* the last ones */
    uint8_t bytes[FILE_SIZE_MAX]; /* the model: zero beyond its size */
    int64_t size;
} file;

static uint8_t buffer[FILE_SIZE_MAX + PAGE] __attribute__((aligned(PAGE)));
static bool uses_aio;
static volatile sig_atomic_t is_ending;

static uint64_t below(uint64_t bound)
{
    return prng_below(&file.prng, bound);
}

_Noreturn static void fail(const char *what, int64_t at)
{
    uint64_t first = file.count > LOG_SIZE ? file.count - LOG_SIZE : 0;
    for (uint64_t i = first; i < file.count; i++) {
        const struct step *s = &file.log[i % LOG_SIZE];
        printf("%8" PRIu64 " n%u %-10s from %" PRId64 " to %" PRId64 " size %" PRId64 "\n", i,
               s->host + 1, s->name, s->from, s->to, s->size);
    }
    printf("fsx: %s at %" PRId64 " (%s), the size being %" PRId64 "\nreplay: fsx --seed 0x%" PRIx64
           " --files 1%s MOUNT...\n",
           what, at, strerror(errno), file.size, file.seed, uses_aio ? " --aio" : "");
    fflush(stdout);
    exit(1);
}

static void must(bool is_true, const char *what, int64_t at)
{
    if (!is_true)
        fail(what, at);
}

/* ---- places ---- */

static int64_t place(int64_t bound)
{
    static const int64_t borders[] = {PAGE, PAGE, 32768, 65536, 131072};
    if (bound <= 0)
        return 0;
    if (below(2))
        return (int64_t)below((uint64_t)bound);
    int64_t border = borders[below(ARRAY_COUNT(borders))];
    int64_t at = (int64_t)below((uint64_t)(bound / border + 1)) * border + (int64_t)below(5) - 2;
    return at < 0 || at >= bound ? (int64_t)below((uint64_t)bound) : at;
}

static int64_t length(int64_t room)
{
    static const int64_t scales[] = {10, PAGE, 3 * PAGE, 70000, 200000};
    int64_t size = 1 + place(scales[below(ARRAY_COUNT(scales))]);
    return size < room ? size : room;
}

/* ---- what is done: to the model, and through a host ---- */

static void compare(const uint8_t *found, int64_t from, int64_t size)
{
    for (int64_t i = 0; i < size; i++)
        must(found[i] == file.bytes[from + i], "a byte differs", from + i);
}

static void noise(int64_t size)
{
    for (int64_t i = 0; i < size; i += 8) {
        uint64_t word = prng_next(&file.prng);
        memcpy(buffer + i, &word, sizeof word);
    }
}

static void written(int64_t at, int64_t size)
{
    memcpy(file.bytes + at, buffer, (size_t)size);
    if (at + size > file.size)
        file.size = at + size;
}

/* This host's kernel hears what others did. Below LEVEL_SETTLING, their calls do not wait for it. */
static void look(const struct step *s)
{
    struct stat st = {0};
    must(fstat(file.fd[s->host][BOTH], &st) == 0 && st.st_size == file.size, "the size differs",
         st.st_size);
}

/* An AIO read ends at the kernel's cached size. */
static ssize_t transfer(const struct step *s, enum way way, bool writes, size_t size)
{
    int fd = file.fd[s->host][way];
    if (!uses_aio)
        return writes ? pwrite(fd, buffer, size, s->from) : pread(fd, buffer, size, s->from);
    if (!writes)
        look(s);
    int64_t result = aio_transfer(fd, writes, buffer, size, s->from);
    errno = result < 0 ? (int)-result : 0;
    return result;
}

static void do_read(struct step *s, enum way way)
{
    if (way == DIRECT)
        s->from -= s->from % PAGE;
    ssize_t want = s->from + s->size < file.size ? s->size : file.size - s->from;
    if (want < 0)
        want = 0;
    size_t room = way == DIRECT ? (size_t)(s->size + PAGE - 1) / PAGE * PAGE : (size_t)s->size;
    ssize_t got = transfer(s, way, false, room);
    must(way == DIRECT ? got >= want : got == want, "a read is short or long", got);
    compare(buffer, s->from, want);
}

static void do_write(struct step *s, enum way way)
{
    if (way == APPEND)
        s->from = file.size;
    if (s->from + s->size > FILE_SIZE_MAX)
        s->size = FILE_SIZE_MAX - s->from;
    s->is_skipped = s->size <= 0;
    if (s->is_skipped)
        return;
    noise(s->size);
    must(transfer(s, way, true, (size_t)s->size) == s->size, "a write fails", s->from);
    written(s->from, s->size);
    /* Its kernel may have thought the end elsewhere, and do so for a moment more (consistency.md).
     */
    for (int i = 0;
         way == APPEND && i < LOOKS_MAX && lseek(file.fd[s->host][BOTH], 0, SEEK_END) != file.size;
         i++) {
    }
}

/* A mapping of the whole file. */
static uint8_t *map(const struct step *s)
{
    look(s);
    uint8_t *at = mmap(NULL, (size_t)file.size, PROT_READ | PROT_WRITE, MAP_SHARED,
                       file.fd[s->host][BOTH], 0);
    must(at != MAP_FAILED, "mmap fails", 0);
    return at;
}

static void do_map(struct step *s, bool writes)
{
    s->is_skipped = file.size == 0;
    if (s->is_skipped)
        return;
    s->from %= file.size;
    if (s->from + s->size > file.size)
        s->size = file.size - s->from;
    uint8_t *at = map(s);
    compare(at + s->from, s->from, s->size);
    if (writes) {
        noise(s->size);
        memcpy(at + s->from, buffer, (size_t)s->size);
        written(s->from, s->size);
        must(msync(at, (size_t)file.size, MS_SYNC) == 0, "msync fails", s->from);
    }
    munmap(at, (size_t)file.size);
}

static void do_truncate(struct step *s)
{
    must(ftruncate(file.fd[s->host][BOTH], s->from) == 0, "truncate fails", s->from);
    if (s->from < file.size)
        memset(file.bytes + s->from, 0, (size_t)(file.size - s->from));
    file.size = s->from;
}

static void do_fallocate(struct step *s, int mode)
{
    must(fallocate(file.fd[s->host][ONLY_WRITE], mode, s->from, s->size) == 0, "fallocate fails",
         s->from);
    if (mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE))
        memset(file.bytes + s->from, 0, (size_t)s->size);
    if (!(mode & FALLOC_FL_KEEP_SIZE) && s->from + s->size > file.size)
        file.size = s->from + s->size;
}

static void do_copy(struct step *s)
{
    if (s->from + s->size > file.size)
        s->size = file.size - s->from;
    s->to = place(FILE_SIZE_MAX - s->size);
    s->is_skipped = s->size <= 0 || (s->to < s->from + s->size && s->from < s->to + s->size);
    if (s->is_skipped)
        return;
    look(s);
    loff_t from = s->from, to = s->to;
    int fd = file.fd[s->host][BOTH];
    ssize_t size = copy_file_range(fd, &from, fd, &to, (size_t)s->size, 0);
    must(size > 0, "copy_file_range fails", s->from);
    memcpy(buffer, file.bytes + s->from, (size_t)size);
    written(s->to, size);
}

static void reopen(uint32_t host, enum way way)
{
    if (file.fd[host][way] >= 0)
        close(file.fd[host][way]);
    file.fd[host][way] = open(file.path[host], flags_of[way] | O_CREAT, 0644);
    must(file.fd[host][way] >= 0, "open fails", way);
}

static void do_stat(const struct step *s)
{
    look(s);
    must(lseek(file.fd[s->host][BOTH], 0, SEEK_END) == file.size, "the end differs", 0);
}

static void perform(struct step *s, uint64_t which)
{
    switch (which) {
    case 0:
    case 1:
    case 3:
        do_read(s, BOTH);
        return;
    case 2:
        do_read(s, DIRECT);
        return;
    case 4:
    case 5:
        do_write(s, uses_aio && which == 5 ? DIRECT : BOTH);
        return;
    case 6:
        do_write(s, ONLY_WRITE);
        return;
    case 7:
        do_write(s, APPEND);
        return;
    case 8:
    case 9:
        do_map(s, which == 9);
        return;
    case 10:
        do_truncate(s);
        return;
    case 11:
        do_fallocate(s, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE);
        return;
    case 12:
        do_fallocate(s, FALLOC_FL_ZERO_RANGE);
        return;
    case 13:
        do_fallocate(s, FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE);
        return;
    case 14:
        do_fallocate(s, 0);
        return;
    case 15:
        do_copy(s);
        return;
    case 16:
        reopen(s->host, (enum way)below(WAYS));
        return;
    default:
        do_stat(s);
        return;
    }
}

static void do_step(void)
{
    uint64_t which = below(ARRAY_COUNT(names));
    int64_t from = place(FILE_SIZE_MAX - 1);
    struct step *s = &file.log[file.count++ % LOG_SIZE];
    *s = (struct step){.name = names[which], .host = (uint32_t)below(file.hosts), .from = from};
    s->size = length(FILE_SIZE_MAX - from);
    perform(s, which);
    counts->steps++;
    counts->done[which] += !s->is_skipped;
}

static size_t rarest_step(void)
{
    size_t rarest = 0;
    for (size_t i = 1; i < ARRAY_COUNT(names); i++)
        rarest = counts->done[i] < counts->done[rarest] ? i : rarest;
    return rarest;
}

static bool needs_more_steps(void)
{
    return counts->done[rarest_step()] < EACH_MIN && counts->steps < STEPS_ENOUGH;
}

/* ---- processes ---- */

struct options {
    const char **mounts;
    uint64_t seed;
    double seconds;
    uint32_t hosts, files;
};

static void work(const struct options *o, uint32_t me)
{
    uint64_t until = clock_now_ns() + (uint64_t)(o->seconds * 1e9);
    file.seed = o->seed + me;
    file.prng.state = file.seed;
    file.hosts = o->hosts;
    for (uint32_t host = 0; host < o->hosts; host++)
        snprintf(file.path[host], sizeof file.path[host], "%s/fsx.%u", o->mounts[host], me);
    unlink(file.path[0]);
    for (uint32_t i = 0; i < o->hosts * WAYS; i++) {
        file.fd[i / WAYS][i % WAYS] = -1;
        reopen(i / WAYS, i % WAYS);
    }
    while ((clock_now_ns() < until && !is_ending) || needs_more_steps())
        do_step();
    for (uint32_t host = 0; host < o->hosts; host++) {
        struct step all = {.name = "read", .host = host, .size = FILE_SIZE_MAX};
        do_read(&all, BOTH);
    }
    unlink(file.path[0]);
}

static void end_early(int number)
{
    (void)number;
    is_ending = true;
}

static int run(const struct options *o)
{
    uint64_t began_ns = clock_now_ns();
    sigaction(SIGUSR1, &(struct sigaction){.sa_handler = end_early, .sa_flags = SA_RESTART}, NULL);
    counts = mmap(NULL, sizeof *counts, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (counts == MAP_FAILED)
        return 2;
    int result = 0, status;
    for (uint32_t i = 0; i < o->files; i++) {
        pid_t pid = fork();
        if (pid == 0) {
            work(o, i);
            exit(0);
        }
        result |= pid < 0;
    }
    while (wait(&status) > 0)
        result |= status != 0;
    if (result == 0) {
        expect_reached(names[rarest_step()], counts->done[rarest_step()], EACH_MIN);
        result = !reached_all();
    }
    printf("fsx: %lu steps, %.0f/s\n", counts->steps,
           (double)counts->steps * 1e9 / (double)(clock_now_ns() - began_ns));
    return result;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"seconds", required_argument, NULL, 't'},
                                            {"seed", required_argument, NULL, 's'},
                                            {"files", required_argument, NULL, 'f'},
                                            {"aio", no_argument, NULL, 'a'},
                                            {0}};
    struct options o = {.seed = test_seed(), .seconds = 10, .files = 4};
    for (int c; (c = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        if (c == 't')
            o.seconds = strtod(optarg, NULL);
        else if (c == 's')
            o.seed = strtoull(optarg, NULL, 0);
        else if (c == 'f')
            o.files = (uint32_t)strtoul(optarg, NULL, 0);
        else if (c == 'a')
            uses_aio = true;
        else
            return 2;
    }
    o.mounts = (const char **)argv + optind;
    o.hosts = (uint32_t)(argc - optind);
    if (o.hosts == 0 || o.hosts > HOSTS_MAX || o.files == 0 || o.files > FILES_MAX) {
        fputs("usage: fsx [--seconds S] [--seed N] [--files N] [--aio] MOUNT...\n", stderr);
        return 2;
    }
    printf("fsx: seed 0x%" PRIx64 "\n", o.seed);
    fflush(stdout);
    return run(&o);
}
