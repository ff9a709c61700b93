#include "node/report/status.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/tally.h"
#include "fs/fuse/cache/kcache.h"
#include "fs/store/locks.h"
#include "fs/store/orphans/holders.h"
#include "fs/store/reader.h"
#include "fs/store/records/damage.h"
#include "base/text/advice.h"
#include "node/transfer/compactor.h"
#include "node/integrity/scrubber.h"
#include "node/host/allocator.h"
#include "node/host/quorum.h"
#include "node/host/room.h"
#include "node/host/roster.h"
#include "node/members/keys.h"
#include "node/members/keys/host_keys.h"
#include "node/members/levels.h"
#include "node/quota/quota_summary.h"
#include "node/locks/fence_report.h"
#include "node/report/health.h"
#include "node/report/health/outage.h"
#include "node/report/http.h"
#include "node/report/incident_report.h"
#include "node/report/writebehind_report.h"
#include "node/snapshots/job_report.h"
#include "node/snapshots/tree_snapshot_list.h"
#include "node/integrity/digests.h"
#include "node/writebehind/writebehind.h"

static void pack_health(struct buffer *b, const struct health *h)
{
    pack_key_text(b, "health", health_verdict(h));
    pack_key_bool(b, "participating", h->impact < IMPACT_HOST);
    pack_text(b, "reasons");
    pack_array(b, h->reason_count);
    for (uint32_t i = 0; i < h->reason_count; i++) {
        size_t map = pack_begin(b, NULL);
        pack_key_text(b, "code", h->reasons[i].code);
        pack_key_text(b, "text", h->reasons[i].text);
        pack_key_text(b, "what_to_do", h->reasons[i].what_to_do);
        if (h->reasons[i].member)
            pack_key_text(b, "member", h->reasons[i].member);
        pack_key_bool(b, "degrades", h->reasons[i].impact != IMPACT_NONE);
        pack_end_map(b, map);
    }
}

static void pack_node(struct buffer *b, const struct host *h)
{
    size_t map = pack_begin(b, "node");
    pack_key_text(b, "name", h->config.name);
    pack_key_hex(b, "node_id", h->config.node_id);
    pack_key_u64(b, "seat", h->self);
    pack_key_bool(b, "arbiter", h->config.is_arbiter);
    pack_key_bool(b, "light", h->config.is_light);
    pack_key_text(b, "version", PAXFS_VERSION);
    pack_key_u64(b, "pid", (uint64_t)getpid());
    pack_key_text(b, "state_dir", h->state_dir);
    pack_key_text(b, "last_mount_dir", h->mount.dir[0] ? h->mount.dir : NULL);
    pack_key_u64(b, "uptime_s", (clock_now_ns() - h->started_ns) / NS_PER_S);
    pack_end_map(b, map);
}

/* Packs the digest of the store as it is now; slot 0: it cannot be read. */
static void pack_own_digest(struct buffer *b, const struct host *h)
{
    struct store_digest d;
    if (digests_now(h, &d) < 0)
        d = (struct store_digest){0};
    pack_key_digest(b, "digest", d.digest);
    pack_key_u64(b, "digest_slot", d.slot);
}

static void pack_consensus(struct buffer *b, const struct host *h)
{
    static const char *const roles[] = {"follower", "candidate", "leader"};
    static const struct paxos_view none;
    const struct paxos_view *v = h->driver ? driver_view(h->driver) : &none;
    uint64_t now = clock_now_ns();
    const char *ballot_leader = roster_name(h, v->ballot.leader);
    char ballot[64];
    snprintf(ballot, sizeof ballot, "%llu.%s", (unsigned long long)v->ballot.round,
             ballot_leader ? ballot_leader : "-");
    pack_key_text(b, "role", roles[v->role]);
    pack_key_text(b, "ballot", ballot);
    pack_key_text(b, "leader", roster_name(h, v->leader));
    pack_key_u64(b, "slot_applied", h->config.is_arbiter ? v->applied : store_applied(h->store));
    pack_key_u64(b, "slot_decided", v->decided);
    pack_key_u64(b, "slot_checkpointed", store_checkpointed(h->store));
    pack_key_u64(b, "slot_collected", v->collect_through);
    pack_own_digest(b, h);
    pack_key_bool(b, "serving", host_is_serving(h));
    pack_key_u64(b, "lease_ms",
                 v->serving_until_ns > now ? (v->serving_until_ns - now) / NS_PER_MS : 0);
}

