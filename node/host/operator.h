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
/* Answers @r and returns true unless this host runs, in a cluster of at least feature @level. */
bool operator_refuses(const struct host *h, struct admin_request *r, const char *command,
                      uint32_t level);
/* Returns the error for @r at its deadline, which says whether it can still take effect. */
const char *operator_explain_timeout(const struct admin_request *r, enum admin_code *code);
/* Returns the cause and the remedy of an error that @done has received. */
const char *operator_explain(int error);
/* Answers @r with that text. @command begins the message. */
void operator_reply_error(struct admin_request *r, const char *command, int error);

#endif
