/* Dispatches timer ticks, peer messages and admin requests to the parts of the node. */
#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/level.h"
#include "base/text/advice.h"
#include "mount-helper/holder/holder.h"
#include "mount-helper/holder/holding.h"
#include "node/adoption.h"
#include "node/engine/clock_pause.h"
#include "node/host/allocator.h"
#include "node/host/operator.h"
#include "node/host/room.h"
#include "node/host/roster.h"
#include "node/locks/fence_requests.h"
#include "node/locks/locks.h"
#include "node/locks/locks_below.h"
#include "node/members/arbiter.h"
#include "node/members/forming.h"
#include "node/members/guest.h"
#include "node/members/members.h"
#include "node/members/own_address.h"
#include "node/members/stale_access.h"
#include "node/node.h"
#include "node/observers.h"
#include "node/quota/restore_room.h"
#include "node/report/busiest.h"
#include "node/report/denials.h"
#include "node/report/health_monitor.h"
#include "node/report/http.h"
#include "node/report/stats.h"
#include "node/report/status.h"
#include "node/report/waits.h"
#include "node/settings.h"
#include "node/takeover.h"
#include "node/writebehind/writebehind.h"
#include "state/full_members.h"

#define FRONTEND_EVERY_TICKS 10
#define ALIVE_EVERY_TICKS    1000 /* 10 s; the unit file allows 60 */

/* The offset of a part in struct node. The part's functions are given a pointer to it. */
#define PART(name) offsetof(struct node, name)

static void *part_of(struct node *n, size_t part)
{
    return (char *)n + part;
}

/* ---- timers ---- */

enum when {
    ALWAYS,
    TILL_CLOSING, /* even while the core is paused for lack of disk space */
    UNLESS_PAUSED,
    WITH_CORE,    /* the core exists and is not paused */
    WITH_ADDRESS, /* likewise, and the host listens */
    WITH_FLOOR,   /* like WITH_CORE, but not during a migration: it submits today's commands */
};

struct tick {
    void (*run)(void *part);
    size_t part;
    enum when when;
};

static bool is_time(const struct host *h, enum when when)
{
    switch (when) {
    case ALWAYS:
        return true;
    case TILL_CLOSING:
        return h->stop_phase != STOP_CLOSING;
    case UNLESS_PAUSED:
        return h->stop_phase != STOP_CLOSING && !room_is_paused(h);
    case WITH_CORE:
        return h->driver && h->stop_phase != STOP_CLOSING && !room_is_paused(h);
    case WITH_ADDRESS:
        return h->driver && h->stop_phase != STOP_CLOSING && !room_is_paused(h) &&
               !h->address_error;
    case WITH_FLOOR:
        return is_time(h, WITH_CORE) && !host_is_migrating(h);
    }
    return false;
}

static void run(struct node *n, const struct tick *ticks, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (is_time(&n->host, ticks[i].when))
            ticks[i].run(part_of(n, ticks[i].part));
}

static void tick_core(void *host)
{
    struct host *h = host;
    struct event tick = {.kind = EVENT_TICK,
                         .user_reads = atomic_exchange(&h->reads.user_reads, 0),
                         .distant_reads = h->reads.distant_reads};
    driver_step(h->driver, &tick);
}

static void drain(void *node)
{
    threads_drain(node);
}

/* The feature level can rise only while no claim generation is open. A removed host never yields
 * its claims, so they must be recalled. That stops write-behind, so it waits until nothing else
 * prevents the rise. */
static void tick_levels(void *node)
{
    struct node *n = node;
    levels_tick(&n->levels);
    recalls_want_level(&n->recalls,
                       migration_tick(&n->migration) ? LEVEL_FLOOR : levels_ready(&n->levels));
}

static void tick_ahead(void *host)
{
    writebehind_tick(((struct host *)host)->writebehind);
}

/* Sends immediately; on_burst_end() would run only after the next poll. */
static void flush_core(void *host)
{
    driver_flush(((struct host *)host)->driver);
}

static void tick_frontend(void *node)
{
    struct node *n = node;
    const struct host *h = &n->host;
    threads_recall(n);
    if (n->ticks % FRONTEND_EVERY_TICKS == 0 || snapshots_is_sending(&n->snapshots))
        capacity_check_disk(&n->capacity);
    if (n->ticks % FRONTEND_EVERY_TICKS != 0)
        return;
    if (h->mount.frontend)
        frontend_tick(h->mount.frontend, clock_now_ns());
    if (h->driver && h->stop_phase == STOP_NOT && !h->room.is_short)
        inode_reports_tick(&n->inode_reports);
}

