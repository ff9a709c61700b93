/* fs/store/maintenance/rescue.h: repairs the lost chunks of a new store from the store that it
 * replaces, which may have the only good copy.
 *
 * A copy or a snapshot moves a chunk to another key, so a corrupt chunk is also searched for by its
 * hash. A stub has no hash, and all chunks of one write have the same slot, so a stub is matched
 * only under its own key. */
#ifndef FS_STORE_MAINTENANCE_RESCUE_H
#define FS_STORE_MAINTENANCE_RESCUE_H

#include "fs/store/store.h"

/* Returns the number of chunks of @s that it has repaired, or -errno. */
[[nodiscard]] int rescue_lost_chunks(struct store *s, struct store *old);
/* True if @s still lacks a chunk of which @old may have a good copy, or an earlier version. */
bool rescue_is_incomplete(const struct store *s, const struct store *old);

#endif
