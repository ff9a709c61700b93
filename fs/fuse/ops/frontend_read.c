/* Names, attributes, data and statfs, as they are read. */
#include "fs/fuse/frontend_ops.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/clock.h"
#include "fs/fuse/ops/node_ids.h"
#include "fs/fuse/access_times.h"
#include "fs/fuse/direct_request.h"
#include "fs/fuse/file_data.h"
#include "fs/fuse/frontend_cache.h"
#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/locks/lost_databases.h"
#include "fs/fuse/open_mode.h"
#include "fs/fuse/ops/opening.h"
#include "fs/fuse/ops/shared_pages.h"
#include "fs/fuse/refused_pages.h"
#include "fs/fuse/settle.h"
#include "fs/fuse/sqlite/frames.h"
#include "fs/store/space.h"

/* ---- lookup, attributes ---- */

static void offer(struct found *found, struct lifetime life)
{
    found->life = life;
    found->offers = &found->life.offer;
    found->offer_count = life.attributes_ns > 0;
}

/* A lookup reads the name and the inode behind it, and the directory itself where that does not
 * exist or was asked for "." or "..". */
static void look_up(const struct read_op *op, struct store_reader *reader, struct found *found)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    lookups_put_slot(f->caches.lookups, fuse_req_ctx(op->fuse)->pid,
                     renamed_dirs_key(op->ino, op->name, op->name_size), store_read_slot(reader));
    found->error = store_lookup(reader, op->ino, op->name, op->name_size, &found->u.attr);
    if (found->error == 0 && found->u.attr.nlink == 0) /* a file handle of a deleted file */
        found->error = -ESTALE;
    found->needs_alias = found->error == 0 && node_ids_needs_alias(op, reader, &found->u.attr);
    const struct fs_attr *attr = found->error ? NULL : &found->u.attr;
    if (!found->needs_alias && !is_dots(op->name) && (attr || found->error == -ENOENT))
        offer(found, frontend_cache_entry(op, found->timeout_ns, op->name, op->name_size, attr));
    if (attr && !op->is_written_back && access_times_await_link(f, attr))
        found->cached_link = attr->ino;
    found->set = (struct read_set){
        .inos = {attr ? attr->ino : 0, found->error == -ESTALE || is_dots(op->name) ? op->ino : 0},
        .parent = op->ino,
        .name = op->name,
        .name_size = op->name_size,
    };
}

static void on_lookup(fuse_req_t fuse, fuse_ino_t parent, const char *name)
{
    size_t size = strlen(name);
    if (size > FILE_NAME_MAX) {
        fuse_reply_err(fuse, ENAMETOOLONG);
        return;
    }
    read_op_serve(&(struct read_op){look_up, node_ids_reply, fuse, .what = "lookup", .ino = parent,
                                    .has_attributes = true, .name = name, .name_size = size});
}

/* libfuse also calls this for each node of a BATCH_FORGET. */
static void on_forget(fuse_req_t fuse, fuse_ino_t node, uint64_t count)
{
    struct frontend *f = fuse_req_userdata(fuse);
    uint64_t ino = NODE_INO(node), last_handle = atomic_load(f->handles);
    if (inode_refs_put(f->config.inodes, f->mount, node, count) &&
        !lost_databases_keep_inode(f, ino) && !kernel_holds(&f->inodes, ino))
        inode_refs_deny(f->config.inodes, ino);
    if (!inode_refs_holds(f->config.inodes, ino)) {
        pages_on_forget(f->caches.pages, ino);
        doubts_on_forget(f->caches.doubts, ino);
        locked_end_retirement(f->locked, ino, last_handle);
    }
    fuse_reply_none(fuse);
}

static void look_at_attr(const struct read_op *op, struct store_reader *reader, struct found *found)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    struct claimed by;
    found->error = store_getattr(reader, op->ino, &found->u.attr);
    if (found->error == 0 && frontend_cache_is_blocked(f, op->ino, fuse_req_ctx(op->fuse)->pid) &&
        !read_op_is_claimed(op, reader, &found->set, &by))
        frontend_cache_revalidate(f, op->ino, reader);
    found->has_hole = found->error == 0 && !op->is_for_read && fs_attr_is_sparse(&found->u.attr);
    /* tar --sparse does not read a file without blocks, even if a mapping has modified it. The
     * kernel must not cache the estimate, because a program that opens the file gets the exact
     * number. */
    if (found->has_hole && pages_are_only_mapped(f->caches.pages, op->ino)) {
        found->has_hole = false;
        found->u.attr.blocks = found->u.attr.blocks ? found->u.attr.blocks : 4096 / 512;
    } else if (found->error == 0) {
        offer(found, frontend_cache_attr(op, found->timeout_ns, &found->u.attr, reader));
    }
}

