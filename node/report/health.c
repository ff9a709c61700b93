#include "node/report/health.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "fs/store/records/damage.h"
#include "node/host/room.h"
#include "node/host/roster.h"
#include "node/members/own_address.h"
#include "node/members/sizing.h"
#include "node/quota/quota_summary.h"
#include "node/locks/fence_report.h"
#include "node/report/health/beginning.h"
#include "node/report/health/distant_leader.h"
#include "node/report/health/late_events.h"
#include "node/report/health/lost_report.h"
#include "node/report/health/outage.h"
#include "node/report/health/remedies.h"
#include "node/report/health/redundancy.h"
#include "node/report/http.h"
#include "node/report/mounted.h"
#include "node/report/working.h"
#include "node/report/writebehind_report.h"
#include "node/snapshots/job_report.h"
#include "node/snapshots/tree_snapshot_list.h"
#include "base/text/advice.h"
#include "state/fitness.h"

#define LEARNER_ABSENT_NS (30 * NS_PER_S)

/* The member that lost its log in @seat, and comes back as another node; NULL: there is none. */
static const struct member *find_successor(const struct host *h, uint32_t seat)
{
    EACH_SEAT (h, i)
        if (h->membership.members[i].replaces == h->membership.members[seat].node &&
            membership_has_returned(&h->membership, i))
            return &h->membership.members[i];
    return NULL;
}

static void judge_clock(const struct sources *s, struct health *health, uint32_t seat)
{
    int64_t ahead_ns;
    if (!clocks_ahead(s->clocks, seat, &ahead_ns) || llabs(ahead_ns) <= (int64_t)WALL_NEAR_NS)
        return;
    struct reason *r = health_add_reason(
        health, IMPACT_DEGRADED, "clock_off",
        "synchronize the clocks of all hosts, for example with chrony or systemd-timesyncd");
    snprintf(r->text, sizeof r->text, "the clock of %s is %.1f s %s the other hosts' clocks",
             s->host->membership.members[seat].name, (double)llabs(ahead_ns) / NS_PER_S,
             ahead_ns < 0 ? "behind" : "ahead of");
}

/* Each host may lead, so all must be told to ask a majority. A host that was not told asks the
 * leader for a lease, several times a second. */
static void judge_reads(const struct host *h, struct health *health, uint32_t seat)
{
    uint64_t asked_ns = h->peers[seat].lease_asked_ns;
    if (!h->config.asks_majority || asked_ns == 0 || clock_now_ns() - asked_ns > UP_NS)
        return;
    struct reason *r =
        health_add_reason(health, IMPACT_DEGRADED, "reads_differ",
                          "on that host, run paxfs config set reads majority, then paxfs restart");
    snprintf(r->text, sizeof r->text,
             "this host confirms each read with a majority, but %s uses leases",
             h->membership.members[seat].name);
}

static void judge_learner_size(const struct host *h, struct health *health, uint32_t seat)
{
    char why[SIZING_TEXT_SIZE];
    const struct member *m = &h->membership.members[seat];
    if (m->wants_vote && !membership_admits_voter(&h->membership, m->is_arbiter, m->replaces)) {
        struct reason *r = health_add_reason(health, IMPACT_DEGRADED, "member_not_admitted",
                                             "let it replace a voter with %s, or remove it with %s",
                                             STORE_COMMAND("member replace OLD %s", m->name),
                                             STORE_COMMAND("member remove %s", m->name));
        snprintf(r->text, sizeof r->text, "%s does not vote: %s", m->name,
                 membership_reason(MEMBERSHIP_ARBITER));
    }
    if (!m->wants_vote || !sizing_would_shrink(h, seat, why))
        return;
    struct reason *r = health_add_reason(
        health, IMPACT_DEGRADED, "member_too_small",
        "give that host a larger disk, or accept the smaller capacity with %s",
        STORE_COMMAND("member %s %s --shrink", m->replaces ? "replace OLD" : "promote", m->name));
    snprintf(r->text, sizeof r->text, "%s does not vote: %s", m->name, why);
}

