/* fs/store/orphans/garbage.h: the kinds of orphan records, and the records that list work for
 * FS_REAP. Such a record has a version and a few numbers, and counts in meta.garbage.
 *
 * Functions return 0 or -errno, and change the open batch. */
#ifndef FS_STORE_ORPHANS_GARBAGE_H
#define FS_STORE_ORPHANS_GARBAGE_H

#include "fs/store/records/kind_key.h"

/* The first byte of a key in DB_ORPHANS. */
enum orphan_kind {
    HELD = 0,     /* inode -> its holders */
    GARBAGE = 1,  /* data ID -> remaining blocks; if a snapshot existed, also the slot from which on
                     no named file has had them */
    RELEASED = 2, /* inode: it has no holder, and is to be freed */
    ENDED = 3,    /* node -> slot in which its session ended, next inode to examine. Written only
                     below LEVEL_ABSENT_FILES */
    WAITING = 4,  /* inode -> its charge and its holders (fs/store/orphans/holds.h) */
    WAITING_ORDER = 5, /* inverted slot of the deletion, inode */
    HOLDER_TABLE = 6,  /* 0 -> struct holder_table */
    HELD_SWEEP = 7,    /* 0 -> next HELD inode whose holders are to be checked */
    WAITING_SWEEP = 8, /* slot -> position in WAITING_ORDER, from which on the files that were
                          deleted after that slot are to be checked and priced again */
    UNPRICED = 9,      /* inode -> struct price_progress */
};

enum {
    ORPHAN_VERSION = 1,
    GARBAGE_NUMBERS_MAX = 3,
    ORDER_KEY_SIZE = KIND_KEY_SIZE + 8,
};

static inline bool orphan_kind_is_garbage(unsigned kind)
{
    return kind != HELD && kind != WAITING && kind != WAITING_ORDER && kind != HOLDER_TABLE;
}

/* @is_new: there is no such record yet. */
int garbage_put(struct store *s, enum orphan_kind kind, uint64_t number, const uint64_t *numbers,
                uint32_t count, bool is_new);
/* As garbage_put(), for a record that may exist. */
int garbage_set(struct store *s, enum orphan_kind kind, uint64_t number, const uint64_t *numbers,
                uint32_t count);
int garbage_decode(MDB_val value, uint64_t *numbers, uint32_t count);
/* Finds the record of @kind with the lowest *@number. -ENOENT: there is none. */
int garbage_first(struct store *s, enum orphan_kind kind, uint64_t *number, uint64_t *numbers,
                  uint32_t count);
/* Sets *@exists if there is a record of @kind whose number is at most @number_max. */
int garbage_note(struct store *s, enum orphan_kind kind, uint64_t number_max, bool *exists);
/* -ENOENT: there is no such record. */
int garbage_remove(struct store *s, enum orphan_kind kind, uint64_t number);

#endif