static const char *role_name(enum member_role role)
{
    switch (role) {
    case MEMBER_VOTER:
        return "voter";
    case MEMBER_LEARNER:
        return "learner";
    case MEMBER_LEAVING:
        return "leaving";
    case MEMBER_FREE:
        break;
    }
    return "-";
}

/* The read lease of the member in @seat: the leader knows everybody's, others their own. The leader
 * itself reads under its leader lease. */
static bool knows_lease(const struct host *h, uint32_t seat, uint64_t *until_ns)
{
    const struct paxos_view *v = h->driver ? driver_view(h->driver) : NULL;
    if (!v || (seat != h->self && v->role != ROLE_LEADER))
        return false;
    if (seat != h->self)
        *until_ns = v->members[seat].lease_until_ns;
    else
        *until_ns = v->role == ROLE_LEADER ? v->serving_until_ns : v->lease.until_ns;
    return true;
}

/* Why the member has no read lease, or NULL. */
static const char *no_lease_reason(const struct host *h, uint32_t seat)
{
    static const char *const reasons[] = {
        [LEASE_DISTANT] = "distant", [LEASE_BEHIND] = "behind", [LEASE_SLOW] = "slow"};
    if (h->membership.members[seat].is_arbiter)
        return "arbiter";
    return h->driver ? reasons[lease_refusal_of(driver_view(h->driver)->lease_refusals, seat)] : NULL;
}

static void pack_arbiter(struct buffer *b, const struct host *h)
{
    uint32_t arbiter = roster_arbiters(h) & roster_voters(h);
    pack_text(b, "arbiter");
    if (!arbiter || !h->driver) {
        pack_nil(b);
        return;
    }
    const struct standby_state *standby = &driver_view(h->driver)->standby;
    size_t map = pack_begin(b, NULL);
    pack_key_text(b, "name", h->membership.members[__builtin_ctz(arbiter)].name);
    bool is_up = roster_is_up(h, (uint32_t)__builtin_ctz(arbiter));
    pack_key_bool(b, "up", is_up);
    pack_key_bool(b, "voting", is_up && standby->is_used);
    pack_key_u64(b, "log_percent", standby->log_percent);
    pack_key_u64(b, "base", standby->base);
    pack_end_map(b, map);
}

static void pack_member_role(struct buffer *b, const struct host *h, uint32_t seat)
{
    const struct member *m = &h->membership.members[seat];
    uint64_t until_ns = 0, now = clock_now_ns();
    pack_key_text(b, "role", role_name(m->role));
    pack_key_bool(b, "arbiter", m->is_arbiter);
    pack_key_bool(b, "light", m->is_light);
    pack_key_bool(b, "outdated", roster_outdated(h) >> seat & 1);
    pack_key_text(b, "no_lease", no_lease_reason(h, seat));
    pack_key_bool(b, "wants_vote", m->wants_vote);
    pack_key_text(b, "replaces", roster_name(h, m->replaces));
    pack_key_bool(b, "fenced", m->fences.is_host_fenced);
    pack_text(b, "lease_ms");
    if (knows_lease(h, seat, &until_ns))
        pack_u64(b, until_ns > now ? (until_ns - now) / NS_PER_MS : 0);
    else
        pack_nil(b);
}

static void pack_clock(struct buffer *b, const struct clocks *c, uint32_t seat)
{
    int64_t ahead_ns;
    pack_text(b, "clock_off_ms");
    if (clocks_ahead(c, seat, &ahead_ns))
        pack_double(b, (double)(ahead_ns / (int64_t)NS_PER_MS));
    else
        pack_nil(b);
}

