/* node/transfer/install_note.h: the file `snapshot-installed` in the state directory, which records
 * the slots that arrived in a snapshot instead of through the log. The log may contain losing votes
 * for these slots, so it must never be read for them again, even after a crash during the
 * installation. */
#ifndef NODE_TRANSFER_INSTALL_NOTE_H
#define NODE_TRANSFER_INSTALL_NOTE_H

#include "fs/store/store.h"
#include "state/wal/wal.h"

/* Records durably that the snapshot of @slot is about to be installed. Returns 0 or -errno. */
int install_note_write(const char *state_dir, const struct store *store, uint64_t slot);
/* Truncates the log through the slot of an installed snapshot. Call at startup, once the log and
 * the store are open. Returns 0 or -errno. */
int install_note_apply(const char *state_dir, struct store *store, struct wal *wal);

#endif
