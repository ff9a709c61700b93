#include "node/transfer/snapshots.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "fs/fuse/tables/gone_names.h"
#include "node/host/room.h"
#include "node/host/roster.h"
#include "node/members/guest.h"
#include "node/members/levels.h"
#include "node/members/members.h"
#include "node/transfer/install_note.h"
#include "node/writebehind/writebehind.h"

enum { ORPHANS_PER_LOOK = 256 };
/* A host that has needed no snapshot for this long will not resume an interrupted transfer. */
#define RESUME_NS (60 * NS_PER_S)

static int before_install(void *context, uint64_t slot)
{
    const struct snapshots *s = context;
    struct mount *m = &s->host->mount;
    pthread_mutex_lock(&m->lock);
    if (m->frontend)
        frontend_before_install(m->frontend);
    pthread_mutex_unlock(&m->lock);
    return install_note_write(s->host->state_dir, s->host->store, slot);
}

/* ---- changes in the slots that a snapshot skips ---- */

/* Gathers inodes that lost their names in the skipped slots and that the own session may hold.
 * inode_refs tells which of them the kernel holds. */
static int gather_orphans(struct host *h, struct store_reader *reader)
{
    uint64_t inos[ORPHANS_PER_LOOK], from = 0;
    int64_t count;
    while ((count = store_orphans(reader, h->config.node_id, from, inos, ORPHANS_PER_LOOK)) > 0) {
        for (int64_t i = 0; i < count; i++)
            if (inode_refs_orphaned(h->mount.inodes, inos[i]) < 0)
                return -ENOMEM;
        from = inos[count - 1] + 1;
    }
    return (int)count;
}

int snapshots_find_orphans(struct host *h)
{
    struct store_reader *reader;
    int rc = store_look(h->store, &reader);
    if (rc < 0)
        return rc;
    rc = gather_orphans(h, reader);
    store_look_end(reader);
    return rc;
}

/* Runs in the receiver's thread, while the store thread is paused. */
static void after_install(void *context, struct store *former)
{
    const struct snapshots *s = context;
    struct host *h = s->host;
    writebehind_on_applied(h->writebehind);
    clients_on_installed(&h->clients, h->store);
    int rc = snapshots_find_orphans(h);
    if (rc == 0)
        rc = gone_names_tell(former, h->store, h->mount.inodes, s->on_change, s->context);
    if (rc < 0)
        log_event(LOG_WARN, "event=orphans_kept error=\"%s\"", strerror(-rc));
    pthread_mutex_lock(&h->mount.lock);
    if (h->mount.frontend)
        frontend_on_installed(h->mount.frontend);
    pthread_mutex_unlock(&h->mount.lock);
    s->on_replaced(h, former);
}

/* ---- edges ---- */

static bool is_arriving(void *context, uint64_t node, uint64_t sent_ns)
{
    const struct host *h = ((const struct snapshots *)context)->host;
    return transit_is_arriving(transport_direct_arrivals(h->transport, clock_now_ns()),
                               roster_seat_of(h, node), sent_ns);
}

static void send_to(void *context, uint64_t node, const struct peer_message *m)
{
    const struct snapshots *s = context;
    const struct host *h = s->host;
    uint32_t seat = roster_seat_of(h, node);
    if (seat < MEMBERS_MAX && h->stop_phase != STOP_CLOSING)
        transport_send(h->transport, UINT32_C(1) << seat, m);
}

static int export_store(void *context, int fd)
{
    return store_export(((struct snapshots *)context)->host->store, fd);
}

static uint64_t applied_here(void *context)
{
    return store_applied(((struct snapshots *)context)->host->store);
}

static void keep_log(void *context, uint64_t slot)
{
    struct snapshots *s = context;
    s->sends_slot = slot;
    if (s->stub_pin.slot && (slot == 0 || s->stub_pin.slot < slot))
        slot = s->stub_pin.slot;
    if (slot != s->kept_slot)
        wal_thread_keep(s->host->wal_thread, slot);
    s->kept_slot = slot;
}

