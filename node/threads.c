/* Callbacks for the threads of frontend, store and log. threads_drain() takes what they leave for
 * the loop. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/level.h"
#include "base/log.h"
#include "base/scoped_lock.h"
#include "fs/fuse/inotify/replay.h"
#include "node/engine/clock_pause.h"
#include "node/host/room.h"
#include "node/host/roster.h"
#include "node/host/takeover_progress.h"
#include "node/members/members.h"
#include "node/node.h"
#include "node/writebehind/writebehind.h"

#define PROGRESS_SLOTS 32 /* held slots or bytes from which the store's progress wakes the loop */
#define PROGRESS_BYTES (2 * MIB)
#define STAND_IN_BYTES (64 * KIB) /* the loop itself sends a larger change */

struct log_answer {
    struct queue_item item;
    uint32_t to, count;
    uint64_t slot_first;
    struct pvalue pvalues[];
};

/* ---- the work that another thread may do in place of the loop (node/host/waker.h) ---- */

static void drain_submits(struct host *h)
{
    struct command *command;
    while ((command = clients_next(&h->clients))) {
        struct event event = {.kind = EVENT_SUBMIT, .submit = command};
        driver_step(h->driver, &event);
        command_unref(command);
    }
}

static void drain_durable(struct node *n)
{
    uint64_t durable = atomic_load(&n->durable.through);
    if (durable <= n->durable.told)
        return;
    n->durable.told = durable;
    driver_on_durable(n->host.driver, durable);
}

static bool end_burst(struct host *h)
{
    driver_flush(h->driver);
    return transport_flush(h->transport);
}

static bool send_submits(void *node)
{
    struct host *h = &((struct node *)node)->host;
    drain_submits(h);
    settling_drain(&((struct node *)node)->settling);
    return end_burst(h);
}

/* The core learns that a slot is applied only once it is in the log too: see drain_progress(). */
static bool send_durable(void *node)
{
    struct node *n = node;
    bool lags = store_applied(n->host.store) > driver_logged(n->host.driver);
    drain_durable(n);
    return end_burst(&n->host) && !(lags && atomic_load(&n->wants_progress));
}

/* ---- from the frontend, any thread ---- */

/* A FUSE worker holds locks while it submits, so it stands in only at the end of its request. */
static _Thread_local struct {
    bool is_serving, defers_wake, owes_wake;
} worker;

void threads_wake_for_submit(void *host)
{
    if (worker.defers_wake)
        worker.owes_wake = true;
    else
        host_wake(host);
}

static void backend_serving(void *context, bool is_serving)
{
    worker.is_serving = is_serving;
    if (!worker.owes_wake)
        return;
    worker.owes_wake = false;
    waker_stand_in(&((struct node *)context)->host.waker, send_submits);
}

void threads_submit(void *context, struct request *r)
{
    clients_submit(&((struct node *)context)->host.clients, r);
}

static void backend_submit(void *context, struct request *r)
{
    struct node *n = context;
    if (waiting_room_takes_change(&n->waiting_room, r))
        return;
    worker.defers_wake = worker.is_serving && r->size <= STAND_IN_BYTES;
    writebehind_submit(n->host.writebehind, r);
    worker.defers_wake = false;
}

static void backend_wait(void *context, struct request *r, enum wait_reason reason)
{
    reads_enqueue(&((struct node *)context)->host.reads, r, reason);
}

void threads_fetch(void *context, struct request *r)
{
    fetches_wait(((struct node *)context)->light.fetches, r);
}

static void backend_read_ahead(void *context, const struct chunk_span *span)
{
    fetches_read_ahead(((struct node *)context)->light.fetches, span);
}

static void backend_cancel(void *context, struct request *r)
{
    struct node *n = context;
    struct host *h = &n->host;
    if (r->complete)
        writebehind_cancel(h->writebehind, r);
    else
        reads_cancel(&h->reads, r);
    waiting_room_cancel(&n->waiting_room, r);
    if (n->light.fetches) /* last, so that a resumed change finds itself cancelled */
        fetches_cancel(n->light.fetches, r);
}

