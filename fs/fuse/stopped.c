/* fs/fuse/stopped.c: a mount that has lost changes fails every call.
 *
 * If write-behind loses a change whose call has returned, programs on this host believe in a state
 * that does not exist. Anything that they wrote afterwards could depend on it. So every call fails
 * with EIO until the filesystem is mounted again. Only requests that release something are still
 * served, so that closing a file frees its locks. */
#include "fs/fuse/frontend_internal.h"

#include <linux/fuse.h>

bool stopped_is(const struct frontend *f)
{
    const struct frontend_backend *backend = &f->config.backend;
    return backend->is_stopped && backend->is_stopped(backend->context);
}

static bool is_always_served(uint32_t opcode)
{
    switch (opcode) {
    case FUSE_INIT:
    case FUSE_DESTROY:
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
    case FUSE_RELEASE:
    case FUSE_RELEASEDIR:
    case FUSE_INTERRUPT:
    case FUSE_NOTIFY_REPLY:
    case FUSE_BMAP: /* fs/fuse/replay/replay_requests.c has its own errors */
        return true;
    default:
        return false;
    }
}

bool stopped_refuses(const struct frontend *f, uint32_t opcode)
{
    return stopped_is(f) && !is_always_served(opcode);
}