/* The address of the status page can arrive late too. */
static void tick_http(void *node)
{
    struct node *n = node;
    if (n->host.stop_phase == STOP_NOT && http_error(n->sources.http) == -EADDRNOTAVAIL &&
        http_address(n->sources.http) && address_is_here(http_address(n->sources.http)))
        settings_reopen_http(n);
}

static void send_status(void *host)
{
    struct host *h = host;
    host_send_status(h);
    if (!h->config.is_arbiter)
        roster_count_stalls(h, STATUS_MS * NS_PER_MS);
    /* The loop writes the first membership itself, so the store thread must be idle until then. */
    if (h->driver || store_membership_version(h->store) > 0)
        store_thread_tick(h->store_thread);
}

/* ---- the services of an arbiter: all others need a store or a session ---- */

static const struct tick arbiter_ticks[] = {
    {arbiter_tick_core, PART(host), WITH_ADDRESS},  {drain, PART(host), TILL_CLOSING},
    {levels_tick, PART(levels), WITH_CORE},         {flush_core, PART(host), WITH_CORE},
    {comeback_tick, PART(comeback), UNLESS_PAUSED}, {handover_tick, PART(handover), TILL_CLOSING},
    {reports_tick, PART(reports), TILL_CLOSING},    {examining_tick, PART(examinations), ALWAYS},
    {restart_tick, PART(restart), ALWAYS},          {stop_tick, PART(host), ALWAYS},
};

static const struct tick arbiter_status_ticks[] = {
    {own_address_tick, PART(host), TILL_CLOSING},
    {lookups_tick, PART(lookups), WITH_CORE},
    {tick_http, PART(host), TILL_CLOSING},
    {send_status, PART(host), TILL_CLOSING},
    {takeover_tick, PART(host), TILL_CLOSING},
    {capacity_check_disk, PART(capacity), TILL_CLOSING},
    {disk_test_tick, PART(disk_test), TILL_CLOSING},
    {full_disk_tick, PART(full_disk), TILL_CLOSING},
    {incidents_tick, PART(host.incidents), TILL_CLOSING},
    {clocks_tick, PART(clocks), TILL_CLOSING},
    {keys_tick, PART(keys), TILL_CLOSING},
    {copies_tick, PART(copies), TILL_CLOSING},
    {members_tick, PART(host), WITH_CORE},
    {guest_tick, PART(host), WITH_CORE},
    {recent_tick, PART(recent), TILL_CLOSING},
    {health_monitor_tick, PART(sources), TILL_CLOSING},
    {events_tick, PART(events), TILL_CLOSING},
};

static const uint32_t arbiter_messages =
    1 << PEER_PAXOS | 1 << PEER_STATUS | 1 << PEER_HOST | 1 << PEER_KEYS | 1 << PEER_LEVEL |
    1 << PEER_EXAMINE | 1 << PEER_EXAMINED | 1 << PEER_TRACE_GET | 1 << PEER_REPORT_GET |
    1 << PEER_REPORT | 1 << PEER_MEMBERS | 1 << PEER_PROGRESS | 1 << PEER_HOST_KEYS;

/* ---- the ticks ---- */

