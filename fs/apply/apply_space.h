/* fs/apply/apply_space.h: the check of the capacity, and the space that is given up for a change.
 *
 * Some data is kept only for as long as no change needs its space. The automatic snapshots
 * (fs/store/read/automatic_snapshots.h) are given up first, and then the deleted files of absent
 * hosts (fs/store/orphans/holds.h). Such *reclaimable* space is part of meta.space, so the capacity
 * still bounds the store. Programs see it as free:
 *
 * 1. A change that does not fit is refused with ENOSPC. If reclaiming could make it fit, `from` in
 *    its outcome is the usage at which it would.
 * 2. The change then waits on its host, which first lets recent deletions free their space, and
 *    then submits FS_RECLAIM (node/space/pending_space.h).
 * 3. The host repeats the change until it succeeds, or is refused without such a usage.
 * 4. Before the change fails, its host has removed volumes purged (node/space/volume_purge.h).
 *
 * The leader reclaims the automatic snapshots earlier, so that a change rarely waits for them.
 *
 * A change that can never fit destroys no file, with one exception. Whether shared data becomes
 * free is known only once its files are freed, so reclaiming continues up to the last of them.
 * The functions return as those of fs/apply/apply.h. */
#ifndef FS_APPLY_APPLY_SPACE_H
#define FS_APPLY_APPLY_SPACE_H

#include "fs/apply/apply.h"

/* ENOSPC: there is no room for @growth bytes more. */
int apply_check_space(const struct apply *a, uint64_t growth);
/* The same for the writeback of a mapping (fs/store/space.h). */
int apply_check_mapped_space(const struct apply *a, uint64_t growth);
/* The same for a command that takes no space itself, and for which nothing is reclaimed. */
int apply_check_free_space(const struct apply *a, uint64_t growth);
int apply_reclaim(struct apply *a);

#endif
