/* fs/store/records/past.h: the stored form of versions, and reads of a snapshot.
 *
 * Before a key first changes after the newest snapshot N, its value or its absence is saved as the
 * version (key, N); see fs/store/versions.h. So in snapshot S, a key
 *
 *   - is absent if it is above the watermark of S,
 *   - otherwise has the first version (key, N) with N >= S,
 *   - otherwise has its live value.
 *
 * The functions of record.h read in this way from a store that past_open() has set up, so the same
 * queries serve live files and snapshots.
 *
 * Functions return 0 or -errno; -ENOENT if there is no such record. */
#ifndef FS_PAST_H
#define FS_PAST_H

#include "fs/store/records/record.h"
#include "fs/store/records/watermark.h"

/* The first byte of the keys in DB_HISTORY. Slots are those of snapshots. */
enum history_kind {
    HISTORY_TOTALS = 0x10,   /* one record: struct tree_snapshot_totals */
    HISTORY_SNAPSHOT = 0x11, /* slot -> struct tree_snapshot */
    HISTORY_TAG = 0x12,      /* tag -> slot */
    HISTORY_VERSION = 0x13,  /* database, key, NUL, slot -> value, 1; or 0 for absence */
    HISTORY_INDEX = 0x14,    /* slot, database, key -> the price of that version */
    /* Counters (fs/store/records/counter.h). */
    HISTORY_OWNER = 0x15,           /* shared chunk, inverted owner -> its references */
    HISTORY_SHARED_HELD = 0x16,     /* slot -> the price of the shared chunks charged to it */
    HISTORY_RESTORE_RESERVE = 0x17, /* 0 -> bytes */
};

/* The parts of a HISTORY_VERSION key around the live key. */
enum {
    VERSION_HEAD = 2,     /* kind, database */
    VERSION_TAIL = 1 + 8, /* NUL, slot; the NUL sorts a name before the names that extend it */
};

/* An old chunk remains a record of DB_CHUNKS, under this data ID and a serial number, and its
 * version contains only that number. It keeps its body, and is checked like any other chunk. */
enum { SAVED_CHUNKS_ID = 0 };

struct history_key {
    size_t size;
    uint8_t bytes[RECORD_KEY_MAX];
};

static inline MDB_val history_val(const struct history_key *k)
{
    return record_val(k->bytes, k->size);
}

/* The databases that have versions. All their keys begin with an inode number or a data ID. */
bool past_has_versions(enum db db);
MDB_val past_version_key(struct history_key *k, enum db db, MDB_val key, uint64_t slot);
MDB_val past_index_key(struct history_key *k, enum db db, MDB_val key, uint64_t slot);
MDB_val past_saved_chunk_key(uint8_t key[CHUNK_KEY_SIZE], uint64_t number);

struct version {
    uint64_t slot;
    bool is_absent;
    MDB_val value; /* a view; for a chunk, its serial number */
};

/* Decodes the value of a HISTORY_VERSION record; does not set `slot`. */
int past_decode(enum db db, MDB_val stored, struct version *v);
/* Finds the first version of @key with a slot of at least @slot. */
int past_find(const struct store *live, MDB_txn *txn, enum db db, MDB_val key, uint64_t slot,
              struct version *v);

struct past {
    const struct store *live;
    const struct watermark *watermark;
};

/* Makes @view a read-only store for the snapshot of @past. It needs no closing. */
void past_open(struct store *view, const struct past *past);
/* Replaces the chunk key @key by the key under which the snapshot's chunk is stored now. */
int past_locate_chunk(const struct past *past, MDB_txn *txn, uint8_t key[CHUNK_KEY_SIZE]);

/* For record.c. A cursor supports MDB_SET_RANGE and MDB_NEXT, and ends after the keys that begin
 * with the same number as the key that it was set to. */
int past_get(const struct past *past, MDB_txn *txn, enum db db, MDB_val key, MDB_val *value);
int past_peek(const struct past *past, MDB_txn *txn, enum db db, MDB_val key, struct record *r);
int past_cursor_peek(const struct past *past, struct record_cursor *c, enum db db, MDB_val *key,
                     struct record *r, MDB_cursor_op op);

#endif
