/* fs/store/records/range.h: intervals of keys in one tree, and scans of their records. */
#ifndef FS_LOCAL_RANGE_H
#define FS_LOCAL_RANGE_H

#include "base/cursor.h"
#include "fs/store/records/journal.h"
#include "fs/store/records/record.h"

/* The keys above @after, up to and including @through. An empty key is no bound. */
struct range {
    enum db db;
    MDB_val after, through;
};

/* A copy of a key. */
struct range_key {
    size_t size;
    uint8_t bytes[RECORD_KEY_MAX];
};

/* A transaction to read from. */
struct range_source {
    const struct store *s;
    MDB_txn *txn;
    bool has_sums;            /* the table of sums.h is current in @txn */
    const _Atomic bool *stop; /* NULL, or ends scans with -ECANCELED once it is true */
    _Atomic uint64_t *steps;  /* NULL, or counts the records and sums that are read */
};

static inline void range_count_step(_Atomic uint64_t *steps)
{
    if (steps)
        atomic_fetch_add_explicit(steps, 1, memory_order_relaxed);
}

/* Receives a record's key and hash, or the last key and the sum of a part of a range. The key is
 * valid during the call. A nonzero result ends the scan, which returns it. */
typedef int range_each(void *context, MDB_val key, uint64_t sum);

/* The half of a record hash that is summed and compared. */
static inline uint64_t range_hash(struct term term)
{
    return term.half[JOURNAL_HALF];
}

static inline MDB_val range_key_val(const struct range_key *key)
{
    return record_val(key->bytes, key->size);
}

void range_key_set(struct range_key *to, MDB_val key);
/* Compares two keys in LMDB's order. */
int range_compare(MDB_val a, MDB_val b);
/* Compares two values of `through`, where an empty key is the greatest. */
int range_compare_ends(MDB_val a, MDB_val b);
/* Returns the number that the hash of the record @key in the tree @db includes. */
enum db range_db_of(enum db db, MDB_val key);
/* Returns true for about one key in 128, and for the same keys on every host. */
bool range_is_boundary(MDB_val key);

/* Calls @each for every record of @range except `meta`. Reads no bodies. Returns 0 or -errno. */
int range_records(const struct range_source *from, struct range range, range_each *each,
                  void *context);
/* Cuts @range after each boundary key, and calls @each for every part. The last part ends at
 * @range.through. Returns 0 or -errno. */
int range_cut(const struct range_source *from, struct range range, range_each *each, void *context);

/* Encodes @key without the prefix that it shares with *@last, and stores it in *@last. */
void range_key_write(struct writer *w, struct range_key *last, MDB_val key);
/* Decodes the next key into *@last. An invalid key sets @c->failed. */
void range_key_read(struct cursor *c, struct range_key *last);

#endif
