/* FSYNC and FSYNCDIR return once all earlier changes of this host are on the disks of a majority.
 */
#include "fs/fuse/frontend_ops.h"

#include <errno.h>

#include "fs/fuse/frontend_call.h"
#include "fs/fuse/locks/exclusive.h"
#include "fs/fuse/sqlite/frames.h"

static void sync_complete(struct request *request, int error, const struct fs_outcome *outcome)
{
    int refusal = outcome ? outcome->error : 0;
    call_complete(container_of(request, struct call, request), error < 0 ? EIO : refusal);
}

/* Never replies ENOSYS: the kernel would stop sending the request on this mount, even to a later
 * daemon. */
static void on_fsync(fuse_req_t fuse, fuse_ino_t ino, int datasync, struct fuse_file_info *file)
{
    struct frontend *f = fuse_req_userdata(fuse);
    (void)datasync;
    stream_files_exclude(&f->stream_files, ino);
    if (locked_look(f->locked, ino, file->fh).is_lost || exclusive_refuses(f, ino)) {
        fuse_reply_err(fuse, EIO);
        return;
    }
    struct call *c = call_new(f, fuse, 0);
    if (!c)
        return;
    c->is_sync = true;
    c->u.read = (struct read_op){.what = "fsync", .ino = ino};
    c->request.complete = sync_complete;
    c->request.synced_ino = ino;
    c->request.stream = call_descriptor(ino, file->fh);
    if (call_wait(c) && !sqlite_frames_delay(c))
        f->config.backend.sync(f->config.backend.context, &c->request);
}

void frontend_sync_ops(struct fuse_lowlevel_ops *ops)
{
    ops->fsync = on_fsync;
    ops->fsyncdir = on_fsync;
}
