/* node/waiting_room.h: delays the calls on the mount and the admin requests until this host's store
 * can serve them. That is once it has reached LEVEL_FLOOR (node/members/migration.h), and has
 * applied the first slot, which dates the root directory of a new cluster.
 *
 * A call waits as it does without a quorum, and an admin request fails at its usual deadline. Only
 * what needs no quorum continues, such as stale reads, statfs and the status. */
#ifndef NODE_WAITING_ROOM_H
#define NODE_WAITING_ROOM_H

#include "node/host/host.h"

/* Serves an admin request, and takes ownership of @fd, which may be -1. */
typedef void waiting_handler(void *context, struct admin_request *r, const char *method,
                             const msgpack_object *params, int fd);

struct waiting_room {
    struct host *host;
    _Atomic bool is_open; /* it stays open. Until then, reads wait in node/engine/reads.h */
    pthread_mutex_t lock; /* for `changes`; no other function is called under it */
    struct request *changes;
    struct waiting_request *requests;
    waiting_handler *serve;
    void *context;
};

void waiting_room_init(struct waiting_room *w, struct host *h, waiting_handler *serve,
                       void *context);

/* ---- any thread ---- */

/* Returns true if the new change @r has to wait, in which case it is submitted later. */
[[nodiscard]] bool waiting_room_takes_change(struct waiting_room *w, struct request *r);
/* Ends @r if it is waiting here. It must already be marked as cancelled. */
void waiting_room_cancel(struct waiting_room *w, struct request *r);

/* ---- loop thread ---- */

/* Keeps an admin request until the migration has ended. @method must be a constant. */
void waiting_room_add_request(struct waiting_room *w, struct admin_request *r, const char *method,
                              const msgpack_object *params, int fd);
/* Before the first mount, and every tick; @room: a struct waiting_room. */
void waiting_room_tick(void *room);
/* Ends everything that waits. The host's reads and changes must already be stopped. */
void waiting_room_stop(struct waiting_room *w);

#endif