static void reply_getattr(const struct read_op *op, const struct found *found)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    if (op->is_for_read && !op->is_stale)
        access_times_on_getattr(f, &found->u.attr, op->through);
    frontend_cache_on_reply(f, fuse_req_ctx(op->fuse)->pid, &found->u.attr);
    reply_attr(op->fuse, &found->u.attr, found->life.attributes_ns, op->is_statx);
}

static void on_getattr(fuse_req_t fuse, fuse_ino_t ino, struct fuse_file_info *file)
{
    struct read_op op = {look_at_attr,   reply_getattr, fuse,
                         .what = "stat", .ino = ino,    .is_gate = true};
    op.has_attributes = true;
    op.is_for_read = file != NULL; /* the kernel names an open file only for its own purposes */
    op.through = file ? file->fh : 0;
    op.is_statx = worker_self()->asked.statx;
    op.overdue = file ? OVERDUE_STALE_FOR_INIT : OVERDUE_STALE_FOR_MOUNT_POINT;
    sqlite_frames_serve(&op);
}

static void look_at_opened(const struct read_op *op, struct store_reader *reader,
                           struct found *found)
{
    found->error = store_getattr(reader, op->ino, &found->u.attr);
    if (found->error == 0 && S_ISREG(found->u.attr.mode))
        found->file_facts =
            open_mode_read_contents(fuse_req_userdata(op->fuse), reader, op->ino, op->open_flags);
}

/* The kernel keeps the listing of a directory that has not changed since it was read. */
static void reply_opened_dir(const struct read_op *op, const struct found *found)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    const struct fs_attr *attr = &found->u.attr;
    struct fuse_file_info dir = {.fh = next_handle(f, op->open_flags)};
    /* A cached listing would still be served after the mount has fallen back. */
    bool is_strict = f->config.fallback_ns > 0 && handle_is_synced(dir.fh);
    bool is_current = found->timeout_ns > 0 && !is_strict;
    enum kcache_listing listing =
        is_current ? kcache_on_opendir(f->caches.names, attr->ino, attr->slot, clock_now_ns())
                   : LISTING_UNCACHED;
    dir.cache_readdir = listing != LISTING_UNCACHED;
    dir.keep_cache = listing == LISTING_KEPT;
    if (fuse_reply_open(op->fuse, &dir) == 0 && is_current && !dir.keep_cache)
        kcache_on_pages_dropped(f->caches.names, op->ino, dir.cache_readdir ? attr->slot : 0);
}

static void reply_opened(const struct read_op *op, const struct found *found)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    if (S_ISDIR(found->u.attr.mode)) {
        reply_opened_dir(op, found);
        return;
    }
    struct fuse_file_info file =
        open_file(op->fuse, &found->u.attr, op->open_flags, opener_service(op->fuse, op->open_flags), found->file_facts);
    bool is_reader = !file.direct_io || (op->open_flags & O_ACCMODE) == O_RDONLY;
    if (is_reader && file.keep_cache && !op->is_stale)
        access_times_on_open(f, &found->u.attr, op->open_flags);
    if (fuse_reply_open(op->fuse, &file) < 0)
        close_file(f, op->ino, file.fh, op->open_flags);
}

/* Changes of other hosts may have returned without this host, because the file was not open here. */
static void on_open(fuse_req_t fuse, fuse_ino_t ino, struct fuse_file_info *file)
{
    bool writes = (file->flags & O_ACCMODE) != O_RDONLY;
    if (writes && has_fallen_back(fuse_req_userdata(fuse)))
        fuse_reply_err(fuse, EROFS);
    else
        opening_serve(&(struct read_op){look_at_opened, reply_opened, fuse, .what = "open", .ino = ino,
                                        .open_flags = file->flags, .accepts_local = true,
                                        .is_open = true});
}

