/* fs/store/catch_up/patch.h: applies the changes of a spool to the store, in place and atomically.
 *
 * The changes can exceed memory, so they take many commits, between which the records are
 * inconsistent. Nothing sees those commits: readers are frozen at the old state, exports are
 * refused, and no checkpoint begins, so a restart also finds the old state. LMDB reuses none of its
 * pages meanwhile. The new state is checkpointed and published only if it has the donor's digest.
 * Otherwise LMDB's meta pages are set back to the old state. */
#ifndef FS_DIFF_PATCH_H
#define FS_DIFF_PATCH_H

#include "fs/store/catch_up/spool.h"

/* The store thread must be paused. @target is the donor's `meta`. @after is NULL, or is called as
 * by store_import_install(). Returns 0 once the new state is durable. After an error the store is
 * unchanged, unless *@is_final is set; then the node must stop, and a restart finds either state.
 *
 * -EBUSY    a checkpoint or an export is in progress
 * -EBADMSG  the result lacks the donor's digest, or a record or the spool is corrupt
 * -ENOSPC   the disk has too little space */
int patch_apply(struct store *s, struct spool *spool, const struct meta *target,
                void (*after)(void *context, struct store *former), void *context, bool *is_final);

#endif
