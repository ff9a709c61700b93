#include "fs/store/sharing/freed_chunks.h"

#include <errno.h>
#include <stdlib.h>
#include <uthash.h>

#include "fs/store/space.h"

struct freed_chunks {
    uint64_t number, references;
    UT_hash_handle hh;
};

/* Returns NULL if memory runs out. */
static struct freed_chunks *entry_for(struct freed_chunks **set, uint64_t number)
{
    struct freed_chunks *entry;
    HASH_FIND(hh, *set, &number, sizeof number, entry);
    if (entry)
        return entry;
    entry = calloc(1, sizeof *entry);
    if (!entry)
        return NULL;
    entry->number = number;
    HASH_ADD(hh, *set, number, sizeof number, entry);
    return entry;
}

int freed_chunks_add(struct freed_chunks **set, const struct store *s, MDB_txn *txn,
                     const struct version_entry *e, uint64_t *bytes)
{
    struct chunk_reference ref;
    int rc = versions_reference(s, txn, e, &ref);
    if (rc || ref.number == 0)
        return rc;
    struct freed_chunks *entry = entry_for(set, ref.number);
    if (!entry)
        return -ENOMEM;
    uint64_t all;
    rc = chunk_reference_count(s, txn, ref.number, ++entry->references, &all);
    if (rc == 0 && all == entry->references)
        *bytes += space_of_chunk(ref.size);
    return rc;
}

void freed_chunks_free(struct freed_chunks *set)
{
    struct freed_chunks *entry = set;
    HASH_CLEAR(hh, set);
    while (entry) {
        struct freed_chunks *next = entry->hh.next;
        free(entry);
        entry = next;
    }
}
