#include "differential/descriptors.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/io_uring.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/limits.h"
#include "differential/aio_transfer.h"

enum { PAGE = 4096, STEPS = 200, SIZE_LIMIT = 4 * PAGE, FAILING_SIZE = 1 << 20 };
/* No step uses this offset. paxfs may refuse io_uring at the file position (consistency.md). */
enum { PARKED = 1 << 30 };

/* The `flags` of a read or write. */
enum interface { BY_CALL, BY_AIO, BY_URING, INTERFACES };
/* The `flags` of OP_IO_OPEN. A process that has an io_uring instance gets a cached descriptor. */
enum { OPEN_DIRECT = 1, OPEN_APPEND = 2, OPEN_WITH_RING = 4 };

static alignas(PAGE) uint8_t buffer[FAILING_SIZE];

[[noreturn]] static void die(const char *what)
{
    fprintf(stderr, "differential: cannot %s: %s\n", what, strerror(errno));
    exit(2);
}

/* ---- interfaces: each returns the number of bytes or -errno ---- */

struct transfer {
    int fd;
    bool writes;
    void *bytes;
    size_t size;
    int64_t offset;
};

static int64_t by_call(const struct transfer *t)
{
    ssize_t size = t->writes ? pwrite(t->fd, t->bytes, t->size, t->offset)
                             : pread(t->fd, t->bytes, t->size, t->offset);
    return size < 0 ? -errno : size;
}

static int64_t by_aio(const struct transfer *t)
{
    return aio_transfer(t->fd, t->writes, t->bytes, t->size, t->offset);
}

static int new_ring(struct io_uring_params *p)
{
    *p = (struct io_uring_params){0};
    int ring = (int)syscall(SYS_io_uring_setup, 1, p);
    if (ring < 0)
        die("set up io_uring");
    return ring;
}

static void *map_ring(int ring, off_t offset)
{
    void *page = mmap(NULL, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, ring, offset);
    if (page == MAP_FAILED)
        die("map an io_uring instance");
    return page;
}

/* The instance lasts for one operation, so that it does not affect later opens. */
static int64_t by_uring(const struct transfer *t)
{
    struct io_uring_params p;
    int ring = new_ring(&p);
    _Atomic uint32_t *words = map_ring(ring, IORING_OFF_SQ_RING);
    struct io_uring_sqe *entry = map_ring(ring, IORING_OFF_SQES);
    *entry = (struct io_uring_sqe){.opcode = t->writes ? IORING_OP_WRITE : IORING_OP_READ,
                                   .fd = t->fd,
                                   .addr = (uintptr_t)t->bytes,
                                   .len = (uint32_t)t->size,
                                   .off = (uint64_t)t->offset};
    atomic_store(&words[p.sq_off.tail / 4], 1);
    for (int count = 1; atomic_load(&words[p.cq_off.tail / 4]) == 0; count = 0) {
        if (syscall(SYS_io_uring_enter, ring, count, 1, IORING_ENTER_GETEVENTS, NULL, 0L) < 0 &&
            errno != EINTR)
            die("wait for io_uring");
    }
    int32_t result =
        (int32_t)atomic_load(&words[(p.cq_off.cqes + offsetof(struct io_uring_cqe, res)) / 4]);
    munmap(entry, PAGE);
    munmap((void *)words, PAGE);
    close(ring);
    return result;
}

static int64_t perform(const struct step *s, const struct transfer *t)
{
    static int64_t (*const ways[INTERFACES])(const struct transfer *) = {by_call, by_aio, by_uring};
    return ways[(unsigned)s->flags % INTERFACES](t);
}

/* ---- steps ---- */

struct opening {
    const struct step *s;
    int root, result;
};

static void *open_main(void *context)
{
    struct opening *o = context;
    struct io_uring_params p;
    int ring = o->s->flags & OPEN_WITH_RING ? new_ring(&p) : -1;
    /* ext4 refuses a direct append to a file whose size is not aligned. */
    int more = o->s->flags & OPEN_DIRECT ? O_DIRECT : o->s->flags & OPEN_APPEND ? O_APPEND : 0;
    int fd = openat(o->root, o->s->a, O_RDWR | O_CREAT | more, 0644);
    o->result = fd < 0 ? -errno : fd;
    if (ring >= 0)
        close(ring);
    return NULL;
}

/* In a new thread, because paxfs remembers for each thread whether it has an io_uring instance. */
static int64_t do_open(const struct step *s, int root, int *fd)
{
    struct opening o = {.s = s, .root = root};
    pthread_t thread;
    errno = pthread_create(&thread, NULL, open_main, &o);
    if (errno)
        die("start a thread");
    pthread_join(thread, NULL);
    if (o.result < 0)
        return o.result;
    if (*fd >= 0)
        close(*fd);
    *fd = o.result;
    return lseek(*fd, PARKED, SEEK_SET) < 0 ? -errno : 0;
}

static struct transfer transfer_of(const struct step *s, int fd)
{
    int64_t unit = fcntl(fd, F_GETFL) & O_DIRECT ? PAGE : 1;
    return (struct transfer){.fd = fd,
                             .writes = s->op != OP_IO_READ,
                             .bytes = buffer,
                             .size = (size_t)((s->size % SIZE_LIMIT / unit + 1) * unit),
                             .offset = s->offset / unit * unit};
}

