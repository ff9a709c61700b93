#include "fs/fuse/tables/operations.h"

#include <errno.h>
#include <stdbool.h>
#include <sys/uio.h>

#include <linux/fuse.h>

#include "base/clock.h"
#include "base/limits.h"
#include "fs/fuse/tables/activity.h"
#include "fs/fuse/tables/inode_refs.h"

#define PROBES  16
#define CLAIMED 1 /* no request has an odd number: those are their interrupts' */

/* Requests without an answer (FORGET) or of the mount itself (INIT) are no calls of a program. */
static const char *const names[OPERATION_KINDS] = {
    [FUSE_LOOKUP] = "lookup",
    [FUSE_GETATTR] = "getattr",
    [FUSE_SETATTR] = "setattr",
    [FUSE_READLINK] = "readlink",
    [FUSE_SYMLINK] = "symlink",
    [FUSE_MKNOD] = "mknod",
    [FUSE_MKDIR] = "mkdir",
    [FUSE_UNLINK] = "unlink",
    [FUSE_RMDIR] = "rmdir",
    [FUSE_RENAME] = "rename",
    [FUSE_LINK] = "link",
    [FUSE_OPEN] = "open",
    [FUSE_READ] = "read",
    [FUSE_WRITE] = "write",
    [FUSE_STATFS] = "statfs",
    [FUSE_RELEASE] = "release",
    [FUSE_FSYNC] = "fsync",
    [FUSE_SETXATTR] = "setxattr",
    [FUSE_GETXATTR] = "getxattr",
    [FUSE_LISTXATTR] = "listxattr",
    [FUSE_REMOVEXATTR] = "removexattr",
    [FUSE_FLUSH] = "flush",
    [FUSE_OPENDIR] = "opendir",
    [FUSE_READDIR] = "readdir",
    [FUSE_RELEASEDIR] = "releasedir",
    [FUSE_GETLK] = "getlk",
    [FUSE_SETLK] = "setlk",
    [FUSE_SETLKW] = "setlkw", /* waits for other programs too */
    [FUSE_ACCESS] = "access",
    [FUSE_CREATE] = "create",
    [FUSE_IOCTL] = "ioctl",
    [FUSE_FALLOCATE] = "fallocate",
    [FUSE_LSEEK] = "lseek",
    [FUSE_COPY_FILE_RANGE] = "copy_file_range",
};

/* One call has several opcodes. */
static const uint8_t counted_as[OPERATION_KINDS] = {
    [FUSE_READDIRPLUS] = FUSE_READDIR,
    [FUSE_RENAME2] = FUSE_RENAME,
    [FUSE_FSYNCDIR] = FUSE_FSYNC,
    [FUSE_SYNCFS] = FUSE_FSYNC,
    [FUSE_TMPFILE] = FUSE_CREATE,
    [OPCODE_STATX] = FUSE_GETATTR,
    [OPCODE_COPY_FILE_RANGE_64] = FUSE_COPY_FILE_RANGE,
};

const char *operation_name(uint32_t opcode)
{
    return opcode < OPERATION_KINDS ? names[opcode] : NULL;
}

/* Numbers are even, and mostly follow each other. */
static uint32_t place(uint64_t unique, uint32_t probe)
{
    return (uint32_t)((unique / 2 + probe) % IN_FLIGHT_MAX);
}

void in_flight_begin(struct in_flight *f, const struct fuse_in_header *in)
{
    uint64_t unique = in->unique;
    uint32_t opcode = in->opcode;
    uint32_t kind = opcode < OPERATION_KINDS && counted_as[opcode] ? counted_as[opcode] : opcode;
    if (!operation_name(kind))
        return;
    for (uint32_t probe = 0; probe < PROBES; probe++) {
        uint32_t i = place(unique, probe);
        uint64_t is_free = 0;
        if (!atomic_compare_exchange_strong(&f->calls[i].unique, &is_free, CLAIMED))
            continue;
        f->calls[i].since_ns = clock_now_ns();
        f->calls[i].opcode = kind;
        f->calls[i].node = in->nodeid;
        f->calls[i].thread = in->pid;
        if (kind == FUSE_LOOKUP || kind == FUSE_GETATTR)
            atomic_fetch_add(&f->for_attributes, 1);
        atomic_store_explicit(&f->calls[i].unique, unique, memory_order_release);
        return;
    }
}

static void count(_Atomic uint64_t *counter, uint64_t by)
{
    atomic_fetch_add_explicit(counter, by, memory_order_relaxed);
}

/* The errno answers what was asked: is there such a name, or attribute, or free lock, or more data?
 * Programs ask thousands of times for what is not there. isatty() is an ioctl, whose ENOSYS the
 * kernel turns into ENOTTY. */
static bool is_everyday(uint32_t kind, uint32_t error)
{
    static const struct {
        uint32_t kind, error;
    } everyday[] = {{FUSE_LOOKUP, ENOENT},       {FUSE_GETXATTR, ENODATA}, {FUSE_GETXATTR, ERANGE},
                    {FUSE_LISTXATTR, ERANGE},    {FUSE_SETLK, EAGAIN},     {FUSE_LSEEK, ENXIO},
                    {FUSE_GETXATTR, EOPNOTSUPP}, {FUSE_IOCTL, ENOTTY},     {FUSE_IOCTL, ENOSYS}};
    for (size_t i = 0; i < ARRAY_COUNT(everyday); i++)
        if (everyday[i].kind == kind && everyday[i].error == error)
            return true;
    return false;
}

static void count_answer(struct operations *o, uint32_t kind, const struct iovec *answer,
                         int pieces, struct activity_entry *call)
{
    const struct fuse_out_header *out = answer[0].iov_base;
    uint32_t error = (uint32_t)-out->error;
    if (out->error) {
        count(&o->kinds[kind].errors, 1);
        count(&o->kinds[kind].failures, !is_everyday(kind, error));
        count(&o->errnos[error < ERRNOS_MAX ? error : 0], 1);
    } else if (kind == FUSE_READ) {
        call->bytes_read = out->len - sizeof *out;
        count(&o->bytes_read, call->bytes_read);
    } else if (kind == FUSE_WRITE && pieces > 1) {
        const struct fuse_write_out *write = answer[1].iov_base;
        call->bytes_written = write->size;
        count(&o->bytes_written, write->size);
    }
}

void in_flight_end(struct in_flight *f, struct operations *o, const struct iovec *answer,
                   int pieces)
{
    uint64_t unique = ((const struct fuse_out_header *)answer[0].iov_base)->unique;
    for (uint32_t probe = 0; probe < PROBES; probe++) {
        uint32_t i = place(unique, probe);
        if (atomic_load_explicit(&f->calls[i].unique, memory_order_acquire) != unique)
            continue;
        uint32_t kind = f->calls[i].opcode;
        uint64_t since_ns = f->calls[i].since_ns, node = f->calls[i].node;
        struct activity_entry call = {.thread = f->calls[i].thread,
                                      .ino = node & NODE_SNAPSHOT ? 0 : NODE_INO(node),
                                      .calls = 1};
        atomic_store_explicit(&f->calls[i].unique, 0, memory_order_release);
        if (kind == FUSE_LOOKUP || kind == FUSE_GETATTR)
            atomic_fetch_sub(&f->for_attributes, 1);
        uint64_t now_ns = clock_now_ns();
        histogram_add(&o->kinds[kind].took, now_ns - since_ns);
        count_answer(o, kind, answer, pieces, &call);
        activity_count(&call, now_ns);
        return;
    }
}