static uint64_t lag_of(const struct host *h, const struct outage *o, uint32_t seat)
{
    uint64_t newest = positions_decided(&o->positions), slot = o->positions.at[seat].last.slot;
    if (!member_applies_slots(&h->membership.members[seat]))
        return 0;
    if (!o->awaited && roster_may_ask(h, seat) && h->peers[seat].told_ns)
        return h->peers[seat].lag_slots; /* its status is old: much may have come since */
    if (seat == h->self)
        slot = store_applied(h->store);
    return newest > slot ? newest - slot : 0;
}

static void pack_position(struct buffer *b, const struct peer_position *position)
{
    pack_text(b, "last_slot");
    if (position_is_known(position))
        pack_u64(b, position->slot);
    else
        pack_nil(b);
}

static void pack_member(struct buffer *b, const struct sources *s, const struct outage *outage,
                        uint32_t seat)
{
    const struct host *h = s->host;
    struct transport_peer_view peer;
    bool connected = roster_connected(h, seat, &peer);
    bool is_self = seat == h->self;
    const struct peer *m = &h->peers[seat];
    uint64_t mine = store_applied(h->store);
    uint64_t applied = is_self ? mine : m->status.applied;
    uint64_t heard = is_self ? clock_now_ns() : m->told_ns;
    size_t map = pack_begin(b, NULL);
    pack_key_text(b, "name", h->membership.members[seat].name);
    pack_key_text(b, "address", h->membership.members[seat].address);
    char own_name[HOST_NAME_TEXT_MAX + 1];
    const char *host_name = is_self ? host_own_name(own_name) : m->host.name;
    pack_key_text(b, "host_name", host_name[0] ? host_name : NULL);
    pack_key_hex(b, "node_id", h->membership.members[seat].node);
    pack_member_role(b, h, seat);
    pack_key_bool(b, "connected", connected);
    pack_key_text(b, "relayed_by", peer.relayed_by);
    pack_key_u64(b, "applied", applied);
    pack_key_u64(b, "checkpointed",
                 is_self ? store_checkpointed(h->store) : m->status.checkpointed);
    pack_key_u64(b, "lag_slots", lag_of(h, outage, seat));
    pack_position(b, &outage->positions.at[seat].last);
    pack_text(b, "last_heard_ms");
    if (heard)
        pack_u64(b, (clock_now_ns() - heard) / NS_PER_MS);
    else
        pack_nil(b);
    pack_text(b, "round_trip_us");
    if (peer.round_trip_us)
        pack_u64(b, peer.round_trip_us);
    else
        pack_nil(b);
    pack_clock(b, s->clocks, seat);
    pack_key_text(b, "version",
                  is_self              ? PAXFS_VERSION
                  : m->host.version[0] ? m->host.version
                                       : NULL);
    pack_key_u64(b, "disk_total", is_self ? h->room.total : m->host.disk_total);
    pack_key_u64(b, "disk_free", is_self ? h->room.available : m->host.disk_free);
    pack_key_bool(b, "mounted",
                  is_self ? h->mount.frontend != NULL : roster_is_up(h, seat) && m->status.mounted);
    pack_key_bool(b, "relaxed",
                  is_self ? host_permits_early(h) : roster_is_up(h, seat) && m->status.is_relaxed);
    pack_key_u64(b, "capacity", is_self ? room_for_files(h) : m->status.capacity);
    pack_key_bool(b, "disk_short", is_self ? h->room.is_paused : m->status.disk_short);
    pack_key_u64(b, "digest_slot", is_self ? h->digest_slot : m->status.digest_slot);
    pack_key_digest(b, "digest", is_self ? h->digest : m->status.digest);
    pack_key_bool(b, "diverged", m->diverged);
    pack_key_text(b, "last_error", connected ? NULL : peer.last_error);
    pack_end_map(b, map);
}

static void pack_members(struct buffer *b, const struct sources *s)
{
    const struct host *h = s->host;
    struct outage outage;
    outage_assess(h, &outage);
    pack_text(b, "members");
    pack_array(b, (uint32_t)__builtin_popcount(roster_everyone(h)));
    EACH_SEAT (h, i)
        pack_member(b, s, &outage, i);
}

