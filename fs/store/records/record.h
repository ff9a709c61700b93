/* fs/store/records/record.h: the only place where replicated records change, so that the digest changes
 * with them.
 *
 * Each record has a term, XXH3_128 over (database, key, value); the digest is the sum of all terms
 * (fs/store/digest.h). A chunk's term covers the XXH3_128 its value begins with and the size
 * instead of the data: what is overwritten need not be read.
 *
 * Each record ends with a check, 8 bytes: half of its term. It is added and compared here and
 * nowhere else; no value that is given or got has it. LMDB itself keeps none: a page is whatever
 * the disk gave.
 *
 * 0 or -errno; -EIO: the store contradicts itself (a record thought absent is there, or the
 * reverse); -EBADMSG: a record is not what was written, and is noted as damaged. Values that are
 * got are views: of the map, or of the open batch until its next change.
 *
 * A value that exceeds one page is stored as a head and a body
 * (fs/store/records/body.h). Its term is the same in both forms. The view of such a value, and of any
 * chunk, lasts only until the thread gets another value of the same database.
 */
#ifndef FS_RECORD_H
#define FS_RECORD_H

#include "base/limits.h"
#include "fs/store/records/body.h"
#include "fs/store/records/state.h"

struct term {
    uint64_t half[2];
};

/* The size of the part of a value that stays in its head: for a chunk, what its term covers. */
static inline size_t record_prefix_size(enum db db)
{
    return db == DB_CHUNKS ? CHUNK_HEAD_SIZE : 0;
}

/* A record that was found, without a read of its body. */
struct record {
    size_t size; /* of the value */
    struct term term;
    const uint8_t *bytes; /* a view of the value; with a body, of the prefix and the tail */
    struct body body;
    uint64_t slot; /* that wrote a chunk; 0 for other records */
    bool is_stub;  /* fs/store/records/chunk_stub.h */
};

/* A place among the records of a database. */
struct record_cursor {
    MDB_cursor *own;
    /* Where they lie over another store's (fs/store/records/overlay.h): its cursor, and the place,
     * which is also what is given as the key. In a view of a snapshot, `lower` is among the
     * versions. */
    MDB_cursor *lower;
    bool is_placed;
    uint16_t key_size;
    uint8_t key[RECORD_KEY_MAX];
};

struct term record_term(enum db db, MDB_val key, MDB_val value);

static inline void term_add(uint64_t sum[2], struct term t)
{
    sum[0] += t.half[0];
    sum[1] += t.half[1];
}

static inline void term_subtract(uint64_t sum[2], struct term t)
{
    sum[0] -= t.half[0];
    sum[1] -= t.half[1];
}

static inline MDB_val record_val(const void *bytes, size_t size)
{
    return (MDB_val){.mv_size = size, .mv_data = (void *)(uintptr_t)bytes};
}

/* Big-endian, so that keys sort as their numbers do. */
static inline void record_key_u64(uint8_t bytes[8], uint64_t value)
{
    for (int i = 7; i >= 0; i--, value >>= 8)
        bytes[i] = (uint8_t)value;
}

static inline uint64_t record_key_read_u64(const void *bytes)
{
    const uint8_t *b = bytes;
    uint64_t value = 0;
    for (int i = 0; i < 8; i++)
        value = value << 8 | b[i];
    return value;
}

/* @key has CHUNK_KEY_SIZE bytes. */
static inline struct chunk_position record_key_read_position(MDB_val key)
{
    const uint8_t *bytes = key.mv_data;
    return (struct chunk_position){record_key_read_u64(bytes), record_key_read_u64(bytes + 8)};
}

/* The field `slot` of a record whose value begins with @prefix. */
static inline uint64_t record_slot(enum db db, const uint8_t *prefix)
{
    return db == DB_CHUNKS ? record_key_read_u64(prefix + CHUNK_HASH_SIZE) : 0;
}

