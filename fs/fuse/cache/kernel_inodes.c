#include "fs/fuse/cache/kernel_inodes.h"

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>

#include "fs/store/store.h"

#define ATTRIBUTES_ONLY UINT64_MAX /* -1 as the offset of FUSE_NOTIFY_INVAL_INODE */

enum { NODES_MAX = INODE_NODES_MAX + 1 };

/* Lists the node IDs under which the kernel may hold @ino, and returns their number. */
static size_t nodes_of(struct kernel_inodes *k, uint64_t ino, uint64_t nodes[NODES_MAX])
{
    size_t count = inode_refs_nodes(k->refs, ino, nodes);
    if (atomic_load(&k->has_aliases))
        nodes[count++] = ino | NODE_TWIN;
    /* A file can stay open under its retired IDs (fs/fuse/locks/lost_databases.h). */
    for (uint64_t index = nodes[0] >> NODE_INO_BITS; index > 1 && count < NODES_MAX;)
        nodes[count++] = ino | --index << NODE_INO_BITS;
    return count;
}

bool kernel_drop_pages(struct kernel_inodes *k, uint64_t ino, uint64_t offset, uint64_t size)
{
    uint64_t nodes[NODES_MAX];
    bool is_held = false;
    for (size_t i = 0, count = nodes_of(k, ino, nodes); i < count; i++)
        is_held |=
            fuse_lowlevel_notify_inval_inode(k->session, nodes[i], (off_t)offset, (off_t)size) == 0;
    return is_held;
}

bool kernel_holds(struct kernel_inodes *k, uint64_t ino)
{
    return kernel_drop_pages(k, ino, ATTRIBUTES_ONLY, 0);
}

/* FUSE_NOTIFY_STORE raises the size before it copies the data. The address of the byte is invalid,
 * so the copy fails, and cannot overwrite a byte that a mapping has just modified. */
void kernel_raise_size(struct kernel_inodes *k, uint64_t ino, uint64_t size)
{
    uint64_t nodes[NODES_MAX];
    for (size_t i = 0, count = nodes_of(k, ino, nodes); i < count; i++) {
        struct fuse_bufvec bytes = {.count = 1, .buf = {{.size = 1, .mem = NULL}}};
        (void)fuse_lowlevel_notify_store(k->session, nodes[i], (off_t)size - 1, &bytes, 0);
    }
}

void kernel_remove_name(struct kernel_inodes *k, const struct fs_change *change)
{
    uint64_t parents[INODE_NODES_MAX];
    if (!inode_refs_holds(k->refs, change->ino))
        return;
    uint64_t deleted = change->is_deleted ? inode_refs_node(k->refs, change->ino) : 0;
    size_t count = inode_refs_nodes(k->refs, change->parent, parents);
    for (size_t i = 0; i < count; i++)
        (void)notify_entry(k->notify, parents[i], change->name, change->name_size, deleted);
}

int kernel_retrieve(struct kernel_inodes *k, uint64_t node, size_t size, struct kernel_retrieval *r)
{
    return fuse_lowlevel_notify_retrieve(k->session, node, size, 0, r);
}

void kernel_on_retrieved(fuse_req_t fuse, void *cookie, fuse_ino_t, off_t, struct fuse_bufvec *data)
{
    struct kernel_retrieval *r = cookie;
    r->done(r, data->buf[0].mem, data->buf[0].size);
    fuse_reply_none(fuse);
}
