#include "node/host/host.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <time.h>
#include <unistd.h>

#include <xxhash.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/log_sink.h"
#include "fs/store/records/damage.h"
#include "mount-helper/holder/holding.h"
#include "node/host/room.h"
#include "node/host/roster.h"

#define STOP_LIMIT_NS (9 * NS_PER_S) /* after this the process ends anyway */

void host_wake(void *host)
{
    struct host *h = host;
    waker_wake(&h->waker);
}

void host_fail(void *host, const char *doing, int error)
{
    struct host *h = host;
    atomic_store(&h->failure_doing, doing);
    atomic_store(&h->failure, error);
    waker_wake(&h->waker);
}

bool host_has_leader(const struct host *h)
{
    const struct paxos_view *view = h->driver ? driver_view(h->driver) : NULL;
    return view && view->leader && (view->role != ROLE_LEADER || host_is_serving(h));
}

void host_note_quorum(struct host *h)
{
    if (!h->mount.awaits_first_quorum)
        return;
    h->mount.awaits_first_quorum = !host_has_leader(h) || !clients_are_open(&h->clients);
    if (h->takeover)
        h->takeover->awaits_first_quorum = h->mount.awaits_first_quorum;
}

bool host_is_serving(const struct host *h)
{
    if (!h->driver)
        return false;
    const struct paxos_view *v = driver_view(h->driver);
    return v->is_serving && (v->serving_until_ns == 0 || v->serving_until_ns > clock_now_ns());
}

/* ---- stopping ---- */

/* Runs in a separate thread, because the loop can hang while it waits for the final syncs. */
static void *force_stop(void *context)
{
    const struct host *h = context;
    struct timespec limit = {.tv_sec = STOP_LIMIT_NS / NS_PER_S};
    nanosleep(&limit, NULL);
    log_event(LOG_WARN, "event=stop_forced why=\"the clean shutdown timed out\"");
    log_flush();
    _exit(h->exit_code);
}

void host_depart(struct host *h)
{
    if (!h->driver || atomic_load(&h->failure) || room_is_paused(h))
        return;
    driver_step(h->driver, &(struct event){.kind = EVENT_STOP});
    driver_flush(h->driver);
    transport_send_delayed(h->transport);
}

void host_stop(struct host *h, const char *why)
{
    if (h->stop_phase != STOP_NOT) {
        h->restarts = false; /* a second stop cancels a pending restart */
        return;
    }
    pthread_t watchdog;
    if (pthread_create(&watchdog, NULL, force_stop, h) == 0)
        pthread_detach(watchdog);
    if (!h->restarts) /* otherwise the manager would kill the restarted process */
        holding_notify("STOPPING=1");
    if (!h->restarts)
        holding_leave();
    log_event(LOG_INFO, "event=stopping why=%s", why);
    h->stop_phase = STOP_DRAINING;
    h->stop_ns = clock_now_ns();
    h->defers_departure = host_is_serving(h); /* stop_tick() chooses the moment */
    if (!h->defers_departure)
        host_depart(h);
}

/* ---- internal commands ---- */

struct own_command {
    struct request request; /* its item is in host.submitted once the command is done */
    struct host *host;
    host_done done;
    void *context;
    int error;
    struct fs_outcome outcome;
};

/* Runs in the store thread, or in the loop when the daemon stops. */
static void complete(struct request *r, int error, const struct fs_outcome *outcome)
{
    struct own_command *own = container_of(r, struct own_command, request);
    own->error = error;
    if (outcome)
        own->outcome = *outcome;
    struct host *h = own->host;
    int rc = queue_push(&h->submitted, &r->item, 0);
    ASSERT(rc == 0); /* the queue has no bound and is never closed */
    waker_wake(&h->waker);
}

struct host_command host_encode(const struct fs_command *c)
{
    struct host_command encoded;
    encoded.size = (uint32_t)fs_command_encode(c, encoded.bytes, sizeof encoded.bytes);
    ASSERT(encoded.size > 0);
    return encoded;
}

struct request *host_submit_in(struct host *h, const struct host_command *c, uint64_t epoch,
                               host_done done, void *context)
{
    struct own_command *own = calloc(1, sizeof *own);
    uint8_t *copy = malloc(c->size);
    ASSERT(own && copy);
    memcpy(copy, c->bytes, c->size);
    own->host = h;
    own->done = done;
    own->context = context;
    own->request = (struct request){
        .bytes = copy, .size = c->size, .epoch = epoch, .complete = complete, .awaits_terms = true};
    clients_submit(&h->clients, &own->request);
    return &own->request;
}

