/* node/host/operator.h: submits an administrator's command, so that it does not run after its caller
 * has given up, or after this host was fenced. Loop thread.
 *
 * A no-op goes first. It waits for a quorum, and reopens an expired session. If the caller still
 * waits then, and this host is not fenced, the command is bound to the session's epoch. FS_FENCE
 * ends that epoch, so of two hosts that fence each other, exactly one succeeds.
 *
 * The daemon's own commands use host_submit(), because a fenced host can be the leader. */
#ifndef NODE_HOST_OPERATOR_H
#define NODE_HOST_OPERATOR_H

#include "node/host/host.h"

/* Like host_submit(), for the unanswered request @r, which may be answered before @done runs. With
 * the errors -ETIMEDOUT (the caller no longer waits) and -EPERM (this host is fenced), the command
 * had no effect. A fenced host may unfence itself. FS_SET_ADDRESS has no deadline: after several
 * hosts have moved, the quorum returns only when each has a pending change of address.
 * For a query, pass FS_BARRIER, which a fence does not stop. */
void operator_submit(struct host *h, struct admin_request *r, const struct fs_command *c,
                     host_done done, void *context);
/* Answers the requests that have had no quorum by their deadline. Cancels the commands whose
 * callers have gone while they wait, as for another host's claim. @host: a struct host. */
void operator_tick(void *host);

/* Adds the key `changed` to an open map, unless @verdict is FS_VALUE_UNKNOWN. */
void operator_pack_changed(struct buffer *b, enum fs_set_verdict verdict);

/* These answer @r. Each error begins with the `command` of its row in node/dispatch.c. */

/* Answers only if this host does not run, or the feature level is below @level; returns true then.
 */
bool operator_refuses(const struct host *h, struct admin_request *r, uint32_t level);
/* @error is one that @done has received. */
void operator_reply_error(struct admin_request *r, int error);
/* The error says whether the request can still take effect. */
void operator_time_out(struct admin_request *r);

/* For a request of several steps: stores @r in *@held, which must last as long as the host. At the
 * deadline, or when the host begins to stop, the request fails and *@held becomes NULL. @on_timeout
 * is the likely cause, and is read at the deadline; NULL means that there is no quorum. */
void operator_hold(struct host *h, struct admin_request **held, struct admin_request *r,
                   const char *on_timeout);
/* Returns *@held, and clears it. */
struct admin_request *operator_take(struct admin_request **held);
/* These answer *@held, unless it is NULL, and clear it. */
void operator_reply(struct admin_request **held, const struct buffer *result);
void operator_refuse(struct admin_request **held, const char *why);
void operator_fail(struct admin_request **held, int error);

#endif