/* Packs open invitations. The cluster awaits another voter, but no replacement and no learner. */
static void pack_invited(struct buffer *b, const struct host *h)
{
    const struct invitation *open[INVITATIONS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < INVITATIONS_MAX; i++)
        if (roster_open_for_s(h, &h->membership.invitations[i]) > 0 ||
            h->membership.invitations[i].is_vacancy)
            open[count++] = &h->membership.invitations[i];
    pack_text(b, "invited");
    pack_array(b, count);
    for (uint32_t i = 0; i < count; i++) {
        size_t map = pack_begin(b, NULL);
        pack_key_text(b, "name", open[i]->name);
        pack_key_u64(b, "open_for_s", roster_open_for_s(h, open[i]));
        pack_key_bool(b, "is_awaited", open[i]->wants_vote && open[i]->replaces == 0);
        pack_key_bool(b, "wants_vote", open[i]->wants_vote);
        pack_key_bool(b, "arbiter", open[i]->is_arbiter);
        pack_key_bool(b, "light", open[i]->is_light);
        pack_end_map(b, map);
    }
}

static void pack_membership(struct buffer *b, const struct host *h)
{
    uint32_t voters = roster_voters(h);
    bool is_pending = voters != roster_voters_before(h);
    bool has_quorum = quorum_is_reachable(h);
    bool has_others = roster_everyone(h) != UINT32_C(1) << h->self;
    size_t map = pack_begin(b, "membership");
    pack_key_u64(b, "version", h->membership.version);
    pack_key_u64(b, "level", levels_now(h));
    pack_key_text(b, "stale_access",
                  h->membership.stale_access == STALE_ACCESS_ROOT ? "root" : "all");
    pack_key_u64(b, "from", h->membership.from);
    pack_key_u64(b, "voters", (uint64_t)__builtin_popcount(voters));
    pack_key_u64(b, "voters_up", (uint64_t)__builtin_popcount(roster_connected_of(h, voters)));
    pack_key_u64(b, "can_lose", quorum_may_fail(h));
    pack_key_bool(b, "has_quorum", has_quorum);
    pack_key_bool(b, "is_needed", has_quorum && has_others && !quorum_can_spare_self(h));
    bool is_port_unproved = transport_port_is_unproved(h->transport);
    pack_key_bool(b, "can_stop", quorum_can_stop_self(h) && !is_port_unproved);
    pack_key_bool(b, "port_unproved", is_port_unproved);
    pack_key_bool(b, "is_proving", quorum_is_proving(h));
    pack_key_bool(b, "change_pending", is_pending);
    pack_invited(b, h);
    pack_end_map(b, map);
}

static void pack_mount(struct buffer *b, const struct host *h)
{
    pack_text(b, "mount");
    if (!h->mount.frontend) {
        pack_nil(b);
        return;
    }
    struct frontend_view v;
    frontend_view(h->mount.frontend, &v);
    size_t map = pack_begin(b, NULL);
    pack_key_text(b, "dir", h->mount.dir);
    pack_key_bool(b, "read_only", h->mount.read_only);
    pack_key_bool(b, "buffered", h->mount.is_buffered);
    pack_key_bool(b, "relaxed", h->mount.is_relaxed);
    pack_key_bool(b, "parallel", h->mount.is_parallel);
    pack_key_bool(b, "fallback", v.has_fallen_back);
    pack_key_bool(b, "detached", !frontend_is_mounted(h->mount.frontend));
    pack_key_u64(b, "waiting", v.waiting);
    pack_key_u64(b, "oldest_wait_ms", v.oldest_ns / NS_PER_MS);
    pack_key_u64(b, "requests", v.requests);
    pack_key_u64(b, "inodes_known", v.inodes_known);
    pack_key_bool(b, "taken_over", v.is_taken_over);
    if (v.kernel.is_known) {
        size_t kernel = pack_begin(b, "kernel");
        pack_key_bool(b, "caches_names", v.kernel.caches_names);
        pack_key_bool(b, "names_probed", v.kernel.has_probed_names);
        pack_key_bool(b, "resends_requests", v.kernel.can_repeat);
        pack_key_bool(b, "maps_direct_files", v.kernel.maps_direct);
        pack_end_map(b, kernel);
    }
    pack_end_map(b, map);
}

