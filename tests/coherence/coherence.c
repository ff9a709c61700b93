/* Counts reads that return wrong data while one process changes a file.
 *
 *   coherence MOUNT_A MOUNT_B [SECONDS_PER_CASE [WORD...]]
 *
 * Both mounts must be on this machine and show the same directory. For a local filesystem give one
 * directory twice. Three readers, one stat loop and one "ls -l" loop run on MOUNT_B. A case is
 * WRITER/LOAD/WAY. A WORD restricts the run to that writer, load or way.
 *
 * Writers  other    changes go through MOUNT_A
 *          same     changes go through MOUNT_B
 * Loads    steady   appends to one file
 *          fresh    8 appends to each of many new files
 *          quiet    8 appends to each of many files that had not changed for 2 s when opened
 *          chmod    appends and chmods in turn
 *          rewrite  overwrites in place
 *          touch    overwrites in place, then restores the old mtime
 *          truncate 4 appends, then a truncation to 0
 * Ways     read     pread, O_RDONLY
 *          rdwr     pread, O_RDWR
 *          reopen   open, pread, close
 *          splice   splice into a pipe (sendfile takes the same path in the kernel)
 *          uring    IORING_OP_READ, O_RDONLY (skipped if io_uring is not available)
 *          uringrw  the same, O_RDWR
 *          remap    fstat, mmap, copy, munmap
 *          mapped   fstat, then copy from a mapping that was made earlier
 *          seek     lseek(SEEK_END)
 * Without a WORD that names a way, the first three run.
 *
 * The writer publishes the number of the last change that has begun and of the last that has
 * returned. A read may show any state from the last change that had returned when the read began to
 * the last that had begun when it ended. Bytes are checked one by one, because ext4 does not make a
 * read atomic. No file ever contains a zero byte.
 *
 *   zeros  the read returned a zero byte
 *   stale  it returned a byte that had been replaced before the read began
 *   size   it, or a stat, found the end of the file at a place where it was not during the call
 *   fault  SIGBUS within the size that fstat had just returned, or an unexpected errno
 *
 * On a slow machine, a case continues until it has had CHANGES_MIN changes and READS_MIN reads.
 *
 * Exit status: 0 if nothing was wrong, 1 if something was or a case missed these minimums, 2 if the
 * test could not run. The last line begins with the number of wrong results. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/io_uring.h>
#include <setjmp.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/support/random/reached.h"
#include "tests/support/seed.h"

#define COUNT(a) ((int)(sizeof(a) / sizeof *(a)))

enum writer { OTHER, SAME };
enum load { STEADY, FRESH, QUIET, CHMOD, REWRITE, TOUCH, TRUNCATE };
enum way { READ, RDWR, REOPEN, SPLICE, URING, URINGRW, REMAP, MAPPED, SEEK };
enum verdict { ZEROS, STALE, SIZE, FAULT, RIGHT };

static const char *const writers[] = {"other", "same"};
static const char *const loads[] = {"steady",  "fresh", "quiet",   "chmod",
                                    "rewrite", "touch", "truncate"};
static const char *const ways[] = {"read",    "rdwr",  "reopen", "splice", "uring",
                                   "uringrw", "remap", "mapped", "seek"};

enum {
    READERS = 3,
    RECORD = 100,        /* bytes in an append; not a divisor of the page size */
    REWRITE_SIZE = 6000, /* two pages */
    APPENDS_PER_FILE = 8,
    QUIET_FILES_PER_SECOND = 100,
    CHANGES_MAX = 1 << 20,
    CHANGES_MIN = 5, /* includes a truncation */
    READS_MIN = 5,   /* after the first change has begun */
    OVERTIME_S = 30, /* at most, to reach these minimums */
    BUFFER = 8192,
    MAPPED_SIZE = 128 << 20,
};

struct state {
    uint32_t size;
    uint32_t version;   /* selects the bytes */
    uint32_t truncates; /* so far */
};

