/* cli/snapshot/restore/quotas.h: the quotas around and inside the target of a restore.
 * Functions return -1 after they have printed an error. */
#ifndef CLI_SNAPSHOT_RESTORE_QUOTAS_H
#define CLI_SNAPSHOT_RESTORE_QUOTAS_H

#include <stdint.h>

#include "cli/snapshot/place.h"
#include "rpc/admin.h"

#define QUOTA_NO_NEED INT64_MIN

struct quota_amount {
    int64_t bytes, inodes;
};

/* The quota of the directory `ino`; or, if that is 0, all quotas at and above the open `dir`. */
struct quota_scope {
    int dir;
    uint64_t ino;
};

/* The functions below need the admin socket, which ordinary users cannot open. */
bool quotas_are_accessible(const char *state_dir);
/* Fails if @target is in an exclusive quota that this host does not own. */
int quotas_check_owner(const char *state_dir, const struct place *target);
/* Calls @each for every quota of the cluster until it fails. Returns the sum of its results. */
int quotas_each(const char *state_dir, int (*each)(void *context, const msgpack_object *quota),
                void *context);
/* Sets @room, which is negative above a limit, and INT64_MAX without one. */
int quotas_find_room(const char *state_dir, struct quota_scope scope, struct quota_amount *room);
/* A restore that does not raise a usage needs no room, even above the limit. */
struct quota_amount quotas_need_of(struct quota_amount growth);
/* Returns 0 if the room of @scope is at least @need, and otherwise 1 with the @excess. */
int quotas_prevent_growth(const char *state_dir, struct quota_scope scope, struct quota_amount need,
                          struct quota_amount *excess);
/* Returns 0 if @dir has room for a staged copy of the entry @name of @from, and otherwise 1. */
int quotas_prevent_copy(const char *state_dir, int dir, int from, const char *name);
/* Sets the limits of the quotas at and below @target on the same directories of its copy, the entry
 * @name of @dir. Returns the number of new quotas. */
int quotas_copy(const char *state_dir, const struct place *target, int dir, const char *name);

#endif