/* A learner that is copying the store applies nothing either. */
static void judge_stall(const struct host *h, struct health *health, uint32_t seat)
{
    const struct member *m = &h->membership.members[seat];
    const struct peer *p = &h->peers[seat];
    bool is_suspended = seat == h->self ? h->room.is_short : p->status.disk_short;
    bool is_mounted = seat == h->self ? h->mount.frontend != NULL : p->status.mounted;
    if (p->stalled_ns < STALL_REPORT_NS || is_suspended ||
        (m->role == MEMBER_LEARNER && !is_mounted))
        return;
    struct reason *r =
        health_add_reason(health, seat == h->self ? IMPACT_HOST : IMPACT_DEGRADED, "store_stalled",
                          "check the disk of that host, and paxfs status there, which also "
                          "shows a state transfer. After 60 s, or lock-timeout if that is "
                          "longer, other hosts can take its locks");
    snprintf(r->text, sizeof r->text,
             "%s has applied no change for %llu s, so calls on its mount hang", m->name,
             (unsigned long long)(p->stalled_ns / NS_PER_S));
}

/* A learner may be away briefly: the others do without it, but its copy ages. It needs no link to
 * the arbiter or to another learner, so only the data voters report it. */
static bool is_absence_reported(const struct sources *s, uint32_t seat)
{
    const struct host *h = s->host;
    const struct member *m = &h->membership.members[seat];
    const struct member *self = &h->membership.members[h->self];
    if (m->is_arbiter && self->role == MEMBER_LEARNER && !self->wants_vote)
        return false;
    if (m->role != MEMBER_LEARNER || m->was_voter)
        return true;
    bool can_lead = (roster_voters(h) & roster_data(h)) >> h->self & 1;
    return can_lead && s->durations.absent_ns[seat] >= LEARNER_ABSENT_NS;
}

static void judge_member(const struct sources *s, struct health *health, uint32_t seat)
{
    const struct host *h = s->host;
    struct transport_peer_view peer;
    const struct member *m = &h->membership.members[seat], *successor = find_successor(h, seat);
    if (successor) {
        struct reason *r = health_add_reason(
            health, IMPACT_DEGRADED, "member_comes_back",
            "keep that host running: it copies the store, then votes again. To replace it "
            "permanently, run %s",
            STORE_COMMAND("member replace %s NEW%s", m->name, m->is_arbiter ? " --arbiter" : ""));
        snprintf(r->text, sizeof r->text, "%s lost its log and no longer votes as %s",
                 successor->name, m->name);
    } else if (!roster_connected(h, seat, &peer) && is_absence_reported(s, seat)) {
        struct reason *r = health_add_reason(health, IMPACT_DEGRADED, "member_unreachable", "%s",
                                             remedy_unreachable(h, seat, (char[ADVICE_SIZE]){0}));
        snprintf(r->text, sizeof r->text, "%s is not connected: %s", m->name, peer.last_error);
    }
    if (h->peers[seat].diverged) {
        struct reason *r =
            health_add_reason(health, IMPACT_DEGRADED, "digest_differs", ADVICE_DIGEST_DIFFERS);
        snprintf(r->text, sizeof r->text, "the state of %s differs from this host's state",
                 m->name);
    }
    if (seat != h->self && h->peers[seat].status.disk_short) {
        struct reason *r = health_add_reason(
            health, IMPACT_DEGRADED, "disk_short",
            "free disk space on that host, or raise the quota of its state directory");
        snprintf(r->text, sizeof r->text, "the disk of %s is full, so that host is suspended",
                 m->name);
    }
    judge_stall(h, health, seat);
    judge_learner_size(h, health, seat);
    judge_clock(s, health, seat);
    judge_reads(h, health, seat);
    if (h->peers[seat].is_stranger) {
        struct reason *r = health_add_reason(health, IMPACT_DEGRADED, "identity_changed",
                                             "put its original state directory back; otherwise %s",
                                             remedy_replace(h, m, (char[ADVICE_SIZE]){0}));
        snprintf(r->text, sizeof r->text, "%s connected with a recreated state directory", m->name);
    }
}

