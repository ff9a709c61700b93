#include "fs/store/cache/cache_writes.h"

#include <stdlib.h>

#include <utlist.h>

#include "fs/store/records/chunk_checksum.h"

enum { STAGED_FLUSH_COUNT = 64 }; /* so many staged chunks enter the cache before the next slot */

struct staged {
    struct chunk_name name;
    struct chunk_name replaced; /* the version before the first staged change */
    size_t size;
    struct staged *prev, *next;
    uint8_t bytes[CHUNK_SIZE];
};

struct cache_writes {
    struct chunk_cache *cache;
    uint64_t node, slot;
    bool has_bytes;        /* this host has supplied the bytes that `slot` stores */
    struct staged *staged; /* at most one version of each chunk */
    uint32_t count;
};

struct cache_writes *cache_writes_new(struct chunk_cache *cache, uint64_t node)
{
    struct cache_writes *w = malloc(sizeof *w);
    if (w)
        *w = (struct cache_writes){.cache = cache, .node = node};
    return w;
}

void cache_writes_free(struct cache_writes *w)
{
    cache_writes_discard(w);
    free(w);
}

static struct staged *find(const struct cache_writes *w, struct chunk_name name)
{
    struct staged *s = w->staged;
    while (s && (s->name.data != name.data || s->name.index != name.index))
        s = s->next;
    return s;
}

static struct staged *stage(struct cache_writes *w, struct chunk_name old)
{
    struct staged *s = find(w, old);
    if (s)
        return s;
    s = malloc(sizeof *s);
    if (!s)
        return NULL;
    s->name = (struct chunk_name){old.data, old.index, 0};
    s->replaced = old;
    DL_APPEND(w->staged, s);
    w->count++;
    return s;
}

static void unstage(struct cache_writes *w, struct staged *s)
{
    chunk_cache_retire(w->cache, s->replaced);
    DL_DELETE(w->staged, s);
    w->count--;
    free(s);
}

void cache_writes_begin_slot(struct cache_writes *w, uint64_t slot, uint64_t writer)
{
    if (!w)
        return;
    if (w->count >= STAGED_FLUSH_COUNT)
        cache_writes_flush(w);
    w->slot = slot;
    w->has_bytes = writer == w->node;
}

void cache_writes_without_bytes(struct cache_writes *w)
{
    if (w)
        w->has_bytes = false;
}

/* A fetched entry of the current slot is no base, because it already has the slot's later edits. */
static bool load_base(const struct cache_writes *w, struct staged *s, struct chunk_name old,
                      size_t old_size)
{
    return s->name.slot == old.slot ||
           (old.slot != w->slot && chunk_cache_get(w->cache, old, old_size, s->bytes));
}

void cache_writes_on_edit(struct cache_writes *w, struct chunk_name old, size_t old_size,
                          const struct edit *e)
{
    if (!w)
        return;
    size_t kept = edit_kept_size(e, old_size);
    struct staged *s = w->has_bytes && e->size > 0 ? stage(w, old) : NULL;
    if (!s || (kept > 0 && !load_base(w, s, old, old_size))) {
        cache_writes_on_removal(w, old);
        return;
    }
    edit_apply(e, kept, s->bytes);
    s->name.slot = w->slot;
    s->size = e->size;
}

void cache_writes_on_removal(struct cache_writes *w, struct chunk_name old)
{
    if (!w)
        return;
    struct staged *s = find(w, old);
    if (s)
        unstage(w, s);
    chunk_cache_retire(w->cache, old);
}

void cache_writes_flush(struct cache_writes *w)
{
    for (const struct staged *s = w ? w->staged : NULL; s; s = s->next) {
        uint8_t hash[CHUNK_HASH_SIZE];
        chunk_checksum(s->bytes, s->size, hash);
        chunk_cache_put(w->cache, s->name, s->bytes, s->size, hash);
    }
    cache_writes_discard(w);
}

void cache_writes_discard(struct cache_writes *w)
{
    while (w && w->staged)
        unstage(w, w->staged);
}
