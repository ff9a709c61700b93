#include "fs/fuse/browse/browse.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include <linux/fuse.h>

#include "base/clock.h"
#include "fs/fuse/browse/browse_read.h"
#include "fs/fuse/direct_request.h"
#include "fs/fuse/browse/browse_times.h"
#include "fs/fuse/frontend_ops.h"
#include "fs/fuse/frontend_pseudo.h"
#include "fs/fuse/frontend_translate.h"

static bool is_snapshot(uint64_t node)
{
    return node & NODE_SNAPSHOT;
}

static void filter_forgets(struct fuse_batch_forget_in *batch)
{
    struct fuse_forget_one *forgets = (struct fuse_forget_one *)(batch + 1);
    uint32_t count = 0;
    for (uint32_t i = 0; i < batch->count; i++)
        if (!is_snapshot(forgets[i].nodeid))
            forgets[count++] = forgets[i];
    batch->count = count;
}

bool browse_intercept(struct fuse_in_header *in)
{
    void *body = in + 1;
    if (in->opcode == FUSE_STATFS && browse_is_stale(in->nodeid))
        in->nodeid = PSEUDO_DIR_INO; /* this needs no quorum */
    if (in->opcode == FUSE_LOOKUP && in->nodeid == PSEUDO_DIR_INO)
        return strcmp(body, TREE_SNAPSHOT_DIR) == 0 || strcmp(body, BROWSE_TIMES_DIR) == 0 ||
               strcmp(body, BROWSE_STALE_DIR) == 0;
    if (in->opcode == FUSE_BATCH_FORGET)
        filter_forgets(body);
    if (in->opcode == FUSE_STATFS && is_snapshot(in->nodeid))
        in->nodeid = FUSE_ROOT_ID; /* it describes the whole filesystem */
    return is_snapshot(in->nodeid) || is_snapshot(*translate_other_node(in));
}

/* The source's file handle is the slot of its snapshot. */
static void copy(fuse_req_t fuse, uint64_t node, const struct fuse_copy_file_range_in *in)
{
    struct fs_command command = {
        .op = FS_SNAPSHOT_COPY,
        .ino = NODE_INO(in->nodeid_out),
        .through = in->fh_out,
        .offset = in->off_out,
        .slot = in->fh_in,
        .from_ino = NODE_INO(node),
        .from_offset = in->off_in,
        .size = in->len,
    };
    if (is_snapshot(in->nodeid_out))
        fuse_reply_err(fuse, EROFS);
    else if (in->flags != 0)
        fuse_reply_err(fuse, EINVAL);
    else if (browse_is_stale(node))
        fuse_reply_err(fuse, EXDEV); /* the kernel then reads and writes */
    else
        submit_copy(fuse, &command);
}

/* Reads count because a previous daemon may have opened the file. */
static void note_use(struct frontend *f, uint32_t opcode, const void *body)
{
    struct snapshot_use *use = &f->snapshot_use;
    if (opcode == FUSE_READ)
        snapshot_use_note(use, ((const struct fuse_read_in *)body)->fh, 0, clock_now_ns());
    else if (opcode == FUSE_RELEASE || opcode == FUSE_RELEASEDIR)
        snapshot_use_note(use, ((const struct fuse_release_in *)body)->fh, -1, clock_now_ns());
}

/* The descriptors of a file in the stale view share a handle, so its node ID stands for them.
 * Returns true if the request has failed. */
static bool guard_direct_descriptor(fuse_req_t fuse, uint32_t opcode, uint64_t node,
                                    const void *body)
{
    struct frontend *f = fuse_req_userdata(fuse);
    const struct fuse_read_in *in = body;
    if (opcode == FUSE_RELEASE)
        uring_on_release(&f->uring_guard, node);
    if (opcode != FUSE_READ || !(in->read_flags & FUSE_READ_LOCKOWNER))
        return false;
    return direct_request_refuse(fuse, node & ~NODE_SNAPSHOT,
                                 &(struct fuse_file_info){.fh = node, .flags = (int)in->flags},
                                 (off_t)in->offset, in->size);
}

void browse_serve(fuse_req_t fuse, const struct fuse_in_header *in)
{
    const void *body = in + 1;
    uint32_t opcode = in->opcode;
    uint64_t node = in->nodeid;
    note_use(fuse_req_userdata(fuse), opcode, body);
    if (browse_is_stale(node) && guard_direct_descriptor(fuse, opcode, node, body))
        return;
    if (browse_read(fuse, opcode, node, body))
        return;
    bool is_lock = opcode == FUSE_GETLK || opcode == FUSE_SETLK || opcode == FUSE_SETLKW;
    if (is_lock && browse_is_stale(node)) { /* the file would change under the lock */
        fuse_reply_err(fuse, ENOLCK);
        return;
    }
    switch (opcode) {
    case FUSE_FORGET:
        fuse_reply_none(fuse);
        break;
    case FUSE_FLUSH:
    case FUSE_FSYNC:
    case FUSE_FSYNCDIR:
    case FUSE_RELEASE:
    case FUSE_RELEASEDIR:
        fuse_reply_err(fuse, 0);
        break;
    case FUSE_GETLK:
        fuse_reply_lock(fuse, &(struct flock){.l_type = F_UNLCK});
        break;
    case FUSE_SETLK:
    case FUSE_SETLKW: /* nobody gets a write lock, so read locks need no record */
        fuse_reply_err(fuse, ((const struct fuse_lk_in *)body)->lk.type == F_WRLCK ? EROFS : 0);
        break;
    case FUSE_COPY_FILE_RANGE:
        copy(fuse, node, body);
        break;
    case OPCODE_COPY_FILE_RANGE_64: /* only on a big-endian machine; the kernel then falls back */
    case FUSE_POLL:
    case FUSE_IOCTL:
        fuse_reply_err(fuse, ENOSYS);
        break;
    case FUSE_LINK:
    case FUSE_RENAME:
    case FUSE_RENAME2: /* after EXDEV, mv would copy the files and then fail to remove them */
        fuse_reply_err(fuse, opcode == FUSE_LINK && !is_snapshot(node) ? EXDEV : EROFS);
        break;
    default:
        fuse_reply_err(fuse, EROFS);
    }
}