static void judge_own_address(const struct host *h, struct health *health)
{
    const char *moves_to = h->peers[h->self].moves_to;
    const char *local = config_local(&h->config);
    char move[CONFIG_MOVE_SIZE];
    if (h->address_error == -EADDRNOTAVAIL) {
        char clone[CONFIG_ADVICE_SIZE];
        struct reason *r = health_add_reason(
            health, IMPACT_HOST, "address_lost",
            "the daemon continues automatically when the address is assigned. If it has changed, "
            "run %s on this host. %s",
            config_advise_move(&h->config, move),
            config_advise_clone(h->state_dir, &h->config, clone));
        snprintf(r->text, sizeof r->text,
                 "this host does not have its address %s, so it contacts no other host", local);
    } else if (h->address_error) {
        struct reason *r =
            health_add_reason(health, IMPACT_HOST, "listen_failed",
                              "free the port; the daemon then continues automatically");
        snprintf(r->text, sizeof r->text, "this host cannot listen on its address %s: %s", local,
                 strerror(-h->address_error));
    } else if (own_address_is_unreached(h)) {
        char clone[CONFIG_ADVICE_SIZE];
        struct reason *r = health_add_reason(
            health, IMPACT_HOST, "address_lost",
            "forward that address to %s. If it has changed, run %s on this host. %s", local,
            COMMAND("member set-addr %s --advertise ADDR", h->config.name),
            config_advise_clone(h->state_dir, &h->config, clone));
        snprintf(r->text, sizeof r->text,
                 "no member can reach this host at its advertised address %s, so it does not join "
                 "them",
                 h->config.listen);
    } else if (h->listen_error) {
        const char *wanted = moves_to[0] ? moves_to : h->membership.members[h->self].address;
        struct reason *r =
            health_add_reason(health, IMPACT_DEGRADED, "listen_failed",
                              "assign the address to this host, or free the port. If it is "
                              "translated, run %s on this host",
                              COMMAND("member set-addr %s --advertise %s", h->config.name, wanted));
        snprintf(r->text, sizeof r->text, "this host cannot listen on its new address %s: %s",
                 wanted, strerror(-h->listen_error));
    } else if (!address_is_here(local)) {
        struct reason *r = health_add_reason(
            health, IMPACT_DEGRADED, "address_lost",
            "assign the address to this host again, or register its new "
            "address with %s%s",
            h->config.local[0] ? config_advise_move(&h->config, move)
                               : STORE_COMMAND("member set-addr %s ADDR:PORT", h->config.name),
            h->config.local[0] ? " on this host" : "");
        snprintf(r->text, sizeof r->text,
                 "this host no longer has its address %s, so other hosts cannot connect to it",
                 local);
    }
}

static void judge_copies(const struct host *h, struct health *health)
{
    char names[ROSTER_NAMES_SIZE];
    uint32_t outdated = roster_outdated(h), data = roster_voters(h) & roster_data(h);
    health->has_one_copy =
        (roster_voters(h) & roster_arbiters(h)) && __builtin_popcount(data & ~outdated) < 2;
    if (!health->has_one_copy)
        return;
    struct reason *r = health_add_reason(
        health, IMPACT_DEGRADED, "one_copy", "%s",
        outdated ? "start both data hosts, and stop neither until this reason has gone. If one is "
                   "lost, see docs/SITES.md"
                 : FORMATTED("add a second host that stores the files with %s",
                             STORE_COMMAND("member add NAME")));
    if (outdated && !(outdated >> h->self & 1) && !h->peers[__builtin_ctz(outdated)].told_ns)
        snprintf(r->text, sizeof r->text,
                 "new data has only one copy, as far as is known: the arbiter's log does not reach "
                 "back to the last recorded state of %.70s, whose present state is unknown",
                 roster_names(h, outdated, names));
    else if (outdated)
        snprintf(r->text, sizeof r->text,
                 "new data has only one copy: the arbiter's log does not reach back to the last "
                 "known state of %.70s, which cannot take over until it has caught up",
                 roster_names(h, outdated, names));
    else
        snprintf(r->text, sizeof r->text, "the files have only one copy among the voters, on %.70s",
                 roster_names(h, data, names));
}