static const char *refusal_for(void *context, uint64_t node)
{
    const struct snapshots *s = context;
    const struct host *h = s->host;
    if (h->config.is_light)
        return "the source is a light member, which has no file data; a full member must be up";
    /* Of two stores that differ, the administrator gives up the one that is being replaced. */
    uint32_t receiver = membership_seat(&h->membership, node);
    if (receiver == MEMBERS_MAX || h->membership.members[receiver].replaces != h->config.node_id)
        return NULL;
    EACH_DATA_SEAT (h, seat)
        if (seat != receiver && h->peers[seat].diverged && roster_is_up(h, seat) &&
            roster_has_copy(h, seat))
            return "this host is being replaced, and its store differs from another host's";
    return NULL;
}

/* A relayed member sends neither a status nor a state. */
static bool can_donate(const struct host *h, uint32_t seat)
{
    return seat != h->self && roster_is_up(h, seat) && roster_has_copy(h, seat) &&
           clock_now_ns() - h->peers[seat].told_ns < UP_NS;
}

/* The member other than @node that has applied most; 0: none can be a donor. */
static uint64_t other_member(void *context, uint64_t node)
{
    const struct snapshots *s = context;
    const struct host *h = s->host;
    uint64_t best = 0, applied = 0;
    EACH_DATA_SEAT (h, seat) {
        uint64_t id = h->membership.members[seat].node;
        if (id == 0 || id == node || !can_donate(h, seat))
            continue;
        if (best == 0 || h->peers[seat].status.applied > applied) {
            best = id;
            applied = h->peers[seat].status.applied;
        }
    }
    return best;
}

/* An incremental snapshot changes the store in place, so no export may read the store meanwhile. */
static void set_patching(struct snapshots *s, bool is_patching)
{
    s->host->is_patching = is_patching;
    snapshot_send_forbid(s->send, is_patching || s->is_blank);
    if (is_patching)
        snapshot_send_end(s->send, "installing");
}

static bool is_needed(const struct host *h)
{
    return driver_view(h->driver)->needs_snapshot || guest_snapshot_is_needed(h);
}

/* Waits for the end of a compaction, which was cancelled: it pauses the store thread for itself. */
static void ask_for_quiet(struct snapshots *s)
{
    const struct host *h = s->host;
    if (!s->is_whole || h->is_compacting)
        return;
    if (h->is_patching && !is_needed(h)) { /* an arbiter has supplied the slots meanwhile */
        s->is_whole = false;
        set_patching(s, false);
        snapshot_receive_abort(s->receive, "not_needed");
        return;
    }
    if (h->is_patching && (h->is_backed_up || snapshot_send_reads_store(s->send)))
        return;
    s->is_whole = false;
    store_thread_pause(s->host->store_thread);
}

static void on_whole(void *context, uint32_t level)
{
    struct snapshots *s = context;
    struct host *h = s->host;
    if (!is_needed(h)) {
        snapshot_receive_abort(s->receive, "not_needed");
        return;
    }
    if (levels_note(h, level) < 0) {
        snapshot_receive_abort(s->receive, "level_not_noted");
        return;
    }
    s->on_whole(s->context);
    s->is_whole = true;
    struct snapshot_receive_view in;
    snapshot_receive_view(s->receive, &in);
    set_patching(s, in.is_diff);
    compactions_cancel(s->compactions);
    ask_for_quiet(s);
}

/* Makes the core go on from the store's slot, if it has not come as far by itself meanwhile. */
static void tell_core(struct host *h, uint64_t slot)
{
    if (driver_view(h->driver)->decided >= slot && !h->is_quarantined) {
        members_follow(h);
        return;
    }
    struct configuration configuration = members_installed(h);
    h->applied_told = h->checkpointed_told = slot;
    struct event event = {.kind = EVENT_INSTALLED,
                          .installed = {.slot = slot,
                                        .time_ns = store_time_ns(h->store),
                                        .configuration = &configuration}};
    driver_step(h->driver, &event);
}

static void on_installed(void *context, bool is_installed)
{
    struct snapshots *s = context;
    struct host *h = s->host;
    h->is_installing = false;
    if (is_installed) {
        uint64_t slot = store_applied(h->store);
        pending_applied(h->pending, slot);
        tell_core(h, slot);
        s->on_installed(s->context);
        s->is_blank = false;
    }
    set_patching(s, false);
    store_thread_resume(h->store_thread);
    atomic_store(&h->has_progressed, true); /* reads may wait for it */
    host_wake(h);
}

