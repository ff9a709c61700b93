/* fs/store/orphans/waiting_price.h: the space that freeing a deleted file would gain.
 *
 * The size of the file does not tell. A chunk that a snapshot contains passes to that snapshot, and
 * a shared chunk stays until its last reference is freed. Counting such chunks as free would hide a
 * full filesystem, so each chunk is examined, a bounded number per slot. */
#ifndef FS_STORE_ORPHANS_WAITING_PRICE_H
#define FS_STORE_ORPHANS_WAITING_PRICE_H

#include "fs/store/inode.h"

/* Prices as in fs/store/space.h. */
struct waiting_price {
    uint64_t space;        /* gained in any case */
    uint64_t shared_space; /* also gained if the other references to its chunks are freed */
};

/* All zeros at the start. */
struct price_progress {
    uint64_t next_index;
    struct waiting_price price;
};

/* Examines the next chunks of @inode, which became an orphan in @slot. Returns 0 if p->price is
 * complete, -EAGAIN if chunks remain, or -errno. */
int waiting_price_step(struct store *s, const struct inode *inode, uint64_t slot,
                       struct price_progress *p);

#endif