static uint64_t average_us(const struct histogram_view *v)
{
    return v->count ? v->sum_ns / v->count / 1000 : 0;
}

static void pack_log(struct buffer *b, const struct host *h)
{
    struct wal_thread_view v;
    wal_thread_view(h->wal_thread, &v);
    size_t map = pack_begin(b, "log");
    pack_key_u64(b, "segments", v.wal.segments);
    pack_key_u64(b, "bytes", v.wal.bytes);
    pack_key_u64(b, "slot_first", v.wal.slot_first);
    pack_key_u64(b, "syncs", v.syncs.count);
    pack_key_u64(b, "sync_us_avg", average_us(&v.syncs));
    pack_key_u64(b, "sync_us_max", v.sync_ns_max / 1000);
    pack_end_map(b, map);
}

/* Packs the bound on memory, by parts. A command is counted once for each part that may hold the
 * last reference to it, so all of it together is less. */
static void pack_bounds(struct buffer *b, const struct host *h, const struct chunk_cache *cache)
{
    uint64_t peers = (uint64_t)__builtin_popcount(roster_everyone(h)) - 1;
    const struct {
        const char *key;
        uint64_t bytes;
    } parts[] = {
        {"held", HELD_BYTES_MAX},       /* votes, and decided commands not yet applied */
        {"fetched", FETCHED_BYTES_MAX}, /* decided, before an earlier slot is */
        {"proposals", WINDOW_BYTES},    /* a leader's */
        {"intake", HELD_BYTES_MAX},     /* commands that others want proposed */
        {"clients", CLIENT_BYTES_MAX},  /* own changes, not answered */
        {"send_queues", peers * SEND_QUEUE_BYTES_MAX},
        {"store_batch", HELD_BYTES_MAX}, /* being applied, and answered */
        {"log_queue", HELD_BYTES_MAX},   /* being written */
        {"log_mirror", WAL_MIRROR_BYTES},
        {"snapshots", SNAPSHOT_SEND_BYTES + SNAPSHOT_RECEIVE_BYTES},
        {"locks", LOCKS_BYTES_MAX}, /* lock tables in use, and calls that wait */
        {"compaction", COMPACTOR_BYTES},
        {"history", history_size()},
        {"ahead", WRITEBEHIND_MEMORY_MAX}, /* the write-behind buffer */
        {"lent", kcache_size()},           /* notes of what the kernel may use without asking */
        {"followed", /* replies that wait for a drop */
         (KEPT_HELD_MAX + KEPT_MORE_HELD_MAX) * sizeof(struct takeover_held)},
        {"watchers", tally_bytes(TALLY_WATCHERS)},
        {"diffs", tally_bytes(TALLY_DIFFS)},
        {"cache", cache ? chunk_cache_memory(cache) + FETCH_WINDOW_CHUNKS * CHUNK_SIZE : 0},
    };
    uint64_t sum = 0;
    for (size_t i = 0; i < ARRAY_COUNT(parts); i++)
        sum += parts[i].bytes;
    pack_key_u64(b, "bound_bytes", sum);
    size_t map = pack_begin(b, "bound_parts");
    for (size_t i = 0; i < ARRAY_COUNT(parts); i++)
        pack_key_u64(b, parts[i].key, parts[i].bytes);
    pack_end_map(b, map);
}

/* Packs this process's memory as the kernel counts it; 0: not known. The part that is not private
 * is the store's map, which the kernel takes back when it needs the memory. */
