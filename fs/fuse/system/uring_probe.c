#include "fs/fuse/system/uring_probe.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stddef.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <linux/io_uring.h>

#include "fs/fuse/system/probe.h"

enum { MINOR_OF_6_12 = 41, FILE_NODE = 2, FILE_SIZE = 1, IO_SIZE = 2, MAP_SIZE = 4096 };

/* ---- the child, whose exit releases everything ---- */

static void *map_ring(int ring, off_t part)
{
    return mmap(NULL, MAP_SIZE, PROT_READ | PROT_WRITE, MAP_SHARED, ring, part);
}

/* Runs one operation at the position of @fd. Returns its result, or a negative number. */
static int transfer(uint8_t opcode, int fd)
{
    static char bytes[IO_SIZE];
    struct io_uring_params params = {0};
    int ring = (int)syscall(SYS_io_uring_setup, 1, &params);
    if (ring < 0)
        return -1;
    _Atomic int32_t *words = map_ring(ring, IORING_OFF_SQ_RING);
    struct io_uring_sqe *entry = map_ring(ring, IORING_OFF_SQES);
    if ((void *)words == MAP_FAILED || entry == MAP_FAILED)
        return -1;
    *entry = (struct io_uring_sqe){
        .opcode = opcode, .fd = fd, .addr = (uintptr_t)bytes, .len = IO_SIZE, .off = UINT64_MAX};
    atomic_store(&words[params.sq_off.tail / sizeof *words], 1);
    if (syscall(SYS_io_uring_enter, ring, 1, 1, IORING_ENTER_GETEVENTS, NULL, 0L) != 1)
        return -1;
    size_t result_at = params.cq_off.cqes + offsetof(struct io_uring_cqe, res);
    return atomic_load(&words[result_at / sizeof *words]);
}

/* A faulty kernel continues the short read at its first byte, and leaves the position at 0. */
static void read_and_write(const struct probe *p)
{
    close(p->device);
    int fd = openat(p->root, "probe", O_RDWR | O_CLOEXEC);
    int size = fd < 0 ? -1 : transfer(IORING_OP_READ, fd);
    if (size <= 0 || transfer(IORING_OP_WRITE, fd) != IO_SIZE)
        _exit(URING_PROBE_UNKNOWN);
    bool is_right = size == FILE_SIZE && lseek(fd, 0, SEEK_CUR) == FILE_SIZE + IO_SIZE;
    _exit(is_right ? URING_PROBE_PASSED : URING_PROBE_FAILED);
}

/* ---- its filesystem ---- */

static bool reply(const struct probe *p, const struct probe_request *request)
{
    struct fuse_entry_out entry = {
        .nodeid = FILE_NODE,
        .attr = {.size = FILE_SIZE,
                 .mode = S_IFREG | 0600,
                 .nlink = 1,
                 .uid = geteuid(),
                 .gid = getegid()},
    };
    struct fuse_attr_out attr = {.attr = entry.attr};
    struct fuse_open_out opened = {.open_flags = FOPEN_DIRECT_IO};
    struct fuse_write_out written = {.size = IO_SIZE};
    char contents[FILE_SIZE] = {0};
    switch (request->header.opcode) {
    case FUSE_LOOKUP:
        return probe_reply(p, request, &entry, sizeof entry);
    case FUSE_GETATTR:
        return probe_reply(p, request, &attr, sizeof attr);
    case FUSE_OPEN:
        return probe_reply(p, request, &opened, sizeof opened);
    case FUSE_READ:
        return probe_reply(p, request, contents, request->read.offset == 0 ? FILE_SIZE : 0);
    case FUSE_WRITE:
        return probe_reply(p, request, &written, sizeof written);
    default:
        return probe_reply(p, request, NULL, -ENOSYS);
    }
}

enum uring_probe uring_probe_run(void)
{
    struct probe p;
    struct probe_request request;
    if (!probe_open(&p))
        return URING_PROBE_UNKNOWN;
    pid_t child = probe_serve_init(&p) ? probe_start(&p, read_and_write) : -1;
    while (child > 0 && !probe_has_exited(child) && probe_has_time(&p))
        if (probe_has_request(&p) && probe_receive(&p, &request))
            (void)reply(&p, &request); /* a FORGET accepts none */
    close(p.device);
    int result = probe_end(child);
    close(p.root);
    return (enum uring_probe)result;
}

bool uring_probe_is_recent(const char *release, uint32_t fuse_minor)
{
    return fuse_minor > MINOR_OF_6_12 || strverscmp(release, "6.13") >= 0;
}

bool uring_probe_needs_guard(enum uring_probe result, const char *release, uint32_t fuse_minor)
{
    if (result != URING_PROBE_UNKNOWN)
        return result != URING_PROBE_PASSED;
    return uring_probe_is_recent(release, fuse_minor);
}
