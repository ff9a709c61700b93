/* fs/store/lost/lost_set.h: the chunks whose data a full store is known to lack.
 *
 * A chunk is lost if its bytes do not match their checksum, or if it is a stub. The set is also the
 * work list of the repair (node/integrity/chunk_repair.h), which takes the chunks that reads wait
 * for first. A chunk that no other host could supply rests, and is then tried again.
 *
 * The set is only in memory, and an entry can be outdated. Any thread. */
#ifndef FS_STORE_LOST_SET_H
#define FS_STORE_LOST_SET_H

#include <stddef.h>

#include "base/limits.h"
#include "fs/chunk_position.h"

/* For this long after a failed repair, reads of the chunk fail without another attempt. */
#define LOST_VERDICT_NS (2 * NS_PER_S)
#define LOST_REST_NS    (60 * NS_PER_S)

enum { LOST_SET_MAX = 1 << 18 }; /* 8 GiB of data; a further chunk displaces another one */

struct lost_set;

struct lost_totals {
    uint64_t count;
    uint64_t untried; /* chunks whose first repair has not ended */
    uint64_t wanted;  /* chunks for which a read may be waiting */
    uint64_t found;   /* additions since the set was empty, including repeated ones */
    uint64_t found_total;
    struct chunk_position first;
};

/* Returns nullptr if there is no memory. */
struct lost_set *lost_set_new();
void lost_set_free(struct lost_set *set);

void lost_set_add(struct lost_set *set, struct chunk_position chunk);
/* Adds a chunk that has just changed, so that an earlier failure of its repair means nothing. */
void lost_set_renew(struct lost_set *set, struct chunk_position chunk);
void lost_set_add_all(struct lost_set *set, struct lost_set *others);
/* Adds a chunk that a read needs. Returns false if its repair has just failed. */
bool lost_set_want(struct lost_set *set, struct chunk_position chunk, uint64_t now_ns);
/* Takes no lock while the set is empty. */
void lost_set_remove(struct lost_set *set, struct chunk_position chunk);
bool lost_set_has(struct lost_set *set, struct chunk_position chunk);
void lost_set_clear(struct lost_set *set);
struct lost_totals lost_set_totals(struct lost_set *set);
/* Returns all chunks in an array that the caller frees, or nullptr with a *@count of 0. */
struct chunk_position *lost_set_list(struct lost_set *set, size_t *count);

/* Finds the chunk to repair now. It stays in the set. */
bool lost_set_next(struct lost_set *set, uint64_t now_ns, struct chunk_position *chunk);
/* No other host has supplied @chunk. Returns true the first time. */
bool lost_set_give_up(struct lost_set *set, struct chunk_position chunk, uint64_t now_ns);
/* Ends the rest of all chunks, because another host has become available. */
void lost_set_retry(struct lost_set *set);

#endif