static void pack_resident(struct buffer *b)
{
    unsigned long long size, resident = 0, shared = 0;
    uint64_t page = (uint64_t)sysconf(_SC_PAGESIZE);
    FILE *f = fopen("/proc/self/statm", "re");
    if (f && fscanf(f, "%llu %llu %llu", &size, &resident, &shared) != 3)
        resident = shared = 0;
    if (f)
        fclose(f);
    pack_key_u64(b, "resident_bytes", resident * page);
    pack_key_u64(b, "private_bytes", (resident > shared ? resident - shared : 0) * page);
}

static void pack_memory(struct buffer *b, struct host *h, const struct chunk_cache *cache)
{
    static const struct paxos_view none;
    const struct paxos_view *v = h->driver ? driver_view(h->driver) : &none;
    size_t map = pack_begin(b, "memory");
    pack_key_u64(b, "slots_held", v->slots_held);
    pack_key_u64(b, "slots_held_max", SLOTS_HELD_MAX);
    pack_key_u64(b, "bytes_held", v->bytes_held);
    pack_key_u64(b, "bytes_held_max", h->room.shares.held);
    pack_key_u64(b, "submits", v->submits);
    pack_key_u64(b, "bytes_clients", clients_bytes(&h->clients));
    pack_key_u64(b, "bytes_queued", roster_queued_bytes(h));
    pack_resident(b);
    pack_key_u64(b, "allocated_bytes", allocator_bytes_in_use());
    pack_bounds(b, h, cache);
    pack_end_map(b, map);
}

/* @total is an estimate; 0: unknown. @since_ns is 0 if nothing is being transferred. */
static void pack_progress(struct buffer *b, uint64_t bytes, uint64_t total, uint64_t since_ns)
{
    pack_key_u64(b, "bytes", bytes);
    pack_key_u64(b, "total_bytes", total && total < bytes ? bytes : total);
    pack_key_u64(b, "elapsed_ms", since_ns ? (clock_now_ns() - since_ns) / NS_PER_MS : 0);
}

static void pack_compaction(struct buffer *b, const struct sources *s)
{
    uint64_t bytes, since_ns;
    pack_text(b, "compaction");
    if (!compactions_progress(s->snapshots->compactions, &bytes, &since_ns)) {
        pack_nil(b);
        return;
    }
    size_t map = pack_begin(b, NULL);
    pack_progress(b, bytes, room_snapshot_size(s->host), since_ns);
    pack_end_map(b, map);
}

/* A snapshot being fetched from another member, and those given to others. */
static void pack_snapshot(struct buffer *b, const struct sources *s)
{
    const struct host *h = s->host;
    static const char *const phases[] = {[SNAPSHOT_NONE] = "none",
                                         [SNAPSHOT_RECEIVING] = "receiving",
                                         [SNAPSHOT_CHECKING] = "checking",
                                         [SNAPSHOT_WHOLE] = "whole",
                                         [SNAPSHOT_INSTALLING] = "installing",
                                         [SNAPSHOT_ENDING] = "ending"};
    struct snapshot_receive_view in = {0};
    struct snapshot_send_view out = {0};
    if (h->driver) {
        snapshot_receive_view(s->snapshots->receive, &in);
        snapshot_send_view(s->snapshots->send, &out);
    }
    uint32_t from = membership_seat(&h->membership, in.from);
    if (in.phase == SNAPSHOT_RECEIVING && from < MEMBERS_MAX && !roster_may_ask(h, from)) {
        in.phase = SNAPSHOT_NONE; /* nothing arrives from a host that is not connected */
        in.from = in.bytes = in.since_ns = 0;
        from = MEMBERS_MAX;
    }
    size_t map = pack_begin(b, "snapshot");
    pack_key_text(b, "phase", phases[in.phase]);
    pack_key_text(b, "from", roster_name(h, in.from));
    bool has_total = from < MEMBERS_MAX && !in.is_diff && !h->config.is_light;
    pack_progress(b, in.bytes, has_total ? h->peers[from].host.snapshot_size : 0, in.since_ns);
    pack_key_bool(b, "incremental", in.is_diff);
    pack_key_u64(b, "installed", in.installed);
    pack_key_text(b, "last_error", in.last_error[0] ? in.last_error : NULL);
    pack_key_u64(b, "given_now", out.count);
    pack_end_map(b, map);
}

