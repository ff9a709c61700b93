/* backup/read/chain_guard.h: keeps an incremental backup from replacing a file of its own
 * chain.
 *
 * A header names only the direct base, so any backup of the same cluster that is not newer than
 * that base may be a link. It is known to be unneeded only if the other files in its directory form
 * a complete chain, as they do when a script reuses last week's names. Those files are read in
 * full, because a truncated or damaged copy has the same header as its original. */
#ifndef BACKUP_CHAIN_GUARD_H
#define BACKUP_CHAIN_GUARD_H

#include "backup/format/tree_format.h"

/* Returns 1 if restoring the snapshot backup @fd may need the file @path, and then sets @found to
 * the snapshot in that file. Otherwise returns 0 or -errno. */
int chain_may_need(int fd, const char *path, struct tree_identity *found);
/* Returns true if @path is a snapshot backup that is neither truncated nor damaged. */
bool chain_is_complete_at(const char *path);

#endif
