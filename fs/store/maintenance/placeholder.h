/* fs/store/maintenance/placeholder.h: a store that stands in the place of a damaged one until this host has a
 * snapshot from another member. It knows the slot that the damaged one had reached, and who the
 * members are, and gives nothing out. Only a snapshot of the same slot or a later one replaces it.
 */
#ifndef FS_PLACEHOLDER_H
#define FS_PLACEHOLDER_H

#include "consensus/state/membership.h"
#include "fs/store/store.h"

/* The environment that `checkpoint` names; where that cannot be read, the newest there is; "":
 * none. 0 or -errno. */
int store_environment_name(const char *state_dir, char *name, size_t room);
/* Nothing of @s is given out any more: store_read_begin() fails with -EBADMSG until a snapshot
 * takes its place. Any thread. */
void store_refuse(struct store *s);

/* Open a placeholder beside the damaged STATE/@bad: applied and durable through @slot. @m: the
 * members, or empty. Nothing else changes: the next start finds the damaged store as it is. 0 or
 * -errno. */
int store_open_placeholder(const char *state_dir, bool is_light, const char *bad, uint64_t slot,
                           const struct membership *m, struct store **out);
/* Set the damaged store aside as STATE/@bad.bad (in the place of any others), if it is still
 * there: @s takes its place for good. Until a snapshot is installed, the caller must remember
 * durably to open a placeholder again. 0 or -errno. */
int placeholder_replace(struct store *s);
/* Renames STATE/@bad to STATE/@bad.bad durably, and deletes nothing. Returns 0 or -errno. */
int placeholder_set_aside(const struct store *s, const char *bad);
/* Delete the damaged store that was set aside, if it takes @bytes_min or more. 0 or -errno. */
int placeholder_remove_damaged(const struct store *s, uint64_t bytes_min);
/* The slot of the last durable checkpoint, as far as that can still be read; 0: not. */
uint64_t store_checkpoint_slot(const char *state_dir);

#endif
