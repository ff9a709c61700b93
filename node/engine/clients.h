/* node/engine/clients.h: this node's client session: requests of the frontend become numbered
 * commands, and find their outcome again: exactly once.
 *
 * Requests enter from any thread, become commands on the loop thread, and end on the store thread.
 * At most SESSION_OPEN_MAX are open above the lowest unanswered one; the rest wait in order. Each
 * is one call of a process that waits (or one of the few of the node itself), and leaves when its
 * caller no longer does. All together hold CLIENT_BYTES_MAX; a patient one (fs/request.h) that
 * finds no room waits for some, ROOM_WAIT_NS at most, and then ends with -ENOMEM. That long a FUSE
 * worker may read no INTERRUPT, which is what a call's patience allows for. One that is not patient
 * (the node's own: few, small, and from the loop, which must not wait) finds room always.
 *
 * The cluster may end the session of a node that was silent (FS_SESSION_EXPIRE). A command of an
 * epoch that has ended is FENCED: it was not applied, and never will be. Then the session is opened
 * anew, and what was fenced is numbered again in its old order, before all that waits. What is not
 * known to be fenced stays open under its former epoch until its own result comes. But a request
 * that is bound to an epoch (fs/request.h) ends with it: -EIO.
 *
 * A change that finds the cluster full changes nothing, and waits for clients_on_space(), to be
 * numbered anew: deleted files may be about to give space back (node/space/pending_space.h). So
 * does one that is refused for what another host has claimed, until that term is over
 * (fs/store/claims.h). Both are for patient ones: others end with the error, but for those that say
 * that they await terms. Any change for which space can be reclaimed (fs/apply/apply_space.h) waits
 * for clients_on_usage() instead, without a time limit. */
#ifndef NODE_CLIENTS_H
#define NODE_CLIENTS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "base/histogram.h"
#include "consensus/command.h"
#include "fs/request.h"
#include "fs/store/store.h"
#include "node/engine/takeover_commands.h"

#define ROOM_WAIT_NS (2 * NS_PER_S)

/* Where the time of this host's changes goes; each stage begins where the one before ends. */
struct stages {
    struct histogram queue;  /* handed over by the frontend .. numbered, and proposed */
    struct histogram decide; /* .. decided, and handed to the store */
    struct histogram apply;  /* .. committed */
    struct histogram answer; /* .. written to the kernel */
};

struct numbered; /* a request's command, until its result came */

struct clients {
    uint64_t node_id, life;
    _Atomic bool refused; /* the cluster knows a later life of this node: a copy of its directory */
    void (*wake)(void *context);
    void *wake_context;
    /* While `has_last_resort` is set, a patient change ends with ENOSPC only if this returns false
     * for it (node/space/volume_purge.h). Called on the loop, under the lock. */
    bool (*awaits_last_resort)(void *context, const struct command *change);
    void *last_resort_context;
    _Atomic bool has_last_resort;
    pthread_mutex_t lock;    /* of what follows */
    pthread_cond_t room;     /* signalled when there is room, or the waiting have to look again */
    struct request *waiting; /* not yet commands: first what was fenced, then first come first */
    struct request *full;    /* changes that found no space */
    struct request *claimed; /* changes that another host's term is in the way of */
    uint64_t bytes;          /* of all changes that have not ended */
    bool closed;
    uint64_t epoch;  /* the newest; 0: the session was not open yet */
    uint64_t fenced; /* the highest that is known to have ended; == epoch: a new one is needed */
    bool opening;    /* a session open is on its way */
    uint64_t sequence_next,
        low; /* low: lowest without a result; == sequence_next when there is none */
    struct numbered *open[SESSION_OPEN_MAX]; /* of `epoch`, at sequence % SESSION_OPEN_MAX */
    struct numbered *former;                 /* of epochs before */
    uint32_t former_count;
    struct takeover_session *kept;   /* what the next daemon is to know; NULL: there will be none */
    struct inherited_commands heirs; /* what the daemon before had under way */
    struct stages stages;            /* needs no lock */
};

