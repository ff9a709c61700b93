/* fs/store/records/journal.h: the changes of record hashes that the range sums (sums.h) do not
 * contain yet. They are kept in memory, so that an ordinary commit writes no page for the sums.
 * Store thread, unless noted. */
#ifndef FS_LOCAL_JOURNAL_H
#define FS_LOCAL_JOURNAL_H

#include "fs/store/records/state.h"

enum { JOURNAL_HALF = 1 }; /* the half of a record hash that is summed */

struct journal {
    bool is_valid;     /* the table plus this journal is correct; otherwise nothing is recorded */
    bool is_complete;  /* the table covers all trees */
    uint64_t as_of[2]; /* meta.sum when the table was last written */
    struct {
        bool is_valid, is_complete;
    } written; /* the same, once the open batch is committed */
    uint8_t *bytes;
    size_t size, room;
    size_t batch_start;       /* `size` when the open batch began */
    _Atomic uint32_t waiters; /* any thread: views that wait for a commit with current sums */
};

struct journal_entry {
    enum db db;
    MDB_val key;
    uint64_t delta;
};

/* Sessions are few and change in every commit. Directory entries follow from the cookies. */
static inline bool journal_covers(enum db db)
{
    return db != DB_META && db != DB_SESSIONS && db != DB_DIRENTS;
}

void journal_free(struct journal *j);
/* Records that the hash of the record @key changed. A missing record has the hash 0. */
void journal_add(struct journal *j, enum db db, MDB_val key, uint64_t old, uint64_t new);
/* Reads the entry at offset *@at and advances the offset. Returns false at the end. */
bool journal_next(const struct journal *j, size_t *at, struct journal_entry *entry);
/* Discards the entries and marks the table as invalid, so that it is rebuilt. */
void journal_invalidate(struct journal *j);

#endif
