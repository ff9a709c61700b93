#include "fs/fuse/tables/overlaps.h"

#include <string.h>
#include <sys/param.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/scoped_lock.h"

void overlaps_init(struct overlaps *t, bool resumes)
{
    *t = (struct overlaps){.is_resuming = resumes};
    pthread_mutex_init(&t->lock, NULL);
}

void overlaps_deinit(struct overlaps *t)
{
    pthread_mutex_destroy(&t->lock);
}

static size_t bucket_of(const struct overlap *o)
{
    return o->ino % OVERLAP_BUCKETS;
}

static bool intersect(const struct overlap *a, const struct overlap *b)
{
    return a->ino == b->ino && a->from < b->to && b->from < a->to;
}

static bool is_read(const struct overlap *o)
{
    return o->kind == OVERLAP_FILL || o->kind == OVERLAP_DIRECT_READ;
}

static bool is_write(const struct overlap *o)
{
    return o->kind == OVERLAP_DIRECT_WRITE || o->kind == OVERLAP_CACHED_WRITE;
}

/* ---- the bytes of writebacks ---- */

static size_t page_index(const struct overlap *write, uint64_t offset)
{
    size_t index = offset / OVERLAP_PAGE - write->from / OVERLAP_PAGE;
    ASSERT(index < OVERLAP_PAGES_MAX);
    return index;
}

static uint64_t next_page(uint64_t offset)
{
    return (offset / OVERLAP_PAGE + 1) * OVERLAP_PAGE;
}

static bool is_current(const struct overlap *write, uint64_t offset)
{
    size_t index = page_index(write, offset);
    return write->current->bits[index / 8] >> index % 8 & 1;
}

static void set_current(struct overlap *write, uint64_t from, uint64_t to)
{
    for (uint64_t at = MAX(from, write->from); at < MIN(to, write->to); at = next_page(at)) {
        size_t index = page_index(write, at);
        write->current->bits[index / 8] |= (uint8_t)(1U << index % 8);
    }
}

/* Gives @writeback the bytes of the applied @change, in the pages that may lack them. */
static void merge(const struct overlap *change, struct overlap *writeback)
{
    uint64_t end = MIN(change->to, writeback->to);
    if (change->is_dropped || !(change->kind == OVERLAP_ZEROING ||
                                (change->kind == OVERLAP_DIRECT_WRITE && change->bytes)))
        return;
    writeback->is_merged = true;
    for (uint64_t at = MAX(change->from, writeback->from); at < end; at = next_page(at)) {
        uint8_t *target = writeback->bytes + (at - writeback->from);
        size_t size = MIN(end, next_page(at)) - at;
        if (change->kind == OVERLAP_ZEROING)
            memset(target, 0, size);
        else if (!is_current(change, at))
            memcpy(target, change->bytes + (at - change->from), size);
    }
}

/* ---- waiting ---- */

static bool must_follow(const struct overlap *later, const struct overlap *earlier)
{
    if (is_read(earlier) || !intersect(earlier, later))
        return false;
    if (later->kind == OVERLAP_DIRECT_READ)
        return earlier->kind == OVERLAP_FOREIGN ||
               (earlier->kind == OVERLAP_DIRECT_WRITE && earlier->bytes);
    if (earlier->state == OVERLAP_APPLIED)
        return false;
    if (later->kind == OVERLAP_FILL)
        return is_write(earlier);
    return earlier->kind == OVERLAP_WRITEBACK || later->kind == OVERLAP_WRITEBACK;
}

/* If @o is not listed, it counts as the last entry. */
static bool must_wait(const struct overlaps *t, const struct overlap *o)
{
    if (o->is_inherited)
        return t->is_resuming && o->kind == OVERLAP_WRITEBACK;
    if (t->is_resuming || (t->holds_writebacks && o->kind == OVERLAP_WRITEBACK))
        return true;
    for (const struct overlap *e = t->buckets[bucket_of(o)]; e && e != o; e = e->next)
        if (must_follow(o, e))
            return true;
    return false;
}

static void unlist(struct overlaps *t, struct overlap *o)
{
    DL_DELETE(t->buckets[bucket_of(o)], o);
    t->counts[bucket_of(o)]--;
    o->state = OVERLAP_UNLISTED;
}

static bool try_continue(struct overlaps *t, struct overlap *o)
{
    if (o->state != OVERLAP_WAITING || must_wait(t, o))
        return false;
    o->state = OVERLAP_SUBMITTED;
    if (is_read(o))
        unlist(t, o);
    return true;
}

/* Appends to the list @ready, and returns it. Only entries that overlap @cause can have waited for
 * it; NULL stands for any cause. */
static struct overlap *take_ready(struct overlaps *t, size_t bucket, const struct overlap *cause,
                                  struct overlap *ready)
{
    struct overlap *o, *next;
    DL_FOREACH_SAFE(t->buckets[bucket], o, next)
    {
        if ((!cause || intersect(cause, o)) && try_continue(t, o))
            LL_APPEND2(ready, o, next_ready);
    }
    return ready;
}

