/* node/light/fetches.h: a light member's requests for chunks, and the calls that wait for them.
 *
 * A fetch is one `chunk_get`. It is queued, then sent to one member after another until a reply is
 * complete, and then written to the cache. Calls that need the same chunks share a fetch. The end
 * of a wait does not promise that the chunks are cached: the call looks again.
 *
 * Replies share their connection with small reads and with proposals. Large reads therefore request
 * only as much as the link carries in a moment, which is measured within each large reply.
 *
 * The module has no threads, sockets or clock of its own. */
#ifndef NODE_LIGHT_FETCHES_H
#define NODE_LIGHT_FETCHES_H

#include "consensus/links/transit.h"
#include "fs/request.h"
#include "fs/store/cache/chunk_cache.h"
#include "rpc/codec.h"

/* A fetch goes to the next member after this time without progress, plus a round trip. The time
 * doubles whenever all members have failed, so that slow disks and links also get to finish. */
#define FETCH_PATIENCE_NS     (300 * NS_PER_MS)
#define FETCH_PATIENCE_NS_MAX (10 * NS_PER_S)
/* For this long after a failure, other members are preferred. */
#define FETCH_AVOID_NS (30 * NS_PER_S)

/* The members that can be asked. */
struct fetch_sources {
    uint32_t members; /* a mask of member indexes */
    uint32_t leader;  /* likewise */
    uint32_t absent;  /* the other full members */
    uint64_t round_trip_ns[MEMBERS_MAX];
    const struct transit *transit; /* may be NULL */
};

struct fetches_edges {
    struct chunk_cache *cache;
    /* Random, because a reply for the previous daemon can arrive on a new connection. */
    uint64_t first_number;
    void *context;
    /* Under the lock, from fetches_advance(). */
    void (*send)(void *context, uint32_t member, const struct peer_chunk_get *get);
    /* Asks for a call of fetches_advance(). Any thread. */
    void (*wake)(void *context);
    /* The wait of @r has ended. Any thread, without the lock. */
    void (*resume)(void *context, struct request *r);
};

struct fetches;

struct fetches *fetches_new(const struct fetches_edges *edges); /* NULL: no memory */
/* Ends all waits, also later ones, with -EIO. */
void fetches_close(struct fetches *all);
/* After fetches_close(), once fetches_store_next() has returned false. */
void fetches_free(struct fetches *all);

/* ---- any thread ---- */

/* Fetches the span in r->fetch, which has at most FETCH_CHUNKS_MAX chunks, and resumes @r once. */
void fetches_wait(struct fetches *all, struct request *r);
/* Ends the wait of @r with -EIO, even if it has not begun yet. */
void fetches_cancel(struct fetches *all, struct request *r);
/* Fetches @span when no call needs the link, and gives up at the first failure. */
void fetches_read_ahead(struct fetches *all, const struct chunk_span *span);
/* Waits for a complete reply, writes it to the cache, and resumes its calls. Returns false once
 * the module is closed. */
bool fetches_store_next(struct fetches *all);

struct fetch_totals {
    uint64_t waiting; /* calls */
    uint64_t bytes, direct_reads;
    uint64_t failures; /* requests that a member refused, or did not answer in time */
};
struct fetch_totals fetches_totals(struct fetches *all);

/* ---- loop thread ---- */

/* Sends the queued fetches, and handles timeouts. Also call it every few milliseconds. */
void fetches_advance(struct fetches *all, const struct fetch_sources *sources, uint64_t now_ns);
void fetches_on_chunk(struct fetches *all, uint32_t member, const struct peer_chunk *chunk,
                      uint64_t now_ns);

#endif