static bool may_serve_reads(struct node *n)
{
    return atomic_load(&n->waiting_room.is_open) && !atomic_load(&n->root_owner.is_due);
}

static bool backend_read_may_begin(void *context)
{
    struct node *n = context;
    return may_serve_reads(n) && reads_may_begin(&n->host.reads);
}

static void backend_count_read(void *context)
{
    struct node *n = context;
    atomic_fetch_add_explicit(&n->host.reads.user_reads, 1, memory_order_relaxed);
}

static bool backend_doubts_session(void *context, struct store_reader *reader)
{
    struct node *n = context;
    return owner_service_lacks_session(&n->quota_owners, reader) ||
           absence_risks_expiry(&n->absence, store_read_slot(reader));
}

static enum pending_verdict backend_read_verdict(void *context, struct store_reader *reader,
                                                 const struct read_set *set)
{
    struct node *n = context;
    if (backend_doubts_session(n, reader))
        return PENDING_TOUCHED;
    return reads_verdict(&n->host.reads, reader, set);
}

static bool backend_is_stopped(void *context)
{
    return writebehind_is_stopped(((struct node *)context)->host.writebehind);
}

static uint64_t backend_changes_ahead(void *context)
{
    return writebehind_changes(((struct node *)context)->host.writebehind);
}

static bool backend_may_mend(void *context)
{
    return atomic_load(&((struct node *)context)->repair.may_mend);
}

static uint64_t backend_lend_ns(void *context)
{
    return reads_lend_ns(&((struct node *)context)->host.reads);
}

static void backend_let_go(void *context)
{
    reads_let_go(&((struct node *)context)->host.reads);
}

static bool backend_read_is_claimed(void *context, struct store_reader *reader,
                                    const struct read_set *set, struct claimed *by)
{
    return reads_is_claimed(&((struct node *)context)->host.reads, reader, set, by);
}

static void backend_describe(void *context, struct pseudo_text *t)
{
    pseudo_describe(&((struct node *)context)->pseudo, t);
}

static void backend_resumed(void *context)
{
    struct host *h = &((struct node *)context)->host;
    h->takeover->node_id = h->config.node_id;
    clients_on_repeated(&h->clients);
    writebehind_on_resent(h->writebehind, false);
}

static void backend_abandon(void *context)
{
    takeover_progress_abandon(&((struct node *)context)->host, -ENOTRECOVERABLE);
}

static bool backend_has_heirs(void *context)
{
    return clients_has_heirs(&((struct node *)context)->host.clients);
}

static bool backend_has_heir(void *context, uint64_t call)
{
    return writebehind_has_call(((struct node *)context)->host.writebehind, call);
}

static void backend_unmounted(void *context)
{
    struct node *n = context;
    atomic_store(&n->unmounted, true);
    host_wake(&n->host);
}

struct frontend_backend threads_backend(struct node *n)
{
    return (struct frontend_backend){.context = n,
                                     .submit = backend_submit,
                                     .sync = backend_submit,
                                     .serving = backend_serving,
                                     .wait = backend_wait,
                                     .fetch = threads_fetch,
                                     .read_ahead = backend_read_ahead,
                                     .cancel = backend_cancel,
                                     .read_may_begin = backend_read_may_begin,
                                     .count_read = backend_count_read,
                                     .doubts_session = backend_doubts_session,
                                     .read_verdict = backend_read_verdict,
                                     .changes_ahead = backend_changes_ahead,
                                     .is_stopped = backend_is_stopped,
                                     .may_mend = backend_may_mend,
                                     .lend_ns = backend_lend_ns,
                                     .let_go = backend_let_go,
                                     .read_is_claimed = backend_read_is_claimed,
                                     .describe = backend_describe,
                                     .resumed = backend_resumed,
                                     .abandon = backend_abandon,
                                     .has_heirs = backend_has_heirs,
                                     .has_heir = backend_has_heir,
                                     .unmounted = backend_unmounted};
}