static void judge_members(const struct sources *s, struct health *health)
{
    const struct host *h = s->host;
    EACH_SEAT (h, i) {
        uint32_t first = health->reason_count;
        judge_member(s, health, i);
        for (uint32_t k = first; k < health->reason_count && health->omitted_count == 0; k++)
            remedy_name_member(h, i, &health->reasons[k]);
    }
    redundancy_add_reasons(h, health);
}

static void judge_state(const struct sources *s, struct health *health)
{
    const struct host *h = s->host;
    struct store_damage damage;
    if (h->is_quarantined) {
        struct reason *r = health_add_reason(
            health, IMPACT_HOST, "quarantined", "%s",
            h->keeps_damaged
                ? FORMATTED("start the other hosts; if none of them has the files, run %s, then "
                            "paxfs fsck %s, or restore a backup (see docs/BACKUPS.md)",
                            COMMAND("stop"), SHELL_WORD(h->state_dir))
                : "check this host's disk and memory; it copies the store from "
                  "another host and then resumes automatically");
        snprintf(r->text, sizeof r->text, "%s: %s",
                 h->keeps_damaged ? "this host's store is unusable; no other copy known"
                                  : "this host's store is quarantined",
                 s->quarantine->reason);
    } else if (!store_is_unsound(h->store)) {
        lost_report_add_reason(s->quarantine->repair, health);
    } else if (store_damage(h->store, &damage)) {
        struct reason *r = health_add_reason(
            health, IMPACT_DEGRADED, "damaged",
            "start the other hosts so that this host can repair its store from them; if "
            "there is no other host, restore a backup");
        snprintf(r->text, sizeof r->text, "damaged on this host and not served: %s", damage.first);
    }
}

/* A voter without room for files reports a capacity of 1 byte, because 0 means unknown. */
static void add_no_capacity(const struct host *h, struct health *health)
{
    char names[ROSTER_NAMES_SIZE];
    uint32_t seats = 0;
    EACH_DATA_SEAT (h, i)
        if (h->membership.members[i].role == MEMBER_VOTER && sizing_capacity_of(h, i) == 1)
            seats |= 1U << i;
    struct reason *r = health_add_reason(
        health, IMPACT_DEGRADED, "space_low",
        "free space outside paxfs on that disk, or enlarge it (for the size of the reserve, see "
        "docs/OPERATING.md); until then, writes fail with ENOSPC on all hosts");
    snprintf(r->text, sizeof r->text,
             "the filesystem has no capacity: the reserve exceeds the free disk space on %.200s",
             seats ? roster_names(h, seats, names) : "a data voter");
}

