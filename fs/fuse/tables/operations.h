/* fs/fuse/tables/operations.h: what the kernel asked for since the daemon's start: how often, how long
 * each call took from when it was read off /dev/fuse until its answer was written, and which errno
 * it had.
 *
 * Any thread, without a lock. */
#ifndef FS_OPERATIONS_H
#define FS_OPERATIONS_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "base/histogram.h"

struct fuse_in_header;
struct iovec;

enum { OPCODE_STATX = 52, OPCODE_COPY_FILE_RANGE_64 = 53 }; /* not in linux/fuse.h of Debian 12 */
enum {
    OPERATION_KINDS = 64,   /* by opcode of linux/fuse.h */
    ERRNOS_MAX = 134,       /* of Linux, with 0 */
    IN_FLIGHT_MAX = 1 << 12 /* calls timed at once; others are served, and not counted */
};

/* The node's, for one mount after the other. */
struct operations {
    struct {
        struct histogram took;
        _Atomic uint64_t errors;   /* answers that are an errno, be it that a name is not there */
        _Atomic uint64_t failures; /* those that the caller did not ask for (is_everyday()) */
    } kinds[OPERATION_KINDS];
    _Atomic uint64_t errnos[ERRNOS_MAX]; /* answers with each, of all kinds */
    _Atomic uint64_t bytes_read, bytes_written;
};

/* The requests under way of one mount: the kernel numbers those of each mount anew. */
struct in_flight {
    struct {
        _Atomic uint64_t unique; /* the kernel's number; 0: free */
        uint64_t since_ns, node;
        uint32_t opcode, thread;
    } calls[IN_FLIGHT_MAX];
    _Atomic uint32_t for_attributes; /* how many of them are LOOKUP or GETATTR */
};

/* The name of the call @opcode; NULL: there is none, or another opcode counts it. */
const char *operation_name(uint32_t opcode);

/* A request was read off the device. */
void in_flight_begin(struct in_flight *f, const struct fuse_in_header *in);
/* @answer, a struct fuse_out_header and what follows, was written. */
void in_flight_end(struct in_flight *f, struct operations *o, const struct iovec *answer,
                   int pieces);

#endif