static int64_t do_read(const struct step *s, int fd, uint64_t *hash)
{
    struct transfer t = transfer_of(s, fd);
    struct stat st;
    /* io_uring can be refused after a short read (consistency.md). Below LEVEL_SETTLING, both it
     * and AIO can report the end of the file at the cached size. */
    int64_t size = perform(s, &t);
    if (size == -EINTR && s->flags == BY_URING)
        size = perform(s, &t);
    if (size == 0 && s->flags != BY_CALL && fstat(fd, &st) == 0)
        size = perform(s, &t);
    *hash = size > 0 ? XXH3_64bits(buffer, (size_t)size) : 0;
    return size;
}

static int64_t do_write(const struct step *s, int fd)
{
    struct transfer t = transfer_of(s, fd);
    struct prng p = {.state = s->number};
    for (size_t i = 0; i < t.size; i++)
        buffer[i] = (uint8_t)(prng_next(&p) | 1);
    return perform(s, &t);
}

static int ask_caller(const char *request, uint32_t host)
{
    char line[16];
    printf("%s %u\n", request, host + 1);
    if (fflush(stdout) != 0 || !fgets(line, sizeof line, stdin))
        die("read the caller's reply");
    return (int)strtol(line, NULL, 10);
}

/* 0 if the write fails as expected. It lies beyond the end of the file, so it needs space. */
static int64_t do_failing_write(const struct step *s, int fd, uint32_t host)
{
    struct transfer t = {fd, true, buffer, FAILING_SIZE, 4L * FAILING_SIZE};
    bool needs_fault = s->op == OP_IO_REFUSED;
    t.bytes = needs_fault ? buffer : NULL;
    int expected = needs_fault ? ask_caller("fault", host) : EFAULT;
    int64_t result = perform(s, &t);
    if (needs_fault)
        (void)ask_caller("heal", host);
    return result == -expected ? 0 : result == 0 ? 1 : result;
}

void descriptors_do(struct world *w, const struct step *s, enum side side, struct outcome *out)
{
    struct handle *h = &w->handles[s->handle];
    int64_t result = 0;
    if (s->op == OP_IO_OPEN) {
        result = do_open(s, w->root[side == SIDE_LOCAL ? 0 : 1 + s->host], &h->fd[side]);
        h->host = result == 0 ? s->host : h->host;
    } else if (h->fd[side] < 0) {
        result = -EBADF;
    } else if (s->op == OP_IO_READ) {
        result = do_read(s, h->fd[side], &out->facts[0]);
    } else if (s->op == OP_IO_WRITE) {
        result = do_write(s, h->fd[side]);
    } else if (side == SIDE_CLUSTER) {
        result = do_failing_write(s, h->fd[side], h->host);
    }
    out->result = result < 0 ? -1 : result;
    out->error = result < 0 ? (int)-result : 0;
}

/* ---- sequences ---- */

/* Half of the numbers are a multiple of the page size, so that requests repeat each other. */
static int64_t some_number(struct prng *p, uint64_t limit)
{
    int64_t number = (int64_t)prng_below(p, limit);
    return prng_below(p, 2) ? number : number / PAGE * PAGE;
}

static struct step some_step(struct prng *p, uint32_t number, uint32_t hosts)
{
    static const enum op mix[] = {OP_IO_READ,    OP_IO_READ,   OP_IO_READ,   OP_IO_READ,
                                  OP_IO_WRITE,   OP_IO_WRITE,  OP_IO_WRITE,  OP_IO_WRITE,
                                  OP_IO_INVALID, OP_FTRUNCATE, OP_FALLOCATE, OP_MMAP_WRITE};
    struct step s = {.op = mix[prng_below(p, ARRAY_COUNT(mix))], .number = number};
    s.host = (uint8_t)prng_below(p, hosts);
    s.handle = (uint8_t)prng_below(p, HANDLES_MAX);
    s.flags = s.op == OP_FALLOCATE ? 0 : (int)prng_below(p, INTERFACES);
    s.offset = some_number(p, 8UL * PAGE);
    s.size = some_number(p, SIZE_LIMIT) + PAGE - 1;
    if (number < HANDLES_MAX) {
        s.op = OP_IO_OPEN;
        s.handle = (uint8_t)number;
        s.flags = (int)prng_below(p, 2UL * OPEN_WITH_RING);
        s.a[0] = (char)('a' + number % 2);
    }
    return s;
}

void descriptors_make(uint64_t seed, uint32_t hosts, uint32_t faults, struct sequence *q)
{
    struct prng p = {.state = seed};
    q->count = STEPS;
    for (uint32_t i = 0; i < STEPS; i++)
        q->steps[i] = some_step(&p, i, hosts);
    for (uint32_t i = 0; i < faults; i++) {
        struct step *s =
            &q->steps[HANDLES_MAX + (i + 1) * (STEPS - HANDLES_MAX - 1) / (faults + 1)];
        s[0].op = OP_IO_REFUSED;
        s[0].flags = (int)((i + BY_AIO) % INTERFACES);
        s[1].op = OP_TREE;
    }
}