static void judge_space(const struct host *h, struct health *health)
{
    struct store_usage usage = room_usage(h);
    uint64_t used = store_usage_used(&usage);
    if (!sizing_is_nearly_full(used, usage.capacity))
        return;
    if (usage.capacity == 1) {
        add_no_capacity(h, health);
        return;
    }
    struct tree_snapshot_totals snapshots = tree_snapshot_local_totals(h->store);
    char held[64] = "";
    if (snapshots.count > 0)
        snprintf(held, sizeof held, ", of which snapshots take %llu MiB",
                 (unsigned long long)((snapshots.held + snapshots.reserve) / MIB));
    struct reason *r = health_add_reason(
        health, IMPACT_DEGRADED, "space_low", "%s 100 %%, writes fail with ENOSPC on all hosts",
        snapshots.count > 0
            ? FORMATTED(
                  "delete snapshots (see %s) and files, or free space on the voter with the least "
                  "free disk space; a deleted file keeps its space while a snapshot has it. At",
                  STORE_COMMAND("snapshot list"))
            : "delete files, or free space on the voter with the least free disk space; at");
    snprintf(r->text, sizeof r->text, "the filesystem is %s (%.0f %%): %llu of %llu MiB are used%s",
             used > usage.capacity ? "over capacity" : "running out of space",
             100 * (double)used / (double)usage.capacity,
             (unsigned long long)(used / MIB), (unsigned long long)(usage.capacity / MIB),
             held);
}

static void judge_schedule(const struct tree_snapshot_schedule *s, struct health *health)
{
    for (enum tree_snapshot_rule rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++) {
        int error = tree_snapshot_schedule_error(s, rule);
        if (error == 0)
            continue;
        struct reason *r = health_add_reason(
            health, IMPACT_DEGRADED, "schedule_failing",
            "delete snapshots (see %s), or free space; the schedule tries again within a minute",
            STORE_COMMAND("snapshot list"));
        snprintf(r->text, sizeof r->text, "the %s snapshot cannot be created: %s",
                 tree_snapshot_rule_name(rule),
                 error == ENOSPC ? "the filesystem has no room for the snapshot reserve"
                                 : "the limit on the number of snapshots is reached");
        return;
    }
}

static void add_job_problems(const struct host *h, struct health *health)
{
    struct job_problem problems[JOB_PROBLEMS];
    size_t count = job_report_problems(h, problems);
    for (size_t i = 0; i < count; i++)
        memcpy(
            health_add_reason(health, IMPACT_DEGRADED, problems[i].code, "%s", problems[i].remedy)
                ->text,
            problems[i].text, sizeof problems[i].text);
}

static void judge_comeback(const struct comeback *c, struct health *health)
{
    struct reason *r = health_add_reason(
        health, IMPACT_HOST, "comes_back",
        "make sure that a majority of the other hosts is up; this host then rejoins automatically. "
        "If half or more of the voters lost their logs, or the only current data host did, run %s, "
        "then compare the reports of paxfs recover on all hosts that store the files (see "
        "docs/TROUBLESHOOTING.md)",
        COMMAND("stop"));
    snprintf(r->text, sizeof r->text,
             "this host lost its log (%.90s) and is waiting to rejoin: %.100s", c->reason,
             c->answer[0] ? c->answer : "no member has replied yet");
}

static void judge_snapshot(const struct snapshots *s, struct health *health)
{
    struct snapshot_receive_view in;
    snapshot_receive_view(s->receive, &in);
    if (s->host->is_patching && s->host->is_backed_up) {
        struct reason *r = health_add_reason(health, IMPACT_HOST, "needs_snapshot",
                                             "wait for paxfs backup on this host, or stop it");
        snprintf(r->text, sizeof r->text,
                 "this host cannot complete its state transfer until a backup has finished");
        return;
    }
    struct reason *r = health_add_reason(
        health, IMPACT_HOST, "needs_snapshot",
        in.has_no_room ? "free disk space, or give this host a larger disk; it then "
                         "copies the store automatically"
                       : "wait while this host copies the store");
    snprintf(r->text, sizeof r->text, "this host needs a state transfer from another host%s",
             in.has_no_room ? ", but its disk has too little free space" : "");
}

static void describe_mount(struct reason *r, const char *dir, const char *problem)
{
    snprintf(r->text, sizeof r->text, "%.200s %.50s", dir, problem);
}