/* It waits for nobody, because each READDIR is as new as its moment. */
static void on_opendir(fuse_req_t fuse, fuse_ino_t ino, struct fuse_file_info *file)
{
    read_op_serve(&(struct read_op){look_at_opened, reply_opened, fuse, .what = "open", .ino = ino,
                                    .open_flags = file->flags, .accepts_local = true});
}

static void look_at_link(const struct read_op *op, struct store_reader *reader, struct found *found)
{
    found->error = file_data_read_link(reader, op->ino, found);
    if (found->error == 0)
        found->error = store_getattr(reader, op->ino, &found->u.data.attr);
}

static void reply_link(const struct read_op *op, const struct found *found)
{
    access_times_on_link(fuse_req_userdata(op->fuse), &found->u.data.attr,
                         !op->is_stale && !(op->open_flags & O_NOATIME));
    fuse_reply_buf(op->fuse, found->u.data.pieces[0].iov_base, found->u.data.pieces[0].iov_len);
}

static void on_readlink(fuse_req_t fuse, fuse_ino_t ino)
{
    read_op_serve(&(struct read_op){look_at_link, reply_link, fuse, .what = "readlink", .ino = ino,
                                    .size = SYMLINK_MAX});
}

/* ---- data ---- */

static void look_at_data(const struct read_op *op, struct store_reader *reader, struct found *found)
{
    found->error = file_data_read(reader, op->ino, op->offset, op->size, found);
}

/* A short reply lowers the kernel's size to its end, unless the attributes have changed since the
 * request. If the size stays too large, reads return zeros. A failed read-ahead is harmless,
 * because the kernel then requests single pages. */
static bool could_leave_zeros(const struct read_op *op, uint64_t size)
{
    bool was_truncated_during_fetch = size < op->offset + op->size && size < op->size_before_fetch;
    /* An empty reply would set the size to its offset, and void the reply that has the true end. */
    bool is_ahead_of_end = (size < op->offset || (op->has_wrong_size && size < op->offset + op->size)) &&
                           op->size > (size_t)sysconf(_SC_PAGESIZE);
    return !op->handle && (was_truncated_during_fetch || is_ahead_of_end);
}

static void send_data(fuse_req_t fuse, const struct iovec *pieces, int count)
{
    if (count == 0)
        fuse_reply_buf(fuse, NULL, 0);
    else if (count == 1)
        fuse_reply_buf(fuse, pieces[0].iov_base, pieces[0].iov_len); /* saves an allocation */
    else
        fuse_reply_iov(fuse, pieces, count);
}

static void repeat_measured(struct call *c, const struct fs_outcome *)
{
    if (call_claim(c))
        read_op_repeat(&c->u.read);
    call_unref(c);
}

static void reply_data(const struct read_op *op, const struct found *found)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    const struct iovec *pieces = found->u.data.pieces;
    uint64_t end = op->offset + op->size, size = found->u.data.attr.size;
    if (!op->handle && size < end && settle_doubts_end(op, size)) {
        settle_end(op, repeat_measured);
        return;
    }
    if (could_leave_zeros(op, size)) {
        fuse_reply_err(op->fuse, EINTR);
        return;
    }
    if (op->handle)
        direct_request_on_read(op, op->handle, size);
    if (!op->is_stale && !(op->open_flags & O_NOATIME))
        access_times_on_read(f, &found->u.data.attr);
    if (!shared_pages_hold_read(op, pieces, found->u.data.count))
        send_data(op->fuse, pieces, found->u.data.count);
}

static void on_read(fuse_req_t fuse, fuse_ino_t ino, size_t size, off_t offset,
                    struct fuse_file_info *file)
{
    struct frontend *f = fuse_req_userdata(fuse);
    bool is_direct = file->lock_owner != 0; /* a read that fills pages names no lock owner */
    if (locked_look(f->locked, ino, file->fh).is_lost || /* others may be changing it */
        refused_pages_fail_read(f, ino, file->fh, is_direct, (uint64_t)offset, size)) {
        fuse_reply_err(fuse, EIO);
        return;
    }
    if (!is_direct)
        pages_on_fill(f->caches.pages, ino,
                      (file->flags & O_ACCMODE) == O_RDWR ? PAGES_FROM_FAULT : PAGES_FROM_READ, size);
    else if (direct_request_refuse(fuse, ino, file, offset, size))
        return;
    sqlite_frames_serve(&(struct read_op){
        look_at_data,
        reply_data,
        fuse,
        .what = "read",
        .ino = ino,
        .open_flags = file->flags,
        .through = file->fh,
        .handle = is_direct ? file->fh : 0,
        .offset = (uint64_t)offset,
        .size = size < WRITE_SIZE_MAX ? size : WRITE_SIZE_MAX,
        .overlap_serial = overlaps_serial(&f->caches.overlaps),
    });
}

