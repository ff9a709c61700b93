#include "fs/fuse/frontend_init.h"

#include <string.h>
#include <sys/uio.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <linux/fuse.h>

#include "base/assert.h"
#include "base/limits.h"
#include "fs/fuse/frontend_internal.h"

#define INIT_CREATE_SUPP_GROUP (UINT64_C(1) << 34)
#define INIT_OVER_IO_URING     (UINT64_C(1) << 41)

#define MINOR_COUNTS_EVICTIONS 42 /* Linux 6.14 */
#define MINOR_AWAITS_WRITEBACK 44 /* Linux 6.16 */

/* Requests that the kernel may have sent without a caller waiting for each. */
constexpr uint16_t BACKGROUND_MAX = 256;

/* Accepted if the kernel offers them. Without FUSE_ATOMIC_O_TRUNC, the kernel truncates by a
 * SETATTR after the open, which is a change like any other. FUSE_HANDLE_KILLPRIV would leave the
 * suid bit to paxfs, which does not know the caller's capabilities. FUSE_ASYNC_DIO sends all pieces
 * of a large append together, and reports the whole append as failed if one piece fails
 * (docs/internals/kernel-cache.md). FUSE_CACHE_SYMLINKS saves the one request of a stat() through
 * a link, whose target never changes. */
constexpr uint64_t WANTED =
    FUSE_ASYNC_READ | FUSE_POSIX_LOCKS | FUSE_EXPORT_SUPPORT | FUSE_DONT_MASK | FUSE_FLOCK_LOCKS |
    FUSE_AUTO_INVAL_DATA | FUSE_DO_READDIRPLUS | FUSE_READDIRPLUS_AUTO | FUSE_PARALLEL_DIROPS |
    FUSE_POSIX_ACL | FUSE_MAX_PAGES | FUSE_SETXATTR_EXT | INIT_HAS_SYNCFS | FUSE_CACHE_SYMLINKS;
/* A kernel ignores those that it does not know. */
constexpr uint64_t ALWAYS_SET =
    FUSE_BIG_WRITES | FUSE_INIT_EXT | INIT_DIRECT_IO_ALLOW_MMAP | INIT_ALLOW_IDMAP;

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

/* Older kernels send fewer fields. */
static struct fuse_init_in init_of(const uint8_t *request, size_t size)
{
    struct fuse_init_in in = {};
    size -= sizeof(struct fuse_in_header);
    memcpy(&in, request + sizeof(struct fuse_in_header), size < sizeof in ? size : sizeof in);
    return in;
}

/* Records the features that @in offers, and returns the reply. */
static struct fuse_init_out negotiate(struct kernel_features *k, struct fuse_init_in in)
{
    uint64_t offered = in.flags | (in.flags & FUSE_INIT_EXT ? (uint64_t)in.flags2 << 32 : 0);
    uint64_t flags = (offered & WANTED) | ALWAYS_SET;
    k->setxattr_ext = offered & FUSE_SETXATTR_EXT;
    k->unlocks_written = k->setxattr_ext; /* both came with the same release */
    k->maps_direct = offered & INIT_DIRECT_IO_ALLOW_MMAP;
    struct utsname system;
    k->guards_uring =
        uname(&system) < 0 || uring_probe_needs_guard(k->uring_probe, system.release, in.minor);
    k->guards_o_direct = k->guards_uring || !uring_probe_is_recent(system.release, in.minor);
    k->can_repeat = offered & INIT_HAS_RESEND;
    k->counts_evictions = in.minor >= MINOR_COUNTS_EVICTIONS;
    k->copies_writeback = in.minor < MINOR_AWAITS_WRITEBACK;
    atomic_store(&k->has_reply, true);
    return (struct fuse_init_out){
        .major = FUSE_KERNEL_VERSION,
        .minor = INIT_MINOR,
        .max_readahead = in.max_readahead,
        .flags = (uint32_t)flags,
        .flags2 = (uint32_t)(flags >> 32),
        .max_background = BACKGROUND_MAX,
        .congestion_threshold = BACKGROUND_MAX * 3 / 4,
        .max_write = WRITE_SIZE_MAX,
        .max_pages = (uint16_t)(flags & FUSE_MAX_PAGES ? WRITE_SIZE_MAX / getpagesize() : 0),
        .time_gran = 1,
    };
}

static void save(struct takeover_init *kept, const struct fuse_buf *request,
                 const struct fuse_init_out *reply)
{
    atomic_store(&kept->is_whole, false);
    if (request->size > sizeof kept->asked)
        return;
    memcpy(kept->asked, request->mem, request->size);
    kept->asked_size = (uint32_t)request->size;
    memcpy(kept->told, reply, sizeof *reply);
    kept->told_size = sizeof *reply;
    atomic_store(&kept->is_whole, true);
}

void init_reply(struct kernel_features *k, int fd, const struct fuse_buf *request)
{
    const struct fuse_in_header *in = request->mem;
    struct fuse_init_out reply = negotiate(k, init_of(request->mem, request->size));
    struct fuse_out_header header = {.len = sizeof header + sizeof reply, .unique = in->unique};
    struct iovec parts[] = {{&header, sizeof header}, {&reply, sizeof reply}};
    if (k->kept)
        save(k->kept, request, &reply);
    /* If this fails, the connection has ended, which the next read reports. */
    [[maybe_unused]] ssize_t written = writev(fd, parts, ARRAY_COUNT(parts));
}

/* Whether a daemon whose reply is @own can serve the mount that was negotiated in @kept. Other
 * fields and flags change neither the requests that paxfs receives nor the effect of its replies.
 * A mount is served alike with and without FUSE_SYNCFS and FUSE_CACHE_SYMLINKS. */
static bool can_continue(const struct takeover_init *kept, const struct fuse_init_out *own)
{
    const uint64_t relied_on =
        FUSE_ASYNC_READ | FUSE_POSIX_LOCKS | FUSE_ATOMIC_O_TRUNC | FUSE_EXPORT_SUPPORT |
        FUSE_BIG_WRITES | FUSE_DONT_MASK | FUSE_FLOCK_LOCKS | FUSE_AUTO_INVAL_DATA |
        FUSE_DO_READDIRPLUS | FUSE_ASYNC_DIO | FUSE_WRITEBACK_CACHE | FUSE_NO_OPEN_SUPPORT |
        FUSE_PARALLEL_DIROPS | FUSE_HANDLE_KILLPRIV | FUSE_POSIX_ACL | FUSE_MAX_PAGES |
        FUSE_NO_OPENDIR_SUPPORT | FUSE_EXPLICIT_INVAL_DATA | FUSE_HANDLE_KILLPRIV_V2 |
        FUSE_SETXATTR_EXT | FUSE_SECURITY_CTX | INIT_CREATE_SUPP_GROUP | INIT_DIRECT_IO_ALLOW_MMAP |
        INIT_ALLOW_IDMAP | INIT_OVER_IO_URING;
    struct fuse_init_out first = reply_of(kept);
    return first.major == own->major && ((flags_of(&first) ^ flags_of(own)) & relied_on) == 0 &&
           first.max_write <= own->max_write && first.max_pages <= own->max_pages &&
           first.time_gran == own->time_gran;
}

bool init_resume(struct kernel_features *k)
{
    const struct takeover_init *kept = k->kept;
    if (!kept->is_whole || kept->asked_size < sizeof(struct fuse_in_header) ||
        kept->asked_size > sizeof kept->asked)
        return false;
    struct fuse_init_out own = negotiate(k, init_of(kept->asked, kept->asked_size));
    return can_continue(kept, &own);
}