static void judge_mount(const struct host *h, struct health *health)
{
    char dir[MOUNT_DIR_SIZE], command[ADVICE_SIZE];
    enum mounted mounted = mounted_check(h, dir);
    health->has_lost_mount =
        mounted != MOUNTED_FINE && mounted != MOUNTED_BIND_DEAD && mounted != MOUNTED_ELSEWHERE;
    if (mounted == MOUNTED_DEAD)
        describe_mount(health_add_reason(health, IMPACT_MOUNT, "mount_dead", "run %s",
                                         remedy_mount(h, dir, command)),
                       dir, "is disconnected from the daemon; all calls fail");
    if (mounted == MOUNTED_MISSING && h->config.is_arbiter)
        describe_mount(health_add_reason(health, IMPACT_DEGRADED, "mount_missing",
                                         "remove its line from /etc/fstab"),
                       dir, "is in /etc/fstab, but an arbiter has no files");
    else if (mounted == MOUNTED_MISSING)
        describe_mount(health_add_reason(health, IMPACT_MOUNT, "mount_missing",
                                         "run %s, or remove its line from /etc/fstab",
                                         remedy_mount(h, dir, command)),
                       dir, "is in /etc/fstab but is not mounted");
    if (mounted == MOUNTED_ELSEWHERE)
        describe_mount(health_add_reason(health, IMPACT_DEGRADED, "mount_missing",
                                         "correct /etc/fstab, or run paxfs umount %s, then %s",
                                         SHELL_WORD(h->mount.dir), remedy_mount(h, dir, command)),
                       dir, "is in /etc/fstab, but the mount is elsewhere");
    if (mounted == MOUNTED_DETACHED)
        describe_mount(
            health_add_reason(health, IMPACT_MOUNT, "mount_detached",
                              "unmount the bind mounts (see findmnt -t fuse.paxfs) or stop "
                              "their pods, then run %s",
                              remedy_mount(h, h->mount.dir, command)),
            dir, "is a bind mount whose source was unmounted");
    if (mounted == MOUNTED_BIND_DEAD)
        describe_mount(health_add_reason(health, IMPACT_DEGRADED, "bind_mount_dead",
                                         "unmount it and bind it again, or recreate its pod"),
                       dir, "is bound to a previous mount; all calls fail");
}

static void judge_stopped_mount(const struct host *h, struct health *health)
{
    if (!writebehind_report_is_stopped(h))
        return;
    struct reason *r = health_add_reason(health, IMPACT_MOUNT, "mount_stopped",
                                         "%s; restarting the daemon does not help",
                                         remedy_new_mount(h, (char[ADVICE_SIZE]){0}));
    snprintf(r->text, sizeof r->text,
             "the mount on %.180s has lost changes, and fails every call with EIO", h->mount.dir);
}

static void judge_fallback(const struct host *h, struct health *health)
{
    struct frontend_view view = {0};
    if (h->mount.frontend)
        frontend_view(h->mount.frontend, &view);
    if (!view.has_fallen_back)
        return;
    struct reason *r =
        health_add_reason(health, IMPACT_MOUNT, "mount_fallback",
                          "restore the quorum; the mount becomes current and writable "
                          "automatically when this host has caught up");
    snprintf(r->text, sizeof r->text,
             "the mount on %.160s has fallen back: it is read-only and may be outdated",
             h->mount.dir);
}

static void check_data_sources(const struct host *h, struct health *health)
{
    char names[ROSTER_NAMES_SIZE];
    if (!h->config.is_light || membership_is_empty(&h->membership) || light_sources(h).members)
        return;
    struct reason *r = health_add_reason(
        health, IMPACT_MOUNT, "no_full_member",
        "start one of %.120s, and let this host connect to it directly; file data is not relayed",
        roster_names(h, roster_data(h), names));
    snprintf(r->text, sizeof r->text,
             "no connected member can supply file data, so reads of uncached data wait");
}