static void look_for_offset(const struct read_op *op, struct store_reader *reader,
                            struct found *found)
{
    found->u.offset = store_seek(reader, op->ino, op->offset, op->whence);
    if (found->u.offset < 0)
        found->error = (int)found->u.offset;
    found->has_hole = op->whence == SEEK_HOLE || found->u.offset != (int64_t)op->offset;
}

static void reply_offset(const struct read_op *op, const struct found *found)
{
    fuse_reply_lseek(op->fuse, found->u.offset);
}

static void on_lseek(fuse_req_t fuse, fuse_ino_t ino, off_t offset, int whence,
                     struct fuse_file_info *file)
{
    sqlite_frames_serve(&(struct read_op){look_for_offset, reply_offset, fuse, .what = "lseek",
                                          .ino = ino, .through = file->fh,
                                          .offset = (uint64_t)offset, .whence = whence});
}

/* ---- statfs ---- */

/* Approximate: it looks at nothing that could be pending. */
static void look_at_usage(const struct read_op *op, struct store_reader *reader,
                          struct found *found)
{
    found->set = (struct read_set){.parent = 0};
    found->error = store_quota_bounds(reader, op->ino, found->u.usage.bounds);
    if (found->error == 0 || found->error == -ESTALE)
        found->error = store_usage(reader, &found->u.usage.store);
}

/* Shows the tightest quota instead of the filesystem. What is available cannot exceed either. */
static void show_quotas(struct statvfs *st, const struct quota_bound bounds[QUOTA_LIMITS])
{
    const struct quota_bound *bytes = &bounds[QUOTA_BYTES], *inodes = &bounds[QUOTA_INODES];
    if (bytes->limit) {
        st->f_blocks = bytes->limit / st->f_frsize;
        st->f_bfree = bytes->room / st->f_frsize;
        st->f_bavail = st->f_bfree < st->f_bavail ? st->f_bfree : st->f_bavail;
    }
    if (inodes->limit) {
        st->f_files = inodes->limit;
        st->f_ffree = inodes->room;
        st->f_favail = st->f_ffree < st->f_favail ? st->f_ffree : st->f_favail;
    }
}

static void reply_usage(const struct read_op *op, const struct found *found)
{
    const uint64_t block_size = 4096;
    struct store_usage usage = found->u.usage.store;
    /* Without a capacity, the size of this host's disk counts. */
    uint64_t used = store_usage_used(&usage);
    uint64_t total = usage.capacity, free = total > used ? total - used : 0;
    if (usage.capacity == 0) {
        total = usage.disk_total;
        free = usage.disk_free;
    }
    uint64_t files = free / (SPACE_INODE + space_of_name(FILE_NAME_MAX));
    struct statvfs st = {
        .f_bsize = block_size,
        .f_frsize = block_size,
        .f_blocks = total / block_size,
        .f_bfree = free / block_size,
        .f_bavail = free / block_size,
        /* As many more as the space has room for: nothing else limits them. */
        .f_files = usage.inodes - usage.reclaimable_inodes + files,
        .f_ffree = files,
        .f_favail = files,
        .f_namemax = FILE_NAME_MAX,
    };
    show_quotas(&st, found->u.usage.bounds);
    fuse_reply_statfs(op->fuse, &st);
}

static void on_statfs(fuse_req_t fuse, fuse_ino_t ino)
{
    read_op_serve(&(struct read_op){look_at_usage, reply_usage, fuse, .what = "statfs", .ino = ino,
                                    .overdue = OVERDUE_STALE});
}

/* Left out on purpose: access, which default_permissions does without. */
void frontend_read_ops(struct fuse_lowlevel_ops *ops)
{
    ops->lookup = on_lookup;
    ops->forget = on_forget;
    ops->getattr = on_getattr;
    ops->open = on_open;
    ops->opendir = on_opendir;
    ops->readlink = on_readlink;
    ops->read = on_read;
    ops->lseek = on_lseek;
    ops->statfs = on_statfs;
}