/* Shared by all processes of a case. Changes are numbered across files. */
static struct shared {
    _Atomic uint32_t begun, returned;
    _Atomic uint32_t file;            /* the one that is being changed */
    _Atomic uint32_t opened[READERS]; /* the file that each reader has read, plus 1 */
    _Atomic bool stop;
    _Atomic uint64_t reads, stats, wrong[RIGHT], wrong_stats;
    _Atomic uint64_t reads_of_changes; /* after the first change has begun */
    struct state after[CHANGES_MAX];
} * shared;

static struct {
    uint64_t cases, cases_with_changes_and_reads;
} reached;

static enum load load;
static enum way way;
static char write_dir[4000], read_dir[4000];

static void die(const char *what)
{
    perror(what);
    exit(2);
}

static double now(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void pause_up_to(unsigned microseconds)
{
    usleep(1 + (unsigned)random() % microseconds);
}

static const char *path_of(const char *dir, uint32_t file)
{
    static char path[4200];
    if (load == QUIET) /* few files in each directory, so that listing one is fast */
        snprintf(path, sizeof path, "%s/%u/f%u", dir, file / 8, file);
    else
        snprintf(path, sizeof path, "%s/f%u", dir, file);
    return path;
}

static uint8_t byte_at(uint32_t version, uint32_t offset)
{
    return (uint8_t)(1 + (version + offset) % 255);
}

/* ---- the writer ---- */

static void put(int fd, uint32_t version, uint32_t offset, uint32_t size)
{
    uint8_t bytes[BUFFER];
    for (uint32_t i = 0; i < size; i++)
        bytes[i] = byte_at(version, offset + i);
    if (pwrite(fd, bytes, size, offset) != size)
        die("write");
}

static uint32_t first_size(void)
{
    return load == REWRITE || load == TOUCH ? REWRITE_SIZE : RECORD;
}

static int open_to_write(uint32_t file)
{
    int append = load == REWRITE || load == TOUCH ? 0 : O_APPEND;
    int fd = open(path_of(write_dir, file), O_WRONLY | O_CREAT | append, 0644);
    if (fd < 0)
        die("open");
    return fd;
}

/* Without O_APPEND, so that the descriptors from before the first change use the page cache. */
static void make_file(uint32_t file)
{
    int fd = open(path_of(write_dir, file), O_WRONLY | O_CREAT, 0644);
    if (fd < 0)
        die("open");
    put(fd, 0, 0, first_size());
    close(fd);
}

static void change(int fd)
{
    static const struct timespec old_times[2] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = 1000000000}};
    uint32_t number = shared->begun + 1;
    struct state was = shared->after[number - 1], is = was;
    bool chmods = load == CHMOD && number % 2 == 0;
    bool truncates = load == TRUNCATE && was.size > 4 * RECORD;
    bool rewrites = load == REWRITE || load == TOUCH;
    if (truncates)
        is = (struct state){0, was.version + 1, was.truncates + 1};
    else if (rewrites)
        is.version++;
    else if (!chmods)
        is.size += RECORD;
    shared->after[number] = is;
    shared->begun = number;
    if (chmods && fchmod(fd, number % 4 ? 0644 : 0664) < 0)
        die("fchmod");
    if (truncates && ftruncate(fd, 0) < 0)
        die("ftruncate");
    if (rewrites)
        put(fd, is.version, 0, is.size);
    else if (is.size > was.size)
        put(fd, is.version, was.size, RECORD);
    if (load == TOUCH && futimens(fd, old_times) < 0)
        die("futimens");
    shared->returned = number;
}

/* Counts as a change. Results that overlap it are not checked. */
static void go_to_file(uint32_t file)
{
    uint32_t number = shared->begun + 1;
    shared->after[number] = (struct state){.size = first_size()};
    shared->file = file;
    shared->begun = number;
    shared->returned = number;
}

static bool has_changes_and_reads(void)
{
    return shared->returned >= CHANGES_MIN && shared->reads_of_changes >= READS_MIN;
}

