#include "fs/fuse/frontend_init.h"

#include <string.h>
#include <sys/utsname.h>

#include <linux/fuse.h>

#include "base/assert.h"
#include "fs/fuse/frontend_internal.h"

#define INIT_CREATE_SUPP_GROUP (UINT64_C(1) << 34)
#define INIT_OVER_IO_URING     (UINT64_C(1) << 41)

#define MINOR_COUNTS_EVICTIONS 42 /* Linux 6.14 */
#define MINOR_AWAITS_WRITEBACK 44 /* Linux 6.16 */

/* The reply that the kernel received from the first daemon. */
static struct fuse_init_out reply_of(const struct takeover_init *init)
{
    struct fuse_init_out reply;
    static_assert(sizeof reply <= sizeof init->told, "the reply fits");
    memcpy(&reply, init->told, sizeof reply);
    return reply;
}

static uint64_t flags_of(const struct fuse_init_out *reply)
{
    return reply->flags | (uint64_t)reply->flags2 << 32;
}

/* All zeros where it is another request. */
static struct fuse_init_in init_of(const struct fuse_buf *buffer)
{
    const struct fuse_in_header *header = buffer->mem;
    struct fuse_init_in in = {0};
    if (header->opcode != FUSE_INIT || buffer->size < sizeof(*header) + 16)
        return in;
    size_t size = buffer->size - sizeof(*header); /* 16 up to and with `flags`: all kernels */
    memcpy(&in, header + 1, size < sizeof(in) ? size : sizeof(in));
    return in;
}

static void record_features(struct kernel_features *k, const struct fuse_buf *request)
{
    struct fuse_init_in in = init_of(request);
    uint64_t offered = in.flags | (in.flags & FUSE_INIT_EXT ? (uint64_t)in.flags2 << 32 : 0);
    k->setxattr_ext = offered & FUSE_SETXATTR_EXT;
    k->unlocks_written = k->setxattr_ext; /* both came with the same release */
    k->maps_direct = offered & INIT_DIRECT_IO_ALLOW_MMAP;
    struct utsname system;
    k->guards_uring =
        uname(&system) < 0 || uring_probe_needs_guard(k->uring_probe, system.release, in.minor);
    k->can_repeat = offered & INIT_HAS_RESEND;
    /* libfuse 3.14.0 accepts FUSE_CAP_PARALLEL_DIROPS, but does not tell the kernel. A kernel
     * before 6.6 ignores the flag for direct descriptors, and refuses their shared mappings. */
    k->added_flags = FUSE_INIT_EXT | INIT_DIRECT_IO_ALLOW_MMAP | INIT_ALLOW_IDMAP |
                     (offered & (FUSE_PARALLEL_DIROPS | FUSE_SETXATTR_EXT | INIT_HAS_SYNCFS));
    k->counts_evictions = in.minor >= MINOR_COUNTS_EVICTIONS;
    k->copies_writeback = in.minor < MINOR_AWAITS_WRITEBACK;
}

void init_on_request(struct kernel_features *k, const struct fuse_buf *request)
{
    record_features(k, request);
    if (!k->kept || k->is_takeover)
        return;
    atomic_store(&k->kept->is_whole, false);
    k->kept->asked_size = request->size > KEPT_INIT_MAX ? 0 : (uint32_t)request->size;
    memcpy(k->kept->asked, request->mem, k->kept->asked_size);
}

/* Other fields and flags follow the version of libfuse, and change neither the requests that paxfs
 * receives nor the effect of its replies. FUSE_SYNCFS is served whether or not it was accepted. */
bool init_can_continue(const struct takeover_init *kept, const struct fuse_init_out *own)
{
    const uint64_t relied_on =
        FUSE_ASYNC_READ | FUSE_POSIX_LOCKS | FUSE_ATOMIC_O_TRUNC | FUSE_EXPORT_SUPPORT |
        FUSE_BIG_WRITES | FUSE_DONT_MASK | FUSE_FLOCK_LOCKS | FUSE_AUTO_INVAL_DATA |
        FUSE_DO_READDIRPLUS | FUSE_ASYNC_DIO | FUSE_WRITEBACK_CACHE | FUSE_NO_OPEN_SUPPORT |
        FUSE_PARALLEL_DIROPS | FUSE_HANDLE_KILLPRIV | FUSE_POSIX_ACL | FUSE_MAX_PAGES |
        FUSE_CACHE_SYMLINKS | FUSE_NO_OPENDIR_SUPPORT | FUSE_EXPLICIT_INVAL_DATA |
        FUSE_HANDLE_KILLPRIV_V2 | FUSE_SETXATTR_EXT | FUSE_SECURITY_CTX | INIT_CREATE_SUPP_GROUP |
        INIT_DIRECT_IO_ALLOW_MMAP | INIT_ALLOW_IDMAP | INIT_OVER_IO_URING;
    struct fuse_init_out first = reply_of(kept);
    return first.major == own->major && ((flags_of(&first) ^ flags_of(own)) & relied_on) == 0 &&
           first.max_write <= own->max_write && first.max_pages <= own->max_pages &&
           first.time_gran == own->time_gran;
}

bool init_on_reply(struct kernel_features *k, const struct iovec *iov, int count)
{
    struct takeover_init *kept = k->kept;
    if (count != 2 || iov[1].iov_len < sizeof(struct fuse_init_out))
        return k->is_takeover; /* an error, or a kernel before 2015 */
    struct fuse_init_out *reply = iov[1].iov_base;
    size_t size = iov[1].iov_len;
    reply->flags |= (uint32_t)k->added_flags;
    reply->flags2 |= (uint32_t)(k->added_flags >> 32);
    if (k->is_takeover) {
        k->has_same_reply = init_can_continue(kept, reply);
    } else if (kept && kept->asked_size > 0 && size <= KEPT_INIT_MAX) {
        memcpy(kept->told, reply, size);
        kept->told_size = (uint32_t)size;
        atomic_store(&kept->is_whole, true);
    }
    return k->is_takeover;
}
