#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/lock_order.h"
#include "base/log.h"
#include "fs/store/maintenance/placeholder.h"
#include "fs/writebehind/sync_delay.h"
#include "mount-helper/holder/displaced.h"
#include "node/host/room.h"
#include "node/integrity/scrubber.h"
#include "node/takeover.h"
#include "node/host/roster.h"
#include "node/members/forming.h"
#include "node/members/gossip.h"
#include "node/members/hello.h"
#include "node/members/keys/host_keys.h"
#include "node/members/members.h"
#include "node/members/own_address.h"
#include "node/members/recovery.h"
#include "node/node.h"
#include "node/observers.h"
#include "state/lock_fence.h"
#include "state/setting_table.h"
#include "state/tls_check.h"
#include "node/report/http.h"
#include "node/report/routes.h"
#include "node/writebehind/writebehind.h"

/* ---- the core ---- */

static const char *name_of(void *context, uint64_t node_id)
{
    const char *name = roster_name(context, node_id);
    return name ? name : "-";
}

static void on_snapshot(void *context, uint32_t from)
{
    snapshots_on_wanted(&((struct node *)context)->snapshots, from);
}

static bool is_reported(void *, const struct command *command)
{
    return sync_delay_applies(command);
}

/* No call waits for the decision of a write-behind command. */
static bool is_delegated(void *, const struct command *command)
{
    return !sync_delay_applies(command);
}

static bool may_have_reported(const struct node *n)
{
    return !n->recovered.fresh && !n->host.config.is_arbiter;
}

static void on_recovered(void *context, int error, const struct fs_outcome *outcome)
{
    struct host *h = context;
    struct event event = {.kind = EVENT_RECOVERED};
    (void)outcome;
    if (error == 0 && h->stop_phase != STOP_CLOSING)
        driver_step(h->driver, &event);
}

/* An arbiter has no store, no reads and no session, and reports no vote before it is synced. */
static void add_store(struct node *n, struct paxos_config *config, struct driver_edges *edges)
{
    struct host *h = &n->host;
    config->is_reported = is_reported;
    config->is_delegated = is_delegated;
    config->asks_sync = sync_delay_is_ended_by;
    edges->store_thread = h->store_thread;
    edges->pending = h->pending;
    edges->votes = &h->votes;
    edges->mirror = &h->mirror;
    edges->gathering = observers_of(n);
    edges->on_read_ready = threads_on_read_ready;
    edges->on_view = threads_on_view;
    edges->on_time = threads_on_time;
    edges->ack_limit = threads_ack_limit;
    edges->on_snapshot = on_snapshot;
}

static int make_driver(struct node *n)
{
    struct host *h = &n->host;
    struct paxos_config config = {.configuration = membership_configuration(&h->membership),
                                  .node = h->config.node_id,
                                  .life = h->life,
                                  .seed = h->config.node_id ^ clock_now_ns(),
                                  .held_max = h->room.shares.held,
                                  .ahead_max = h->room.shares.ahead,
                                  .is_blank = recovery_is_blank(n),
                                  .asks_majority = h->config.asks_majority,
                                  .is_arbiter = h->config.is_arbiter,
                                  .measures_distance = true,
                                  .context = h,
                                  .may_have_reported = h->votes.is_recovering};
    struct paxos_recovered recovered = {.promised = n->recovered.promised,
                                        .applied = store_applied(h->store),
                                        .checkpointed = host_checkpointed(h),
                                        .collected = n->recovered.collected,
                                        .time_ns = store_time_ns(h->store),
                                        .count = n->accepted->count,
                                        .accepted = n->accepted->pvalues,
                                        .standby = gossip_load(h)};
    struct driver_edges edges = {.wal_thread = h->wal_thread,
                                 .transport = h->transport,
                                 .history = h->history,
                                 .context = n,
                                 .is_light = h->config.is_light,
                                 .node_name = name_of};
    if (!h->config.is_arbiter)
        add_store(n, &config, &edges);
    return driver_new(&config, &recovered, n->recovered.fresh, &edges, &h->driver);
}

