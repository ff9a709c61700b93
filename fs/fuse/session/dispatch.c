#include "fs/fuse/session/dispatch.h"

#include <errno.h>

#include <linux/fuse.h>

#include "fs/fuse/browse/browse.h"
#include "fs/fuse/frontend_device.h"
#include "fs/fuse/frontend_pseudo.h"
#include "fs/fuse/frontend_translate.h"
#include "fs/fuse/inotify/replay_requests.h"
#include "fs/fuse/locks/database_guard.h"
#include "fs/fuse/locks/frontend_closes.h"
#include "fs/fuse/ops/node_ids.h"

static bool is_always_served(uint32_t opcode)
{
    return opcode == FUSE_DESTROY || opcode == FUSE_FORGET || opcode == FUSE_BATCH_FORGET ||
           opcode == FUSE_RELEASE || opcode == FUSE_RELEASEDIR || opcode == FUSE_INTERRUPT ||
           opcode == FUSE_NOTIFY_REPLY;
}

/* If write-behind loses a change whose call has returned, programs on this host believe in a state
 * that does not exist. Anything that they wrote afterwards could depend on it. So every call fails
 * with EIO until the filesystem is mounted again. Only requests that release something are still
 * served, so that closing a file frees its locks. `paxfs fence` stops a mount in the same way. */
static void refuse(fuse_req_t fuse, const struct fuse_in_header *in)
{
    (void)in;
    fuse_reply_err(fuse, EIO);
}

static void refuse_old_instance(fuse_req_t fuse, const struct fuse_in_header *in)
{
    (void)in;
    fuse_reply_err(fuse, worker_self()->refusal);
}

/* Translates the request of @w. Returns NULL if an ordinary operation serves it. */
static diverted_fn *route(struct worker *w)
{
    struct frontend *f = w->frontend;
    struct fuse_in_header *in = w->buffer.mem;
    bool is_snapshot = browse_intercept(in);
    bool keeps_node_ids = in->opcode == FUSE_FORGET || in->opcode == FUSE_BATCH_FORGET;
    w->refusal = 0;
    if (!is_snapshot && !keeps_node_ids) {
        w->refusal = database_guard_check_request(f, in);
        if (in->nodeid)
            node_ids_on_request(f, (pid_t)in->pid, in->opcode, in->nodeid);
        translate_node_ids(in);
    }
    w->asked = translate_request(&w->buffer, f->kernel.setxattr_ext);
    if (!is_snapshot && replay_intercept(f, in))
        return replay_serve; /* it has its own errors on a stopped mount */
    if (stopped_is(f) && !is_always_served(in->opcode))
        return refuse;
    if (w->refusal)
        return refuse_old_instance;
    if (is_snapshot)
        return browse_serve;
    return pseudo_intercept(in) ? pseudo_serve : NULL;
}

void dispatch_diverted(fuse_req_t fuse, fuse_ino_t node, int mask)
{
    (void)node, (void)mask;
    const struct worker *w = worker_self();
    struct fuse_in_header *in = w->buffer.mem;
    in->opcode = w->opcode;
    if (w->diverted)
        w->diverted(fuse, in);
    else
        fuse_reply_err(fuse, EROFS);
}

int dispatch_next(struct worker *w)
{
    struct frontend *f = w->frontend;
    const struct frontend_backend *backend = &f->config.backend;
    closes_pass(w);
    int rc = device_read(f->config.fuse_fd, &w->buffer);
    if (rc <= 0)
        return rc;
    struct fuse_in_header *in = w->buffer.mem;
    atomic_fetch_add_explicit(&f->requests, 1, memory_order_relaxed);
    if (in->opcode == FUSE_INIT) {
        init_reply(&f->kernel, f->config.fuse_fd, &w->buffer);
        device_raise_readahead(f->device_minor);
        return rc;
    }
    requests_on_read(f, in);
    linger_on_request(&f->linger, in);
    w->diverted = route(w);
    w->opcode = in->opcode;
    if (w->diverted)
        in->opcode = FUSE_ACCESS;
    backend->serving(backend->context, true);
    fuse_session_process_buf(f->session, &w->buffer);
    requests_on_processed(f, ENOSYS);
    backend->serving(backend->context, false);
    return rc;
}