void host_submit(struct host *h, const struct fs_command *c, host_done done, void *context)
{
    const struct host_command encoded = host_encode(c);
    (void)host_submit_in(h, &encoded, 0, done, context);
}

void host_drain_submitted(struct host *h)
{
    struct queue_item *item = queue_take_all(&h->submitted);
    while (item) {
        struct own_command *own = container_of(item, struct own_command, request.item);
        item = item->next;
        if (own->done)
            own->done(own->context, own->error, own->error ? NULL : &own->outcome);
        free(own->request.bytes);
        free(own);
    }
}

/* ---- status, for the other members ---- */

uint64_t host_met(const struct host *h)
{
    uint64_t ids[MEMBERS_MAX];
    for (uint32_t i = 0; i < h->config.member_count; i++)
        ids[i] = h->config.members[i].node_id;
    if (!config_is_formed(&h->config))
        return 0;
    uint64_t hash = XXH3_64bits(ids, h->config.member_count * sizeof ids[0]);
    hash ^= h->config.founding_level;
    return hash ? hash : 1;
}

uint64_t host_checkpointed(const struct host *h)
{
    return h->keeps_damaged ? h->checkpointed_told : store_checkpointed(h->store);
}

const char *host_own_name(char out[HOST_NAME_TEXT_MAX + 1])
{
    struct utsname system;
    snprintf(out, HOST_NAME_TEXT_MAX + 1, "%s", uname(&system) == 0 ? system.nodename : "");
    for (char *c = out; *c; c++) /* peers reject a message with other characters */
        if (*c <= ' ' || *c > '~' || *c == '"' || *c == '\\')
            *c = '?';
    return out;
}

struct peer_traffic host_traffic(const struct host *h)
{
    const struct operations *o = &h->mount.operations;
    struct peer_traffic traffic = {.uptime_ms = (clock_now_ns() - h->started_ns) / NS_PER_MS,
                                   .bytes_read = atomic_load(&o->bytes_read),
                                   .bytes_written = atomic_load(&o->bytes_written)};
    for (uint32_t i = 0; i < OPERATION_KINDS; i++) {
        struct histogram_view took;
        histogram_view(&o->kinds[i].took, &took);
        traffic.calls += took.count;
    }
    return traffic;
}

static void send_host_info(struct host *h)
{
    uint32_t to = 0;
    struct peer_message m = {.kind = PEER_HOST,
                             .host = {.disk_total = h->room.total,
                                      .disk_free = h->room.available,
                                      .version = PAXFS_VERSION,
                                      .snapshot_size = room_snapshot_size(h),
                                      .traffic = host_traffic(h),
                                      .incidents = h->incidents.record}};
    host_own_name(m.host.name);
    EACH_SEAT (h, seat)
        to |= (uint32_t)roster_may_ask(h, seat) << seat;
    if (to)
        transport_send(h->transport, to, &m);
}

/* An arbiter reports its base, so that an outdated host knows why it has no leader. */
static uint64_t reported_checkpoint(const struct host *h)
{
    if (!h->config.is_arbiter)
        return store_checkpointed(h->store);
    return h->driver ? driver_view(h->driver)->collect_through : 0;
}

void host_apply_decided(struct host *h)
{
    if (h->driver && h->stop_phase != STOP_CLOSING && driver_is_gathering(h->driver))
        driver_apply_batch(h->driver);
}

bool host_permits_early(const struct host *h)
{
    return h->mount.frontend && (h->mount.is_relaxed || h->mount.is_buffered);
}

void host_send_status(struct host *h)
{
    bool has_no_files = h->is_quarantined || h->config.is_arbiter;
    uint64_t applied = has_no_files ? 0 : store_applied(h->store);
    /* A chunk that no host could supply is no reason to keep another host's store. */
    bool is_damaged = store_is_unsound(h->store) || atomic_load(&h->failure) ||
                      lost_set_totals(damage_lost_chunks(h->store)).untried > 0;
    struct peer_message m = {.kind = PEER_STATUS,
                             .status = {.applied = applied,
                                        .checkpointed = reported_checkpoint(h),
                                        .is_damaged = is_damaged,
                                        .digest_slot = h->digest_slot,
                                        .digest = {h->digest[0], h->digest[1]},
                                        .light_digest = {h->light_digest[0], h->light_digest[1]},
                                        .verify_nonce = h->digest_nonce,
                                        .mounted = h->mount.frontend != NULL,
                                        .mount_fails = h->mount.is_failing,
                                        .is_relaxed = host_permits_early(h),
                                        .met = host_met(h),
                                        .capacity = room_for_files(h),
                                        .disk_short = h->room.is_paused}};
    transport_send(h->transport, roster_everyone(h), &m);
    send_host_info(h);
}
