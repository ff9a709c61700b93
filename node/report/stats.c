#include "node/report/stats.h"

#include <errno.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/text/errno_name.h"
#include "node/host/roster.h"
#include "rpc/connection.h"

static void pack_histogram(struct buffer *b, const struct histogram_view *v)
{
    uint32_t used = HISTOGRAM_BUCKETS;
    while (used > 0 && v->buckets[used - 1] == 0)
        used--;
    pack_key_u64(b, "count", v->count);
    pack_key_u64(b, "sum_us", v->sum_ns / 1000);
    pack_text(b, "buckets");
    pack_array(b, used);
    for (uint32_t i = 0; i < used; i++)
        pack_u64(b, v->buckets[i]);
}

static void pack_bounds(struct buffer *b)
{
    pack_text(b, "bucket_us");
    pack_array(b, HISTOGRAM_BUCKETS - 1);
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS - 1; i++)
        pack_u64(b, histogram_bound_us(i));
}

/* Packs the operations that came. Each is looked at once, since more may come meanwhile. */
static void pack_operations(struct buffer *b, const struct operations *o)
{
    struct histogram_view took[OPERATION_KINDS];
    uint32_t seen = 0;
    for (uint32_t i = 0; i < OPERATION_KINDS; i++) {
        histogram_view(&o->kinds[i].took, &took[i]);
        seen += took[i].count > 0;
    }
    pack_text(b, "operations");
    pack_array(b, seen);
    for (uint32_t i = 0; i < OPERATION_KINDS; i++) {
        if (took[i].count == 0)
            continue;
        pack_map(b, 6);
        pack_key_text(b, "name", operation_name(i));
        pack_key_u64(b, "errors", atomic_load(&o->kinds[i].errors));
        pack_key_u64(b, "failures", atomic_load(&o->kinds[i].failures));
        pack_histogram(b, &took[i]); /* 3 */
    }
}

/* Packs the errnos that were answered, and EIO and ENOSPC from the start: a rate needs a 0 before
 * the 1. */
static void pack_errnos(struct buffer *b, const struct operations *o)
{
    uint64_t counts[ERRNOS_MAX];
    bool is_told[ERRNOS_MAX];
    uint32_t told = 0;
    for (int i = 0; i < ERRNOS_MAX; i++) {
        counts[i] = atomic_load(&o->errnos[i]);
        is_told[i] = counts[i] > 0 || i == EIO || i == ENOSPC;
        told += is_told[i];
    }
    pack_text(b, "errnos");
    pack_array(b, told);
    for (int i = 0; i < ERRNOS_MAX; i++) {
        if (!is_told[i])
            continue;
        const char *name = errno_name(i);
        pack_map(b, 2);
        pack_key_text(b, "name", name ? name : "other");
        pack_key_u64(b, "count", counts[i]);
    }
}

static void pack_stages(struct buffer *b, const struct sources *sources,
                        const struct histogram_view *syncs)
{
    const struct stages *s = &sources->host->clients.stages;
    const struct {
        const char *name;
        const struct histogram *took;
    } stages[] = {
        {"queue", &s->queue},
        {"decide", &s->decide},
        {"apply", &s->apply},
        {"answer", &s->answer},
        {"recall", &sources->recalls->took},
    };
    pack_text(b, "stages");
    pack_array(b, ARRAY_COUNT(stages) + 1);
    for (size_t i = 0; i < ARRAY_COUNT(stages); i++) {
        struct histogram_view v;
        histogram_view(stages[i].took, &v);
        pack_map(b, 4);
        pack_key_text(b, "name", stages[i].name);
        pack_histogram(b, &v); /* 3 */
    }
    pack_map(b, 4);
    pack_key_text(b, "name", "sync");
    pack_histogram(b, syncs); /* 3 */
}

