#include "fs/fuse/old_pages.h"

#include <utlist.h>

#include "base/assert.h"
#include "base/log.h"
#include "fs/fuse/frontend_call.h"

#define TAKEN_IN_NS (150 * NS_PER_MS) /* a tick, and time for the reader to run */
#define LATE_NS_MAX (2 * NS_PER_S)    /* where one read after the other waits */

static bool is_read(const struct frontend *f, uint64_t ino, bool for_claim)
{
    const struct call *c;
    DL_FOREACH(f->calls, c)
    {
        if (c->request.run && c->u.read.ino == ino && (c->u.read.claimed.term || !for_claim))
            return true;
    }
    return false;
}

static bool put_off(struct old_pages *p, uint64_t ino, uint64_t now_ns)
{
    for (uint32_t i = 0; i < p->count; i++)
        if (p->late[i].ino == ino)
            return true;
    if (p->count == ARRAY_COUNT(p->late))
        return false;
    p->late[p->count++] = (struct late_notice){ino, now_ns, now_ns};
    return true;
}

static void tell(const struct frontend *f, uint64_t ino)
{
    if (notify_inode(f->notify, ino) < 0)
        log_event(LOG_WARN, "event=notice_dropped ino=%lu", ino);
}

void old_pages_drop(struct frontend *f, uint64_t ino)
{
    pthread_mutex_lock(&f->calls_lock);
    bool waits = is_read(f, ino, true) && put_off(&f->old_pages, ino, clock_now_ns());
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
        if (is_read(f, n.ino, false))
            n.read_ns = now_ns;
        if (now_ns < n.read_ns + TAKEN_IN_NS && now_ns < n.since_ns + LATE_NS_MAX)
            p->late[kept++] = n;
        else
            tell(f, n.ino);
    }
    p->count = kept;
    pthread_mutex_unlock(&f->calls_lock);
}

bool old_pages_are_left(struct frontend *f)
{
    pthread_mutex_lock(&f->calls_lock);
    bool are_left = f->old_pages.count > 0;
    pthread_mutex_unlock(&f->calls_lock);
    return are_left;
}
