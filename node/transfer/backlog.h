/* node/transfer/backlog.h: the commands that the store applies while a compaction copies it.
 *
 * Copying a large store takes hours, so these commands do not fit into memory. They wait in an
 * unlinked file in the state directory, which is never synced, because a restart abandons the
 * compaction. The backlog ends when its reader has caught up. One thread adds, and one takes. */
#ifndef NODE_TRANSFER_BACKLOG_H
#define NODE_TRANSFER_BACKLOG_H

#include "consensus/command.h"

struct backlog;

struct backlog_entry {
    uint64_t slot, time_ns;
    struct command command;
};

/* @state_dir must outlast the backlog. Once the reader has begun, the unread bytes may grow to
 * twice their initial size plus @slack. Returns NULL if there is no memory. */
struct backlog *backlog_new(const char *state_dir, uint64_t slack);
void backlog_free(struct backlog *b);

/* Returns 0; -EPIPE if the backlog has ended; -ENOSPC before the disk is full; -EOVERFLOW if the
 * reader is losing ground; or -errno. After an error, all further calls of both functions fail with
 * it. */
int backlog_add(struct backlog *b, uint64_t slot, uint64_t time_ns, const struct command *command);
/* Returns 1 and the next entry, which is valid until the next call; 0 if none is left, which ends
 * the backlog; or -errno. */
int backlog_take(struct backlog *b, struct backlog_entry *entry);
/* Ends the backlog and frees its disk space, which can take seconds. For the thread that takes. */
void backlog_discard(struct backlog *b);

#endif
