/* fs/writebehind/sync_delay.h: syncing the votes for write-behind changes in batches.
 *
 * No call waits for the disk when a host streams write-behind changes, so one sync per change would
 * be wasted. Every host therefore keeps such votes in memory until enough have accumulated or the
 * oldest is SYNC_DELAY_NS old. Any other record is synced immediately, together with the votes
 * before it. This is only an optimization: a vote counts for a decision after its sync, as always.
 * A host that does wait, as in fsync, ends the delay with a no-op or a flag on its change.
 *
 * Pure; owned by the loop. */
#ifndef FS_SYNC_DELAY_H
#define FS_SYNC_DELAY_H

#include "base/limits.h"
#include "consensus/command.h"

/* Creates and renames are 10 % faster than with 4 ms or 32 votes. */
#define SYNC_DELAY_NS    (8 * NS_PER_MS)
#define SYNC_DELAY_BYTES (256 * KIB)
enum { SYNC_DELAY_VOTES = 64 };

/* The records that were appended to the log since its last sync began. */
struct sync_delay {
    uint32_t votes; /* whose sync may be delayed; one counts for each of its changes */
    uint64_t bytes;
    uint64_t since_ns; /* of the first of these votes */
    bool is_urgent;    /* another record is among them */
};

/* True: @command is a write-behind change, or asks for the sync of such changes. */
bool sync_delay_applies(const struct command *command);
/* True: @command asks for a sync (early_sync.h). That does not end the delay of messages. */
bool sync_delay_is_ended_by(const struct command *command);

/* A vote for @command was appended, and sync_delay_applies() to it. */
void sync_delay_add(struct sync_delay *d, const struct command *command, uint64_t now_ns);
/* True: everything appended so far is to be handed to the log now, and @d is reset. */
bool sync_delay_take(struct sync_delay *d, uint64_t now_ns);

#endif
