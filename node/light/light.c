#include "node/light/light.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/log.h"
#include "base/text/advice.h"
#include "fs/store/read/light_query.h"
#include "node/host/roster.h"
#include "node/writebehind/writebehind.h"
#include "state/cache_size.h"

#define FIT_INTERVAL_NS (100 * NS_PER_MS)
#define LOG_INTERVAL_NS (60 * NS_PER_S)
/* A host is suspended below the floor of its disk, and resumes at twice the floor. */
enum { RESERVE_FLOORS = 3 };

static void send_request(void *host, uint32_t member, const struct peer_chunk_get *get)
{
    const struct host *h = host;
    transport_send(h->transport, UINT32_C(1) << member,
                   &(struct peer_message){.kind = PEER_CHUNK_GET, .chunk_get = *get});
}

static void resume(void *host, struct request *r)
{
    struct host *h = host;
    if (r->fetch.purpose == FETCH_FOR_WRITE)
        writebehind_on_fetched(h->writebehind, r);
    else
        reads_run_soon(&h->reads, r);
}

static void *writer_main(void *fetches)
{
    while (fetches_store_next(fetches)) {
    }
    return NULL;
}

static int open_cache(struct light *l, uint64_t size)
{
    struct host *h = l->host;
    int rc = store_open_cache(h->store, h->config.node_id, size, &l->cache);
    if (rc)
        return rc;
    l->fetches = fetches_new(&(struct fetches_edges){.cache = l->cache,
                                                     .first_number = h->process,
                                                     .context = h,
                                                     .send = send_request,
                                                     .wake = host_wake,
                                                     .resume = resume});
    rc = l->fetches ? -pthread_create(&l->writer, NULL, writer_main, l->fetches) : -ENOMEM;
    if (rc == 0)
        pthread_setname_np(l->writer, "cache");
    return rc;
}

static uint64_t cache_size(const struct host *h)
{
    char text[CACHE_SIZE_TEXT_SIZE];
    uint64_t size;
    int rc = cache_size_load(h->state_dir, text);
    if (rc)
        log_event(LOG_WARN,
                  "event=cache_size_unreadable error=\"%s\" what_to_do=\"the default size applies; "
                  "run %s\"",
                  strerror(-rc), ESCAPED_IN_QUOTES(COMMAND("config set cache-size SIZE")));
    rc = cache_size_parse(rc ? CACHE_SIZE_AUTO : text, &size);
    ASSERT(rc == 0);
    return cache_size_on_disk(size, h->room.total);
}

int light_open(struct light *l, struct host *h, char *error, size_t error_size)
{
    *l = (struct light){.host = h};
    int rc = h->config.is_light ? open_cache(l, cache_size(h)) : 0;
    if (rc)
        snprintf(error, error_size,
                 "cannot create the cache in %s: %s; check that directory's disk, or reduce the "
                 "setting cache-size",
                 h->state_dir, strerror(-rc));
    return rc;
}

void light_stop(struct light *l)
{
    if (!l->fetches)
        return;
    fetches_close(l->fetches);
    pthread_join(l->writer, NULL);
}

void light_free(struct light *l)
{
    fetches_free(l->fetches);
    l->fetches = NULL;
}

struct fetch_sources light_sources(const struct host *h)
{
    struct fetch_sources sources = {.members = 0};
    if (!h->driver || membership_is_empty(&h->membership))
        return sources;
    EACH_DATA_SEAT (h, seat) {
        struct transport_peer_view peer;
        if (!roster_has_copy(h, seat) || !roster_connected(h, seat, &peer) ||
            peer.connected_ns == 0) /* only the messages of the core are relayed */
            continue;
        bool is_leader = roster_node_at(h, seat) == driver_view(h->driver)->leader;
        sources.members |= UINT32_C(1) << seat;
        sources.leader |= (uint32_t)is_leader << seat;
        sources.round_trip_ns[seat] = peer.round_trip_us * 1000;
    }
    sources.transit = transport_direct_arrivals(h->transport, clock_now_ns());
    sources.absent = roster_data(h) & ~sources.members;
    return sources;
}

static void fit_cache(uv_work_t *work)
{
    struct light *l = container_of(work, struct light, fit);
    chunk_cache_fit(l->cache, l->reserve + store_import_reserve(l->host->state_dir));
}

static void on_fitted(uv_work_t *work, int status)
{
    (void)status;
    container_of(work, struct light, fit)->fit_ns = clock_now_ns() + FIT_INTERVAL_NS;
}

static void log_errors(struct light *l)
{
    uint64_t errors = chunk_cache_totals(l->cache).errors;
    if (errors == l->logged_errors || clock_now_ns() < l->log_ns)
        return;
    log_event(LOG_WARN,
              "event=cache_errors count=%" PRIu64
              " what_to_do=\"check the disk of %s; the affected data is fetched again\"",
              errors - l->logged_errors, l->host->state_dir);
    l->logged_errors = errors;
    l->log_ns = clock_now_ns() + LOG_INTERVAL_NS;
}

void light_tick(void *light)
{
    struct light *l = light;
    if (!l->fetches)
        return;
    l->sources = light_sources(l->host);
    if (clock_now_ns() < l->fit_ns)
        return;
    log_errors(l);
    l->fit_ns = UINT64_MAX;
    l->reserve = RESERVE_FLOORS * l->host->room.shares.floor;
    int rc = uv_queue_work(&l->host->loop, &l->fit, fit_cache, on_fitted);
    ASSERT(rc == 0);
}

void light_drain(struct light *l)
{
    if (l->fetches)
        fetches_advance(l->fetches, &l->sources, clock_now_ns());
}

void light_on_message(void *light, uint32_t seat, const struct peer_message *m)
{
    const struct light *l = light;
    if (l->fetches)
        fetches_on_chunk(l->fetches, seat, &m->chunk, clock_now_ns());
}

void light_pack(const struct light *l, struct buffer *b)
{
    const struct chunk_cache_totals cache = chunk_cache_totals(l->cache);
    const struct fetch_totals fetches = fetches_totals(l->fetches);
    pack_text(b, "cache");
    pack_map(b, 9);
    pack_key_u64(b, "size", chunk_cache_capacity(l->cache) * CHUNK_SIZE);
    pack_key_u64(b, "used", cache.entries * CHUNK_SIZE);
    pack_key_u64(b, "hits", cache.hits);
    pack_key_u64(b, "misses", cache.misses);
    pack_key_u64(b, "errors", cache.errors);
    pack_key_u64(b, "waiting", fetches.waiting);
    pack_key_u64(b, "fetched_bytes", fetches.bytes);
    pack_key_u64(b, "direct_reads", fetches.direct_reads);
    pack_key_u64(b, "fetch_failures", fetches.failures);
}
