/* fs/fuse/frontend_reply.h: attributes and entries as FUSE wants them. The kernel asks for them
 * again at their next use, but for where a lifetime is given. */
#ifndef FS_FRONTEND_REPLY_H
#define FS_FRONTEND_REPLY_H

#include "fs/fuse/frontend_cache.h"

/* Times as 64-bit two's complement: years 1677 to 2262. */
uint64_t time_to_ns(struct timespec t);

struct fuse_entry_param attr_to_entry(const struct fs_attr *attr, struct lifetime lifetime);
/* Appends an entry to the listing in found->u.view. Returns false if op->size would be exceeded. */
bool listing_add(const struct read_op *op, struct found *found, const char *name,
                 const struct fuse_entry_param *entry, uint64_t cookie);

/* @is_statx: libfuse took a statx for a GETATTR, and the reply has the time of birth. */
void reply_attr(fuse_req_t fuse, const struct fs_attr *attr, uint64_t lifetime_ns, bool is_statx);

/* Give the inode to the kernel: counted before the answer, taken back where it did not arrive.
 * @is_alias: under an alias node ID (fs/fuse/ops/node_ids.h), which gets no @lifetime. */
/* A reply that the kernel never discards has this st_blksize, and no timeout. No program sees it
 * without a further request, but a round can measure it (fs/fuse/cache/doubts.h). */
enum { FORCED_BLOCK_SIZE = 128 * 1024 };
void reply_setattr(fuse_req_t fuse, const struct fs_attr *attr);
void reply_entry(struct frontend *f, fuse_req_t fuse, const struct fs_attr *attr, bool is_alias,
                 struct lifetime lifetime);
/* There is no such name, and will not be for @name_ns. */
void reply_nothing(fuse_req_t fuse, uint64_t name_ns);
void reply_create(struct frontend *f, fuse_req_t fuse, const struct fs_attr *attr, int flags,
                  uint16_t opener, bool is_forced);

/* Opens the regular file @attr. The reply must be the next one of this thread. If it fails, call
 * close_file(). @file_facts: from open_mode_read_contents(). */
struct fuse_file_info open_file(fuse_req_t fuse, const struct fs_attr *attr, int flags,
                                uint16_t opener, unsigned file_facts);
/* Undoes open_file(), at a RELEASE or if the reply did not reach the kernel. */
void close_file(struct frontend *f, uint64_t ino, uint64_t handle, int flags);
/* Returns the service to record in a handle that is opened with @flags. The writeback of a mapping
 * names no process, so a fence recognizes it by its handle. */
uint16_t opener_service(fuse_req_t fuse, int flags);
uint64_t next_handle(const struct frontend *f, int flags);

/* The kernel may have got @ino from a previous daemon. */
bool frontend_is_inherited(struct frontend *f, uint64_t ino);

enum { HANDLE_SYNCED = 1, HANDLE_WRITABLE = 2, HANDLE_KINDS = 4 };

/* It was opened with O_SYNC or O_DSYNC, which the kernel tells with writes alone. */
static inline bool handle_is_synced(uint64_t handle)
{
    return handle & HANDLE_SYNCED;
}

static inline bool handle_is_writable(uint64_t handle)
{
    return handle & HANDLE_WRITABLE;
}

#endif