static bool is_running(double until)
{
    return now() < until + (has_changes_and_reads() ? 0 : OVERTIME_S);
}

static void await_readers(uint32_t file, double until)
{
    for (int i = 0; i < READERS; i++)
        while (shared->opened[i] != file + 1 && is_running(until))
            usleep(100);
}

static void run_writer(double seconds, uint32_t files)
{
    double until = now() + seconds;
    bool has_many = load == FRESH || load == QUIET;
    for (uint32_t file = 0; is_running(until) && file < files; file++) {
        if (file > 0 && load == FRESH)
            make_file(file);
        if (file > 0)
            go_to_file(file);
        await_readers(file, until);
        int fd = open_to_write(file);
        for (int i = 0; is_running(until) && (!has_many || i < APPENDS_PER_FILE); i++) {
            if (shared->begun + 2 >= CHANGES_MAX)
                until = 0;
            change(fd);
            pause_up_to(1000);
        }
        close(fd);
        if (load == FRESH && file >= 3 && unlink(path_of(write_dir, file - 3)) < 0)
            die("unlink");
    }
}

/* ---- checking ---- */

/* The changes whose results a call may show. */
struct window {
    uint32_t file, first, last;
};

static struct window window_begin(void)
{
    struct window w = {.file = shared->file};
    w.first = shared->returned;
    return w;
}

/* False: the writer has moved to another file, so the call is not checked. */
static bool window_end(struct window *w)
{
    w->last = shared->begun;
    bool has_many = load == FRESH || load == QUIET;
    return w->file == shared->file && (!has_many || w->first / (APPENDS_PER_FILE + 1) == w->file);
}

static bool has_truncate(const struct window *w)
{
    return shared->after[w->first].truncates != shared->after[w->last].truncates;
}

/* A read of @size bytes at @offset may return @got bytes. An append becomes visible page by page.
 */
static bool is_right_length(const struct window *w, uint32_t offset, uint32_t size, uint32_t got)
{
    uint32_t least = UINT32_MAX, most = 0;
    for (uint32_t n = w->first; n <= w->last; n++) {
        least = shared->after[n].size < least ? shared->after[n].size : least;
        most = shared->after[n].size > most ? shared->after[n].size : most;
    }
    return (got == size || offset + got >= least) && (got == 0 || offset + got <= most);
}

static enum verdict check_bytes(const struct window *w, const uint8_t *bytes, uint32_t offset,
                                uint32_t got)
{
    uint32_t oldest = shared->after[w->first].version;
    uint32_t versions = shared->after[w->last].version - oldest;
    /* ext4 too can return zeros to a read that spans a truncation and a later append. */
    bool allows_zeros = shared->after[w->first].truncates !=
                        shared->after[w->last - (w->last > w->first)].truncates;
    for (uint32_t i = 0; i < got; i++) {
        if (bytes[i] == 0 && !allows_zeros)
            return ZEROS;
        if (bytes[i] != 0 &&
            (uint32_t)(bytes[i] + 255 - byte_at(oldest, offset + i)) % 255 > versions)
            return STALE;
    }
    return RIGHT;
}

/* ---- ways to read ---- */

static struct ring {
    int fd;
    struct io_uring_params p;
    char *queues;
    struct io_uring_sqe *entries;
} ring;

static bool ring_open(void)
{
    ring = (struct ring){0};
    ring.fd = (int)syscall(SYS_io_uring_setup, 1, &ring.p);
    if (ring.fd < 0)
        return false;
    ring.queues = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, ring.fd, IORING_OFF_SQ_RING);
    ring.entries = mmap(NULL, sizeof *ring.entries, PROT_READ | PROT_WRITE, MAP_SHARED, ring.fd,
                        IORING_OFF_SQES);
    return ring.queues != MAP_FAILED && ring.entries != MAP_FAILED;
}