/* ---- from the store thread ---- */

static void on_applied(void *context, uint64_t slot, uint64_t time_ns, struct command *command,
                       const struct store_applied *result)
{
    struct node *n = context;
    n->slot_announced = slot;
    if (fs_command_has_op(command->bytes, command->size, FS_SNAPSHOT)) {
        tree_snapshot_schedule_on_applied(&n->tree_snapshot_schedule, command, result);
        permit_on_space_taken(&n->permit);
    }
    if (fs_command_has_op(command->bytes, command->size, FS_SNAPSHOT_DELETE) ||
        fs_command_has_op(command->bytes, command->size, FS_SNAPSHOT_EXPIRE))
        pending_space_on_deleted(&n->pending_space);
    history_on_applied(n->host.history, slot, time_ns, command);
    compactions_on_applied(&n->compactions, slot, time_ns, command);
}

static void on_result(void *context, const struct command *command, uint64_t decided_ns,
                      const struct store_applied *result)
{
    struct node *n = context;
    struct host *h = &n->host;
    uint64_t asked_ns, submitted_ns;
    bool is_asked = clients_since(&h->clients, command, &asked_ns, &submitted_ns);
    if (clients_on_result(&h->clients, command, n->slot_announced, decided_ns, result))
        host_wake(h);
    if (is_asked)
        history_on_answered(h->history, n->slot_announced, asked_ns, submitted_ns);
}

static void before_commit(void *context, const struct fs_change *change)
{
    struct host *h = &((struct node *)context)->host;
    if (change->author == h->config.node_id)
        return;
    pthread_mutex_lock(&h->mount.lock);
    if (h->mount.frontend)
        frontend_before_foreign_change(h->mount.frontend, change);
    pthread_mutex_unlock(&h->mount.lock);
}

void threads_on_change(void *context, const struct fs_change *change)
{
    struct node *n = context;
    struct mount *m = &n->host.mount;
    if (change->kind == FS_DIGEST) {
        digests_on_change(&n->digests, change);
        return;
    }
    bool is_held_elsewhere =
        change->kind == FS_ORPHANED && change->node != 0 && change->node != n->host.config.node_id;
    if (!is_held_elsewhere)
        inode_reports_on_change(&n->inode_reports, change);
    if (change->kind == FS_ORPHANED && change->node == 0)
        pending_space_on_deleted(&n->pending_space);
    if (change->kind == FS_ORPHANED || (change->is_shrink && change->offset == 0))
        (void)refusals_acknowledge(writebehind_refusals(n->host.writebehind), change->ino,
                                  change->slot);
    pthread_mutex_lock(&m->lock);
    if (m->frontend)
        frontend_on_change(m->frontend, change);
    pthread_mutex_unlock(&m->lock);
}

void threads_record_loss(void *context, uint64_t generation, uint64_t changes)
{
    losses_record(&((struct node *)context)->losses, generation, changes);
}

struct refused_descriptors threads_on_refused(void *context, uint64_t ino)
{
    struct mount *m = &((struct node *)context)->host.mount;
    LOCK_UNTIL_RETURN(m);
    return m->frontend ? frontend_on_refused(m->frontend, ino) : (struct refused_descriptors){};
}

bool threads_is_database(void *context, uint64_t ino)
{
    struct mount *m = &((struct node *)context)->host.mount;
    LOCK_UNTIL_RETURN(m);
    return m->frontend && frontend_has_database(m->frontend, ino);
}

static void on_committed(void *context)
{
    writebehind_on_applied(((struct node *)context)->host.writebehind);
}

static void on_told(void *context, uint64_t slot)
{
    struct mount *m = &((struct node *)context)->host.mount;
    pthread_mutex_lock(&m->lock);
    if (m->frontend) {
        frontend_on_applied(m->frontend, slot);
        replay_on_news(m->frontend);
    }
    pthread_mutex_unlock(&m->lock);
}

