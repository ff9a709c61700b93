/* mount-helper/offline/chain_salvage.h: gives the files of a chain to fs/store/salvage/salvage.h.
 * Pipes, and files with unreadable sectors, are first copied to a temporary file. */
#ifndef MOUNT_HELPER_OFFLINE_CHAIN_SALVAGE_H
#define MOUNT_HELPER_OFFLINE_CHAIN_SALVAGE_H

#include "mount-helper/offline/chain.h"

/* Like chain_unpack(), for a chain with `salvages` set and for any format. Fills c->losses. */
int chain_salvage(struct chain *c, struct store *s, chain_progress *progress, char *error,
                  size_t error_size);

#endif
