/* backup/read/chain_salvage.h: gives the files of a chain to backup/salvage/salvage.h.
 * Pipes, and files with unreadable sectors, are first copied to a temporary file. */
#ifndef BACKUP_CHAIN_SALVAGE_H
#define BACKUP_CHAIN_SALVAGE_H

#include "backup/read/chain.h"

/* Like chain_unpack(), for a chain with `salvages` set and for any format. Fills c->losses. */
int chain_salvage(struct chain *c, struct store *s, chain_progress *progress, char *error,
                  size_t error_size);

#endif
