/* node/members/copies.h: stops a daemon whose state directory is an outdated copy or a clone. Such
 * a node has forgotten votes, so a majority that includes it can lose decided changes. Loop thread.
 *
 * Each member reports its progress to the others twice a second: its
 * incarnation, and its last synced log batch. They store it (state/seen.h), and return it in
 * `hello`, `refuse` and their own reports, together with the incarnation of the member's session in
 * their store. The member compares that with its history (state/incarnations.h) before it
 * accepts the connection. A copy thus neither votes on that connection nor replaces the other
 * host's record, and the current directory still works when it returns.
 *
 * A copy marks its directory with the file `copied`, so that it cannot later join members that know
 * less. */
#ifndef NODE_MEMBERS_COPIES_H
#define NODE_MEMBERS_COPIES_H

#include "node/host/host.h"

/* Writes host->seen and host->positions in libuv's thread pool, because a frozen disk must not
 * block the loop. */
struct copies {
    struct host *host;
    uint64_t due_ns; /* when to write the file; 0: it is current */
    bool is_writing;
    uv_work_t work;
    struct seen written;
    bool has_positions;
    struct positions positions;
    int error;
};

/* Returns what this host knows of member @seat, for the transport. @host: a struct host. */
struct peer_seen copies_seen(void *host, uint32_t seat);
/* Stops this host and returns false if its directory lacks what member @seat has @seen of it. */
bool copies_check(struct host *h, uint32_t seat, const struct peer_seen *seen);
/* To be called when the host begins to accept connections. Behind address translation, a possible
 * copy then waits until a member dials it (node/members/own_address.h). */
void copies_begin(struct host *h);
/* Returns false until each voter has connected or has had the time to do so. Until then, this host
 * must not vote or report progress: a member that knows less would record the state of a copy, and
 * then refuse the current directory. A daemon does not wait if the takeover state shows that its
 * directory continues an incarnation that has passed this check. */
bool copies_is_checked(struct host *h);
/* Marks the directory as a copy, and stops the daemon. @witness: the member that knows better. */
void copies_stop(struct host *h, const char *witness);
/* The same, because the member @recovered now runs a new cluster (node/members/recovery.h). */
void copies_stop_as_superseded(struct host *h, const char *recovered);

/* Reports this host's progress to the connected members. */
void copies_send(struct host *h);
void copies_on_message(void *copies, uint32_t seat, const struct peer_message *m);
/* Twice a second; @copies: a struct copies. */
void copies_tick(void *copies);
/* Brings the files up to date before the process exits. May block. */
void copies_save(struct copies *c);

#endif