static void pack_work(struct buffer *b, const struct host *h, const struct wal_thread_view *log)
{
    static const struct paxos_view none;
    const struct paxos_view *core = h->driver ? driver_view(h->driver) : &none;
    struct frontend_view frontend = {0};
    struct store_thread_view store;
    if (h->mount.frontend)
        frontend_view(h->mount.frontend, &frontend);
    store_thread_view(h->store_thread, &store);
    pack_key_u64(b, "slot_decided", core->decided);
    pack_key_u64(b, "slot_applied", store_applied(h->store));
    pack_text(b, "log");
    pack_map(b, 3);
    pack_key_u64(b, "batches", log->wal.batches);
    pack_key_u64(b, "records", log->wal.records);
    pack_key_u64(b, "bytes", log->wal.written);
    pack_text(b, "store");
    pack_map(b, 2);
    pack_key_u64(b, "transactions", store.transactions);
    pack_key_u64(b, "slots", store.slots);
    pack_key_u64(b, "elections", h->elections);
    pack_text(b, "queues");
    pack_map(b, 7);
    pack_key_u64(b, "calls", frontend.waiting);
    pack_key_u64(b, "changes", core->submits);
    pack_key_u64(b, "held", core->slots_held);
    pack_key_u64(b, "log", log->queued_records);
    pack_key_u64(b, "store", store.queued);
    pack_key_u64(b, "notices", frontend.notify_queued);
    pack_key_u64(b, "send_bytes", roster_queued_bytes(h));
}

static bool traffic_of(const struct host *h, uint32_t seat, struct peer_traffic *traffic)
{
    *traffic = seat == h->self ? host_traffic(h) : h->peers[seat].host.traffic;
    return seat == h->self || (roster_may_ask(h, seat) && traffic->uptime_ms > 0);
}

static void pack_traffic(struct buffer *b, const struct host *h)
{
    struct peer_traffic traffic[MEMBERS_MAX];
    uint32_t known = 0;
    EACH_SEAT (h, seat)
        known |= (uint32_t)traffic_of(h, seat, &traffic[seat]) << seat;
    pack_text(b, "traffic");
    pack_array(b, (uint32_t)__builtin_popcount(known));
    for (uint32_t seat = 0; seat < MEMBERS_MAX; seat++) {
        if (!(known >> seat & 1))
            continue;
        pack_map(b, 5);
        pack_key_text(b, "name", h->membership.members[seat].name);
        pack_key_u64(b, "uptime_ms", traffic[seat].uptime_ms);
        pack_key_u64(b, "calls", traffic[seat].calls);
        pack_key_u64(b, "bytes_read", traffic[seat].bytes_read);
        pack_key_u64(b, "bytes_written", traffic[seat].bytes_written);
    }
}

static uint64_t cpu_us(void)
{
    struct timespec t = {0};
    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

void stats_pack(const struct sources *s, struct buffer *b)
{
    const struct host *h = s->host;
    struct wal_thread_view log;
    wal_thread_view(h->wal_thread, &log);
    pack_map(b, s->light->fetches ? 19 : 18);
    if (s->light->fetches)
        light_pack(s->light, b);
    pack_key_u64(b, "now_ms", clock_wall_ns() / NS_PER_MS);
    pack_key_u64(b, "uptime_ms", (clock_now_ns() - h->started_ns) / NS_PER_MS);
    pack_bounds(b);
    pack_operations(b, &h->mount.operations);
    pack_errnos(b, &h->mount.operations);
    pack_key_u64(b, "bytes_read", atomic_load(&h->mount.operations.bytes_read));
    pack_key_u64(b, "bytes_written", atomic_load(&h->mount.operations.bytes_written));
    pack_stages(b, s, &log.syncs);
    pack_work(b, h, &log); /* 6 */
    pack_traffic(b, h);
    pack_key_u64(b, "cpu_us", cpu_us());
    pack_key_u64(b, "bytes_sent", connection_bytes_sent());
    pack_key_u64(b, "bytes_received", connection_bytes_received());
}

void stats_on_request(void *sources, struct admin_request *r, const msgpack_object *params)
{
    (void)params;
    struct buffer b = {0};
    stats_pack(sources, &b);
    admin_reply(r, &b);
    buffer_deinit(&b);
}
