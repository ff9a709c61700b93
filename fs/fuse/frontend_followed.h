/* fs/fuse/frontend_followed.h: calls that wait until the kernel has dropped pages of a followed
 * file (fs/fuse/followed.h): answers about other hosts' writes, and writes of this host. To drop
 * pages may wait for a READ, which needs a worker: so the thread of fs/fuse/uncached.h does it. */
#ifndef FS_FRONTEND_FOLLOWED_H
#define FS_FRONTEND_FOLLOWED_H

#include "fs/fuse/read_op.h"

/* @op is about to tell the attributes that it has @found through @reader. True: it is answered
 * later instead, with these, and lends nothing. */
bool renew_first(const struct read_op *op, struct store_reader *reader, const struct found *found);

/* Hand @c, a write past the page cache, to the node once its pages are gone. That is not left until
 * it has ended: the node would forget an outcome that the kernel does not have yet. A worker's. */
void write_past_pages(struct call *c);
/* Reads of them go on. Any thread. */
void write_has_ended(struct call *c);

#endif
