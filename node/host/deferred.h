/* node/host/deferred.h: an admin request whose reply comes later. Loop thread.
 *
 * If its module has not replied by the deadline, or when the host begins to stop, the request fails
 * here. A module therefore only checks deferred_is_open() before it continues its work. */
#ifndef NODE_HOST_DEFERRED_H
#define NODE_HOST_DEFERRED_H

#include "rpc/admin.h"

/* All zeros is a closed request. */
struct deferred {
    struct admin_request *request;
    const char *command;    /* begins each error message, for example "upgrade finish" */
    const char *on_timeout; /* the cause and the remedy; NULL: there is no quorum */
    uint64_t deadline_ns;
    struct deferred **list, *next;
};

/* Adds @request to @list, for 10 s at most. The strings must outlive it. */
void deferred_open(struct deferred *d, struct deferred **list, struct admin_request *request,
                   const char *command, const char *on_timeout);

static inline bool deferred_is_open(const struct deferred *d)
{
    return d->request != NULL;
}

/* These reply and close @d. They do nothing if it is closed. */
void deferred_reply(struct deferred *d, const struct buffer *result);
void deferred_fail(struct deferred *d, const char *why);

/* Fails the requests of @list that have timed out, or all of them if @is_stopping. */
void deferred_expire(struct deferred **list, bool is_stopping);

#endif
