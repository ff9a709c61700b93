#include "backup/format/chunk_import.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "fs/store/chunk_internal.h"
#include "fs/store/sharing/chunk_clone.h"
#include "migrate/old_rules.h"

enum { ENTRIES_MIN = 64 };

/* A live or shared chunk that had this hash. A later backup of the chain may have changed it. */
struct entry {
    uint64_t hash; /* 0: the entry is unused */
    uint64_t data, index;
};

/* Open addressing, because a handle of uthash is more than twice as large as an entry. */
struct chunk_index {
    size_t used, size;
    struct entry entries[];
};

static struct entry *entry_for(struct chunk_index *table, uint64_t hash)
{
    size_t i = (hash >> 1) % table->size;
    while (table->entries[i].hash && table->entries[i].hash != hash)
        i = (i + 1) % table->size;
    return &table->entries[i];
}

/* Returns the index with room for one more entry, or NULL if memory runs out. */
static struct chunk_index *index_with_room(struct chunk_scratch *scratch)
{
    struct chunk_index *old = scratch->imported;
    if (old && old->used < old->size / 4 * 3)
        return old;
    size_t size = old && old->size ? 2 * old->size : ENTRIES_MIN;
    struct chunk_index *table = calloc(1, sizeof *table + size * sizeof(struct entry));
    if (!table)
        return NULL;
    table->size = size;
    table->used = old ? old->used : 0;
    for (size_t i = 0; old && i < old->size; i++)
        if (old->entries[i].hash)
            *entry_for(table, old->entries[i].hash) = old->entries[i];
    free(old);
    scratch->imported = table;
    return table;
}

/* Returns 1 if the chunk of @e has exactly @bytes, 0 if not, or -errno. */
static int has_bytes(struct store *s, const struct entry *e, const uint8_t *bytes, size_t size)
{
    struct chunk_view view;
    int rc = chunk_read(s, s->txn, e->data, e->index, &view);
    if (rc || view.size != size)
        return view.loss == CHUNK_NOT_LOST ? rc : 0;
    chunk_view_copy(&view, size, s->scratch->bytes);
    return memcmp(s->scratch->bytes, bytes, size) == 0;
}

/* Afterwards @e names the shared chunk, which outlives the file that had the data first. */
static int share(struct store *s, struct entry *e, const struct chunk_clone *c, uint64_t *blocks)
{
    struct stored target;
    bool is_shared = e->data == SAVED_CHUNKS_ID;
    int rc = is_shared ? 0 : chunk_clone(s, c, blocks);
    if (rc >= 0)
        rc = chunk_find(s, s->txn, c->data, c->index, &target);
    if (rc)
        return rc;
    if (is_shared)
        return chunk_put_reference(s, &target, (struct chunk_reference){e->index, c->size}, blocks);
    e->data = SAVED_CHUNKS_ID;
    e->index = target.reference.number;
    return 0;
}

int chunk_import(struct store *s, uint64_t data, uint64_t index, const uint8_t *bytes, size_t size,
                 uint64_t *blocks)
{
    if (!chunk_is_worth_sharing(size))
        return chunk_write(s, data, index * CHUNK_SIZE, bytes, size, blocks);
    struct chunk_index *table = index_with_room(s->scratch);
    if (!table)
        return -ENOMEM;
    uint64_t hash = XXH3_64bits(bytes, size) | 1;
    struct entry *e = entry_for(table, hash);
    /* Chunks are indexed at every feature level, because the level can rise within a chain. */
    bool may_share = !old_rule_applies(s->membership.level, OLD_UNSHARED_SPACE);
    int rc = e->hash && may_share ? has_bytes(s, e, bytes, size) : 0;
    if (rc) {
        const struct chunk_clone clone = {{s, e->data, e->index}, data, index, size};
        return rc < 0 ? rc : share(s, e, &clone, blocks);
    }
    table->used += e->hash == 0;
    *e = (struct entry){hash, data, index};
    return chunk_write(s, data, index * CHUNK_SIZE, bytes, size, blocks);
}
