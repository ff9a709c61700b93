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
#include "fs/fuse/system/scoped_lock.h"

#define HASH_NONFATAL_OOM          1
#define uthash_nonfatal_oom(entry) ((entry)->unlisted = true)
#include <uthash.h>

/* Where so many entry notices wait, a rename adds none. That is safe: the names are revalidated at
 * each use, only the FORGET that would free an orphan of that name comes later, with the kernel's
 * own memory pressure or at umount. */
#define ENTRIES_QUEUED_MAX 65536

struct notice {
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
    pthread_cond_t arrived;
    struct notice *queue; /* uthash keeps the order of arrival */
    size_t entry_count;
    _Atomic uint64_t added, sent;
    bool is_woken;              /* for tell_next() */
    bool stop;
    bool is_held, is_sending;
};

int notify_entry(struct notify *n, uint64_t parent, const char *name, size_t name_size,
                 uint64_t deleted)
{
    struct notice *notice = malloc(sizeof(*notice) + name_size + 1), *same;
    if (!notice)
        return -ENOMEM;
    *notice = (struct notice){.deleted = deleted, .name_size = name_size, .ino = parent};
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
    n->added++;
    n->entry_count += name_size > 0;
    pthread_cond_signal(&n->arrived);
    return 0;
}

int notify_inode(struct notify *n, uint64_t ino)
{
    return notify_entry(n, ino, "", 0, 0);
}

void notify_wake(struct notify *n)
{
    LOCK_UNTIL_RETURN(n);
    if (!n->is_woken)
        pthread_cond_signal(&n->arrived);
    n->is_woken = true;
}

uint64_t notify_count(struct notify *n)
{
    LOCK_UNTIL_RETURN(n);
    return HASH_COUNT(n->queue);
}

uint64_t notify_position(struct notify *n)
{
    return n->added;
}

bool notify_has_sent(struct notify *n, uint64_t position)
{
    return n->sent >= position;
}

bool notify_is_busy(const struct notify *n)
{
    uint64_t sent = n->sent; /* first, so that it is never the larger one */
    return n->added > sent;
}

bool notify_hold(struct notify *n, bool on)
{
    LOCK_UNTIL_RETURN(n);
    n->is_held = on;
    if (!on)
        pthread_cond_signal(&n->arrived);
    return !n->is_sending;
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

/* The lock is held. The caller frees the notice. */
static struct notice *take_first(struct notify *n)
{
    struct notice *notice = n->queue;
    HASH_DEL(n->queue, notice);
    n->entry_count -= notice->name_size > 0;
    return notice;
}

struct notify *notify_new(void)
{
    struct notify *n = calloc(1, sizeof(*n));
    if (!n)
        return NULL;
    pthread_mutex_init(&n->lock, NULL);
    pthread_cond_init(&n->arrived, NULL);
    return n;
}

void notify_free(struct notify *n)
{
    if (!n)
        return;
    while (n->queue)
        free(take_first(n));
    pthread_cond_destroy(&n->arrived);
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

void notify_run(struct notify *n, struct fuse_session *session, bool (*tell_next)(void *context),
                bool (*must_drop)(void *context, uint64_t ino), void *context)
{
    pthread_mutex_lock(&n->lock);
    while (!n->stop) {
        n->is_sending = !n->is_held && (n->queue || n->is_woken);
        if (!n->is_sending) {
            pthread_cond_wait(&n->arrived, &n->lock);
        } else if (n->queue) {
            struct notice *notice = take_first(n);
            pthread_mutex_unlock(&n->lock);
            if (notice->name_size > 0 || must_drop(context, notice->ino))
                send_notice(session, notice);
            n->sent++;
            free(notice);
            pthread_mutex_lock(&n->lock);
        } else {
            n->is_woken = false;
            pthread_mutex_unlock(&n->lock);
            bool has_more = tell_next(context);
            pthread_mutex_lock(&n->lock);
            n->is_woken |= has_more;
        }
    }
    pthread_mutex_unlock(&n->lock);
}

void notify_stop(struct notify *n)
{
    LOCK_UNTIL_RETURN(n);
    n->stop = true;
    pthread_cond_signal(&n->arrived); /* under the lock: the thread may free @n once it has it */
}