static void on_tick(uv_timer_t *handle)
{
    static const struct tick ticks[] = {
        {operator_tick, PART(host), ALWAYS},
        {waiting_room_tick, PART(waiting_room), ALWAYS},
        {takeover_check_holder, PART(host), WITH_CORE},
        {tick_core, PART(host), WITH_ADDRESS},
        {light_tick, PART(light), TILL_CLOSING},
        {drain, PART(host), TILL_CLOSING},
        {observers_tick, PART(host), TILL_CLOSING},
        {reaper_tick, PART(reaper), WITH_CORE},
        {pending_space_tick, PART(pending_space), WITH_CORE},
        {orphan_review_tick, PART(orphan_review), WITH_CORE},
        {repair_tick, PART(repair), WITH_CORE},
        {changes_tick, PART(changes), WITH_CORE},
        {admission_tick, PART(admissions), WITH_CORE},
        {tick_levels, PART(host), WITH_CORE},
        {buffer_inquiry_tick, PART(recalls.inquiry), WITH_CORE},
        {returned_tick, PART(returned), WITH_CORE},
        {returned_continue, PART(returned), ALWAYS},
        {absence_tick, PART(absence), WITH_CORE},
        {permit_tick, PART(permit), WITH_CORE},
        {tick_ahead, PART(host), WITH_CORE},
        {flush_core, PART(host), WITH_CORE},
        {comeback_tick, PART(comeback), UNLESS_PAUSED},
        {handover_tick, PART(handover), TILL_CLOSING},
        {losses_tick, PART(losses), TILL_CLOSING},
        {backups_tick, PART(backups), TILL_CLOSING},
        {tree_streams_tick, PART(tree_streams), TILL_CLOSING},
        {job_service_pin, PART(jobs), WITH_FLOOR},
        {trace_tick, PART(traces), TILL_CLOSING},
        {reports_tick, PART(reports), TILL_CLOSING},
        {examining_tick, PART(examinations), ALWAYS},
        {tick_frontend, PART(host), ALWAYS},
        {settling_tick, PART(settling), TILL_CLOSING},
        {owner_service_tick, PART(quota_owners), WITH_FLOOR},
        {notifier_tick, PART(notifier), TILL_CLOSING},
        {restart_tick, PART(restart), ALWAYS},
        {stop_tick, PART(host), ALWAYS},
    };
    struct node *n = handle->data;
    clock_pause_tick();
    if (n->ticks % (ALLOCATOR_RELEASE_MS / TICK_MS) == 0)
        allocator_release();
    if (n->ticks++ % ALIVE_EVERY_TICKS == 0)
        holding_notify("WATCHDOG=1");
    if (n->host.config.is_arbiter)
        run(n, arbiter_ticks, ARRAY_COUNT(arbiter_ticks));
    else
        run(n, ticks, ARRAY_COUNT(ticks));
}

static void on_status_tick(uv_timer_t *handle)
{
    static const struct tick ticks[] = {
        {own_address_tick, PART(host), TILL_CLOSING},
        {tick_http, PART(host), TILL_CLOSING},
        {send_status, PART(host), TILL_CLOSING},
        {takeover_tick, PART(host), TILL_CLOSING},
        {quarantine_tick, PART(quarantine), TILL_CLOSING},
        {digests_tick, PART(digests), TILL_CLOSING},
        {disk_test_tick, PART(disk_test), TILL_CLOSING},
        {full_disk_tick, PART(full_disk), TILL_CLOSING},
        {incidents_tick, PART(host.incidents), TILL_CLOSING},
        {clocks_tick, PART(clocks), TILL_CLOSING},
        {keys_tick, PART(keys), TILL_CLOSING},
        {copies_tick, PART(copies), TILL_CLOSING},
        {members_tick, PART(host), WITH_CORE},
        {arbiter_send_members, PART(host), WITH_CORE},
        {lookups_tick, PART(lookups), WITH_CORE},
        {promotion_tick, PART(promotion), WITH_CORE},
        {recalls_tick, PART(recalls), WITH_CORE},
        {guest_tick, PART(host), WITH_CORE},
        {snapshots_ask_guest, PART(snapshots), WITH_CORE},
        {expiry_tick, PART(expiry), WITH_CORE},
        {root_owner_tick, PART(root_owner), UNLESS_PAUSED},
        {quota_service_tick, PART(quotas), WITH_FLOOR},
        {owner_service_renew, PART(quota_owners), WITH_FLOOR},
        {capacity_tick, PART(capacity), WITH_CORE},
        {job_service_check, PART(jobs), WITH_FLOOR},
        {tree_snapshot_schedule_tick, PART(tree_snapshot_schedule), WITH_FLOOR},
        {mounts_tick, PART(host), WITH_CORE},
        {recent_tick, PART(recent), TILL_CLOSING},
        {health_monitor_tick, PART(sources), TILL_CLOSING},
        {events_tick, PART(events), TILL_CLOSING},
        {watchers_tick, PART(watchers), TILL_CLOSING},
    };
    struct node *n = handle->data;
    if (n->host.config.is_arbiter)
        run(n, arbiter_status_ticks, ARRAY_COUNT(arbiter_status_ticks));
    else
        run(n, ticks, ARRAY_COUNT(ticks));
}

/* ---- the loop's other handles ---- */