bool overlaps_add(struct overlaps *t, struct overlap *o)
{
    struct overlap **list = &t->buckets[bucket_of(o)];
    LOCK_UNTIL_RETURN(t);
    for (const struct overlap *e = *list; e && o->kind == OVERLAP_WRITEBACK; e = e->next)
        if (e->state == OVERLAP_APPLIED && intersect(e, o))
            merge(e, o);
    if (o->is_inherited)
        DL_PREPEND(*list, o);
    else
        DL_APPEND(*list, o);
    t->counts[bucket_of(o)]++;
    o->state = OVERLAP_WAITING;
    return try_continue(t, o);
}

void overlaps_add_foreign(struct overlaps *t, struct overlap *o)
{
    LOCK_UNTIL_RETURN(t);
    DL_APPEND(t->buckets[bucket_of(o)], o);
    t->counts[bucket_of(o)]++;
    o->state = OVERLAP_APPLIED;
}

void overlaps_set_bytes(struct overlaps *t, struct overlap *o, uint8_t *bytes)
{
    LOCK_UNTIL_RETURN(t);
    o->bytes = bytes;
}

static struct overlap *take_all_ready(struct overlaps *t)
{
    struct overlap *ready = NULL;
    for (size_t bucket = 0; bucket < OVERLAP_BUCKETS; bucket++)
        ready = take_ready(t, bucket, NULL, ready);
    return ready;
}

struct overlap *overlaps_on_resumed(struct overlaps *t)
{
    LOCK_UNTIL_RETURN(t);
    t->is_resuming = false;
    return take_all_ready(t);
}

struct overlap *overlaps_release_writebacks(struct overlaps *t)
{
    LOCK_UNTIL_RETURN(t);
    t->holds_writebacks = false;
    return take_all_ready(t);
}

struct overlap *overlaps_on_applied(struct overlaps *t, struct overlap *o, uint64_t offset,
                                    struct current_pages *kept)
{
    LOCK_UNTIL_RETURN(t);
    if (o->state != OVERLAP_SUBMITTED)
        return NULL;
    bool has_moved = offset != o->from; /* an append after another host's change */
    o->to = offset + (o->to - o->from);
    o->from = offset;
    o->state = OVERLAP_APPLIED;
    o->serial = ++t->serial;
    o->current = kept ? kept : &o->own_current;
    for (struct overlap *e = t->buckets[bucket_of(o)]; e; e = e->next)
        if (e->kind == OVERLAP_WRITEBACK && e->state == OVERLAP_WAITING && intersect(o, e))
            merge(o, e);
    return take_ready(t, bucket_of(o), has_moved ? NULL : o, NULL);
}

struct overlap *overlaps_remove(struct overlaps *t, struct overlap *o)
{
    LOCK_UNTIL_RETURN(t);
    if (o->state == OVERLAP_UNLISTED)
        return NULL;
    unlist(t, o);
    return take_ready(t, bucket_of(o), o, NULL);
}

bool overlaps_on_dropped(struct overlaps *t, struct overlap *o)
{
    LOCK_UNTIL_RETURN(t);
    o->is_dropped = true;
    for (const struct overlap *e = t->buckets[bucket_of(o)]; e; e = e->next)
        if (e->is_merged && intersect(e, o))
            return false;
    if (o->kind == OVERLAP_DIRECT_WRITE && o->state == OVERLAP_APPLIED) /* for the next daemon */
        set_current(o, o->from, o->to);
    return true;
}

bool overlaps_have_uncompared(struct overlaps *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    for (const struct overlap *e = t->buckets[ino % OVERLAP_BUCKETS]; e; e = e->next)
        if (e->ino == ino && e->kind == OVERLAP_WRITEBACK && !e->is_compared)
            return true;
    return false;
}

/* ---- reads ---- */

uint64_t overlaps_serial(const struct overlaps *t)
{
    return t->serial;
}

static bool is_idle(const struct overlaps *t, const struct overlap *read)
{
    return !t->is_resuming && t->counts[bucket_of(read)] == 0;
}

bool overlaps_admit_fill(struct overlaps *t, const struct overlap *fill, uint64_t serial)
{
    if (is_idle(t, fill))
        return true;
    LOCK_UNTIL_RETURN(t);
    struct overlap *list = t->buckets[bucket_of(fill)];
    if (must_wait(t, fill))
        return false;
    for (const struct overlap *e = list; e; e = e->next)
        if (is_write(e) && intersect(e, fill) && e->serial > serial)
            return false;
    for (struct overlap *e = list; e; e = e->next)
        if (e->kind == OVERLAP_DIRECT_WRITE && intersect(e, fill))
            set_current(e, fill->from, fill->to);
    return true;
}

bool overlaps_delay_read(struct overlaps *t, const struct overlap *read)
{
    if (is_idle(t, read))
        return false;
    LOCK_UNTIL_RETURN(t);
    return must_wait(t, read);
}