static void on_progress(void *context)
{
    struct node *n = context;
    takeover_progress_on_announced(&n->host, store_applied(n->host.store));
    atomic_store(&n->host.has_progressed, true);
    if (atomic_load(&n->wants_progress) || atomic_load(&n->recalls.waits) ||
        atomic_load(&n->chunk_server.awaits_store))
        host_wake(&n->host);
}

static void on_paused(void *context)
{
    struct node *n = context;
    watch_log_flush(n->host.watch_log); /* a compaction writes a checkpoint of its own */
    atomic_store(&n->host.store_is_quiet, true);
    host_wake(&n->host);
}

static void on_repaired(void *context, int rc)
{
    repair_on_written(&((struct node *)context)->repair, rc);
}

/* ---- from the log thread ---- */

static void on_durable(void *context, uint64_t number)
{
    struct node *n = context;
    struct durability *d = &n->durable;
    pthread_mutex_lock(&d->lock);
    atomic_store(&d->through, number);
    pthread_mutex_unlock(&d->lock);
    pthread_cond_signal(&d->moved);
    waker_stand_in(&n->host.waker, send_durable);
}

/* Precedes each checkpoint. No restart will produce the change events up to it again. */
static bool wait_durable(void *context, uint64_t number)
{
    struct node *n = context;
    struct durability *d = &n->durable;
    watch_log_flush(n->host.watch_log);
    pthread_mutex_lock(&d->lock);
    while (atomic_load(&d->through) < number && !d->has_failed)
        pthread_cond_wait(&d->moved, &d->lock);
    bool is_durable = atomic_load(&d->through) >= number;
    pthread_mutex_unlock(&d->lock);
    return is_durable;
}

static void on_read(void *context, uint32_t to, uint64_t slot_first, struct pvalue *pvalues,
                    uint32_t count)
{
    struct node *n = context;
    struct log_answer *answer = malloc(sizeof *answer + count * sizeof *pvalues);
    ASSERT(answer);
    *answer = (struct log_answer){.to = to, .count = count, .slot_first = slot_first};
    if (count)
        memcpy(answer->pvalues, pvalues, count * sizeof *pvalues);
    if (queue_push(&n->from_log, &answer->item, 0) < 0) {
        for (uint32_t i = 0; i < count; i++)
            command_unref(pvalues[i].command);
        free(answer);
    }
    host_wake(&n->host);
}

static void on_log_failure(void *context, int error)
{
    struct node *n = context;
    struct durability *d = &n->durable;
    pthread_mutex_lock(&d->lock);
    d->has_failed = true;
    pthread_mutex_unlock(&d->lock);
    pthread_cond_broadcast(&d->moved);
    host_fail(&n->host, "write the log", error);
}

struct store_thread_callbacks threads_store_callbacks(struct node *n)
{
    return (struct store_thread_callbacks){.context = n,
                                           .pending = n->host.pending,
                                           .on_paused = on_paused,
                                           .on_committed = on_committed,
                                           .on_applied = on_applied,
                                           .on_result = on_result,
                                           .on_change = threads_on_change,
                                           .before_commit = before_commit,
                                           .on_told = on_told,
                                           .on_progress = on_progress,
                                           .on_repaired = on_repaired,
                                           .wait_durable = wait_durable,
                                           .on_failure = host_fail};
}

struct wal_thread_callbacks threads_wal_callbacks(struct node *n)
{
    return (struct wal_thread_callbacks){
        .context = n, .on_durable = on_durable, .on_read = on_read, .on_failure = on_log_failure};
}

/* ---- from the core, on the loop ---- */

void threads_on_time(void *context, uint64_t time_ns)
{
    const struct node *n = context;
    writebehind_on_time(n->host.writebehind, time_ns);
}

uint64_t threads_ack_limit(void *context)
{
    return writebehind_ack_limit(((struct node *)context)->host.writebehind);
}

