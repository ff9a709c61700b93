/* fs/fuse/frontend_followed.h: renews in the kernel the files that fs/fuse/followed.h names, and
 * then gives the answers that have waited for that. To drop pages may wait for a READ, which needs
 * a worker: so the thread of fs/fuse/uncached.h does it. */
#ifndef FS_FRONTEND_FOLLOWED_H
#define FS_FRONTEND_FOLLOWED_H

#include "fs/fuse/read_op.h"

/* @op is about to tell the attributes that it has @found through @reader. True: it is answered
 * later instead, with these, and lends nothing. */
bool renew_first(const struct read_op *op, struct store_reader *reader, const struct found *found);

#endif
