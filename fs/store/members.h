/* fs/store/members.h: the membership of consensus/state/membership.h in the store: one record, in memory
 * while the store is open, written by each command that may change it, and published to other
 * threads by each commit. Store thread; 0 or -errno. */
#ifndef FS_MEMBERS_H
#define FS_MEMBERS_H

#include "fs/store/records/record.h"

/* Read the membership from the open batch, and publish it; without a record it is empty. */
int members_load(struct store *s);
/* Make the changes that @slot brings without a command: a voter that was leaving has left. */
int members_advance(struct store *s, uint64_t slot);
/* A command may have changed s->membership: put it. */
int members_put(struct store *s);
/* The batch was committed: any thread may now see it. */
void members_publish(struct store *s);
/* The batch was aborted. */
void members_restore(struct store *s);

#endif
