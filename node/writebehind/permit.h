/* node/writebehind/permit.h: decides whether this host may use write-behind. Loop thread.
 *
 * A replicated setting (FS_WORK_AHEAD) enables write-behind for the whole cluster. A new cluster
 * takes it from `paxfs init` (state/choice.h); an upgraded one keeps it until an administrator
 * runs `paxfs ahead`. Even when it is on, a host takes no claims, and yields those that it has,
 * while one of the conditions in enum permit_verdict holds. */
#ifndef NODE_WRITEBEHIND_PERMIT_H
#define NODE_WRITEBEHIND_PERMIT_H

#include "node/writebehind/recalls.h"

enum permit_verdict {
    PERMIT_NO_LEVEL, /* the cluster has not formed, or is migrating */
    PERMIT_GIVEN,
    PERMIT_OFF,       /* the replicated setting is off */
    PERMIT_SYNC,      /* the mount has the option `sync` or `dirsync` */
    PERMIT_NO_HOLDER, /* no paxfs-holder would preserve the buffer if the daemon crashed */
    PERMIT_NO_ROOM,   /* the cluster or the local disk is nearly full */
    PERMIT_ARBITER,   /* a majority needs the arbiter, which confirms no change early */
};

struct permit {
    struct host *host;
    struct recalls *recalls;
    enum permit_verdict verdict;
    uint64_t updated_ns;
    _Atomic bool is_stale; /* the verdict is to be updated at the next tick */
    enum choice choice;    /* of `paxfs init`, until the cluster has it */
    bool has_choice;       /* `choice` was read */
    bool is_submitted;     /* an FS_WORK_AHEAD is in flight */
    /* The file with the choice is removed once the cluster has the setting. */
    bool is_removal_due;
    uv_work_t removal;
    int removal_error;
    /* `paxfs ahead on|off` */
    struct admin_request *request;
    bool is_requested; /* the command in flight is that of this request */
    bool is_wanted;    /* the request is for `on` */
    bool is_decided;   /* its command is applied; `off` then waits for the open generations */
    uint64_t last;     /* for recalls_end() */
    enum fs_set_verdict change;
};

/* Every tick; @permit: a struct permit. */
void permit_tick(void *permit);
/* Updates the verdict immediately, because the mount or the free space has changed. */
void permit_update(struct permit *p);
/* One command may have taken much of the free space, as a snapshot's reserve does. Any thread. */
void permit_on_space_taken(struct permit *p);
/* `paxfs ahead`: applies the parameter `set` ("on" or "off"), if any, and replies with the state.
 */
void permit_on_request(void *permit, struct admin_request *r, const msgpack_object *params);
/* Packs `on`, `decided`, `allowed_here` and `why_not`. */
void permit_pack(struct buffer *b, const struct permit *p);

#endif
