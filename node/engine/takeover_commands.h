/* node/engine/takeover_commands.h: exactly-once execution of the commands that were in flight when
 * the previous daemon exited (node/takeover.h).
 *
 * Such a command may have been applied, may be applied later, or may be lost. The state machine
 * applies each sequence number of a session only once (consensus/state/session.h), so the next
 * daemon continues the session. Before a daemon sends a command, it records the sequence number and
 * the FUSE request ID in shared memory. When the kernel resends the request, the next daemon
 * resubmits the command under the recorded number, and receives the stored result if it was already
 * applied. Numbers whose requests are not resent are consumed by no-ops, so that a delayed original
 * cannot be applied later.
 *
 * Protected by the clients' lock (node/engine/clients.c). */
#ifndef NODE_ENGINE_TAKEOVER_COMMANDS_H
#define NODE_ENGINE_TAKEOVER_COMMANDS_H

#include <stdatomic.h>
#include <stdint.h>

#include "base/limits.h"

/* The session state that the next daemon needs. It is in shared memory. */
struct takeover_session {
    uint64_t life; /* incarnation that opened the session; 0: no session yet */
    struct {
        _Atomic uint64_t epoch, next; /* next: the first unused sequence number */
    } at[2];                          /* indexed by epoch % 2; the higher epoch is current */
    /* Commands without a result, indexed by sequence % SESSION_OPEN_MAX. */
    struct {
        _Atomic uint64_t epoch, sequence; /* sequence 0: free */
        uint64_t call;
    } open[SESSION_OPEN_MAX];
};

/* The commands that this daemon inherited from the previous daemon. Private memory. */
struct inherited_commands {
    uint32_t count;   /* inherited commands without a result */
    uint32_t waiting; /* inherited commands that are not yet resubmitted */
    bool is_complete; /* all resent requests have arrived */
    struct inherited_command {
        uint64_t sequence, call; /* sequence 0: unused entry */
        bool is_sent;
    } of[SESSION_OPEN_MAX];
};

/* These functions do nothing if @k is NULL, which means that no daemon can take over. */
void takeover_session_begin(struct takeover_session *k, uint64_t epoch);
void takeover_session_record(struct takeover_session *k, uint64_t epoch, uint64_t sequence,
                             uint64_t call);
void takeover_session_end(struct takeover_session *k, uint64_t epoch, uint64_t sequence);

/* Inherits the commands that were in flight in the latest epoch, and sets @next to the first unused
 * sequence number. Returns the epoch, or 0 if there is no session. */
uint64_t inherited_load(struct inherited_commands *h, const struct takeover_session *k,
                        uint64_t *next);
/* Returns the previous sequence number of the FUSE request @call, or 0. */
uint64_t inherited_find(const struct inherited_commands *h, uint64_t call);
/* Returns a sequence number whose request was not resent, or 0 if there is none or if resent
 * requests can still arrive. */
uint64_t inherited_unclaimed(const struct inherited_commands *h);
void inherited_mark_sent(struct inherited_commands *h, uint64_t sequence);
/* Records that the result of @sequence has arrived. */
void inherited_end(struct inherited_commands *h, uint64_t sequence);
/* Returns true if @sequence is inherited and its result has not arrived. */
bool inherited_has(const struct inherited_commands *h, uint64_t sequence);

#endif
