/* fs/apply/fence_invariants.h: the agreement between the locks and the fences, for DEBUG_ASSERT.
 *
 * Apply refuses a change because of the fences in the membership record, but a revocation is in
 * the record of the locked file. Between slots, the following holds (docs/internals/locks.md):
 *
 *   1. A fence covers each revoked lock that fences its service. The previous owner could otherwise
 *      write beside the new one. In particular, FS_FENCE_END leaves no such lock.
 *   2. A fenced service has no silent lock. Its old and its new instance could otherwise each keep
 *      some of its locks. */
#ifndef FS_APPLY_FENCE_INVARIANTS_H
#define FS_APPLY_FENCE_INVARIANTS_H

#include "fs/store/records/state.h"

/* Reads all locks of the batch. A record that cannot be read is not a violation. */
bool fence_invariants_hold(struct store *s);

#endif