static void ring_close(void)
{
    munmap(ring.queues, 4096);
    munmap(ring.entries, sizeof *ring.entries);
    close(ring.fd);
}

static ssize_t ring_run(int opcode, int fd, void *bytes, uint32_t size, uint64_t offset)
{
    _Atomic uint32_t *submitted = (void *)(ring.queues + ring.p.sq_off.tail);
    _Atomic uint32_t *taken = (void *)(ring.queues + ring.p.cq_off.head);
    _Atomic uint32_t *completed = (void *)(ring.queues + ring.p.cq_off.tail);
    struct io_uring_cqe *results = (void *)(ring.queues + ring.p.cq_off.cqes);
    ring.entries[0] = (struct io_uring_sqe){
        .opcode = (uint8_t)opcode, .fd = fd, .addr = (uintptr_t)bytes, .len = size, .off = offset};
    ++*submitted;
    for (int submit = 1; *taken == *completed; submit = 0)
        if (syscall(SYS_io_uring_enter, ring.fd, submit, 1, IORING_ENTER_GETEVENTS, NULL, 0) < 0 &&
            errno != EINTR)
            die("io_uring_enter");
    ssize_t result = results[*taken % ring.p.cq_entries].res;
    ++*taken;
    return result;
}

static ssize_t splice_read(int fd, void *bytes, uint32_t size, uint32_t offset)
{
    static int ends[2];
    loff_t at = offset;
    if (!ends[1] && pipe(ends) < 0)
        die("pipe");
    ssize_t got = splice(fd, &at, ends[1], NULL, size, 0);
    return got <= 0 ? got : read(ends[0], bytes, (size_t)got);
}

static sigjmp_buf on_fault;

static void catch_fault(int number)
{
    siglongjmp(on_fault, number);
}

static bool copy_mapped(void *to, const char *from, size_t size)
{
    if (sigsetjmp(on_fault, 1))
        return false;
    memcpy(to, from, size);
    return true;
}

/* @map: NULL to make a new one. */
static ssize_t map_read(int fd, const char *map, void *bytes, uint32_t size, uint32_t offset)
{
    struct stat st;
    if (fstat(fd, &st) < 0)
        return -1;
    if (st.st_size <= offset)
        return 0;
    size_t end = (size_t)st.st_size, got = end - offset < size ? end - offset : size;
    char *fresh = map ? NULL : mmap(NULL, end, PROT_READ, MAP_SHARED, fd, 0);
    if (fresh == MAP_FAILED)
        return -1;
    bool is_copied = copy_mapped(bytes, (map ? map : fresh) + offset, got);
    if (fresh)
        munmap(fresh, end);
    return is_copied ? (ssize_t)got : -1;
}

static ssize_t reopen_read(uint32_t file, void *bytes, uint32_t size, uint32_t offset)
{
    int fd = open(path_of(read_dir, file), O_RDONLY);
    ssize_t got = fd < 0 ? -1 : pread(fd, bytes, size, offset);
    if (fd >= 0)
        close(fd);
    return got;
}

