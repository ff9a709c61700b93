/* The kernel's side of each call. The comments name the functions of Linux that a step stands for.
 */
#include <string.h>

#include "tests/model/page_cache/model_internal.h"

static void raise_attr_version(struct world *w)
{
    for (struct thread *t = w->threads; t < w->threads + THREADS; t++)
        t->request.is_void = t->call && t->call <= REOPEN && t->request.stage <= REPLIED;
    for (struct fill *f = w->fills; f < w->fills + PAGES; f++)
        f->request.is_void = f->request.stage != IDLE;
}

/* A truncation on this host sets FUSE_I_SIZE_UNSTABLE. */
static bool accepts(const struct world *w, const struct message *reply)
{
    for (const struct thread *t = w->threads; t < w->threads + THREADS; t++)
        if (t->call == OWN_TRUNCATE)
            return false;
    return !reply->is_void;
}

/* invalidate_inode_pages2_range() waits for each locked page. False: it has made no progress. */
static bool drop(struct world *w, uint8_t *drops)
{
    uint8_t before = *drops;
    for (size_t page = 0; page < PAGES; page++) {
        if (!(*drops & BIT(page)))
            continue;
        if (w->pages[page] == LOCKED)
            break;
        w->pages[page] = ABSENT;
        memset(w->kernel.bytes + page * PAGE_BYTES, 0, PAGE_BYTES);
        *drops &= (uint8_t)~BIT(page);
    }
    return *drops != before;
}

/* fuse_notify_store(), fuse_reverse_inval_inode() */
const char *kernel_notify(struct world *w, struct notifications *n)
{
    if (n->size) {
        if (n->size > w->kernel.size) {
            w->kernel.size = n->size;
            raise_attr_version(w);
        }
        n->size = 0;
        return "NOTIFY_STORE";
    }
    if (n->voids) {
        raise_attr_version(w);
        n->voids = false;
        return "NOTIFY_INVAL_INODE";
    }
    return drop(w, &n->drops) ? "drops pages" : NULL;
}

/* ---- READ ---- */

static void begin_fill(struct world *w, const struct thread *t, unsigned page, uint8_t count)
{
    memset(w->pages + page, LOCKED, count);
    w->fills[page] = (struct fill){{.stage = SENT}, count, (uint8_t)(t - w->threads)};
}

/* fuse_readahead() stops at the kernel's size. */
static const char *read_ahead(struct world *w, const struct thread *t, unsigned page, bool splits)
{
    bool has_next = page == 0 && w->pages[1] == ABSENT && w->kernel.size > PAGE_BYTES;
    begin_fill(w, t, page, has_next && !splits ? 2 : 1);
    if (has_next && splits)
        begin_fill(w, t, 1, 1);
    return "sends READ";
}

/* fuse_readpages_end() and fuse_short_read(). A short reply is padded with zeros. */
const char *kernel_end_fill(struct world *w, unsigned page)
{
    const struct fill f = w->fills[page];
    const struct version *v = &w->versions[f.request.version];
    unsigned from = page * PAGE_BYTES, to = from + f.count * PAGE_BYTES;
    unsigned end = v->size > from ? v->size : from;
    w->fills[page] = (struct fill){0};
    memcpy(w->kernel.bytes + from, v->bytes + from, to - from);
    memset(w->pages + page, UPTODATE, f.count);
    if (end < to && end < w->kernel.size && accepts(w, &f.request)) {
        w->kernel.size = (uint8_t)end;
        raise_attr_version(w);
    }
    return "fills pages";
}

/* ---- calls ---- */

bool kernel_begin(struct world *w, struct thread *t, enum event call)
{
    bool stats_first = call == STAT_AND_REOPEN;
    if (stats_first)
        call = REOPEN;
    for (const struct thread *other = w->threads; other < w->threads + THREADS; other++) {
        bool needs_inode_lock = is_own_change(call) && is_own_change(other->call);
        if (other->call && (needs_inode_lock || call == REOPEN || other->call == REOPEN))
            return false;
    }
    if (call == REOPEN) {
        if (memchr(w->pages, LOCKED, PAGES)) /* a READ delays the RELEASE */
            return false;
        daemon_close(w);
    }
    *t = (struct thread){.call = (uint8_t)call, .first = w->now, .stats_first = stats_first};
    t->request.stage = call == LOAD || call == STORE ? FINDING : SENT;
    t->offset = call == OWN_APPEND ? w->kernel.size : call == OWN_PWRITE ? BYTES - 1 : 0;
    return t->offset < BYTES;
}

static void end_call(struct world *w, struct thread *t)
{
    check_call(w, t);
    *t = (struct thread){0};
}

static void end_request(struct world *w, struct thread *t)
{
    if (t->drops) {
        t->request = (struct message){.stage = DROPPING};
    } else if (t->call == READ_FIRST || t->call == READ_SECOND) {
        t->request = (struct message){.stage = FINDING};
    } else if (t->stats_first) {
        *t = (struct thread){.request.stage = SENT, .call = REOPEN, .first = w->now};
    } else if (t->call == REOPEN && !t->is_opening) {
        t->request = (struct message){.stage = SENT};
        t->is_opening = true;
    } else {
        end_call(w, t);
    }
}

/* fuse_write_update_attr(), fuse_do_setattr(), fuse_change_attributes() */
static const char *take_reply(struct world *w, struct thread *t)
{
    const struct version *v = &w->versions[t->request.version];
    struct version *k = &w->kernel;
    if (t->call == LOCK || t->is_opening)
        return "wakes up";
    if (t->call == OWN_APPEND || t->call == OWN_PWRITE) {
        k->size = t->offset < k->size ? k->size : (uint8_t)(t->offset + 1);
        raise_attr_version(w);
        return "ends its write";
    }
    bool is_setattr = is_own_change(t->call);
    if (!is_setattr && !accepts(w, &t->request))
        return "discards the reply";
    if (v->size != k->size || (v->mtime != k->mtime && !is_setattr))
        t->drops = ALL_PAGES;
    k->size = v->size;
    k->mtime = v->mtime;
    k->mode = v->mode;
    raise_attr_version(w);
    return "accepts the reply";
}

/* filemap_read() and filemap_fault(). A read loads the size again after it has found its page. */
static const char *find_page(struct world *w, struct thread *t, bool splits)
{
    unsigned page = t->call == READ_SECOND, offset = page * PAGE_BYTES;
    if (offset >= w->kernel.size) {
        end_call(w, t);
        return "is at the end of the file";
    }
    if (w->pages[page] != UPTODATE)
        return w->pages[page] == ABSENT ? read_ahead(w, t, page, splits) : NULL;
    memcpy(t->page, w->kernel.bytes + offset, PAGE_BYTES);
    if (t->call == STORE && !daemon_write_back(w))
        return NULL;
    if (scenario->preempts)
        t->request.stage = COPYING;
    else
        end_call(w, t);
    return "finds its page";
}

const char *kernel_continue(struct world *w, struct thread *t, bool splits)
{
    if (t->request.stage == FINDING)
        return find_page(w, t, splits);
    if (t->request.stage == COPYING) {
        end_call(w, t);
        return "copies its page";
    }
    if (t->request.stage == DROPPING && !drop(w, &t->drops))
        return NULL;
    const char *what = t->request.stage == REPLIED ? take_reply(w, t) : "drops pages";
    end_request(w, t);
    return what;
}
