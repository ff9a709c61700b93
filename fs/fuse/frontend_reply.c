#include "fs/fuse/frontend_reply.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/limits.h"
#include "fs/fuse/open_mode.h"
#include "fs/fuse/buffered.h"
#include "fs/fuse/refused_pages.h"
#include "fs/fuse/system/service.h"

/* The size that stdio and others take for their buffers: large, for fewer requests, but below
 * malloc's threshold for mapping. */
#define BLOCK_SIZE_PREFERRED 65536

#define OPEN_PARALLEL_DIRECT_WRITES (1U << 6) /* linux/fuse.h of Debian 12 may be older */

struct statx_out {
    uint64_t attr_valid;
    uint32_t attr_valid_nsec;
    uint32_t flags;
    uint64_t spare[2];
    struct statx stat; /* the protocol's struct fuse_statx is laid out as the system call's */
};
static_assert(sizeof(struct statx) == 256, "that is the protocol's");

static struct timespec time_of_ns(uint64_t ns)
{
    int64_t signed_ns = (int64_t)ns;
    int64_t second = (int64_t)NS_PER_S;
    int64_t rest = signed_ns % second;
    if (rest < 0)
        rest += second; /* before 1970 */
    return (struct timespec){.tv_sec = (signed_ns - rest) / second, .tv_nsec = rest};
}

uint64_t time_to_ns(struct timespec t)
{
    int64_t ns;
    if (__builtin_mul_overflow((int64_t)t.tv_sec, (int64_t)NS_PER_S, &ns) ||
        __builtin_add_overflow(ns, (int64_t)t.tv_nsec, &ns))
        ns = t.tv_sec < 0 ? INT64_MIN + (int64_t)NS_PER_S : INT64_MAX;
    return (uint64_t)ns;
}

/* cp takes the size of its writes from the empty destination, and each write waits for a round
 * trip. Files with data keep the smaller size, because it also sets the size of buffered reads.
 * Measured gain: cp of a large file is 1.5 times as fast at a round trip of 1 ms. */
static blksize_t block_size_of(const struct fs_attr *attr)
{
    return S_ISREG(attr->mode) && attr->size == 0 ? WRITE_SIZE_MAX : BLOCK_SIZE_PREFERRED;
}

static struct stat attr_to_stat(const struct fs_attr *attr)
{
    return (struct stat){
        .st_ino = attr->ino,
        .st_mode = attr->mode,
        .st_nlink = attr->nlink,
        .st_uid = attr->uid,
        .st_gid = attr->gid,
        .st_rdev = attr->rdev,
        .st_size = (off_t)attr->size,
        .st_blksize = block_size_of(attr),
        .st_blocks = (blkcnt_t)attr->blocks,
        .st_atim = time_of_ns(attr->atime_ns),
        .st_mtim = time_of_ns(attr->mtime_ns),
        .st_ctim = time_of_ns(attr->ctime_ns),
    };
}

static struct stat forced_stat(const struct fs_attr *attr)
{
    struct stat st = attr_to_stat(attr);
    st.st_blksize = FORCED_BLOCK_SIZE;
    return st;
}

/* A timeout in the unit that libfuse uses. */
static double lifetime_seconds(uint64_t ns)
{
    return (double)ns / (double)NS_PER_S;
}

struct fuse_entry_param attr_to_entry(const struct fs_attr *attr, struct lifetime lifetime)
{
    return (struct fuse_entry_param){.ino = attr->ino,
                                     .attr = lifetime.is_forced ? forced_stat(attr) : attr_to_stat(attr),
                                     .attr_timeout = lifetime_seconds(lifetime.attributes_ns),
                                     .entry_timeout = lifetime_seconds(lifetime.name_ns)};
}

bool listing_add(const struct read_op *op, struct found *found, const char *name,
                 const struct fuse_entry_param *entry, uint64_t cookie)
{
    char *to = (char *)found->u.view.bytes + found->u.view.size;
    size_t left = op->size - found->u.view.size;
    size_t size = op->plus
                      ? fuse_add_direntry_plus(op->fuse, to, left, name, entry, (off_t)cookie)
                      : fuse_add_direntry(op->fuse, to, left, name, &entry->attr, (off_t)cookie);
    found->u.view.size += size <= left ? size : 0;
    return size <= left;
}

static struct statx_timestamp time_of(struct timespec t)
{
    return (struct statx_timestamp){.tv_sec = t.tv_sec, .tv_nsec = (uint32_t)t.tv_nsec};
}

static void reply_statx(fuse_req_t fuse, const struct fs_attr *attr, uint64_t lifetime_ns)
{
    struct stat st = attr_to_stat(attr);
    struct statx_out out = {.attr_valid = lifetime_ns / NS_PER_S,
                            .attr_valid_nsec = (uint32_t)(lifetime_ns % NS_PER_S),
                            .stat = {
                                .stx_mask = STATX_BASIC_STATS | STATX_BTIME,
                                .stx_blksize = (uint32_t)st.st_blksize,
                                .stx_nlink = attr->nlink,
                                .stx_uid = attr->uid,
                                .stx_gid = attr->gid,
                                .stx_mode = (uint16_t)attr->mode,
                                .stx_ino = attr->ino,
                                .stx_size = attr->size,
                                .stx_blocks = attr->blocks,
                                .stx_atime = time_of(st.st_atim),
                                .stx_btime = time_of(time_of_ns(attr->btime_ns)),
                                .stx_ctime = time_of(st.st_ctim),
                                .stx_mtime = time_of(st.st_mtim),
                                .stx_rdev_major = major(st.st_rdev),
                                .stx_rdev_minor = minor(st.st_rdev),
                            }};
    fuse_reply_buf(fuse, (const char *)&out, sizeof(out));
}