static void read_once(int fd, const char *map, uint32_t file)
{
    uint8_t bytes[BUFFER];
    struct window w = window_begin();
    if (w.file != file)
        return;
    /* The last few records, as a program does that follows the file. */
    uint32_t known = shared->after[w.first].size, back = RECORD * ((uint32_t)random() % 3);
    uint32_t offset = load == REWRITE || load == TOUCH || known < back ? 0 : known - back;
    ssize_t got;
    switch (way) {
    case REOPEN:
        got = reopen_read(file, bytes, BUFFER, offset);
        break;
    case SPLICE:
        got = splice_read(fd, bytes, BUFFER, offset);
        break;
    case URING:
    case URINGRW:
        got = ring_run(IORING_OP_READ, fd, bytes, BUFFER, offset);
        break;
    case REMAP:
    case MAPPED:
        got = map_read(fd, map, bytes, BUFFER, offset);
        break;
    case SEEK:
        got = lseek(fd, 0, SEEK_END);
        break;
    case READ:
    case RDWR:
    default:
        got = pread(fd, bytes, BUFFER, offset);
    }
    /* A mapping of a file that is being truncated may fault or show zeros on any filesystem. */
    if (!window_end(&w) || ((way == REMAP || way == MAPPED) && has_truncate(&w)))
        return;
    enum verdict verdict = got < 0       ? FAULT
                           : way == SEEK ? RIGHT
                                         : check_bytes(&w, bytes, offset, (uint32_t)got);
    if (verdict == RIGHT && !(way == SEEK ? is_right_length(&w, 0, UINT32_MAX, (uint32_t)got)
                                          : is_right_length(&w, offset, BUFFER, (uint32_t)got)))
        verdict = SIZE;
    shared->reads++;
    shared->reads_of_changes += shared->begun > 0;
    if (verdict != RIGHT)
        shared->wrong[verdict]++;
}

static void run_reader(int index)
{
    signal(SIGBUS, catch_fault);
    if ((way == URING || way == URINGRW) && !ring_open())
        die("io_uring");
    while (!shared->stop) {
        uint32_t file = shared->file;
        int fd = open(path_of(read_dir, file), way == RDWR || way == URINGRW ? O_RDWR : O_RDONLY);
        if (fd < 0 && file == shared->file)
            die("open to read");
        if (fd < 0)
            continue;
        char *map = way == MAPPED ? mmap(NULL, MAPPED_SIZE, PROT_READ, MAP_SHARED, fd, 0) : NULL;
        if (map == MAP_FAILED)
            die("mmap");
        while (!shared->stop && file == shared->file) {
            read_once(fd, map, file);
            shared->opened[index] = file + 1;
            pause_up_to(200);
        }
        if (map)
            munmap(map, MAPPED_SIZE);
        close(fd);
    }
}

static void stat_once(void)
{
    struct stat st;
    struct window w = window_begin();
    int rc = stat(path_of(read_dir, w.file), &st);
    if (!window_end(&w))
        return;
    shared->stats++;
    if (rc < 0 || !is_right_length(&w, 0, UINT32_MAX, (uint32_t)st.st_size))
        shared->wrong_stats++;
}

static void list_once(void)
{
    char path[4200];
    struct stat st;
    snprintf(path, sizeof path, "%s", path_of(read_dir, shared->file));
    *strrchr(path, '/') = '\0';
    DIR *dir = opendir(path);
    if (!dir)
        die("opendir");
    for (struct dirent *entry; (entry = readdir(dir));)
        if (entry->d_name[0] != '.')
            fstatat(dirfd(dir), entry->d_name, &st, AT_SYMLINK_NOFOLLOW);
    closedir(dir);
}

/* ---- cases ---- */

static void run_child(int index)
{
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    srandom((unsigned)test_seed() + (unsigned)index);
    if (index < READERS)
        run_reader(index);
    while (!shared->stop) {
        if (index == READERS)
            stat_once();
        else
            list_once();
        pause_up_to(index == READERS ? 200 : 1000);
    }
    _exit(0);
}

static void for_quiet_dirs(uint32_t files, bool makes)
{
    char path[4200];
    for (uint32_t i = 0; load == QUIET && i < files; i += 8) {
        snprintf(path, sizeof path, "%s/%u", write_dir, i / 8);
        if ((makes ? mkdir(path, 0755) : rmdir(path)) < 0)
            die(path);
    }
}