static void on_wake(void *node)
{
    struct node *n = node;
    if (n->host.stop_phase == STOP_CLOSING)
        return;
    threads_drain(n);
    if (atomic_exchange(&n->unmounted, false))
        mounts_on_unmounted(n);
}

static void on_burst_end(uv_check_t *handle)
{
    struct node *n = handle->data;
    if (is_time(&n->host, WITH_CORE) &&
        !waker_await_event(&n->host.waker, driver_flush_wait_ns(n->host.driver)))
        driver_flush(n->host.driver);
}

/* A thread that stands in for the loop relies on the core being usable. */
static void on_before_poll(uv_prepare_t *handle)
{
    struct host *h = handle->data;
    if (is_time(h, WITH_CORE) && h->stop_phase == STOP_NOT && transport_flush(h->transport))
        waker_sleep(&h->waker);
}

static void on_signal(uv_signal_t *handle, int signal_number)
{
    host_stop(handle->data, signal_number == SIGTERM ? "SIGTERM" : "SIGINT");
}

static void on_signal_restart(uv_signal_t *handle, int signal_number)
{
    struct node *n = handle->data;
    (void)signal_number;
    restart_on_signal(&n->restart);
}

void dispatch_init(struct node *n)
{
    uv_loop_init(&n->host.loop);
    int rc = waker_open(&n->host.waker, &n->host.loop, on_wake, n);
    ASSERT(rc == 0); /* needs one descriptor, and the process has just started */
}

void dispatch_open(struct node *n)
{
    uv_loop_t *loop = &n->host.loop;
    uv_check_init(loop, &n->burst_end);
    uv_timer_init(loop, &n->tick);
    uv_timer_init(loop, &n->status_tick);
    uv_signal_init(loop, &n->sigterm);
    uv_signal_init(loop, &n->sigint);
    uv_signal_init(loop, &n->sigusr2);
    n->burst_end.data = n->tick.data = n->status_tick.data = n;
    n->sigterm.data = n->sigint.data = n->sigusr2.data = n;
    uv_check_start(&n->burst_end, on_burst_end);
    uv_prepare_init(loop, &n->before_poll);
    n->before_poll.data = &n->host;
    uv_prepare_start(&n->before_poll, on_before_poll);
    uv_timer_start(&n->tick, on_tick, TICK_MS, TICK_MS);
    uv_timer_start(&n->status_tick, on_status_tick, STATUS_MS, STATUS_MS);
    uv_signal_start(&n->sigterm, on_signal, SIGTERM);
    uv_signal_start(&n->sigint, on_signal, SIGINT);
    uv_signal_start(&n->sigusr2, on_signal_restart, HOLDER_SIGNAL_RESTART);
}

/* ---- peer messages ---- */

/* The leader's reply to such a message relies on the lease that a majority granted it. */
static bool relies_on_lease(const struct message *m)
{
    return m->kind == MESSAGE_READ || m->kind == MESSAGE_LEASE_ASK;
}

static void on_core_message(void *host, uint32_t seat, const struct peer_message *m)
{
    struct host *h = host;
    if (!h->driver || h->stop_phase == STOP_CLOSING || !copies_is_checked(h))
        return;
    if (m->paxos.kind == MESSAGE_LEASE_ASK)
        h->peers[seat].lease_asked_ns = clock_now_ns();
    if (m->paxos.kind == MESSAGE_PREVOTE_ACK) {
        h->peers[seat].refused_ns = m->paxos.prevote_ack.would_promise ? 0 : clock_now_ns();
        h->peers[seat].refused_for = m->paxos.prevote_ack.promised;
    }
    if (relies_on_lease(&m->paxos) && clock_pause_is_doubted(clock_now_ns()))
        return; /* the member retries, possibly with a new leader */
    struct event event = {.kind = EVENT_MESSAGE, .message = {.from = seat, .message = &m->paxos}};
    driver_step(h->driver, &event);
}

static void on_status(void *node, uint32_t seat, const struct peer_message *m)
{
    struct node *n = node;
    roster_on_status(&n->host, seat, &m->status);
    if (n->host.driver)
        driver_on_report(n->host.driver, m->status.applied);
    forming_on_status(&n->host);
    digests_on_status(&n->digests, seat, &m->status);
}

static void on_host(void *host, uint32_t seat, const struct peer_message *m)
{
    ((struct host *)host)->peers[seat].host = m->host;
}

