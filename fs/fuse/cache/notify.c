#include "fs/fuse/cache/notify.h"

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>

#include <errno.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/libc.h"
#include "base/log.h"
#include "base/queue.h"
#include "fs/fuse/cache/work_pool.h"
#include "fs/fuse/tables/inode_refs.h"
#include "base/scoped_lock.h"

#define HASH_NONFATAL_OOM          1
#define uthash_nonfatal_oom(entry) ((entry)->unlisted = true)
#include <uthash.h>

/* Where so many entry notices wait, a rename adds none. That is safe: the names are revalidated at
 * each use, only the FORGET that would free an orphan of that name comes later, with the kernel's
 * own memory pressure or at umount. */
#define ENTRIES_QUEUED_MAX 65536

#define KEY_OF_PAGES (UINT64_C(1) << 63) /* no dentry waits for the pages of an inode */

struct notice {
    struct work work;
    struct notify *notify;
    UT_hash_handle hh;
    bool unlisted;
    uint64_t deleted; /* with the name; 0: nothing */
    size_t name_size;
    /* the key: */
    uint64_t ino; /* the inode; the parent's where a name follows */
    char name[];  /* NUL-terminated; empty: the pages of ino */
};

#define KEY_SIZE(name_size) (sizeof(uint64_t) + (name_size))

struct notify {
    pthread_mutex_t lock;
    struct work_pool *pool;
    struct notice *queue; /* the notices that have not begun */
    size_t entry_count;
    _Atomic uint64_t unsent_entries, unsent_pages;
    bool stop;
    struct fuse_session *session; /* of notify_run() */
};

static void run_notice(struct work *work);

int notify_entry(struct notify *n, uint64_t parent, const char *name, size_t name_size,
                 uint64_t deleted)
{
    struct notice *notice = malloc(sizeof(*notice) + name_size + 1), *same;
    if (!notice)
        return -ENOMEM;
    *notice = (struct notice){
        .work = {.key = NODE_INO(parent) | (name_size > 0 ? 0 : KEY_OF_PAGES), .run = run_notice},
        .notify = n,
        .deleted = deleted,
        .name_size = name_size,
        .ino = parent};
    memcpy(notice->name, name, name_size);
    notice->name[name_size] = '\0';
    LOCK_UNTIL_RETURN(n);
    HASH_FIND(hh, n->queue, &notice->ino, KEY_SIZE(name_size), same);
    bool full = name_size > 0 && !deleted && n->entry_count >= ENTRIES_QUEUED_MAX;
    if (same)
        same->deleted = deleted; /* what the kernel has by now, if it has any */
    if (same || full || n->stop) {
        free(notice);
        return 0;
    }
    HASH_ADD(hh, n->queue, ino, KEY_SIZE(name_size), notice);
    if (notice->unlisted) {
        free(notice);
        return -ENOMEM;
    }
    n->unsent_entries += name_size > 0;
    n->unsent_pages += name_size == 0;
    n->entry_count += name_size > 0;
    (void)work_pool_submit(n->pool, &notice->work); /* it is open until `stop` is set */
    return 0;
}

int notify_inode(struct notify *n, uint64_t ino)
{
    return notify_entry(n, ino, "", 0, 0);
}

bool notify_submit(struct notify *n, struct work *work)
{
    return work_pool_submit(n->pool, work);
}

uint64_t notify_count(struct notify *n)
{
    LOCK_UNTIL_RETURN(n);
    return HASH_COUNT(n->queue);
}

uint64_t notify_position(struct notify *n)
{
    return work_pool_position(n->pool);
}

bool notify_has_sent(struct notify *n, uint64_t dir, uint64_t position)
{
    return work_pool_is_done(n->pool, dir, position);
}

bool notify_is_pending(struct notify *n, uint64_t dir)
{
    return n->unsent_entries > 0 && !notify_has_sent(n, dir, UINT64_MAX);
}

bool notify_is_busy(const struct notify *n)
{
    return n->unsent_entries > 0 || n->unsent_pages > 0;
}

bool notify_hold(struct notify *n, bool on)
{
    return work_pool_hold(n->pool, on);
}

/* ENOENT and the like: the kernel does not hold it (any more), which is what was asked for. A
 * deletion is refused where the name is another inode's by now, or a directory seems not to be
 * empty: then the name is dropped all the same. */
static void send_notice(struct fuse_session *session, const struct notice *notice)
{
    if (notice->deleted && fuse_lowlevel_notify_delete(session, notice->ino, notice->deleted,
                                                       notice->name, notice->name_size) == 0)
        return;
    if (notice->name_size > 0)
        (void)fuse_lowlevel_notify_inval_entry(session, notice->ino, notice->name,
                                               notice->name_size);
    else
        (void)fuse_lowlevel_notify_inval_inode(session, notice->ino, 0, 0);
}

/* Later notices no longer coalesce with @notice. False: the mount is ending. */
static bool begin_notice(struct notify *n, struct notice *notice)
{
    LOCK_UNTIL_RETURN(n);
    HASH_DEL(n->queue, notice);
    n->entry_count -= notice->name_size > 0;
    return !n->stop;
}

static void run_notice(struct work *work)
{
    struct notice *notice = container_of(work, struct notice, work);
    struct notify *n = notice->notify;
    if (begin_notice(n, notice)) {
        /* The deletion of a directory evicts the dentries in it, and their own deletions would then
         * raise no event. It needs that directory's lock anyway. */
        if (notice->deleted)
            work_pool_await_earlier(n->pool, work, NODE_INO(notice->deleted));
        send_notice(n->session, notice);
    }
    n->unsent_entries -= notice->name_size > 0;
    n->unsent_pages -= notice->name_size == 0;
    free(notice);
}

struct notify *notify_new(void)
{
    struct notify *n = calloc(1, sizeof(*n));
    if (!n || !(n->pool = work_pool_new())) {
        free(n);
        return NULL;
    }
    pthread_mutex_init(&n->lock, NULL);
    return n;
}

void notify_free(struct notify *n)
{
    if (!n)
        return;
    work_pool_free(n->pool);
    pthread_mutex_destroy(&n->lock);
    free(n);
}

void notify_leave_files(int device)
{
    if (unshare(CLONE_FILES) < 0) {
        log_event(LOG_WARN, "event=notify_shares_files error=%d", -errno);
        return;
    }
    close_range(STDERR_FILENO + 1, (unsigned)device - 1, 0);
    close_range((unsigned)device + 1, ~0U, 0);
}

void notify_run(struct notify *n, struct fuse_session *session)
{
    n->session = session;
    work_pool_run(n->pool);
}

void notify_stop(struct notify *n)
{
    LOCK_UNTIL_RETURN(n);
    n->stop = true;
    work_pool_close(n->pool);
}