/* Packs the damage found so far, and how far the scrubber has come in looking for more. */
static void pack_integrity(struct buffer *b, const struct sources *s)
{
    const struct host *h = s->host;
    struct store_damage damage;
    struct scrub scrub;
    bool is_damaged = store_damage(h->store, &damage);
    scrubber_view(h->scrubber, &scrub);
    size_t map = pack_begin(b, "integrity");
    pack_key_bool(b, "quarantined", h->is_quarantined);
    pack_key_text(b, "reason", h->is_quarantined ? s->quarantine->reason : NULL);
    pack_key_u64(b, "damaged", damage.count);
    pack_key_u64(b, "damaged_total", damage.total);
    pack_key_text(b, "first_damage", is_damaged ? damage.first : NULL);
    pack_key_u64(b, "scrub_passes", scrub.passes);
    pack_key_u64(b, "scrub_bytes", scrub.bytes);
    pack_key_u64(b, "scrub_records", scrub.records);
    pack_key_u64(b, "scrub_errors", scrub.errors);
    uint64_t time_s, age_s;
    bool has_ended = scrubber_last_end(h->scrubber, &time_s, &age_s);
    pack_key_u64(b, "scrub_end_time_s", has_ended ? time_s : 0);
    if (has_ended)
        pack_key_u64(b, "scrub_end_age_s", age_s);
    else
        pack_key_text(b, "scrub_end_age_s", NULL);
    pack_end_map(b, map);
}

static void pack_latency(struct buffer *b, const struct host *h)
{
    const struct stages *s = &h->clients.stages;
    struct histogram_view queue, decide, apply, answer;
    histogram_view(&s->queue, &queue);
    histogram_view(&s->decide, &decide);
    histogram_view(&s->apply, &apply);
    histogram_view(&s->answer, &answer);
    size_t map = pack_begin(b, "latency");
    pack_key_u64(b, "changes", answer.count);
    pack_key_u64(b, "queue_us_avg", average_us(&queue));
    pack_key_u64(b, "decide_us_avg", average_us(&decide));
    pack_key_u64(b, "apply_us_avg", average_us(&apply));
    pack_key_u64(b, "answer_us_avg", average_us(&answer));
    pack_end_map(b, map);
}

#define HELD_LOOKED_AT 256 /* deleted files: those beyond are not counted */

/* What deleted files take that a member may have open which is not connected. Others have told that
 * they have not. Adds such members to @seats. */
static uint64_t bytes_held(const struct host *h, struct store_reader *reader, uint32_t *seats)
{
    uint64_t inos[HELD_LOOKED_AT], bytes_max = 0;
    struct transport_peer_view peer;
    EACH_SEAT (h, seat) {
        uint64_t bytes = 0, epoch = 0;
        (void)store_session_epoch(reader, h->membership.members[seat].node, &epoch);
        if (seat == h->self || epoch == 0 || roster_connected(h, seat, &peer))
            continue;
        int64_t count =
            store_orphans(reader, h->membership.members[seat].node, 0, inos, ARRAY_COUNT(inos));
        for (int64_t i = 0; i < count; i++) {
            struct fs_attr attr;
            bytes += store_getattr(reader, inos[i], &attr) == 0 ? attr.blocks * 512 : 0;
        }
        if (bytes > 0)
            *seats |= UINT32_C(1) << seat;
        if (bytes > bytes_max)
            bytes_max = bytes;
    }
    return bytes_max;
}

/* The members for which deleted files are waiting. */
static uint32_t awaited_members(const struct host *h, struct store_reader *reader)
{
    struct holder_table table;
    uint32_t seats = 0;
    if (holder_table_read(reader->s, reader->txn, &table) < 0)
        return 0;
    EACH_SEAT (h, seat) {
        const struct orphan_holder *holder = holder_of_node(&table, h->membership.members[seat].node);
        seats |= holder && holder->waiting_files ? UINT32_C(1) << seat : 0;
    }
    return seats;
}

