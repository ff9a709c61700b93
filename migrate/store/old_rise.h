/* migrate/store/old_rise.h: what an FS_RAISE_LEVEL converts in a store below the floor. Both
 * functions must be called before the membership has the new feature level @level. Store thread. */
#ifndef MIGRATE_STORE_OLD_RISE_H
#define MIGRATE_STORE_OLD_RISE_H

#include "fs/store/inode.h"

/* Sets the fields of the membership record that the store's present format lacks. */
void old_rise_convert_membership(struct store *s, uint32_t level);
/* The earlier releases founded each cluster with a root directory that had no times. Returns 1 if
 * that is still so, in which case @root has got its birth and access time, and the caller must
 * store it as modified. Otherwise returns 0 or -errno. */
[[nodiscard]] int old_rise_date_root(struct store *s, uint32_t level, uint64_t time_ns,
                                     struct inode *root);

#endif