static void wake(void *context)
{
    host_wake(((struct snapshots *)context)->host);
}

static void wake_store(void *context)
{
    store_thread_tick(((struct snapshots *)context)->host->store_thread);
}

static void on_failure(void *context, const char *doing, int error)
{
    host_fail(((struct snapshots *)context)->host, doing, error);
}

int snapshots_open(struct snapshots *s, bool is_blank)
{
    const struct host *h = s->host;
    struct snapshot_send_edges send = {.context = s,
                                       .export = export_store,
                                       .applied = applied_here,
                                       .keep_log = keep_log,
                                       .refusal = refusal_for,
                                       .send = send_to,
                                       .wake = wake,
                                       .store = h->store,
                                       .wake_store = wake_store};
    s->send = snapshot_send_new(&send);
    struct snapshot_receive_edges receive = {.context = s,
                                             .store = h->store,
                                             .node = h->config.node_id,
                                             .may_diff = !getenv("PAXFS_FULL_SNAPSHOTS"),
                                             .is_light = h->config.is_light,
                                             .is_arriving = is_arriving,
                                             .wake_store = wake_store,
                                             .send = send_to,
                                             .wake = wake,
                                             .other = other_member,
                                             .on_whole = on_whole,
                                             .before_install = before_install,
                                             .after_install = after_install,
                                             .on_installed = on_installed,
                                             .on_failure = on_failure};
    s->receive = snapshot_receive_new(&receive, clock_now_ns());
    if (!s->send || !s->receive)
        return -ENOMEM;
    s->compactions->receive = s->receive;
    s->discard_ns = clock_now_ns() + RESUME_NS;
    s->is_blank = is_blank;
    snapshot_send_forbid(s->send, is_blank);
    return 0;
}

/* ---- from the loop ---- */

void snapshots_on_wanted(struct snapshots *s, uint32_t from)
{
    const struct host *h = s->host;
    uint64_t node = h->membership.members[from].node;
    /* The core names the members in turn, and on a new host also the arbiter. Asking one that does
     * not answer costs SNAPSHOT_STALL_NS. */
    bool awaits_status = h->peers[from].told_ns == 0 && roster_may_ask(h, from);
    uint64_t other = awaits_status || can_donate(h, from) ? 0 : other_member(s, node);
    bool is_leader = node == driver_view(h->driver)->leader;
    bool has_store = h->peers[from].status.applied > 0 || (awaits_status && is_leader);
    s->wanted_seat = from;
    s->awaits_donor = s->is_blank && !other && !has_store;
    if (s->awaits_donor)
        return;
    compactions_cancel(s->compactions); /* of a state that is about to be replaced */
    if (node && h->stop_phase == STOP_NOT)
        snapshot_receive_want(s->receive, other ? other : node, clock_now_ns());
}

void snapshots_on_message(void *snapshots, uint32_t seat, const struct peer_message *m)
{
    const struct snapshots *s = snapshots;
    const struct host *h = s->host;
    uint64_t node = roster_node_at(h, seat);
    if (!h->driver || !node || h->stop_phase != STOP_NOT)
        return;
    if (m->kind == PEER_SNAPSHOT_GET && m->snapshot_get.offset == 0)
        host_send_status(s->host); /* it includes the size, for the progress report */
    if (m->kind == PEER_SNAPSHOT_GET || m->kind == PEER_STUBS_GET)
        snapshot_send_on_get(s->send, node, m->kind, &m->snapshot_get, clock_now_ns());
    if (m->kind == PEER_DIFF_GET)
        snapshot_send_on_diff_get(s->send, node, &m->diff_get, clock_now_ns());
    if (m->kind == PEER_SNAPSHOT_DATA)
        snapshot_receive_on_data(s->receive, node, &m->snapshot_data, clock_now_ns());
}

void snapshots_on_gone(struct snapshots *s, uint32_t seat)
{
    const struct host *h = s->host;
    uint64_t node = roster_node_at(h, seat);
    if (!h->driver || !s->send || !node)
        return;
    snapshot_send_on_gone(s->send, node);
    snapshot_receive_on_gone(s->receive, node, clock_now_ns());
}