/* @wake is called (any thread) when clients_next() may have something. */
void clients_init(struct clients *c, uint64_t node_id, uint64_t life, void (*wake)(void *context),
                  void *context);
void clients_deinit(struct clients *c);
/* Before all else: keep in @kept what the next daemon has to know. @resumes: the last daemon did,
 * and its mount goes on: so does its session, if it had one. True: it does; no open is needed. */
bool clients_keep(struct clients *c, struct takeover_session *kept, bool resumes);
/* Loop thread. Changes wait for space. */
bool clients_want_space(struct clients *c);
/* Loop thread. The cluster has space for @space bytes more: changes that need no more try again.
 * @is_more_to_come: the others go on waiting, else they end with ENOSPC, or try once more if they
 * fit now or exceeded a quota. */
void clients_on_space(struct clients *c, uint64_t space, bool is_more_to_come);
/* Loop thread. The last resort has found space: the changes that wait for space begin again. */
void clients_renew_waits(struct clients *c);
/* Loop thread. The usage is @space: repeats the changes that wait for reclaimed space and fit now,
 * or have waited for a while. Returns true if others remain, and sets @reclaim to the FS_RECLAIM for
 * the one that lacks the least. */
bool clients_on_usage(struct clients *c, uint64_t space, struct fs_command *reclaim);
struct claims;
/* Any thread. Changes wait for the end of a term; how many for that of @term. */
bool clients_wait_for_terms(struct clients *c);
uint32_t clients_wait_for(struct clients *c, uint64_t term);
/* Loop thread. The store has @terms now: whose term is over tries again. */
void clients_on_terms(struct clients *c, struct claims *terms);
/* Any thread. All calls that the last daemon left are here. */
void clients_on_repeated(struct clients *c);
/* Any thread. Of what the last daemon had under way something may yet happen. */
bool clients_has_heirs(struct clients *c);
/* Any thread. The last daemon gave the change of @call a number, under which it is to go again. */
bool clients_has_heir(struct clients *c, uint64_t call);

/* Any thread. Fails the request at once when the node is stopping or it is cancelled already; may
 * wait (see above). */
void clients_submit(struct clients *c, struct request *r);
/* Any thread. End @r with -ECANCELED if it has no number yet (or no longer one): it then never gets
 * one. May come before and during clients_submit(), not after the callback. */
void clients_cancel(struct clients *c, struct request *r);

/* Loop thread. The command that opens the session, for the core: the first one. The caller owns the
 * reference. NULL: no memory. */
struct command *clients_session_open(struct clients *c);
/* A session of this life of the node has been opened: that is in the log. Any thread. */
bool clients_are_open(struct clients *c);
/* Loop thread: the next command for the core: a request, numbered; or, when the session was ended
 * by others, the one that opens it anew. NULL when there is none, the session is not open, or too
 * many are unanswered. The caller owns the reference. */
struct command *clients_next(struct clients *c);

/* Store thread: a command of this node, handed to the store at @decided_ns, was applied. Returns
 * true when clients_next() is worth a call: the session has just opened or ended, or room was made.
 */
bool clients_on_result(struct clients *c, const struct command *command, uint64_t slot,
                       uint64_t decided_ns, const struct store_applied *result);
/* A snapshot was installed into @store: the results of the slots that it skipped never come. End
 * what it says was applied, number anew what it says never will be. The store thread, or another
 * while that one is quiet. Calls the wake function. */
void clients_on_installed(struct clients *c, struct store *store);
/* Since when the request behind @command waits, and when it got its number. False: there is none
 * (any more). Any thread. */
bool clients_since(struct clients *c, const struct command *command, uint64_t *submitted_ns,
                   uint64_t *numbered_ns);
/* Bytes of all changes that have not ended. */
uint64_t clients_bytes(struct clients *c);

/* End every request that waits, and every later one, with @error. Loop thread, core stopped. */
void clients_fail(struct clients *c, int error);

#endif
