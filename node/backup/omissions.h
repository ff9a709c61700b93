/* node/backup/omissions.h: remembers the chunks that this host's snapshot backups have left out.
 *
 * A repair changes no snapshot, so an incremental backup would not see a reason to send a chunk
 * that its base lacks. The list is a local file, STATE/omissions, because chunks are left out above
 * all while the other hosts are down, when nothing can be replicated. An entry lasts until the
 * first backup after the deletion of its snapshot.
 *
 * Functions return 0 or -errno. Any thread. */
#ifndef NODE_BACKUP_OMISSIONS_H
#define NODE_BACKUP_OMISSIONS_H

#include "backup/format/lost_chunks.h"
#include "fs/store/store.h"

/* Adds to @lost the chunks that any backup of the snapshot of @slot has left out. */
[[nodiscard]] int omissions_read(const char *state_dir, uint64_t slot, struct lost_chunks *lost);
/* Records durably that a backup of the snapshot of @slot lacks @lost. @r is open. */
[[nodiscard]] int omissions_add(const char *state_dir, struct store_reader *r, uint64_t slot,
                                const struct lost_chunks *lost);

#endif