void snapshots_drain(struct snapshots *s)
{
    struct host *h = s->host;
    if (!h->driver || h->stop_phase == STOP_CLOSING)
        return;
    if (s->awaits_donor && driver_view(h->driver)->needs_snapshot)
        snapshots_on_wanted(s, s->wanted_seat);
    ask_for_quiet(s);
    if (!h->is_compacting && atomic_exchange(&h->store_is_quiet, false)) {
        h->is_installing = true;
        snapshot_receive_install(s->receive);
    }
    uint64_t now_ns = clock_now_ns();
    snapshot_send_drain(s->send);
    snapshot_send_tick(s->send, now_ns);
    snapshot_receive_tick(s->receive, now_ns);
}

void snapshots_ask_guest(void *snapshots)
{
    const struct snapshots *s = snapshots;
    const struct host *h = s->host;
    struct transport_peer_view peer;
    if (!h->driver || h->has_left || h->stop_phase != STOP_NOT || !guest_snapshot_is_needed(h) ||
        h->guest.seat == MEMBERS_MAX)
        return;
    transport_view(h->transport, h->guest.seat, &peer);
    if (peer.connected)
        snapshot_receive_want(s->receive, h->guest.member.node_id, clock_now_ns());
}

bool snapshots_is_sending(const struct snapshots *s)
{
    struct snapshot_send_view out = {.count = 0};
    if (s->send)
        snapshot_send_view(s->send, &out);
    return out.count > 0;
}

/* Ends sends when room is short: they keep pages of the store from reuse, as a backup does. */
static void look_at_sends(struct snapshots *s)
{
    const struct host *h = s->host;
    if (!snapshots_is_sending(s))
        s->room_before_sends = room_mark(h);
    else if (room_is_needed(h, s->room_before_sends))
        snapshot_send_end(s->send, "no_room");
}

/* The log may exceed its share while the store's slack and the reserve, for others and for deletes
 * when all is full, are free. */
static bool has_room_for_log(const struct host *h, const struct wal_view *log)
{
    const struct shares *s = &h->room.shares;
    return log->bytes <= s->log_whole || h->room.available >= s->slack + s->reserve;
}

/* Keeps the log for receivers of snapshots until they have caught up, and for stubs. */
static void look_at_log(struct snapshots *s)
{
    const struct host *h = s->host;
    struct wal_thread_view log;
    wal_thread_view(h->wal_thread, &log);
    EACH_APPLYING_SEAT (h, seat) {
        const struct peer *m = &h->peers[seat];
        struct pin_progress progress = {.applied = m->status.applied,
                                        .checkpointed = m->status.checkpointed,
                                        .lag_slots = m->lag_slots,
                                        .heard_ns = m->told_ns};
        if (seat != h->self && m->told_ns)
            snapshot_send_on_progress(s->send, h->membership.members[seat].node, &progress);
    }
    bool has_room = has_room_for_log(h, &log.wal);
    snapshot_send_look_at_log(s->send, has_room, clock_now_ns());
    stub_pin_update(&s->stub_pin, h, &log.wal, has_room);
    keep_log(s, s->sends_slot);
}

static void look_at_leftovers(struct snapshots *s)
{
    const struct host *h = s->host;
    uint64_t now_ns = clock_now_ns();
    if (h->driver && driver_view(h->driver)->needs_snapshot)
        s->discard_ns = now_ns + RESUME_NS;
    if (now_ns < s->discard_ns && !h->room.is_short)
        return;
    s->discard_ns = UINT64_MAX;
    snapshot_receive_discard(s->receive);
}

bool snapshots_check_space(struct snapshots *s)
{
    if (!s->receive)
        return false;
    look_at_log(s);
    look_at_sends(s);
    look_at_leftovers(s);
    struct snapshot_receive_view in;
    snapshot_receive_view(s->receive, &in);
    if (in.phase == SNAPSHOT_WHOLE || in.phase == SNAPSHOT_INSTALLING)
        return true;
    if (s->host->room.is_short)
        snapshot_receive_abort(s->receive, "disk_short");
    return false;
}

void snapshots_stop(struct snapshots *s)
{
    snapshot_send_free(s->send);
    snapshot_receive_free(s->receive);
    s->send = NULL;
    s->receive = NULL;
}