void dispatch_message(void *node, uint32_t seat, const struct peer_message *m)
{
    enum { ALSO_PAUSED = 1, ALSO_OF_GUESTS = 2 };
    static const struct {
        enum peer_kind kind;
        void (*handle)(void *part, uint32_t seat, const struct peer_message *m);
        size_t part;
        unsigned also;
    } handlers[] = {
        {PEER_PAXOS, on_core_message, PART(host), 0},
        {PEER_STATUS, on_status, PART(host), ALSO_PAUSED},
        {PEER_HOST, on_host, PART(host), ALSO_PAUSED},
        {PEER_HANDOVER, handover_on_message, PART(handover), 0},
        {PEER_KEYS, keys_on_message, PART(keys), ALSO_PAUSED},
        {PEER_HOST_KEYS, keys_on_message, PART(keys), ALSO_PAUSED},
        {PEER_FILES, settling_on_message, PART(settling), ALSO_PAUSED},
        {PEER_PROGRESS, copies_on_message, PART(copies), ALSO_PAUSED},
        {PEER_LEVEL, levels_on_message, PART(levels), 0},
        {PEER_MEMBERS, arbiter_on_members, PART(host), ALSO_OF_GUESTS},
        {PEER_EXAMINE, examining_on_message, PART(examinations), ALSO_PAUSED},
        {PEER_EXAMINED, examining_on_message, PART(examinations), ALSO_PAUSED},
        {PEER_EXAMINED, clocks_on_message, PART(clocks), ALSO_PAUSED},
        {PEER_SNAPSHOT_GET, snapshots_on_message, PART(snapshots), ALSO_OF_GUESTS},
        {PEER_SNAPSHOT_DATA, snapshots_on_message, PART(snapshots), ALSO_OF_GUESTS},
        {PEER_STUBS_GET, snapshots_on_message, PART(snapshots), ALSO_OF_GUESTS},
        {PEER_DIFF_GET, snapshots_on_message, PART(snapshots), ALSO_OF_GUESTS},
        {PEER_RECORD_GET, repair_on_message, PART(repair), 0},
        {PEER_RECORD, repair_on_message, PART(repair), 0},
        {PEER_CHUNK_GET, chunk_server_on_message, PART(chunk_server), ALSO_PAUSED},
        {PEER_CHUNK, light_on_message, PART(light), ALSO_PAUSED},
        {PEER_TRACE_GET, trace_on_message, PART(traces), 0},
        {PEER_TRACE, trace_on_message, PART(traces), 0},
        {PEER_REPORT_GET, reports_on_message, PART(reports), 0},
        {PEER_REPORT, reports_on_message, PART(reports), 0},
        {PEER_REPORT, buffer_inquiry_on_report, PART(recalls.inquiry), ALSO_PAUSED},
    };
    struct node *n = node;
    if (n->host.is_copy)
        return;
    if (n->host.config.is_arbiter ? !(arbiter_messages >> m->kind & 1) : m->kind == PEER_MEMBERS)
        return;
    if (m->kind == PEER_TRACE_GET || m->kind == PEER_REPORT_GET)
        host_apply_decided(&n->host);
    unsigned needed = (room_is_paused(&n->host) ? ALSO_PAUSED : 0u) |
                      (roster_is_guest(&n->host, seat) ? ALSO_OF_GUESTS : 0u);
    for (size_t i = 0; i < ARRAY_COUNT(handlers); i++)
        if (handlers[i].kind == m->kind && (needed & ~handlers[i].also) == 0)
            handlers[i].handle(part_of(n, handlers[i].part), seat, m);
}

/* ---- admin requests ---- */

static void on_stop(void *host, struct admin_request *r, const msgpack_object *params)
{
    (void)params;
    admin_reply(r, NULL);
    host_stop(host, "asked");
}

static void on_adopt(struct node *n, struct admin_request *r, const msgpack_object *params, int fd)
{
    (void)params;
    adoption_on_request(&n->restart, r, fd);
}

static void on_backup(struct node *n, struct admin_request *r, const msgpack_object *params, int fd)
{
    backups_on_request(&n->backups, r, admin_get_bool(params, "can_repeat", false), fd);
}

static void on_snapshot_backup(struct node *n, struct admin_request *r,
                               const msgpack_object *params, int fd)
{
    tree_streams_on_request(&n->tree_streams, r, TREE_STREAM_BACKUP, params, fd);
}