static int start_core(struct host *h)
{
    struct node *n = container_of(h, struct node, host);
    _Atomic bool *are_synced = h->takeover ? &h->takeover->hints.are_votes_synced : NULL;
    if (synced_votes_init(&h->votes, are_synced, may_have_reported(n)))
        log_event(LOG_INFO, "event=recovering_votes");
    wal_mirror_init(&h->mirror, h->takeover ? &h->takeover->mirror : NULL, h->config.node_id,
                    h->life);
    transport_set_cluster(h->transport, h->config.cluster_id);
    watch_log_set_cluster(h->watch_log, h->config.cluster_id);
    n->watchers.cluster_id = h->config.cluster_id;
    int rc = config_take_part(h->state_dir, &h->config);
    if (rc == 0)
        rc = snapshots_open(&n->snapshots, recovery_is_blank(n));
    if (rc == 0)
        rc = make_driver(n);
    recovery_forget_accepted(n);
    free(n->accepted);
    n->accepted = NULL;
    if (rc == 0 && h->votes.is_recovering) /* a no-op: see consensus/witness.h */
        host_submit(h, &(struct fs_command){.op = FS_FORGET}, on_recovered, h);
    if (rc < 0 || h->has_session || h->config.is_arbiter)
        return rc;

    struct command *open = clients_session_open(&h->clients);
    if (!open)
        return -ENOMEM;
    struct event event = {.kind = EVENT_SUBMIT, .submit = open};
    driver_step(h->driver, &event);
    command_unref(open);
    return 0;
}

/* ---- the parts ---- */

static void on_whole(void *context)
{
    quarantine_give_up_damaged(&((struct node *)context)->quarantine);
}

static void on_installed(void *context)
{
    quarantine_end(&((struct node *)context)->quarantine);
}

void node_init(struct node *n)
{
    struct host *h = &n->host;
    h->start_core = start_core;
    h->started_ns = clock_now_ns();
    pthread_mutex_init(&h->mount.lock, NULL);
    lock_order_set(&h->mount.lock, LOCK_MOUNT);
    queue_init(&h->submitted, SIZE_MAX, SIZE_MAX); /* no bound: the daemon's own commands are few */
    h->mount.inodes = inode_refs_new();
    ASSERT(h->mount.inodes);
    pthread_mutex_init(&h->mount.lock_policy.lock, NULL);
    lock_fence_apply(h->state_dir, &h->mount.lock_policy);
    if (h->takeover)
        inode_refs_share(h->mount.inodes, &h->takeover->hints.inodes, n->heritage.device >= 0);

    n->admissions.host = n->catch_ups.host = n->changes.host = n->comeback.host = h;
    n->expiry.host = n->handover.host = n->keys.host = n->levels.host = n->lookups.host = h;
    n->promotion.host = n->copies.host = n->migration.host = h;
    n->restart.host = n->keys.renewal.host = h;
    n->pending_space.host = n->recalls.host = n->permit.host = h;
    n->pending_space.reports = n->orphan_review.reports = &n->inode_reports;
    n->orphan_review.host = h;
    n->permit.recalls = n->changes.recalls = n->promotion.recalls = &n->recalls;
    n->returned = (struct returned){.host = h, .recalls = &n->recalls};
    n->recalls.inquiry.host = h;
    n->backups.returned = &n->returned;
    n->tree_streams.backups = &n->backups;
    n->jobs = (struct job_service){.host = h, .streams = &n->tree_streams};
    n->tree_snapshot_requests.returned = n->tree_snapshot_schedule.returned = &n->returned;
    n->tree_snapshot_schedule.host = h;
    n->root_owner.host = n->clocks.host = n->reaper.host = n->backups.host = h;
    n->absence.host = h;
    n->quotas.host = n->quota_owners.host = h;
    n->examinations.host = n->traces.host = h;
    n->compactions.host = n->tree_snapshot_requests.host = h;
    pthread_mutex_init(&n->compactions.lock, NULL);
    n->snapshots = (struct snapshots){.host = h,
                                      .compactions = &n->compactions,
                                      .context = n,
                                      .on_change = threads_on_change,
                                      .on_replaced = notify_thread_on_install,
                                      .on_whole = on_whole,
                                      .on_installed = on_installed};
    waiting_room_init(&n->waiting_room, h, dispatch_request, n);
    repair_init(&n->repair, h);
    chunk_server_init(&n->chunk_server, h);
    n->quarantine =
        (struct quarantine){.host = h, .repair = &n->repair, .snapshots = &n->snapshots};
    n->capacity =
        (struct capacity){.host = h, .snapshots = &n->snapshots, .quarantine = &n->quarantine};
    n->capacity.permit = &n->permit;
    digests_init(&n->digests, h, &n->quarantine);
    n->sources = (struct sources){.host = h,
                                  .comeback = &n->comeback,
                                  .light = &n->light,
                                  .quarantine = &n->quarantine,
                                  .clocks = &n->clocks,
                                  .snapshots = &n->snapshots,
                                  .schedule = &n->tree_snapshot_schedule,
                                  .losses = &n->losses,
                                  .permit = &n->permit,
                                  .recalls = &n->recalls,
                                  .notifier = &n->notifier,
                                  .recent = &n->recent,
                                  .events = &n->events};
    n->reports.sources = &n->sources;
    n->recent.sources = &n->sources;
    n->events.sources = &n->sources;
    pseudo_init(&n->pseudo, &n->sources);

    n->inode_reports =
        (struct inode_reports){.inodes = h->mount.inodes, .submit = threads_submit, .context = n};
    pthread_mutex_init(&n->durable.lock, NULL);
    pthread_cond_init(&n->durable.moved, NULL);
    queue_init(&n->from_log, SIZE_MAX, SIZE_MAX); /* no bound: EFFECT_FETCH has one */
}

