/* FSYNC and FSYNCDIR return once all earlier changes of this host are on the disks of a majority.
 */
#include "fs/fuse/frontend_ops.h"

#include <errno.h>

#include "fs/fuse/held_changes.h"
#include "fs/fuse/locks/exclusive.h"
#include "fs/fuse/sqlite/frames.h"

static void answer_fsync(struct call *c, const struct fs_outcome *)
{
    if (c->u.read.offset != 0 && c->is_claimable)
        pages_on_synced(c->frontend->caches.pages, c->u.read.ino, c->u.read.offset);
    call_complete(c, 0);
}

/* u.read.offset is the number of the last writeback that other hosts may lack. */
static void sync_complete(struct request *request, int error, const struct fs_outcome *outcome)
{
    struct call *c = container_of(request, struct call, request);
    int refusal = error < 0 ? EIO : outcome ? outcome->error : 0;
    if (refusal)
        call_complete(c, refusal);
    else if (c->u.read.offset == 0 || !hold_fsync(c, answer_fsync))
        answer_fsync(c, NULL);
}

/* Never replies ENOSYS: the kernel would stop sending the request on this mount, even to a later
 * daemon. */
static void on_fsync(fuse_req_t fuse, fuse_ino_t ino, int datasync, struct fuse_file_info *file)
{
    struct frontend *f = fuse_req_userdata(fuse);
    (void)datasync;
    if (locked_look(f->locked, ino, file->fh).is_lost || exclusive_refuses(f, ino)) {
        fuse_reply_err(fuse, EIO);
        return;
    }
    struct call *c = call_new(f, fuse, 0);
    if (!c)
        return;
    c->is_sync = true;
    c->u.read = (struct read_op){
        .what = "fsync", .ino = ino, .offset = pages_unsynced(f->caches.pages, ino)};
    c->request.complete = sync_complete;
    c->request.synced_ino = ino;
    c->request.early = call_descriptor(ino, file->fh);
    if (call_wait(c) && !sqlite_frames_delay(c))
        f->config.backend.sync(f->config.backend.context, &c->request);
}

void frontend_sync_ops(struct fuse_lowlevel_ops *ops)
{
    ops->fsync = on_fsync;
    ops->fsyncdir = on_fsync;
}
