/* fs/fuse/tables/inode_counts.h: a hash table of the kernel's lookup counts, by inode number.
 *
 * The table is in memory that outlives the daemon, so that the next daemon knows which inodes the
 * kernel may hold. The daemon can be killed between any two writes. Every inode stays findable
 * throughout each operation, but its count may be wrong, so the next daemon uses only the inode
 * numbers. A table that outgrows the shared memory moves to private memory until it shrinks again.
 *
 * The caller serializes all calls for one table (fs/fuse/tables/inode_refs.h). */
#ifndef FS_FUSE_TABLES_INODE_COUNTS_H
#define FS_FUSE_TABLES_INODE_COUNTS_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

enum { INODE_COUNTS_BITS_MIN = 8, INODE_COUNTS_BITS_SHARED = 18 };

struct inode_count {
    _Atomic uint64_t ino; /* 0: the entry is free */
    uint64_t count : 63;
    uint64_t is_supposed : 1; /* 1 of the count stands for the lookups of a previous daemon */
};

/* A table with 2^bits entries begins at entries[2^bits], so a resize never overwrites the old
 * table. Only the pages of the current table use memory. */
struct inode_counts_shared {
    _Atomic uint32_t bits; /* 0: the table is not here */
    struct inode_count entries[2 << INODE_COUNTS_BITS_SHARED];
};

/* All zeros is an empty table in private memory. */
struct inode_counts {
    struct inode_counts_shared *shared; /* or NULL */
    struct inode_count *entries;
    uint32_t bits;
    size_t used;
};

/* Makes the empty table @t use @shared. With @inherits, it takes over the inodes that are there,
 * each as supposed and with a count of 1. Returns true if it has taken over a table. */
bool inode_counts_share(struct inode_counts *t, struct inode_counts_shared *shared, bool inherits);
/* Frees the private memory, and leaves the shared memory as it is. */
void inode_counts_deinit(struct inode_counts *t);

/* Returns the entry of @ino, or NULL. An entry is valid until the table is changed. */
struct inode_count *inode_counts_find(const struct inode_counts *t, uint64_t ino);
/* Returns the entry of @ino; a new entry has a count of 0. NULL: no memory. */
struct inode_count *inode_counts_add(struct inode_counts *t, uint64_t ino);
void inode_counts_remove(struct inode_counts *t, struct inode_count *entry);
void inode_counts_clear(struct inode_counts *t);
/* Writes the inode numbers, or only the supposed ones, to @inos, which has room for t->used.
 * Returns their number. */
size_t inode_counts_list(const struct inode_counts *t, bool only_supposed, uint64_t *inos);

#endif
