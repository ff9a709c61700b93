#include "fs/fuse/cache/dentries.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/assert.h"

enum { RESERVED_WAYS = 2 }; /* per set, for renames */

void dentries_deinit(struct dentries *t)
{
    for (size_t i = 0; i < (size_t)CACHE_SETS * CACHE_WAYS; i++)
        free(t->sets[i / CACHE_WAYS][i % CACHE_WAYS].name);
}

static XXH128_hash_t key_of(const struct touched_name *name)
{
    return XXH3_128bits_withSeed(name->name, name->size, name->parent);
}

struct dentry *dentries_get(struct dentries *t, XXH128_hash_t key)
{
    struct dentry *set = t->sets[key.low64 % CACHE_SETS];
    for (int i = 0; i < CACHE_WAYS; i++)
        if (set[i].name && set[i].key.low64 == key.low64 && set[i].key.high64 == key.high64)
            return &set[i];
    return NULL;
}

struct dentry *dentries_find(struct dentries *t, const struct touched_name *name)
{
    return dentries_get(t, key_of(name));
}

static void set_ino(struct dentries *t, struct dentry *d, uint64_t ino)
{
    struct dentry **from = &t->by_ino[hash_ino(d->ino) % CACHE_BUCKETS];
    struct dentry **to = &t->by_ino[hash_ino(ino) % CACHE_BUCKETS];
    if (d->ino == ino)
        return;
    if (d->ino)
        DL_DELETE2(*from, d, prev_by_ino, next_by_ino);
    if (ino)
        DL_PREPEND2(*to, d, prev_by_ino, next_by_ino);
    d->ino = ino;
}

static void evict(struct dentries *t, struct dentry *d)
{
    ASSERT(t->text_size >= d->size);
    DL_DELETE(t->by_parent[hash_ino(d->parent) % CACHE_BUCKETS], d);
    set_ino(t, d, 0);
    t->text_size -= d->size;
    free(d->name);
    d->name = NULL;
}

static struct dentry *add(struct dentries *t, const struct touched_name *name, XXH128_hash_t key,
                          int reserve, uint64_t now_ns)
{
    struct dentry *set = t->sets[key.low64 % CACHE_SETS], *d = NULL;
    for (int i = 0; i < CACHE_WAYS; i++) {
        if (set[i].name && is_within(set[i].recorded_ns, RECORD_NS, now_ns))
            continue;
        if (set[i].name)
            evict(t, &set[i]);
        d = &set[i];
        reserve--;
    }
    bool has_room = d && reserve < 0 && t->text_size + name->size <= DENTRIES_TEXT_MAX;
    char *copy = has_room ? malloc(name->size) : NULL;
    if (!copy)
        return NULL;
    memcpy(copy, name->name, name->size);
    *d = (struct dentry){.key = key, .parent = name->parent, .name = copy, .size = name->size};
    t->text_size += name->size;
    DL_PREPEND(t->by_parent[hash_ino(d->parent) % CACHE_BUCKETS], d);
    return d;
}

struct dentry *dentries_put(struct dentries *t, const struct touched_name *name, uint64_t ino,
                            bool is_rename, uint64_t now_ns)
{
    ASSERT(name->size <= FILE_NAME_MAX);
    XXH128_hash_t key = key_of(name);
    struct dentry *d = dentries_get(t, key);
    if (!d && !(d = add(t, name, key, is_rename ? 0 : RESERVED_WAYS, now_ns)))
        return NULL;
    set_ino(t, d, ino);
    d->recorded_ns = now_ns;
    return d;
}

struct dentry *dentries_next_in(struct dentries *t, uint64_t parent, struct dentry *last)
{
    struct dentry *d = last ? last->next : t->by_parent[hash_ino(parent) % CACHE_BUCKETS];
    while (d && d->parent != parent)
        d = d->next;
    return d;
}

struct dentry *dentries_next_of(struct dentries *t, uint64_t ino, struct dentry *last)
{
    struct dentry *d = last ? last->next_by_ino : t->by_ino[hash_ino(ino) % CACHE_BUCKETS];
    while (d && d->ino != ino)
        d = d->next_by_ino;
    return d;
}