static uint64_t run_case(const char *write_mount, const char *read_mount, double seconds)
{
    static int number;
    uint32_t files = load == QUIET   ? 3 + (uint32_t)((double)QUIET_FILES_PER_SECOND * seconds)
                     : load == FRESH ? UINT32_MAX
                                     : 1;
    snprintf(write_dir, sizeof write_dir, "%s/coherence.%d.%d", write_mount, getpid(), ++number);
    snprintf(read_dir, sizeof read_dir, "%s/coherence.%d.%d", read_mount, getpid(), number);
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED || mkdir(write_dir, 0755) < 0)
        die(write_dir);
    for_quiet_dirs(files, true);
    for (uint32_t file = 0; file < (load == QUIET ? files : 1); file++)
        make_file(file);
    if (load == QUIET)
        sleep(2);
    shared->after[0].size = first_size();

    for (int i = 0; i < READERS + 2; i++) {
        pid_t child = fork();
        if (child < 0)
            die("fork");
        if (child == 0)
            run_child(i);
    }
    run_writer(seconds, files);
    shared->stop = true;
    reached.cases++;
    reached.cases_with_changes_and_reads += has_changes_and_reads();
    for (int status; wait(&status) > 0;)
        if (status != 0)
            exit(2);

    for (uint32_t file = 0; file <= (load == QUIET ? files - 1 : shared->file); file++)
        unlink(path_of(write_dir, file));
    for_quiet_dirs(files, false);
    rmdir(write_dir);
    uint64_t size = shared->wrong[SIZE] + shared->wrong_stats;
    printf("%8u %8lu %6lu %6lu %6lu %6lu %8lu %6lu\n", shared->returned, shared->reads,
           shared->wrong[ZEROS], shared->wrong[STALE], shared->wrong[SIZE], shared->wrong[FAULT],
           shared->stats, shared->wrong_stats);
    uint64_t wrong = shared->wrong[ZEROS] + shared->wrong[STALE] + size + shared->wrong[FAULT];
    munmap(shared, sizeof *shared);
    return wrong;
}

/* The @names that are among @words, as bits. */
static unsigned named(const char *const *names, int count, char **words, unsigned otherwise)
{
    unsigned bits = 0;
    for (; *words; words++)
        for (int i = 0; i < count; i++)
            bits |= (unsigned)(strcmp(*words, names[i]) == 0) << i;
    return bits ? bits : otherwise;
}

int main(int argc, char **argv)
{
    if (argc < 3) {
        fprintf(stderr, "usage: %s MOUNT_A MOUNT_B [SECONDS_PER_CASE [WORD...]]\n", argv[0]);
        return 2;
    }
    double seconds = argc > 3 ? strtod(argv[3], NULL) : 1;
    char **words = argv + (argc > 3 ? 4 : 3);
    unsigned writer_bits = named(writers, COUNT(writers), words, ~0u);
    unsigned load_bits = named(loads, COUNT(loads), words, ~0u);
    unsigned way_bits = named(ways, COUNT(ways), words, 1 << READ | 1 << RDWR | 1 << REOPEN);
    uint64_t wrong = 0;
    /* A process that has a ring gets cached descriptors on some kernels. */
    if (ring_open())
        ring_close();
    else
        way_bits &= ~(1u << URING | 1u << URINGRW);
    setvbuf(stdout, NULL, _IONBF, 0);
    printf("%-23s%8s %8s %6s %6s %6s %6s %8s %6s\n", "case", "changes", "reads", "zeros", "stale",
           "size", "fault", "stats", "size");
    for (way = 0; (int)way < COUNT(ways); way++) {
        for (int writer = 0; writer < COUNT(writers); writer++) {
            for (load = 0; (int)load < COUNT(loads); load++) {
                if (!(way_bits >> way & writer_bits >> writer & load_bits >> load & 1))
                    continue;
                char name[64];
                snprintf(name, sizeof name, "%s/%s/%s", writers[writer], loads[load], ways[way]);
                printf("%-23s", name);
                wrong += run_case(argv[writer == OTHER ? 1 : 2], argv[2], seconds);
            }
        }
    }
    /* Callers parse all lines but the first and the last as cases, even those of stderr. */
    printf("%lu wrong; ", wrong);
    EXPECT_REACHED(cases_with_changes_and_reads, reached.cases);
    return wrong > 0 || !reached_all();
}
