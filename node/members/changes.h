/* node/members/changes.h: the membership changes that `paxfs member` requests. Each change is
 * validated and submitted to the log, and the reply is sent once it is in effect. Repeating a
 * completed change succeeds, but needs a quorum too. A member is removed or replaced only after its
 * claim generation has ended. Loop thread. */
#ifndef NODE_MEMBERS_CHANGES_H
#define NODE_MEMBERS_CHANGES_H

#include "node/host/host.h"
#include "node/members/seen_names.h"
#include "node/writebehind/recalls.h"

struct changes {
    struct host *host;
    struct recalls *recalls;
    struct change *list;
    struct seen_names seen;
};

/* `paxfs member add`, remove, promote, replace and set-addr. */
void changes_on_add(void *changes, struct admin_request *r, const msgpack_object *params);
void changes_on_remove(void *changes, struct admin_request *r, const msgpack_object *params);
void changes_on_promote(void *changes, struct admin_request *r, const msgpack_object *params);
void changes_on_replace(void *changes, struct admin_request *r, const msgpack_object *params);
void changes_on_set_address(void *changes, struct admin_request *r, const msgpack_object *params);
/* Replies to requests that have completed or timed out. Every tick; @changes: a struct changes. */
void changes_tick(void *changes);
/* Fails all pending requests because the daemon is stopping. */
void changes_stop(struct changes *all);

#endif
