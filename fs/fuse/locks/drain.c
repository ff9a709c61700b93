#include "fs/fuse/locks/drain.h"

#include <stdlib.h>

#include "base/clock.h"
#include "fs/fuse/frontend_call.h"
#include "fs/fuse/dropper.h"
#include "fs/fuse/locks/frontend_closes.h"
#include "fs/store/read/quota_query.h"

enum { OF_SERVICES = 0, FIRST_OF_QUOTA = 1 }; /* indexes of fence_state.drains */

/* ---- the scope of a drain ---- */

/* Returns NULL if @d has no quota, or if the store cannot be read. */
static struct store_reader *begin_read(const struct frontend *f, const struct drain *d)
{
    struct store_reader *reader;
    return d->dir && store_look(f->config.store, &reader) == 0 ? reader : NULL;
}

static void end_read(struct store_reader *reader)
{
    if (reader)
        store_look_end(reader);
}

/* An inode that cannot be read, for example because only the write buffer has it, is included. */
static bool is_in_quota(const struct drain *d, struct store_reader *reader, uint64_t ino)
{
    bool contains = false;
    return ino && (!reader || store_quota_contains(reader, d->dir, ino, &contains) < 0 || contains);
}

static bool covers_file(struct frontend *f, const struct drain *d, uint64_t ino)
{
    if (d->dir == 0)
        return fences_refuse(&f->fencing.ending.services, pages_mapper(f->caches.pages, ino));
    struct store_reader *reader = begin_read(f, d);
    bool covers = is_in_quota(d, reader, ino);
    end_read(reader);
    return covers;
}

static bool covers_call(const struct drain *d, struct store_reader *reader, const struct call *c)
{
    if (!c->fence.applies)
        return false;
    if (d->dir == 0)
        return !atomic_load(&c->fence.awaits_end) &&
               fences_refuse(&c->frontend->fencing.ending.services,
                             atomic_load(&c->fence.named_service));
    if (c->is_lock)
        return is_in_quota(d, reader, c->u.lock.ino);
    return is_in_quota(d, reader, c->u.change.ino) || is_in_quota(d, reader, c->u.change.parent) ||
           is_in_quota(d, reader, c->u.change.new_parent);
}

/* ---- writeback ----
 *
 * These functions run in the threads that drop pages. Those have no descriptor to wake the loop, so
 * they must not submit. */

static void end_step(struct frontend *f, uint64_t ino, uint64_t index)
{
    (void)ino;
    atomic_fetch_sub(&f->fencing.drains[index].steps, 1);
}

/* The kernel may have queued the WRITE requests of @ino without waiting for them. */
static void on_written_back(struct frontend *f, uint64_t ino, uint64_t index)
{
    (void)closes_enqueue(f, ino, index, end_step);
}

static void write_back_files(struct frontend *f, uint64_t no_file, uint64_t index)
{
    struct drain *d = &f->fencing.drains[index];
    uint64_t *inos;
    size_t count;
    if (inode_refs_list(f->config.inodes, &inos, &count) < 0) {
        write_back_file(f, no_file, write_back_files, index);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        if (!pages_may_be_dirty(f->caches.pages, inos[i]) || !covers_file(f, d, inos[i]))
            continue;
        atomic_fetch_add(&d->steps, 1);
        write_back_file(f, inos[i], on_written_back, index);
    }
    free(inos);
    on_written_back(f, no_file, index);
}

/* ---- the loop ---- */

/* An abandoned change is no longer listed, but it waits only for the log. */
static bool has_earlier_call(struct frontend *f, const struct drain *d)
{
    struct store_reader *reader = begin_read(f, d);
    pthread_mutex_lock(&f->calls.lock);
    bool has = f->calls.abandoned > 0 || calls_are_unconfirmed(f, d->last_returned);
    for (const struct call *c = f->calls.waiting; !has && c && c->since_ns <= d->written_ns;
         c = c->next)
        has = covers_call(d, reader, c);
    pthread_mutex_unlock(&f->calls.lock);
    end_read(reader);
    return has;
}

static void advance(struct frontend *f, uint64_t index)
{
    struct drain *d = &f->fencing.drains[index];
    if (d->phase == DRAIN_REQUESTED) {
        d->phase = DRAIN_WRITEBACK;
        d->began_ns = clock_now_ns();
        atomic_store(&d->steps, 1);
        write_back_file(f, 0, write_back_files, index);
    }
    if (d->phase == DRAIN_WRITEBACK && atomic_load(&d->steps) == 0) {
        d->phase = DRAIN_CALLS;
        d->written_ns = clock_now_ns();
        d->last_returned = calls_last_returned(f);
    }
    if (d->phase == DRAIN_CALLS && !has_earlier_call(f, d))
        d->phase = DRAIN_ENDED;
}

void drain_tick(struct frontend *f)
{
    for (uint64_t i = 0; i < DRAINS_MAX; i++)
        advance(f, i);
}

void drain_begin_services(struct frontend *f)
{
    f->fencing.drains[OF_SERVICES].phase = DRAIN_REQUESTED;
    advance(f, OF_SERVICES);
}

bool drain_has_ended_services(const struct frontend *f)
{
    return f->fencing.drains[OF_SERVICES].phase == DRAIN_ENDED;
}

/* Returns the latest drain of @dir, or else the oldest one that has ended, or NULL. */
static struct drain *find_place(struct frontend *f, uint64_t dir)
{
    struct drain *oldest = NULL;
    for (size_t i = FIRST_OF_QUOTA; i < DRAINS_MAX; i++) {
        struct drain *d = &f->fencing.drains[i];
        if (d->dir == dir)
            return d;
        if (d->phase == DRAIN_ENDED && (!oldest || d->written_ns < oldest->written_ns))
            oldest = d;
    }
    return oldest;
}

bool frontend_drain(struct frontend *f, uint64_t dir, uint64_t since_ns)
{
    struct drain *d = find_place(f, dir);
    if (!d || d->phase != DRAIN_ENDED)
        return false;
    if (d->dir == dir && d->began_ns > since_ns)
        return true;
    d->dir = dir;
    d->phase = DRAIN_REQUESTED;
    return false;
}
