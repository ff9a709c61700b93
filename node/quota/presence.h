/* node/quota/presence.h: decides whether another host is healthy, before a program on this host
 * begins to share a quota with it (node/quota/README.md#bars). Loop thread.
 *
 * A host that was just cut off still has its session. It therefore counts as healthy only after it
 * has reported a slot that was chosen after the question. */
#ifndef NODE_QUOTA_PRESENCE_H
#define NODE_QUOTA_PRESENCE_H

#include "node/host/host.h"

enum presence_state {
    PRESENCE_UNKNOWN, /* ask again */
    PRESENCE_HEALTHY,
    PRESENCE_SILENT,   /* its session has expired */
    PRESENCE_RETURNED, /* so recently that its replaced programs may still be running */
};

/* This host's observations of one member. All zeros: none. */
struct presence {
    struct host *host;
    uint64_t epoch, life; /* of its session; epoch 0: expired */
    uint64_t returned_ns; /* when it reopened an expired session; 0: never */
    uint64_t asked_ns;    /* when the no-op of the open question was submitted; 0: none is open */
    uint64_t asked_slot;  /* not below that no-op's slot; 0: it is in flight */
    uint64_t healthy_ns;  /* the member has followed the log after this time */
};

/* Reads the sessions of all members. Returns false if the store cannot be read now. */
bool presence_observe(struct presence members[MEMBERS_MAX], struct host *h);
/* The state of member @seat at some time after @since_ns, for a program that it started in its
 * session's @epoch. */
enum presence_state presence_check(struct presence members[MEMBERS_MAX], struct host *h,
                                   uint32_t seat, uint64_t epoch, uint64_t since_ns);

#endif
