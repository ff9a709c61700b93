/* fs/store/cache/cache_writes.h: enters a light member's own writes into its cache during apply.
 *
 * One slot can change a chunk several times, but an entry must have the bytes at the end of its
 * slot. Changed chunks are therefore staged in memory, and enter the cache only between slots. A
 * slot is decided, so its entries are right even if the batch is not committed afterwards.
 *
 * Store thread. All functions accept NULL, which stands for a full member. */
#ifndef FS_STORE_CACHE_WRITES_H
#define FS_STORE_CACHE_WRITES_H

#include "fs/store/cache/chunk_cache.h"
#include "fs/store/records/chunk_edit.h"

struct cache_writes;

/* @node: this host. Returns NULL if there is no memory. */
struct cache_writes *cache_writes_new(struct chunk_cache *cache, uint64_t node);
void cache_writes_free(struct cache_writes *w);

/* The command of @slot is about to be applied. @writer: the node that has submitted it. */
void cache_writes_begin_slot(struct cache_writes *w, uint64_t slot, uint64_t writer);
/* The remaining edits of this slot can be copies or stripped writes, whose bytes are unknown. */
void cache_writes_without_bytes(struct cache_writes *w);
/* @e changes the chunk @old, which has @old_size bytes. A size of 0 stands for a hole. */
void cache_writes_on_edit(struct cache_writes *w, struct chunk_name old, size_t old_size,
                          const struct edit *e);
void cache_writes_on_removal(struct cache_writes *w, struct chunk_name old);
/* Enters the staged chunks. Call it before the commit, so that no reader misses them. */
void cache_writes_flush(struct cache_writes *w);
/* Forgets the staged chunks, because a slot may be incomplete. */
void cache_writes_discard(struct cache_writes *w);

#endif