static void on_snapshot_diff(struct node *n, struct admin_request *r, const msgpack_object *params,
                             int fd)
{
    tree_streams_on_request(&n->tree_streams, r, TREE_STREAM_DIFF, params, fd);
}

static void on_snapshot_listing(struct node *n, struct admin_request *r,
                                const msgpack_object *params, int fd)
{
    tree_streams_on_request(&n->tree_streams, r, TREE_STREAM_LISTING, params, fd);
}

static void on_denials(struct node *n, struct admin_request *r, const msgpack_object *params,
                       int fd)
{
    (void)params;
    denials_on_request(&n->host, r, fd);
}

static void on_watch(struct node *n, struct admin_request *r, const msgpack_object *params, int fd)
{
    watchers_on_request(&n->watchers, r, params, fd);
}

/* A method has either `handle` and `part`, or `handle_fd`. */
struct method {
    const char *name;
    void (*handle)(void *part, struct admin_request *r, const msgpack_object *params);
    size_t part;
    /* Takes ownership of @fd, the descriptor that came with the request, or -1. */
    void (*handle_fd)(struct node *n, struct admin_request *r, const msgpack_object *params,
                      int fd);
    const char *light_refusal; /* if it needs file data: the prefix of a light member's error */
    const char *command;       /* begins the errors of node/host/operator.h */
    uint32_t level;            /* not 0: it needs a running host, and at least this feature level */
    bool runs_on_arbiter;
    bool runs_in_migration; /* implied by the former; other methods wait for the migration */
};

static const struct method methods[] = {
    {"adopt", .handle_fd = on_adopt, .runs_on_arbiter = true},
    {"ahead", .handle = permit_on_request, PART(permit), .command = "ahead", .level = LEVEL_FLOOR},
    {"ahead_acknowledge", .handle = losses_on_acknowledge, PART(losses),
     .command = "ahead acknowledge"},
    {"backup", .handle_fd = on_backup, .light_refusal = "backup"},
    {"busiest", .handle = busiest_on_request, PART(host), .runs_in_migration = true},
    {"catch_up", .handle = catch_up_on_request, PART(catch_ups), .runs_in_migration = true},
    {"compact", .handle = compactions_on_request, PART(compactions), .runs_in_migration = true},
    {"denials", .handle_fd = on_denials, .runs_in_migration = true},
    {"examine", .handle = examining_on_request, PART(examinations), .runs_on_arbiter = true},
    {"fence", .handle = fence_on_change, PART(host)},
    {"fence_list", .handle = fence_on_list, PART(host), .command = "fence", .level = LEVEL_FLOOR},
    {"incidents_acknowledge", .handle = incidents_on_acknowledge, PART(host.incidents),
     .runs_on_arbiter = true},
    {"keys_rotate", .handle = keys_on_rotate, PART(keys), .command = "keys rotate",
     .level = LEVEL_FLOOR},
    {"listen", .handle = own_address_on_request, PART(host), .runs_on_arbiter = true},
    {"lock_break", .handle = locks_on_break, PART(host), .command = "locks"},
    {"lock_timeout", .handle = fence_on_lock_timeout, PART(host),
     .command = "config: lock-timeout"},
    {"locks", .handle = locks_on_request, PART(host), .runs_in_migration = true},
    {"locks_below", .handle = locks_below_on_request, PART(host)},
    {"member_add", .handle = changes_on_add, PART(changes), .command = "member add"},
    /* The command of the last release sends this name for a light member. */
    {"member_add_light", .handle = changes_on_add, PART(changes), .command = "member add"},
    {"member_promote", .handle = changes_on_promote, PART(changes), .command = "member promote"},
    {"member_remove", .handle = changes_on_remove, PART(changes), .command = "member remove",
     .runs_in_migration = true},
    {"member_replace", .handle = changes_on_replace, PART(changes), .command = "member replace"},
    {"member_set_addr", .handle = changes_on_set_address, PART(changes),
     .command = "member set-addr", .runs_in_migration = true},
    {"mount", .handle_fd = mounts_on_request, .runs_in_migration = true},
    {"notify", .handle = notifier_on_request, PART(notifier)},
    {"port_test", .handle = own_address_on_test, PART(host), .runs_on_arbiter = true},
    {"ps", .handle = waits_on_request, PART(host), .runs_in_migration = true},
    {"quota_list", .handle = quota_service_on_list, PART(quotas), .command = "quota",
     .level = LEVEL_FLOOR},
    {"quota_owner", .handle = owner_service_on_request, PART(quota_owners),
     .command = "exclusive use", .level = LEVEL_FLOOR},
    {"quota_remove", .handle = quota_service_on_remove, PART(quotas), .command = "quota",
     .level = LEVEL_FLOOR},
    {"quota_set", .handle = quota_service_on_set, PART(quotas), .command = "quota",
     .level = LEVEL_FLOOR},
    {"report", .handle = reports_on_request, PART(reports), .runs_on_arbiter = true},
    {"restart", .handle = restart_on_request, PART(restart), .runs_on_arbiter = true},
    {"restore_room", .handle = restore_room_on_request, PART(pending_space)},
    {"setting", .handle = settings_on_request, PART(host), .runs_on_arbiter = true},
    {"snapshot_backup", .handle_fd = on_snapshot_backup, .light_refusal = "backup"},
    {"snapshot_change", .handle = tree_snapshot_on_change, PART(tree_snapshot_requests)},
    {"snapshot_diff", .handle_fd = on_snapshot_diff, .light_refusal = "snapshot diff"},
    {"snapshot_list", .handle = tree_snapshot_on_list, PART(tree_snapshot_requests)},
    {"snapshot_listing", .handle_fd = on_snapshot_listing,
     .light_refusal = "cannot restore in place"},
    {"stale_access", .handle = stale_access_on_request, PART(host),
     .command = "config: stale-access", .level = LEVEL_FLOOR},
    {"stats", .handle = stats_on_request, PART(sources), .runs_on_arbiter = true},
    {"status", .handle = status_on_request, PART(sources), .runs_on_arbiter = true},
    {"stop", .handle = on_stop, PART(host), .runs_on_arbiter = true},
    {"trace", .handle = trace_on_request, PART(traces), .runs_in_migration = true},
    {"transfer", .handle = handover_on_request, PART(handover), .runs_on_arbiter = true},
    {"upgrade_finish", .handle = levels_on_finish, PART(levels), .command = "upgrade finish"},
    {"verify", .handle = digests_on_verify, PART(digests)},
    {"watch", .handle_fd = on_watch},
};

