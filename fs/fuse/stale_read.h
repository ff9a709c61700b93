/* fs/fuse/stale_read.h: the rules for reads of this host's store that no quorum has confirmed.
 *
 * They serve MNT/.paxfs/stale, and a mount that has fallen back (fs/fuse/session/fallback.h). They
 * ignore the write buffer, so they return only decided changes. Their replies have no timeout, and
 * the pages that they fill are dropped as usual when later slots are applied. Any thread. */
#ifndef FS_FUSE_STALE_READ_H
#define FS_FUSE_STALE_READ_H

#include "fs/fuse/read_op.h"

/* False if the store has not received the files yet, or records a fence of this mount. */
bool stale_read_is_possible(const struct frontend *f);
/* Also false if a crash of the daemon has taken changes from the store that the mount has shown. */
bool stale_read_is_monotonic(const struct frontend *f);
/* A program reads below .paxfs/stale; see frontend_has_stale_readers(). */
void stale_read_note(struct frontend *f);
/* Returns true if @op, on an ordinary path, must fail instead of being served from @store. */
bool stale_read_refuses(const struct read_op *op, struct store_reader *store);
/* Returns true if another read waits for the attributes that @op would report. The kernel would
 * discard the later reply, and let that read continue with the old size and pages. */
bool stale_read_would_spread(const struct read_op *op, struct store_reader *store);

#endif
