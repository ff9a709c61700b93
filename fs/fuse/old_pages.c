#include "fs/fuse/old_pages.h"

#include <utlist.h>

#include "base/assert.h"
#include "base/log.h"
#include "fs/fuse/frontend_call.h"

#define TAKEN_IN_NS (150 * NS_PER_MS) /* a tick, and time for the reader to run */
#define LATE_NS_MAX (2 * NS_PER_S)    /* where one mtime or read follows the other */

/* Each skew differs from those just before it, and from the 1 in the answer to a SETATTR. */
enum { SKEW_MIN = 2, SKEW_MAX = 511 };

static bool is_read(const struct frontend *f, uint64_t ino)
{
    const struct call *c;
    DL_FOREACH(f->calls, c)
    {
        if (c->request.run && c->u.read.ino == ino)
            return true;
    }
    return false;
}

static struct late_notice *find(struct old_pages *p, uint64_t ino)
{
    for (uint32_t i = 0, count = p->count; i < count; i++)
        if (p->late[i].ino == ino)
            return &p->late[i];
    return NULL;
}

static bool put_off(struct old_pages *p, uint64_t ino, uint64_t now_ns)
{
    struct late_notice *n = find(p, ino);
    if (!n && p->count == ARRAY_COUNT(p->late))
        return false;
    if (!n) {
        n = &p->late[p->count++];
        *n = (struct late_notice){.ino = ino, .since_ns = now_ns};
    }
    n->busy_ns = now_ns;
    n->skew = SKEW_MIN + p->total++ % (SKEW_MAX + 1 - SKEW_MIN);
    return true;
}

static void tell(const struct frontend *f, uint64_t ino)
{
    if (notify_inode(f->notify, ino) < 0)
        log_event(LOG_WARN, "event=notice_dropped ino=%lu", ino);
}

void old_pages_drop(struct frontend *f, uint64_t ino, bool is_dir)
{
    pthread_mutex_lock(&f->calls_lock);
    bool waits = (!is_dir || is_read(f, ino)) && put_off(&f->old_pages, ino, clock_now_ns());
    pthread_mutex_unlock(&f->calls_lock);
    if (!waits)
        tell(f, ino);
}

void old_pages_tick(struct frontend *f, uint64_t now_ns)
{
    struct old_pages *p = &f->old_pages;
    uint32_t kept = 0;
    pthread_mutex_lock(&f->calls_lock);
    for (uint32_t i = 0; i < p->count; i++) {
        struct late_notice n = p->late[i];
        if (is_read(f, n.ino))
            n.busy_ns = now_ns;
        if (now_ns < n.busy_ns + TAKEN_IN_NS && now_ns < n.since_ns + LATE_NS_MAX)
            p->late[kept++] = n;
        else
            tell(f, n.ino);
    }
    p->count = kept;
    pthread_mutex_unlock(&f->calls_lock);
}

bool old_pages_has(struct frontend *f, uint64_t ino)
{
    if (!old_pages_are_left(f))
        return false;
    pthread_mutex_lock(&f->calls_lock);
    bool has = find(&f->old_pages, ino) != NULL;
    pthread_mutex_unlock(&f->calls_lock);
    return has;
}

uint32_t old_pages_skew(struct frontend *f, uint64_t ino)
{
    if (!old_pages_are_left(f))
        return 0;
    pthread_mutex_lock(&f->calls_lock);
    struct late_notice *n = find(&f->old_pages, ino);
    uint32_t skew = n ? n->skew : 0;
    if (n) /* the pages go now, so the notice need not be forced on a file that is being read */
        n->since_ns = clock_now_ns();
    pthread_mutex_unlock(&f->calls_lock);
    return skew;
}

bool old_pages_are_left(const struct frontend *f)
{
    return atomic_load(&f->old_pages.count) > 0;
}
