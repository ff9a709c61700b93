/* READDIR and READDIRPLUS. */
#include "fs/fuse/frontend_ops.h"

#include <errno.h>
#include <stdlib.h>

#include <linux/fuse.h>

#include "base/clock.h"
#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/settle.h"
#include "fs/fuse/locks/database_guard.h"
#include "fs/store/read/claim_query.h"

/* A reply that is being built. */
struct listing {
    const struct read_op *op;
    struct store_reader *reader;
    struct found *found;
    uint64_t *children; /* the inodes in the reply */
    struct kcache_grant *offers;
};

/* An entry of READDIRPLUS that fits into the reply includes its attributes, unless another host
 * has claimed it: a listing of the parent must not wait for that claim. */
static bool has_inode(const struct listing *l, const struct store_dirent *d)
{
    struct read_set set = {.inos = {d->ino}};
    struct claimed by;
    if (l->op->is_stale) /* stale_read_refuses() must check each file */
        return false;
    size_t size = FUSE_DIRENT_ALIGN(FUSE_NAME_OFFSET_DIRENTPLUS + strlen(d->name));
    return l->found->u.view.size + size <= l->op->size && !is_dots(d->name) &&
           !(store_may_have_own_claim(l->reader, d->ino) &&
             read_op_is_claimed(l->op, l->reader, &set, &by));
}

/* Each entry with an inode is a lookup that the kernel will forget. */
static int list_entry(void *context, const struct store_dirent *d)
{
    struct listing *l = context;
    struct found *found = l->found;
    struct frontend *f = fuse_req_userdata(l->op->fuse);
    struct fuse_entry_param entry = {.attr = {.st_ino = d->ino, .st_mode = d->mode}};
    struct fs_attr attr;
    if (l->op->plus && has_inode(l, d) && store_getattr(l->reader, d->ino, &attr) == 0 &&
        settle_permits_listing(f, &attr)) {
        struct lifetime lifetime =
            frontend_cache_entry(l->op, found->timeout_ns, d->name, d->name_size, &attr);
        entry = attr_to_entry(&attr, lifetime);
        if (lifetime.attributes_ns > 0)
            l->offers[found->offer_count++] = lifetime.offer;
        database_guard_on_entry(f, l->op->ino, d->name, d->ino);
        l->children[found->set.child_count++] = d->ino;
    }
    return !listing_add(l->op, found, d->name, &entry, d->cookie);
}

static void look_at_entries(const struct read_op *op, struct store_reader *reader,
                            struct found *found)
{
    size_t child_room = op->plus ? op->size / FUSE_NAME_OFFSET_DIRENTPLUS + 1 : 0;
    struct listing l = {.op = op, .reader = reader, .found = found};
    found->memory = malloc(child_room * (sizeof(*l.children) + sizeof(*l.offers)) + op->size);
    if (!found->memory) {
        found->error = -ENOMEM;
        return;
    }
    found->set.children = l.children = found->memory;
    found->offers = l.offers = (struct kcache_grant *)(l.children + child_room);
    found->u.view.bytes = l.offers + child_room;
    found->u.view.size = 0;
    found->u.view.slot = store_read_slot(reader);
    found->life.name_ns = found->timeout_ns; /* some entries may have a timeout */
    found->error = store_readdir(reader, op->ino, op->offset, list_entry, &l);
}

/* Counts the inodes of the reply before it is sent, and then sends it. If memory is exhausted, an
 * entry is sent without its inode. The entries are aligned to 8 bytes. 0 or -errno. */
static int reply_plus(struct frontend *f, fuse_req_t fuse, char *bytes, size_t size, uint64_t slot)
{
    struct fuse_direntplus *e;
    for (size_t at = 0; at < size; at += FUSE_DIRENTPLUS_SIZE(e)) {
        e = (struct fuse_direntplus *)(bytes + at);
        struct fuse_entry_out *out = &e->entry_out;
        if (out->nodeid != 0 && inode_refs_get(f->config.inodes, f->mount, out->nodeid) < 0)
            out->nodeid = 0;
        if (out->nodeid == 0)
            continue;
        doubts_on_entry(f->caches.doubts, out->nodeid, slot);
        out->nodeid = inode_refs_node(f->config.inodes, out->nodeid);
    }
    int rc = fuse_reply_buf(fuse, bytes, size);
    /* If the reply did not reach the kernel, the kernel holds none of its inodes. */
    for (size_t at = 0; rc < 0 && at < size; at += FUSE_DIRENTPLUS_SIZE(e)) {
        e = (struct fuse_direntplus *)(bytes + at);
        if (e->entry_out.nodeid != 0)
            inode_refs_put(f->config.inodes, f->mount, NODE_INO(e->entry_out.nodeid), 1);
    }
    return rc;
}

/* An empty reply ends a listing, and completes the kernel's cached copy. Through a descriptor from
 * before the last change, that copy may have old entries under the new mtime, because one process
 * can store the entries after another has fetched the mtime. A reply that is shorter than an entry
 * also ends the listing, but leaves the copy unused. */
static void reply_end(struct frontend *f, const struct read_op *op)
{
    static const char no_entry[1];
    bool may_keep = !op->is_stale && kcache_tracks_listing(f->caches.names, op->ino) &&
                    !inode_refs_has_alias(f->config.inodes, op->ino);
    fuse_reply_buf(op->fuse, no_entry, may_keep ? 0 : sizeof no_entry);
}

static void reply_listing(const struct read_op *op, const struct found *found)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    char *bytes = (char *)found->u.view.bytes; /* in `memory` */
    size_t size = found->u.view.size;
    if (size == 0) {
        reply_end(f, op);
        return;
    }
    if (!op->plus)
        fuse_reply_buf(op->fuse, bytes, size);
    else if (reply_plus(f, op->fuse, bytes, size, found->u.view.slot) < 0)
        return;
    if (op->offset == 0 && found->timeout_ns > 0)
        kcache_on_listed(f->caches.names, op->ino, clock_now_ns());
}

static void on_readdir(fuse_req_t fuse, fuse_ino_t ino, size_t size, off_t offset,
                       struct fuse_file_info *file)
{
    read_op_serve(&(struct read_op){look_at_entries, reply_listing, fuse, .what = "readdir",
                                    .ino = ino, .offset = (uint64_t)offset, .size = size,
                                    .through = file->fh,
                                    .plus = worker_self()->opcode == FUSE_READDIRPLUS});
}

void frontend_readdir_ops(struct fuse_lowlevel_ops *ops)
{
    ops->readdir = on_readdir;
    ops->readdirplus = on_readdir;
}