void threads_on_pending(void *context, uint64_t slot, uint64_t author,
                        const struct touched *touched)
{
    struct node *n = context;
    bool may_end = writebehind_on_pending(n->host.writebehind, slot, touched);
    if (may_end && n->host.mount.frontend)
        frontend_on_ending(n->host.mount.frontend);
    if (n->host.mount.frontend)
        frontend_on_pending(n->host.mount.frontend, slot, author, touched);
}

void threads_recall(struct node *n)
{
    struct host *h = &n->host;
    if (!reads_must_recall(&h->reads) || !h->mount.frontend)
        return;
    frontend_recall(h->mount.frontend);
}

void threads_on_stopped(void *context)
{
    struct frontend *f = ((struct node *)context)->host.mount.frontend;
    if (f)
        frontend_on_stopped(f);
}

const struct command *threads_passed_command(void *context, uint64_t slot)
{
    return driver_command(((struct node *)context)->host.driver, slot);
}

void threads_on_view(void *context, const struct paxos_view *view)
{
    struct node *n = context;
    struct host *h = &n->host;
    reads_publish(&h->reads, view);
    threads_recall(n);
    writebehind_on_view(h->writebehind, view);
    if (view->leader && ballot_cmp(view->ballot, n->followed) != 0) {
        n->followed = view->ballot;
        h->elections++;
    }
    /* Waking the loop for every applied batch would be one in five of its wake-ups. */
    atomic_store(&n->wants_progress, reads_wait_for_store(&h->reads) ||
                                         view->slots_held >= PROGRESS_SLOTS ||
                                         view->bytes_held >= PROGRESS_BYTES);
}

/* The slot up to which the store can be read. In quarantine the placeholder has a slot too, but no
 * files: reads wait for another host's state. They also wait for the session, which keeps the files
 * that programs then open. */
static uint64_t readable(struct node *n)
{
    uint64_t applied = store_applied(n->host.store); /* first, so that the check covers this slot */
    bool must_wait = n->host.is_quarantined || owner_service_await_session(&n->quota_owners) ||
                     absence_await_barrier(&n->absence, applied);
    return must_wait ? 0 : applied;
}

void threads_on_read_ready(void *context, uint64_t read, uint64_t slot)
{
    struct node *n = context;
    struct host *h = &n->host;
    absence_on_read_index(&n->absence, read);
    reads_on_index(&h->reads, read, slot, readable(n));
    if (!reads_wait_for_store(&h->reads))
        return;
    /* Set before looking: the store thread applies, then reads the flag, so no slot is missed. */
    atomic_store(&n->wants_progress, true);
    reads_on_applied(&h->reads, readable(n));
}

/* ---- taken by the loop ---- */

static uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static void drain_progress(struct node *n)
{
    struct host *h = &n->host;
    bool moved = atomic_exchange(&h->has_progressed, false);
    /* Read in this order: a checkpointed slot was applied before. */
    uint64_t checkpointed = host_checkpointed(h);
    uint64_t stored = store_applied(h->store);
    uint64_t applied = min_u64(stored, driver_logged(h->driver));
    if (moved && reads_wait_for_store(&h->reads))
        reads_on_applied(&h->reads, readable(n));
    if (h->is_installing)
        return;        /* the snapshot may change the members, which the core has yet to hear of */
    members_follow(h); /* after store_applied(), so that the members are never of an older slot */
    if (applied == h->applied_told && checkpointed == h->checkpointed_told)
        return;
    h->applied_told = applied;
    h->checkpointed_told = checkpointed;
    struct event event = {
        .kind = EVENT_APPLIED,
        .applied = {.applied = applied, .checkpointed = min_u64(checkpointed, applied)}};
    driver_step(h->driver, &event);
}

