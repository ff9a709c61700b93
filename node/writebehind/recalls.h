/* node/writebehind/recalls.h: ends the claim generations (fs/store/claims.h) that something on this
 * host waits for: a read or a change in a directory that another host has claimed, the removal of a
 * member, or in rare cases a backup or snapshot (returned.h).
 *
 * This host submits FS_WANT, and the claimer normally yields within milliseconds. If the claimer
 * has crashed or hangs, this host ends the generation with FS_END (fs/writebehind/recall.h). Loop
 * thread. */
#ifndef NODE_WRITEBEHIND_RECALLS_H
#define NODE_WRITEBEHIND_RECALLS_H

#include "base/histogram.h"
#include "fs/writebehind/recall.h"
#include "node/host/host.h"
#include "node/writebehind/buffer_inquiry.h"

/* An open generation that blocks calls on this host. */
struct recalls_term {
    uint64_t number, node;
    uint64_t dir;   /* a directory that a call waits for; 0: unknown */
    uint32_t calls; /* how many calls wait */
    uint64_t since_ns;
};

struct recalls {
    struct host *host;
    _Atomic bool waits; /* a call waits, so each commit must wake the loop */
    struct recall recall;
    struct buffer_inquiry inquiry;
    uint32_t wanted_level; /* see recalls_want_level() */
    struct {               /* set by returned_tick() after each election */
        uint64_t count;    /* as in struct host */
        uint64_t last;     /* the newest generation that may have begun before it; 0: none */
    } election;

    /* For reports. */
    uint32_t count;
    struct recalls_term terms[SESSIONS_MAX];
    uint64_t total;        /* generations that have blocked a call */
    uint64_t ended;        /* generations that this host ended because the claimer did not yield */
    struct histogram took; /* from the first blocked call to the end of the generation */
};

/* Reads the generations from the local store. 0 or -errno. */
int recalls_read_claims(struct host *h, struct claims *terms);
/* Resumes the calls whose generation has ended, and recalls the other generations. Call it after
 * each commit and several times a second; it returns immediately if no call waits. */
void recalls_drain(struct recalls *r);
/* Recalls all generations, including this host's, until the cluster is at the feature level @level.
 * 0: no level is being raised. */
void recalls_want_level(struct recalls *r, uint32_t level);
/* Recalls the generations that are open at the first call, and returns true once they have ended:
 * the local store then has all of their changes. Call it several times a second. *@last must be 0
 * at the first call, which stores the newest generation there. @recalls: a struct recalls. */
bool recalls_end(void *recalls, uint64_t *last);
/* The same for the generation of @node alone. */
bool recalls_end_host(void *recalls, uint64_t node, uint64_t *last);
/* On the leader, ends a generation that a member began just before its removal. Twice a second. */
void recalls_tick(void *recalls);

#endif