static void judge_fences(const struct host *h, struct health *health)
{
    char text[FENCE_TEXT_SIZE], remedy[ADVICE_SIZE];
    static_assert(sizeof text == sizeof health->reasons[0].text);
    EACH_SEAT (h, seat) {
        const struct member *m = &h->membership.members[seat];
        bool has_old_mount = seat == h->self
                                 ? fence_report_is_stopped(h)
                                 : m->fences.needs_mount && h->peers[seat].status.mounted;
        if (!m->fences.is_host_fenced && !has_old_mount)
            continue;
        struct reason *r = health_add_reason(
            health, seat == h->self && !m->is_arbiter ? IMPACT_MOUNT : IMPACT_DEGRADED,
            "host_fenced", "%s", remedy_fence(h, seat, (char[ADVICE_SIZE]){0}));
        remedy_name_member(h, seat, r);
        snprintf(r->text, sizeof r->text, "%s %s, %s", m->name,
                 m->fences.is_host_fenced ? "is fenced" : "was fenced",
                 m->is_arbiter ? "but it is an arbiter, which has no mount and still votes"
                               : "so its mount fails every call with EIO");
    }
    if (fence_report_bars(h, text, remedy)) {
        struct reason *r = health_add_reason(health, IMPACT_DEGRADED, "file_barred", "%s", remedy);
        memcpy(r->text, text, sizeof text);
    }
    if (!fence_report_services(h, text, remedy))
        return;
    bool fences_all = h->membership.members[h->self].fences.services[0] == SERVICE_ANY;
    struct reason *r =
        health_add_reason(health, fences_all ? IMPACT_MOUNT : IMPACT_DEGRADED, "service_fenced",
                          "%s. See %s", remedy,
                          STORE_COMMAND("locks"));
    memcpy(r->text, text, sizeof text);
}

/* The time is in UTC, so that all hosts show the same text. */
static void judge_losses(const struct sources *s, struct health *health)
{
    struct losses_view view;
    struct tm utc;
    char when[32], count[32] = "an unknown number of", earlier[48] = "";
    losses_view(s->losses, &view);
    if (view.count == 0)
        return;
    const struct loss *newest = &view.losses[0];
    time_t seconds = (time_t)(newest->time_ns / NS_PER_S);
    strftime(when, sizeof when, "%F %T UTC", gmtime_r(&seconds, &utc));
    if (newest->changes)
        snprintf(count, sizeof count, "%llu", (unsigned long long)newest->changes);
    if (view.count > 1)
        snprintf(earlier, sizeof earlier, " (the latest of %u losses)", view.count);
    struct reason *r = health_add_reason(
        health, IMPACT_DEGRADED, "changes_lost",
        "check and repeat what programs on that host wrote shortly before it failed, then run: %s",
        STORE_COMMAND("ahead acknowledge"));
    snprintf(r->text, sizeof r->text, "%s lost %s %s whose calls had returned, detected at %s%s",
             newest->host, count, newest->changes == 1 ? "change" : "changes", when, earlier);
}

static void judge_bars(const struct host *h, struct health *health)
{
    char text[sizeof health->reasons[0].text];
    if (!quota_summary_bars(h, text, sizeof text))
        return;
    struct reason *r = health_add_reason(health, IMPACT_DEGRADED, "volume_barred",
                                         "stop all containers that write to that volume on this "
                                         "host, which ends the bar. For its name, see %s",
                                         STORE_COMMAND("volume list"));
    memcpy(r->text, text, sizeof text);
}

/* A full quota affects only its own directory, so it does not degrade the host. */
static void judge_quotas(const struct host *h, struct health *health)
{
    char text[sizeof health->reasons[0].text];
    if (!quota_summary_warn(h, NULL, text, sizeof text))
        return;
    struct reason *r = health_add_reason(
        health, IMPACT_NONE, "quota_low",
        "delete files there, or raise the limit with paxfs quota set DIR --bytes SIZE, or --inodes "
        "COUNT; at 100 %%, changes there fail with EDQUOT. See %s",
        STORE_COMMAND("quota list"));
    memcpy(r->text, text, sizeof text);
}