/* Tells the log of a new checkpoint, also on a short disk: the log may free space then. */
static void tell_log(struct node *n)
{
    const struct host *h = &n->host;
    uint64_t checkpointed = store_checkpointed(h->store);
    if (h->is_installing || h->is_quarantined || checkpointed == n->checkpointed_known)
        return;
    n->checkpointed_known = checkpointed;
    wal_thread_checkpointed(h->wal_thread, checkpointed);
}

static void drain_log_answers(struct node *n)
{
    struct queue_item *item = queue_take_all(&n->from_log);
    while (item) {
        struct log_answer *answer = container_of(item, struct log_answer, item);
        item = item->next;
        if (answer->to == TRACE_READER)
            trace_on_log(&n->traces, answer->pvalues, answer->count);
        else
            driver_on_decisions(n->host.driver, answer->to, answer->slot_first, answer->pvalues,
                                answer->count);
        free(answer);
    }
}

static void drain_reads(struct node *n)
{
    bool must_wait = !may_serve_reads(n) || clock_pause_is_doubted(clock_now_ns());
    uint64_t number = must_wait ? 0 : reads_gather(&n->host.reads);
    if (number)
        absence_request_index(&n->absence, number);
}

static void heed_failure(struct node *n)
{
    struct host *h = &n->host;
    int failure = atomic_load(&h->failure);
    if (failure == -EBADMSG && h->stop_phase == STOP_NOT && !h->config.is_arbiter) {
        if (quarantine_awaits_status(&n->quarantine))
            return;
        (void)quarantine_begin(&n->quarantine, "damaged: found while applying a change");
    }
    if (!failure || h->stop_phase != STOP_NOT)
        return;
    if (failure == -EPROTONOSUPPORT) {
        log_event(LOG_ERROR,
                  "event=outdated version=%s level=%u what_to_do=\"this version does not support "
                  "the cluster's feature level; upgrade paxfs on this host and start it again. Its "
                  "state in %s is kept\"",
                  PAXFS_VERSION, level_known(), h->state_dir);
        h->exit_code = 1;
        host_stop(h, "outdated");
        return;
    }
    log_event(LOG_ERROR,
              "event=disk_failed doing=\"%s\" error=\"%s\" what_to_do=\"the daemon is stopping; "
              "check the disk of %s, then start it again\"",
              atomic_load(&h->failure_doing), strerror(-failure), h->state_dir);
    h->exit_code = 1;
    host_stop(h, "disk_failed");
}

static void heed_refusal(struct host *h)
{
    if (!atomic_load(&h->clients.refused) || h->stop_phase != STOP_NOT)
        return;
    log_event(LOG_ERROR, "event=session_refused life=%llu", (unsigned long long)h->life);
    copies_stop(h, "-");
}

/* The log is told of no checkpoint, so it never drops a slot above the base. */
static void drain_arbiter(struct node *n)
{
    if (!n->host.driver || room_is_paused(&n->host))
        return;
    drain_durable(n);
    drain_log_answers(n);
}

void threads_drain(struct node *n)
{
    struct host *h = &n->host;
    heed_failure(n);
    if (h->config.is_arbiter) {
        drain_arbiter(n);
        return;
    }
    pseudo_drain(&n->pseudo);
    settling_drain(&n->settling);
    host_note_quorum(&n->host);
    catch_up_drain(&n->catch_ups);
    tree_snapshot_requests_drain(&n->tree_snapshot_requests);
    compactions_drain(&n->compactions); /* also on a short disk: the store must not stay paused */
    writebehind_drain(h->writebehind);
    light_drain(&n->light);
    chunk_server_drain(&n->chunk_server);
    if (!h->driver)
        return;
    tell_log(n);
    if (room_is_paused(h)) {
        wal_thread_commit(h->wal_thread); /* no flush will sync the delayed votes */
        return;
    }
    heed_refusal(h);
    drain_durable(n);
    snapshots_drain(&n->snapshots);
    drain_progress(n);
    drain_log_answers(n);
    digests_drain(&n->digests);
    host_drain_submitted(h);
    recalls_drain(&n->recalls);
    drain_submits(h);
    drain_reads(n);
}
