/* node/members/founding.h: gives a new cluster its feature level before anything else uses it.
 * Loop thread, except for `is_due`.
 *
 * The state before slot 1 has feature level 1, because every founding host must compute the same
 * state, whatever its version. The first leader raises the level at once. Until then, calls on the
 * mount and admin requests wait, so that they see only the final level. They do not wait for a
 * member that has disconnected, or for longer than 5 s; the level then rises as soon as it can. */
#ifndef NODE_MEMBERS_FOUNDING_H
#define NODE_MEMBERS_FOUNDING_H

#include "node/members/levels.h"

typedef void (*founding_handler)(void *part, struct admin_request *r, const msgpack_object *params);

struct founding {
    struct levels *levels;
    bool is_new;         /* the state directory is from `paxfs init`, and was never in use */
    _Atomic bool is_due; /* no reads are served */
    uint64_t until_ns;   /* the end of the wait; 0: it has not begun */
    struct waiting_request *waiting;
};

void founding_init(struct founding *f, struct levels *levels);
/* Every tick, and when the host stops; @founding: a struct founding. */
void founding_tick(void *founding);
/* Calls @handle, now or as soon as the feature level is final. Unless @level is 0, the request
 * must first pass operator_refuses(). */
void founding_dispatch(struct founding *f, founding_handler handle, void *part, uint32_t level,
                       struct admin_request *r, const msgpack_object *params);

#endif
