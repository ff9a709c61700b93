/* fs/fuse/ops/changed_bytes.h: keeps the writeback of a mapping from undoing other hosts' changes.
 *
 * The kernel writes back whole pages. Each writeback is therefore compared with the bases of its
 * pages, and submitted as a masked write (fs/write_mask.h) of the bytes that differ. The bases come
 * from the store, except for those in fs/fuse/tables/page_bases.h. Where a base is unknown, all
 * bytes count as changed. Below LEVEL_MASKED_WRITES, these functions do nothing.
 *
 * A store of the value that a page already has is invisible. It counts as earlier than the changes
 * that the page lacks, so no direct READ may return such a change before the page is dropped. */
#ifndef FS_FUSE_OPS_CHANGED_BYTES_H
#define FS_FUSE_OPS_CHANGED_BYTES_H

#include "fs/fuse/frontend_call.h"

/* Call this after overlaps_init(). Returns false without memory. After a crash, writebacks wait
 * until the store has their bases again; none could be applied earlier. */
bool changed_bytes_init(struct frontend *f);

/* Store thread, before it commits another host's @change of a file's data. */
void changed_bytes_before_change(struct frontend *f, const struct fs_change *change);
/* Ends the wait after a crash, and frees the bases that no drop has freed. Loop thread. */
void changed_bytes_tick(struct frontend *f, uint64_t now_ns);

/* The READ @op is about to fill pages with @count @pieces. */
void changed_bytes_on_fill(struct frontend *f, const struct read_op *op, const struct iovec *pieces,
                           int count);
/* A write of @ino through the page cache must keep a copy of its data in its `overlap`. */
bool changed_bytes_need_copy(struct frontend *f, uint64_t ino);
/* The listed writeback @c is about to be submitted. Replaces its command with a masked one. */
void changed_bytes_mask(struct call *c);
/* The change @c has been applied. Call this before the writebacks that wait for it continue. */
void changed_bytes_on_applied(const struct call *c, const struct fs_outcome *outcome);

#endif
