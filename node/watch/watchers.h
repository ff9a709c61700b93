/* node/watch/watchers.h: serves `paxfs watch`.
 *
 * The admin request `watch {directory, since, verify}` brings the write end of a pipe. A thread
 * writes the records (node/watch/watch_records.h) to it, until the client closes it or the daemon
 * stops. A client that does not read blocks only that thread. The reply is {found}; it is false,
 * and no thread starts, if `verify` is set and the local store has no such directory. Loop thread.
 */
#ifndef NODE_WATCHERS_H
#define NODE_WATCHERS_H

#include "node/watch/watch_log.h"
#include "fs/store/store.h"
#include "rpc/admin.h"

enum { WATCHERS_MAX = 32 };

struct watcher;

struct watchers {
    struct watch_log *log; /* NULL: requests are refused */
    struct store *store;
    uint64_t cluster_id;
    struct watcher *all[WATCHERS_MAX];
};

/* Takes @fd. */
void watchers_on_request(struct watchers *w, struct admin_request *r, const msgpack_object *params,
                         int fd);
bool watchers_are_active(const struct watchers *w);
/* Joins the threads that have ended. */
void watchers_tick(void *watchers);
/* Ends all threads, and refuses further requests. */
void watchers_stop(struct watchers *w);

#endif
