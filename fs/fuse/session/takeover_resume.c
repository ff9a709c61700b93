#include "fs/fuse/session/takeover_resume.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <linux/fuse.h>

#include "base/log.h"
#include "fs/fuse/frontend_device.h"
#include "fs/fuse/locks/frontend_lock.h"
#include "fs/fuse/ops/shared_pages.h"
#include "fs/fuse/session/dispatch.h"
#include "fs/fuse/sqlite/frames.h"

#define INODES_PER_BATCH 1024 /* an open read transaction keeps LMDB from reusing pages */

int resume_session(struct frontend *f)
{
    if (!init_resume(&f->kernel))
        return -EPROTO;
    bool is_quiet = atomic_exchange(&f->config.kept->is_quiet, false);
    /* A resend has no effect if no request is open, so only older kernels rely on is_quiet. */
    int rc = device_ask_again(f->config.fuse_fd);
    return is_quiet ? 0 : rc;
}

/* ---- the sweep, which finds the inodes that the kernel holds ---- */

/* Probes the next batch of inodes, starting at *@from. Returns their number, or -errno. */
static int64_t probe_batch(struct frontend *f, uint64_t *from, bool drops_pages, uint64_t *probed)
{
    uint64_t inos[INODES_PER_BATCH];
    struct look look;
    int rc = look_init(&look, f->config.store, f->config.layer);
    if (rc == 0)
        rc = look_begin(&look);
    if (rc == -EIO && look.over) { /* the buffer is lost; the cached pages must still be dropped */
        look_deinit(&look);
        rc = look_init(&look, f->config.store, NULL);
        rc = rc ? rc : look_begin(&look);
    }
    int64_t count = rc ? rc : store_inodes(look.both, *from, inos, INODES_PER_BATCH);
    if (rc == 0)
        look_end(&look);
    look_deinit(&look);
    if (count < 0)
        return count;
    for (int64_t i = 0; i < count && !atomic_load(&f->stopping); i++) {
        rc = inode_refs_suppose(f->config.inodes, inos[i]);
        if (rc < 0)
            return rc;
        if (!kernel_holds(&f->inodes, inos[i]))
            inode_refs_deny(f->config.inodes, inos[i]);
        else if (drops_pages && notify_inode(f->inodes.notify, inos[i]) < 0)
            return -ENOMEM;
        *from = inos[i] + 1;
        ++*probed;
    }
    return count;
}

/* Probes every inode of the store, if the previous daemon has left no list. Inodes created
 * meanwhile are counted by the replies that return them. */
static int probe_all(struct frontend *f, uint64_t *probed)
{
    uint32_t installs;
    int64_t count;
    do {
        uint64_t from = 1;
        installs = atomic_load(&f->caches.installs);
        while ((count = probe_batch(f, &from, installs > 0, probed)) > 0 &&
               !atomic_load(&f->stopping)) {
        }
    } while (count == 0 && installs != atomic_load(&f->caches.installs));
    return (int)count;
}

/* Probes the inherited inodes. The previous daemon may have read a FORGET without processing it,
 * and the timeout of one of its replies may have started late. */
static int probe_inherited(struct frontend *f, uint64_t *probed)
{
    for (size_t shard = 0; shard < INODE_REFS_SHARDS; shard++) {
        uint64_t *inos;
        size_t count;
        int rc = inode_refs_list_supposed(f->config.inodes, shard, &inos, &count);
        if (rc < 0)
            return rc;
        for (size_t i = 0; i < count && !atomic_load(&f->stopping); i++, ++*probed)
            if (!kernel_holds(&f->inodes, inos[i]))
                inode_refs_deny(f->config.inodes, inos[i]);
        free(inos);
    }
    return 0;
}

static void *sweep_main(void *context)
{
    struct frontend *f = context;
    struct inode_refs *refs = f->config.inodes;
    bool has_list = inode_refs_has_inherited(refs);
    uint64_t probed = 0;
    locks_settle(f);
    /* The kernel holds the root without a lookup. */
    int rc = has_list ? inode_refs_suppose(refs, FS_ROOT_INO) : probe_all(f, &probed);
    if (rc == 0 && !atomic_load(&f->stopping)) {
        inode_refs_counted(refs);
        atomic_store(&f->caches.may_grant, true);
        log_event(LOG_INFO, "event=caching_resumed probed=%lu", probed);
    }
    if (rc == 0 && has_list)
        rc = probe_inherited(f, &probed);
    if (rc < 0) /* some inodes then count as held, and orphans stay until unmount */
        log_event(LOG_WARN, "event=sweep_failed error=%d", rc);
    log_event(LOG_INFO, "event=swept inodes=%lu probed=%lu", inode_refs_count(refs), probed);
    frontend_thread_ends(f);
    return NULL;
}

/* Called once the store includes every change that a daemon of this host replied to. */
static void on_current(struct request *request, int error, struct store_reader *reader)
{
    (void)reader;
    struct frontend *f = container_of(request, struct frontend, first);
    atomic_store(&f->caches.dropper.is_current, true);
    if (error == 0)
        (void)frontend_thread_start(f, sweep_main);
    frontend_unref(f);
}

/* ---- resent requests ---- */

/* Resent requests precede all other requests, except for forgets and interrupts, which the kernel
 * queues separately. */
static bool may_precede_a_repeat(const struct worker *w)
{
    return w->asked.is_repeat || w->opcode == FUSE_FORGET || w->opcode == FUSE_BATCH_FORGET ||
           w->opcode == FUSE_INTERRUPT;
}

void resume_repeats(struct worker *w)
{
    struct frontend *f = w->frontend;
    uint64_t count = 0;
    bool goes_on = true;
    sqlite_frames_resume(f);
    while (goes_on && !atomic_load(&f->stopping) && device_has_request(f->config.fuse_fd)) {
        int rc = dispatch_next(w);
        goes_on = rc > 0 ? may_precede_a_repeat(w) : rc == -EINTR || rc == -EAGAIN;
        count += rc > 0 && w->asked.is_repeat;
    }
    log_event(LOG_INFO, "event=resumed repeats=%lu", count);
    shared_pages_on_resumed(f);
    f->config.backend.resumed(f->config.backend.context);
    pthread_mutex_lock(&f->threads.lock);
    f->threads.has_repeats = false;
    pthread_mutex_unlock(&f->threads.lock);
    pthread_cond_broadcast(&f->threads.resumed);
    f->first.run = on_current;
    frontend_ref(f);
    f->config.backend.wait(f->config.backend.context, &f->first, WAIT_READ_INDEX);
}