void reply_attr(fuse_req_t fuse, const struct fs_attr *attr, uint64_t lifetime_ns, bool is_statx)
{
    struct stat st = attr_to_stat(attr);
    if (is_statx)
        reply_statx(fuse, attr, lifetime_ns);
    else
        fuse_reply_attr(fuse, &st, lifetime_seconds(lifetime_ns));
}

void reply_setattr(fuse_req_t fuse, const struct fs_attr *attr)
{
    struct stat st = forced_stat(attr);
    fuse_reply_attr(fuse, &st, 0);
}

void reply_entry(struct frontend *f, fuse_req_t fuse, const struct fs_attr *attr, bool is_alias,
                 struct lifetime lifetime)
{
    struct fuse_entry_param entry = attr_to_entry(attr, lifetime);
    if (is_alias)
        atomic_store(&f->inodes.has_aliases, true); /* before the kernel has it */
    if (inode_refs_get(f->config.inodes, f->mount, attr->ino) < 0) {
        fuse_reply_err(fuse, ENOMEM);
        return;
    }
    doubts_on_entry(f->caches.doubts, attr->ino, attr->slot);
    if (!is_alias)
        entry.ino = inode_refs_node(f->config.inodes, attr->ino);
    else if (S_ISDIR(attr->mode))
        entry.ino = inode_refs_new_alias(f->config.inodes, attr->ino);
    else
        entry.ino |= NODE_TWIN;
    if (fuse_reply_entry(fuse, &entry) < 0)
        inode_refs_put(f->config.inodes, f->mount, entry.ino, 1);
}

void reply_nothing(fuse_req_t fuse, uint64_t name_ns)
{
    fuse_reply_entry(fuse, &(struct fuse_entry_param){.entry_timeout = lifetime_seconds(name_ns)});
}

uint64_t next_handle(const struct frontend *f, int flags)
{
    uint64_t first = atomic_fetch_add(f->handles, HANDLE_KINDS) + 1;
    uint64_t kind = (flags & O_DSYNC ? HANDLE_SYNCED : 0) |
                    ((flags & O_ACCMODE) != O_RDONLY ? HANDLE_WRITABLE : 0);
    return first + (kind - first) % HANDLE_KINDS;
}

uint16_t opener_service(fuse_req_t fuse, int flags)
{
    pid_t thread = (flags & O_ACCMODE) == O_RDWR ? fuse_req_ctx(fuse)->pid : 0;
    return service_of_thread(thread).number;
}

bool frontend_is_inherited(struct frontend *f, uint64_t ino)
{
    return f->config.resumes &&
           (!atomic_load(&f->caches.may_grant) || inode_refs_is_supposed(f->config.inodes, ino));
}

struct fuse_file_info open_file(fuse_req_t fuse, const struct fs_attr *attr, int flags,
                                uint16_t opener, unsigned file_facts)
{
    struct frontend *f = fuse_req_userdata(fuse);
    struct fuse_file_info file = {.fh = next_handle(f, flags) | (uint64_t)opener
                                                                    << HANDLE_NUMBER_BITS};
    file_facts |= refused_pages_exist(f, attr->ino) ? FILE_HAS_LOST_PAGES : 0;
    enum descriptor_mode mode = open_mode_choose(fuse, flags, file_facts);
    file.direct_io = mode != DESCRIPTOR_CACHED;
    if (mode == DESCRIPTOR_PARALLEL)
        requests_add_open_flags(OPEN_PARALLEL_DIRECT_WRITES);
    file.keep_cache = !doubts_find(f->caches.doubts, attr->ino, NULL);
    pages_on_open(f->caches.pages, attr, flags, !file.direct_io);
    if ((flags & O_ACCMODE) == O_RDWR)
        pages_on_mapper(f->caches.pages, attr, opener);
    return file;
}

void close_file(struct frontend *f, uint64_t ino, uint64_t handle, int flags)
{
    pages_on_release(f->caches.pages, ino, flags);
    refused_pages_on_release(f, ino);
    buffered_on_release(f, handle);
    if (refusals_exist(f->config.refusals) && !open_files_are_incomplete(f->open_files) &&
        !open_files_have(f->open_files, ino, USE_WRITE))
        refusals_on_file_closed(f->config.refusals, ino);
    uring_on_release(&f->uring_guard, handle);
}

void reply_create(struct frontend *f, fuse_req_t fuse, const struct fs_attr *attr, int flags,
                  uint16_t opener, bool is_forced)
{
    struct fuse_entry_param entry = attr_to_entry(attr, (struct lifetime){.is_forced = is_forced});
    if (inode_refs_get(f->config.inodes, f->mount, attr->ino) < 0) {
        fuse_reply_err(fuse, ENOMEM);
        return;
    }
    doubts_on_entry(f->caches.doubts, attr->ino, attr->slot);
    entry.ino = inode_refs_node(f->config.inodes, attr->ino);
    struct fuse_file_info file = open_file(fuse, attr, flags, opener, 0);
    if (fuse_reply_create(fuse, &entry, &file) < 0) {
        close_file(f, attr->ino, file.fh, flags);
        inode_refs_put(f->config.inodes, f->mount, attr->ino, 1);
    }
}
