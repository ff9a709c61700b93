/* node/members/levels.h: raises the cluster's feature level (base/level.h) once all members support
 * the new level. Loop thread.
 *
 * An older program must never open files that contain commands of a level that it does not support.
 * Each member therefore first writes the new level into its state directory, and promises to keep
 * it there for its current incarnation. Only then may a command of that level, including the raise
 * itself, enter any log. The raise lists these incarnations, and has no effect if a member is
 * missing from the list or has started a new incarnation. An unused promise can thus be withdrawn
 * by the next incarnation, and the host can be downgraded again.
 *
 * The leader starts a raise automatically when all members have supported the level for ABLE_NS, or
 * immediately if the filesystem is empty. `paxfs upgrade finish` starts it without waiting. */
#ifndef NODE_MEMBERS_LEVELS_H
#define NODE_MEMBERS_LEVELS_H

#include "node/host/host.h"

struct levels {
    struct host *host;
    uint32_t promised; /* level promised in this incarnation; 0: none */
    uint32_t wanted;   /* level that the members are asked to promise; 0: no raise in progress */
    uint32_t able;     /* highest level that all members support */
    uint64_t able_ns;  /* when `able` last changed */
    uint64_t told_ns;
    bool is_under_way;               /* the raise command is in flight */
    uint64_t submitted_ns;           /* when the raise command was last submitted */
    struct admin_request *request;   /* `paxfs upgrade finish` */
    bool is_requested;               /* `wanted` is that of a request, and ends with it */
    char obstacle[ADMIN_ERROR_SIZE]; /* the cause that the request reports if it times out */
    int promise_error;               /* of the last attempt to write a promise; 0 or -errno */
    struct {
        uv_work_t work;
        uint32_t level; /* is being written to the state directory; 0: none */
        int error;
    } writing;
};

/* Every tick; @levels: a struct levels. */
void levels_tick(void *levels);
void levels_on_message(void *levels, uint32_t seat, const struct peer_message *m);
void levels_on_finish(void *levels, struct admin_request *r, const msgpack_object *params);
/* Returns the feature level that this host is raising, once all members have promised it. Only
 * claims can then delay the raise. Otherwise returns 0. */
uint32_t levels_ready(const struct levels *l);
/* Returns the feature level of the replicated state, as far as this host knows. */
uint32_t levels_now(const struct host *h);
/* Records that a program must support @level to open this state directory. 0 or -errno. */
int levels_note(struct host *h, uint32_t level);

#endif