/* ---- edges ---- */

/* Tells a member that connects how this host is, without waiting for the next tick. The transport
 * logs connections itself, with addresses. */
static void on_state(void *context, uint32_t seat, bool connected, const char *reason)
{
    (void)reason;
    struct node *n = context;
    n->host.peers[seat].host_keys = (struct peer_host_keys){0};
    if (connected) {
        keys_send_to_peers(&n->host); /* first, so that it excludes the removed hosts in time */
        host_send_status(&n->host);
        copies_send(&n->host);
    } else {
        snapshots_on_gone(&n->snapshots, seat);
    }
}

static void on_join(void *context, struct join_request *r, const struct peer_join *join)
{
    admission_on_join(&((struct node *)context)->admissions, r, join);
}

static int open_transport(struct node *n)
{
    struct host *h = &n->host;
    struct transport_config t = {.self = h->self,
                                 .cluster_id = h->config.cluster_id,
                                 .keys = h->config.keys,
                                 .is_silent = true,
                                 .runs_proofs = true,
                                 .callbacks = {.context = n,
                                               .on_hello = hello_check,
                                               .on_unknown = hello_check_unknown,
                                               .on_unlisted = hello_on_unlisted,
                                               .on_join = on_join,
                                               .on_state = on_state,
                                               .on_message = dispatch_message,
                                               .on_refused = hello_on_refused,
                                               .find_invitation = keys_find_invitation,
                                               .get_seen = copies_seen,
                                               .is_same_cluster = forming_is_same_cluster},
                                 .fill_hello = hello_fill};
    members_for_transport(h, &h->membership, t.members);
    recovery_begin(h, &t);
    return transport_open(&h->loop, &t, &h->transport);
}

static int open_edges(struct node *n, char *error, size_t error_size)
{
    struct host *h = &n->host;
    int rc = host_keys_open(h);
    if (rc < 0) {
        snprintf(error, error_size, "cannot write the file 'keys': %s", strerror(-rc));
        return rc;
    }
    rc = open_transport(n);
    if (rc == 0)
        copies_begin(h);
    if (rc == -ENOMEM && credentials_are_encrypted(&h->config.keys) && !tls_check_works())
        snprintf(error, error_size, "cannot start: %s", TLS_CHECK_ADVICE);
    else if (rc < 0)
        snprintf(error, error_size, "cannot start: %s", strerror(-rc));
    else
        rc = own_address_open(h, error, error_size);
    if (rc < 0)
        return rc;
    transport_set_level(h->transport, h->membership.level);
    rc = disk_test_open(&n->disk_test, h);
    if (rc < 0) {
        snprintf(error, error_size, "cannot start the disk test: %s", strerror(-rc));
        return rc;
    }
    rc = cover_guard_open(h, displaced_alias(h->state_dir), &n->cover_guard);
    if (rc < 0) {
        snprintf(error, error_size,
                 "cannot watch the path %s: %s; check the limits on threads and open files",
                 h->state_dir, strerror(-rc));
        return rc;
    }
    char path[4096];
    snprintf(path, sizeof path, "%s/admin.sock", h->state_dir);
    struct admin_callbacks admin = {.context = n, .on_request = dispatch_request};
    rc = admin_server_open(&h->loop, path, &admin, &n->admin);
    if (rc < 0)
        snprintf(error, error_size, "cannot listen on %s: %s", path, strerror(-rc));
    return rc;
}