/* 0, -ENOENT, -errno. @txn: the batch's, or a reader's. */
int record_get(const struct store *s, MDB_txn *txn, enum db db, MDB_val key, MDB_val *value);
int record_peek(const struct store *s, MDB_txn *txn, enum db db, MDB_val key, struct record *r);
/* Views of the value of @r after its prefix, which the caller must verify. Returns the number of
 * @parts, at most body_piece_count() + 1, or -errno. */
int record_parts(const struct store *s, MDB_txn *txn, const struct record *r, enum db db,
                 MDB_val key, struct iovec *parts);
/* How many there are. */
uint64_t record_count(const struct store *s, MDB_txn *txn, enum db db);
/* 0 or -errno. */
int record_cursor_open(const struct store *s, MDB_txn *txn, enum db db, struct record_cursor *c);
void record_cursor_close(struct record_cursor *c);
/* As mdb_cursor_get(). 0, -ENOENT, -errno. */
int record_cursor_get(const struct store *s, struct record_cursor *c, enum db db, MDB_val *key,
                      MDB_val *value, MDB_cursor_op op);
int record_cursor_peek(const struct store *s, struct record_cursor *c, enum db db, MDB_val *key,
                       struct record *r, MDB_cursor_op op);
/* As record_cursor_peek() with MDB_SET_RANGE, but also verifies the previous record. A corrupt key
 * misleads a search only into ending next to it, so it cannot go unnoticed. Afterwards, @c can only
 * be set again or closed. */
int record_cursor_seek(const struct store *s, struct record_cursor *c, enum db db, MDB_val *key,
                       struct record *r);
/* As record_cursor_seek(), with a temporary cursor. */
int record_seek(const struct store *s, MDB_txn *txn, enum db db, MDB_val *key, struct record *r);
/* The greatest key, in the batch. 0, -ENOENT, -errno. */
int record_last_key(const struct store *s, enum db db, MDB_val *key);
/* A small record that is not there yet. */
int record_insert(struct store *s, enum db db, MDB_val key, MDB_val value);
/* A record that may be there. */
int record_put(struct store *s, enum db db, MDB_val key, MDB_val value);
/* A small record whose stored term the caller remembers (@was_stored says whether there is one);
 * @stored becomes the new one's. @is_last: the key is beyond all others in the database. */
int record_replace(struct store *s, enum db db, MDB_val key, MDB_val value, bool is_last,
                   struct term *stored, bool was_stored);
/* Remove a record that is there, and is @value. */
int record_remove(struct store *s, enum db db, MDB_val key, MDB_val value);
/* Remove the record @old; @c is NULL, or a cursor of the batch that is at it. */
int record_remove_at(struct store *s, enum db db, struct record_cursor *c, MDB_val key,
                     const struct record *old);

/* A new value in two parts, neither of which is a view of the batch. */
struct record_value {
    const uint8_t *prefix;
    MDB_val rest;
    struct byte_range changed; /* where `rest` may differ from the old one, apart from its size */
    bool is_last;              /* the key is beyond all others in the database */
};
/* @value in place of @old; NULL: there is none. */
int record_store(struct store *s, enum db db, MDB_val key, const struct record *old,
                 const struct record_value *value);
/* True if a value of @size bytes would be stored with a body now. */
bool record_needs_body(const struct store *s, enum db db, size_t size);
/* As record_store(), for a chunk that has @prefix and shares the body and the tail of @source. */
int record_share(struct store *s, MDB_val key, const struct record *old, const uint8_t *prefix,
                 const struct record *source);
/* @value in place of the damaged record, if it is what was written there: see fs/store/maintenance/repair.h.
 * The digest has it. 0, -ESTALE (it is not), -errno. */
int record_mend(struct store *s, enum db db, MDB_val key, MDB_val value);
/* Each body has as many references as heads name it, and no other exists. 0, -EBADMSG, -errno. */
int record_check_bodies(const struct store *s, MDB_txn *txn);
/* The one record that holds the digest's sum, and so is not in it. */
int record_put_unsummed(struct store *s, enum db db, MDB_val key, MDB_val value);

#endif
