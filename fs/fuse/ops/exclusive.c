#include "fs/fuse/ops/exclusive.h"

#include "base/clock.h"
#include "base/level.h"
#include "fs/store/read/quota_query.h"

static bool contains(const struct drain_round *round, uint64_t dir)
{
    for (uint32_t i = 0; i < round->count; i++)
        if (round->dirs[i] == dir)
            return true;
    return false;
}

static bool serves(const struct drain_round *round, uint64_t dir, uint64_t since_ns)
{
    return round->began_ns > since_ns && contains(round, dir);
}

bool frontend_drain(struct frontend *f, uint64_t dir, uint64_t since_ns)
{
    struct drains *d = &f->fencing.drains;
    if (serves(&d->finished, dir, since_ns))
        return true;
    if (!serves(&d->current, dir, since_ns) && !contains(&d->next, dir) &&
        d->next.count < ARRAY_COUNT(d->next.dirs))
        d->next.dirs[d->next.count++] = dir;
    return false;
}

bool exclusive_begin_round(struct frontend *f)
{
    struct drains *d = &f->fencing.drains;
    d->current = d->next;
    d->current.began_ns = clock_now_ns();
    d->next.count = 0;
    return d->current.count > 0;
}

void exclusive_end_round(struct frontend *f)
{
    f->fencing.drains.finished = f->fencing.drains.current;
}

/* A file that cannot be read, for example because only the write buffer has it, is included. */
bool exclusive_round_covers(struct frontend *f, uint64_t ino)
{
    const struct drain_round *round = &f->fencing.drains.current;
    struct store_reader *reader;
    if (store_look(f->config.store, &reader) < 0)
        return true;
    bool covers = false;
    for (uint32_t i = 0; !covers && i < round->count; i++)
        if (store_quota_contains(reader, round->dirs[i], ino, &covers) < 0)
            covers = true;
    store_look_end(reader);
    return covers;
}

bool exclusive_refuses(struct frontend *f, uint64_t ino)
{
    struct store_reader *reader = worker_self()->look.store;
    bool is_excluded = false;
    if (store_level(f->config.store) < LEVEL_EIGHTH || store_read_begin(reader) < 0)
        return false;
    int rc = store_quota_excludes(reader, ino, f->config.node_id, &is_excluded);
    store_read_end(reader);
    return rc == 0 && is_excluded;
}
