/* node/light/light.h: connects the cache and the fetches of a light member to its daemon.
 * See node/light/README.md. Loop thread, unless stated. */
#ifndef NODE_LIGHT_LIGHT_H
#define NODE_LIGHT_LIGHT_H

#include "node/host/host.h"
#include "node/light/fetches.h"

struct light {
    struct host *host;
    struct fetches *fetches;   /* NULL on a full member; any thread */
    struct chunk_cache *cache; /* owned by the store */
    struct fetch_sources sources;
    pthread_t writer; /* writes replies to the cache */
    uv_work_t fit;    /* adapts the cache to the free space of its disk */
    uint64_t fit_ns;  /* when that is next due; UINT64_MAX while it runs */
    uint64_t reserve; /* bytes that the cache leaves free, besides the reserve of imports */
    uint64_t logged_errors, log_ns; /* further errors of the cache are logged from that time on */
};

/* Gives the store of a light member its cache. Call it before other threads use the store. Returns
 * 0, or -errno with a message in @error. */
int light_open(struct light *l, struct host *h, char *error, size_t error_size);
/* Ends the waits and the thread. Calls that come later fail. */
void light_stop(struct light *l);
void light_free(struct light *l);

/* The members that this host can ask for file data now. */
struct fetch_sources light_sources(const struct host *h);
/* Every tick; @light: a struct light. */
void light_tick(void *light);
/* After every wake-up of the loop. */
void light_drain(struct light *l);
void light_on_message(void *light, uint32_t seat, const struct peer_message *m);
/* Packs the key `cache` of `stats` and `status`. Only for a host with a cache. */
void light_pack(const struct light *l, struct buffer *b);

#endif
