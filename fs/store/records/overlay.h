/* fs/store/records/overlay.h: a merged view of two stores, in which upper records hide lower ones.
 *
 * A host must read its own write-behind changes before its store has applied them. The upper store
 * (fs/writebehind/write_buffer.h) holds the records that these changes wrote. Each upper record
 * ends with a mark: the number of the last change that wrote it, and whether that change deleted
 * it. Once the lower store has that change, the upper record is ignored, so it can be removed at
 * any later time. The view therefore always equals the lower store with all changes applied in
 * order.
 *
 * Only fs/store/records/record.c calls the read and write functions. They return LMDB's codes. */
#ifndef FS_OVERLAY_H
#define FS_OVERLAY_H

#include "fs/store/records/past.h"
#include "fs/store/records/record.h"

/* A buffered change has no slot yet. Its records carry this value plus its position, which is above
 * every real slot and is never used twice. */
#define NO_SLOT UINT64_C(0x4000000000000000)

struct overlay {
    const struct store_reader *lower;     /* an open snapshot */
    uint64_t lower_has;                   /* the last change that the lower store has */
    uint64_t number;                      /* of the change being made */
    uint64_t confirmed;                   /* the last change whose call may have returned */
    bool has_read_unconfirmed;            /* a result has depended on a later change */
    uint64_t missing_index, missing_slot; /* the chunk for which the change got -EREMOTE */
    MDB_dbi changed; /* upper database that lists each write: change number, database, key */
};

/* Returns the store that has the bodies and the map for @s, and sets *@txn to its transaction. */
static inline const struct store *overlay_base(const struct store *s, MDB_txn **txn)
{
    if (s->past)
        return s->past->live;
    if (!s->over)
        return s;
    *txn = s->over->lower->txn;
    return s->over->lower->s;
}

int overlay_get(const struct store *s, MDB_txn *txn, enum db db, MDB_val *key, MDB_val *value);
/* Like mdb_put() with MDB_RESERVE. The only supported flag is MDB_NOOVERWRITE. */
int overlay_put(struct store *s, enum db db, MDB_val *key, MDB_val *room, unsigned flags);
int overlay_remove(struct store *s, enum db db, MDB_val *key);
/* @op is MDB_FIRST, MDB_NEXT or MDB_SET_RANGE. */
int overlay_cursor_get(const struct store *s, struct record_cursor *c, enum db db, MDB_val *key,
                       MDB_val *value, MDB_cursor_op op);

/* Removes, in the upper store's open transaction, the records last written by changes up to
 * @number. */
int overlay_drop(struct store *s, MDB_dbi changed, uint64_t number);

#endif