static void pack_space(struct buffer *b, const struct host *h)
{
    struct store_usage usage = {0};
    struct store_reader *reader;
    char names[ROSTER_NAMES_SIZE];
    uint64_t held = 0;
    uint32_t held_by = 0;
    if (store_look(h->store, &reader) == 0) {
        (void)store_usage(reader, &usage);
        held_by = awaited_members(h, reader);
        struct holder_table holders;
        held = bytes_held(h, reader, &held_by);
        if (holder_table_read(reader->s, reader->txn, &holders) == 0)
            held += holders.waiting.space;
        store_look_end(reader);
    }
    size_t map = pack_begin(b, "space");
    pack_key_u64(b, "store_bytes", store_file_size(h->store));
    pack_key_u64(b, "store_free_bytes", store_free_bytes(h->store));
    pack_key_u64(b, "capacity", usage.capacity);
    pack_key_u64(b, "used", store_usage_used(&usage));
    pack_key_u64(b, "own_capacity", room_for_files(h));
    pack_key_bool(b, "disk_short", h->room.is_short);
    pack_key_u64(b, "disk_total", h->room.total);
    pack_key_u64(b, "disk_free", h->room.available);
    pack_key_u64(b, "bytes", usage.bytes);
    pack_key_u64(b, "inodes", usage.inodes);
    pack_key_u64(b, "orphans", usage.orphans);
    pack_key_u64(b, "held_bytes", held);
    pack_key_text(b, "held_by", roster_names(h, held_by, names));
    pack_end_map(b, map);
}

static void pack_keys(struct buffer *b, const struct host *h)
{
    const struct credentials *c = &h->config.keys;
    const struct keyring *r = &c->shared;
    char missing[ROSTER_NAMES_SIZE];
    pack_key_bool(b, "encrypted", credentials_are_encrypted(c));
    size_t map = pack_begin(b, "keys");
    pack_key_u64(b, "newest", r->count ? r->keys[r->count - 1].number : host_keys_report(h, h->self).number);
    pack_key_u64(b, "accepted", r->count ? r->count : c->next.number ? 2U : c->own.number > 0);
    pack_key_text(b, "missing", roster_names(h, keys_missing(h), missing));
    pack_end_map(b, map);
}

void status_pack_keys(const struct sources *s, const struct health *health, struct buffer *b,
                      bool is_public)
{
    struct host *h = s->host;
    pack_health(b, health);
    pack_key_hex(b, "cluster_id", h->config.cluster_id);
    pack_keys(b, h);
    pack_node(b, h);
    pack_consensus(b, h);
    pack_key_text(b, "reads", h->config.asks_majority ? "majority" : "leases");
    pack_key_text(b, "listen", config_local(&h->config));
    pack_key_text(b, "http", http_address(s->http));
    pack_key_bool(b, "needs_snapshot", h->driver && driver_view(h->driver)->needs_snapshot);
    pack_members(b, s);
    pack_membership(b, h);
    pack_arbiter(b, h);
    pack_key_bool(b, "one_copy", health->has_one_copy);
    pack_mount(b, h);
    pack_key_bool(b, "mount_lost", health->has_lost_mount);
    pack_log(b, h);
    pack_memory(b, h, s->light->cache);
    pack_snapshot(b, s);
    pack_compaction(b, s);
    pack_integrity(b, s);
    incident_report_pack(b, h);
    pack_latency(b, h);
    pack_space(b, h);
    if (s->light->fetches)
        light_pack(s->light, b);
    quota_summary_pack(b, h);
    tree_snapshot_pack_status(b, s->schedule, is_public);
    job_report_pack(b, s->host, is_public);
    writebehind_report_pack(b, s);
    fence_report_pack(b, h);
}

void status_pack(const struct sources *s, struct buffer *b)
{
    struct health health;
    health_judge(s, &health);
    size_t map = pack_begin(b, NULL);
    status_pack_keys(s, &health, b, true);
    pack_end_map(b, map);
}