static const struct method *find_method(const char *name)
{
    for (size_t i = 0; i < ARRAY_COUNT(methods); i++)
        if (strcmp(name, methods[i].name) == 0)
            return &methods[i];
    return NULL;
}

/* Returns why this member cannot serve @m, or NULL if it can. @m is NULL for an unknown method. */
static const char *refusal_of(const struct host *h, const struct method *m, char out[ADVICE_SIZE])
{
    if (h->config.is_arbiter && !(m && m->runs_on_arbiter))
        return CONFIG_ARBITER_REFUSAL;
    if (!m)
        return advice_format(
            out,
            "unknown method: the daemon and the paxfs command are different versions; "
            "install the same version of both, then run %s",
            COMMAND("restart"));
    if (h->config.is_light && m->light_refusal) {
        char names[FULL_MEMBERS_SIZE];
        snprintf(out, ADVICE_SIZE, "%s: " LIGHT_REFUSAL "%s", m->light_refusal,
                 full_members_list(&h->membership, names));
        return out;
    }
    return NULL;
}

void dispatch_request(void *node, struct admin_request *r, const char *method,
                      const msgpack_object *params, int fd)
{
    struct node *n = node;
    char text[ADVICE_SIZE];
    if (n->ticks < FRONTEND_EVERY_TICKS) /* the first status must already show a full disk */
        capacity_check_disk(&n->capacity);
    host_apply_decided(&n->host);
    const struct method *m = find_method(method);
    const char *refusal = refusal_of(&n->host, m, text);
    if (fd >= 0 && (refusal || !m->handle_fd))
        close(fd);
    admin_request_set_command(r, m ? m->command : NULL);

    if (refusal)
        admin_reply_failure(r, m || n->host.config.is_arbiter ? ADMIN_REFUSED : ADMIN_UNKNOWN,
                            refusal);
    else if (host_is_migrating(&n->host) && !m->runs_in_migration && !m->runs_on_arbiter)
        waiting_room_add_request(&n->waiting_room, r, m->name, params, m->handle_fd ? fd : -1);
    else if (m->handle_fd)
        m->handle_fd(n, r, params, fd);
    else if (!m->level || !operator_refuses(&n->host, r, m->level))
        m->handle(part_of(n, m->part), r, params);
}
