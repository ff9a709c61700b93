/* cli/snapshot/client.h: sends the snapshot requests to the daemon
 * (node/snapshots/tree_snapshot_requests.h).
 *
 * The session applies a command once, whatever happens to the leader. A restart of the daemon,
 * however, loses the reply. The request is then sent again, and the first attempt's effect is not
 * reported as an error.
 *
 * Functions return 0, or -1 after they have printed the error. */
#ifndef CLI_SNAPSHOT_CLIENT_H
#define CLI_SNAPSHOT_CLIENT_H

#include "cli/common/changed.h"
#include "fs/job.h"
#include "fs/tree_snapshot.h"
#include "rpc/admin.h"

/* Call this after a change by other means, so that no error says that the command had no effect. */
void snapshot_client_note_effect(void);

/* Fetches the current table, as `paxfs snapshot list --json` prints it. It needs a quorum. After 0,
 * free @list with admin_response_deinit(). */
int snapshot_client_list(const char *state_dir, struct admin_response *list);
/* Returns the entry of the snapshot @name in @list. If there is none, prints that and returns
 * NULL. */
const msgpack_object *snapshot_client_find(const struct admin_response *list, const char *name);
/* Sets @slot to that of the snapshot @name, or to 0 if there is none. */
int snapshot_client_find_slot(const char *state_dir, const char *name, uint64_t *slot);
/* Computes the space that deleting exactly the snapshots @slots would free. */
int snapshot_client_freed(const char *state_dir, const uint64_t *slots, size_t count,
                          uint64_t *bytes);

/* Both return -ENOSPC instead of -1 if the filesystem is full. */
int snapshot_client_create(const char *state_dir, const char *name, uint64_t *slot);
/* Creates the snapshot @prefix-TIME, with a number appended if that name is taken. */
int snapshot_client_create_dated(const char *state_dir, const char *prefix,
                                 char name[TREE_SNAPSHOT_NAME_MAX + 1], uint64_t *slot);
/* The caller has found the snapshot in the list with @slot, so it is no error if it is gone by now.
 */
int snapshot_client_delete(const char *state_dir, const char *name, uint64_t slot);
/* For automatic deletions, of a name that is never reused. Returns 1 if the snapshot is in use. */
int snapshot_client_expire(const char *state_dir, const char *name, uint64_t slot);
/* Also returns, without a message, the positive errors of FS_JOB. */
int snapshot_client_job(const char *state_dir, enum job_step step, const struct job *job);
int snapshot_client_keep(const char *state_dir, const char *name);
/* Keeps the snapshot @name, if it exists, from yielding its space. Does nothing for a user who
 * cannot reach the daemon, or on a host without a quorum. */
int snapshot_client_make_ordinary(const char *state_dir, const char *name);
/* Records that @name has a good backup. */
int snapshot_client_backed_up(const char *state_dir, const char *name);
/* @keep is indexed by rule, and may contain TREE_SNAPSHOT_KEEP_*. */
int snapshot_client_schedule(const char *state_dir, const uint64_t keep[TREE_SNAPSHOT_RULES],
                             enum fs_set_verdict *verdict);
int snapshot_client_access(const char *state_dir, enum tree_snapshot_access access, uint64_t gid,
                           enum fs_set_verdict *verdict);

#endif