void health_judge(const struct sources *s, struct health *health)
{
    const struct host *h = s->host;
    *health = (struct health){0};
    if (h->is_asking_back)
        judge_comeback(s->comeback, health);
    else if (!h->driver)
        beginning_report_forming(h, health);
    beginning_report_migration(h, health);
    judge_own_address(h, health);
    bool is_in_contact = !h->address_error && !own_address_is_unreached(h);
    if (is_in_contact) { /* otherwise nothing is known of the other hosts */
        judge_members(s, health);
        judge_copies(h, health);
    }
    remedy_report_second_cluster(h, health);
    remedy_report_other_cluster(h, health);
    if (h->room.is_short) {
        struct reason *r = health_add_reason(
            health, IMPACT_HOST, "disk_short",
            "free space on that disk%s; the host then resumes automatically%s%s",
            fitness_other_remedy(h->room.has_quota_group),
            h->mount.frontend ? ". Calls on its mount block until then" : "",
            h->config.is_light ? ". If its metadata fills the disk, enlarge the disk, or delete "
                                 "files on another host, then remove this member and add it again"
                               : "");
        snprintf(r->text, sizeof r->text,
                 "the disk of %.100s has only %llu MiB free, so this host is suspended until "
                 "%llu MiB are free",
                 h->state_dir, (unsigned long long)(h->room.available / MIB),
                 (unsigned long long)((2 * h->room.shares.floor + MIB - 1) / MIB));
    }
    const struct paxos_view *view = h->driver ? driver_view(h->driver) : NULL;
    judge_space(h, health);
    judge_schedule(s->schedule, health);
    judge_state(s, health);
    judge_mount(h, health);
    judge_stopped_mount(h, health);
    judge_fallback(h, health);
    judge_fences(h, health);
    judge_losses(s, health);
    writebehind_report_add_reason(h, health);
    add_job_problems(h, health);
    if (view && view->needs_snapshot)
        judge_snapshot(s->snapshots, health);
    if (view && is_in_contact &&
        (view->leader == 0 || (view->role == ROLE_LEADER && !host_is_serving(h)))) {
        struct reason *r = health_add_reason(
            health, IMPACT_HOST, "no_leader",
            "wait a few seconds for an election; if no leader is elected, start more hosts");
        snprintf(r->text, sizeof r->text,
                 view->leader == 0
                     ? "this host knows of no leader"
                     : "this host was elected, but no majority confirms it as the leader");
    }
    working_add_reasons(s, health);
    check_data_sources(h, health);
    distant_leader_advise(&s->durations.distant_leader, h, health);
    if (is_in_contact)
        outage_add_reason(h, health);
    judge_bars(h, health);
    judge_quotas(h, health);
    late_events_add_reason(s->notifier, health);
    remedy_suggest_stale_access(h, health);
    if (http_error(s->http)) {
        struct reason *r = health_add_reason(
            health, IMPACT_NONE, "http_failed",
            "choose another address, or off, with %s, or free the port and run %s",
            COMMAND("config set http ADDR:PORT"), COMMAND("restart"));
        snprintf(r->text, sizeof r->text,
                 "metrics and the status page are unavailable: cannot listen on %s: %s",
                 http_address(s->http), strerror(-http_error(s->http)));
    }
    if (!credentials_are_encrypted(&h->config.keys)) { /* somebody wanted it so: to be said, but nothing is amiss */
        struct reason *r = health_add_reason(
            health, IMPACT_NONE, "plain_text",
            "anyone on the network between the hosts can read and change all files; "
            "create a cluster without --insecure-plain-text and copy the files to it");
        snprintf(r->text, sizeof r->text, "traffic between the hosts is not encrypted");
    }
}
