/* fs/fuse/cache/kernel_inodes.h: sends FUSE notifications for an inode under each of its node IDs
 * (fs/fuse/ops/node_ids.h). All functions are thread-safe. */
#ifndef FS_KERNEL_INODES_H
#define FS_KERNEL_INODES_H

#include <sys/types.h>

#include "fs/fuse/cache/notify.h"
#include "fs/fuse/tables/inode_refs.h"

struct fs_change;
struct fuse_bufvec;
struct fuse_req;

struct kernel_inodes {
    struct fuse_session *session;
    struct inode_refs *refs;
    struct notify *notify;
    _Atomic bool has_aliases; /* the kernel may hold inodes under alias node IDs */
};

/* Invalidates the cached attributes of @ino, without blocking. Returns whether the kernel holds the
 * inode; after a takeover this is the only way to find out (fs/fuse/tables/inode_refs.h). */
bool kernel_holds(struct kernel_inodes *k, uint64_t ino);
/* Like kernel_holds(), but also drops the cached pages in a byte range, which may block. @size 0
 * means to the end of the file. */
bool kernel_drop_pages(struct kernel_inodes *k, uint64_t ino, uint64_t offset, uint64_t size);
/* Raises the kernel's size of the file to at least @size. Replies in flight are discarded only if
 * it was smaller. May block, and may leave an empty page, which the next read fills. */
void kernel_raise_size(struct kernel_inodes *k, uint64_t ino, uint64_t size);
/* Queues the removal of the dentry that the FS_ENTRY_GONE @change names. While the dentry is
 * cached, the kernel sends no FORGET, and the space of a deleted file cannot be freed. */
void kernel_remove_name(struct kernel_inodes *k, const struct fs_change *change);

struct kernel_retrieval {
    /* Worker threads. @size is smaller than requested if the kernel has not cached the bytes. */
    void (*done)(struct kernel_retrieval *r, const void *bytes, size_t size);
};

/* Asks for the first @size cached bytes of the node ID @node, without blocking. The kernel answers
 * with a request, which it queues behind all others. 0, or -ENOENT if it does not hold @node. */
int kernel_retrieve(struct kernel_inodes *k, uint64_t node, size_t size,
                    struct kernel_retrieval *r);
/* The operation `retrieve_reply` of libfuse. */
void kernel_on_retrieved(struct fuse_req *fuse, void *cookie, uint64_t node, off_t offset,
                         struct fuse_bufvec *data);

#endif
