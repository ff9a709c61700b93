/* backup/read/incomplete.h: finds the files whose data an incomplete backup lacks. In the unpacked
 * store, such data is lost as it was in the cluster (fs/store/chunk.h), so it is never read as
 * zeroes or as an earlier version. */
#ifndef BACKUP_INCOMPLETE_H
#define BACKUP_INCOMPLETE_H

#include "backup/read/chain.h"

/* @s was unpacked from @c. Fills `c->lost`, and adds the paths to `c->losses`. Returns 0 or -errno.
 */
[[nodiscard]] int incomplete_find(struct chain *c, struct store *s);

#endif