/* ---- opening, in order ---- */

static bool may_read_own(void *ahead)
{
    return writebehind_may_read_own(ahead);
}

static int open_ahead(struct node *n)
{
    struct host *h = &n->host;
    const struct writebehind_edges edges = {.store = h->store,
                                            .clients = &h->clients,
                                            .reads = &h->reads,
                                            .refusals = h->takeover ? &h->takeover->refusals : NULL,
                                            .context = n,
                                            .passed_command = threads_passed_command,
                                            .record_loss = threads_record_loss,
                                            .on_refused = threads_on_refused,
                                            .is_database = threads_is_database,
                                            .fetch = threads_fetch,
                                            .on_stopped = threads_on_stopped};
    int rc = writebehind_new(&edges, h->config.node_id, n->heritage.ahead, &h->writebehind);
    if (rc == 0)
        reads_claim_as(&h->reads, h->config.node_id, may_read_own, h->writebehind);
    if (rc == 0 && n->heritage.device < 0) {
        writebehind_on_resent(h->writebehind, true);
        writebehind_drop_inherited_locks(h->writebehind);
    }
    return rc;
}

static int open_threads(struct node *n, char *error, size_t error_size)
{
    struct host *h = &n->host;
    struct store_thread_bounds bounds = room_store_bounds(h);
    struct store_thread_callbacks store_thread = threads_store_callbacks(n);
    clients_init(&h->clients, h->config.node_id, h->life, threads_wake_for_submit, h);
    int rc = reads_init(&h->reads, h->store, h->pending, host_wake, h);
    h->reads.distant_reads = setting_load_word(h->state_dir, SETTING_DISTANT_READS);
    if (rc == 0)
        rc = settling_init(&n->settling, h);
    if (rc == 0)
        rc = open_ahead(n);
    if (rc == 0)
        rc = store_thread_start(h->store, h->config.node_id, &bounds, &store_thread,
                                &h->store_thread);
    if (rc < 0)
        snprintf(error, error_size, "cannot start: %s", strerror(-rc));
    return rc;
}

int node_open(struct node *n, char *error, size_t error_size)
{
    struct host *h = &n->host;
    int rc = cover_guard_check(h, error, error_size);
    if (rc == 0)
        rc = recovery_open(n, error, error_size);
    if (rc < 0)
        return rc;
    h->applied_told = store_applied(h->store);
    h->checkpointed_told =
        h->keeps_damaged ? store_checkpoint_slot(h->state_dir) : store_checkpointed(h->store);
    losses_open(&n->losses, h);
    n->watchers = (struct watchers){
        .log = h->watch_log, .store = h->store, .cluster_id = h->config.cluster_id};
    reaper_check_store(h->store);
    rc = light_open(&n->light, h, error, error_size);
    if (rc == 0)
        rc = open_threads(n, error, error_size);
    if (rc == 0)
        rc = open_edges(n, error, error_size);
    if (rc < 0)
        return rc;
    dispatch_open(n);
    waiting_room_tick(&n->waiting_room);
    takeover_resume(n);
    n->sources.http = http_open(h, route_find, &n->sources);
    if (!h->config.is_arbiter &&
        !(h->scrubber = scrubber_start(h->store, h->state_dir, SCRUB_SAVE_STEPS)))
        log_event(LOG_WARN, "event=no_scrub");
    if (!h->is_asking_back && (h->config.has_joined || config_is_formed(&h->config))) {
        rc = start_core(h);
        if (rc < 0)
            snprintf(error, error_size, "cannot start: %s", strerror(-rc));
    }
    return rc;
}
