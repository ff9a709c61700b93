#include "fs/store/chunk_rewrite.h"

#include <stdlib.h>
#include <string.h>

enum { REWRITES_MAX = 8 };

struct rewrite {
    struct chunk_name stub; /* the version that `bytes` belong to */
    uint8_t bytes[CHUNK_SIZE];
    bool is_missing[CHUNK_SIZE];
};

struct rewrites {
    struct rewrite of[REWRITES_MAX];
};

/* Returns the entry of the chunk, or else the one that has not changed for the longest time. */
static struct rewrite *entry_for(struct rewrites *all, struct chunk_name name)
{
    struct rewrite *oldest = all->of;
    for (struct rewrite *r = all->of; r < all->of + REWRITES_MAX; r++) {
        if (r->stub.data == name.data && r->stub.index == name.index)
            return r;
        if (r->stub.slot < oldest->stub.slot)
            oldest = r;
    }
    return oldest;
}

const uint8_t *chunk_rewrite(struct store *s, const struct stored *old, const struct edit *e,
                             bool is_lost)
{
    struct chunk_scratch *scratch = s->scratch;
    if (!scratch->rewrites)
        scratch->rewrites = calloc(1, sizeof *scratch->rewrites);
    if (!scratch->rewrites)
        return nullptr;
    struct rewrite *r = entry_for(scratch->rewrites, old->name);
    size_t kept = edit_kept_size(e, old->live);
    if (!old->record.is_stub || memcmp(&r->stub, &old->name, sizeof r->stub) != 0)
        memset(r->is_missing, true, kept);
    r->stub = (struct chunk_name){old->name.data, old->name.index, s->meta.applied};
    edit_apply(e, kept, r->bytes);
    memset(r->is_missing + kept, false, e->size - kept);
    for (size_t i = 0; i < e->count; i++)
        if (!e->masked.mask || write_mask_changes(e->masked, i))
            r->is_missing[e->from + i] = is_lost;
    return memchr(r->is_missing, true, e->size) ? nullptr : r->bytes;
}
