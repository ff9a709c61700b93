#include "node/report/health/remedies.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/level.h"
#include "base/text/advice.h"
#include "node/host/quorum.h"
#include "node/host/roster.h"
#include "node/members/recovery.h"

/* The mask of the disconnected members whose last connection ended with @failure. */
static uint32_t failed_with(const struct host *h, enum peer_failure failure)
{
    struct transport_peer_view peer;
    uint32_t mask = 0;
    EACH_SEAT (h, i)
        if (!roster_connected(h, i, &peer) && peer.failure == failure)
            mask |= UINT32_C(1) << i;
    return mask;
}

bool remedy_suspects_recovery(const struct host *h, uint32_t members)
{
    return ((failed_with(h, PEER_REJECTED_KEY) | failed_with(h, PEER_WAS_RECOVERED)) & members) !=
           0;
}

void remedy_report_second_cluster(const struct host *h, struct health *health)
{
    static const char advice[] =
        "choose the cluster to keep, and copy to it the files that only the other one has. Then "
        "run "
        "paxfs stop on each host of the other one, move its state directory aside, and add it as a "
        "new member; see docs/TROUBLESHOOTING.md";
    char names[ROSTER_NAMES_SIZE];
    uint32_t recovered = failed_with(h, PEER_WAS_RECOVERED);
    if (recovered) {
        struct reason *r = health_add_reason(health, IMPACT_DEGRADED, "second_cluster", advice);
        (void)snprintf(r->text, sizeof r->text,
                       "%.300s was recovered as a separate cluster, whose files diverge from these",
                       roster_names(h, recovered, names));
    }
    if (recovery_list_old_hosts(h, names)) {
        struct reason *r = health_add_reason(health, IMPACT_DEGRADED, "second_cluster", advice);
        (void)snprintf(r->text, sizeof r->text,
                       "the cluster from before paxfs recover still runs on %.300s; with a quorum, "
                       "its files diverge from these",
                       names);
    }
}

const char *remedy_rejoin(const struct host *h, char out[ADVICE_SIZE])
{
    const char *name =
        h->config.member_count > 1 ? h->config.name : "NAME"; /* not the default, n1 */
    return advice_format(out,
                         "run %s, and move %s aside. On a member that has the files, run paxfs "
                         "member replace %s %s, with the name that paxfs member ls shows for this "
                         "host's address, and then its join command here",
                         COMMAND("stop"), SHELL_WORD(h->state_dir), name, name);
}

/* A host that once had other members has its own files, and a removed one may lack the key. */
void remedy_report_other_cluster(const struct host *h, struct health *health)
{
    const char *ip = transport_foreigner(h->transport);
    uint32_t self = UINT32_C(1) << h->self;
    if (!ip || roster_voters(h) != self || roster_connected_of(h, roster_everyone(h)) != self)
        return;
    for (size_t i = 0; i < RETIRED_MAX; i++)
        if (h->membership.retired[i])
            return;
    struct reason *r = health_add_reason(
        health, IMPACT_DEGRADED, "other_cluster",
        "if this host was restored from a backup or recovered, keep it, and stop the hosts of the "
        "old cluster. If it was reinstalled, and paxfs init created this filesystem by mistake, "
        "the other hosts have the files; keep them running. To "
        "rejoin, save any new files of this host, %s. If this host is meant to be separate, remove "
        "it from the other cluster",
        remedy_rejoin(h, (char[ADVICE_SIZE]){0}));
    snprintf(r->text, sizeof r->text,
             "this host has a filesystem of its own, without a replica, but another cluster (%s) "
             "keeps connecting to it as to a member",
             ip);
}

uint32_t remedy_lost_logs(const struct host *h)
{
    return failed_with(h, PEER_HAS_LOST_LOG);
}

const char *remedy_unreachable(const struct host *h, uint32_t index, char out[ADVICE_SIZE])
{
    const struct member *m = &h->membership.members[index];
    struct transport_peer_view peer;
    transport_view(h->transport, index, &peer);
    if (peer.outdated_program[0])
        return advice_format(out,
                             "that host has paxfs %s, which cannot connect to this version; on "
                             "that host, run paxfs stop, install this version, and run paxfs start",
                             peer.outdated_program);
    if (failed_with(h, PEER_WAS_RECOVERED) >> index & 1)
        return "follow the advice under second_cluster";
    if (!h->driver &&
        (failed_with(h, PEER_REJECTED_KEY) | failed_with(h, PEER_REFUSED)) >> index & 1)
        return "a daemon runs at that address, but refuses this host; follow the advice under "
               "not_formed";
    if (remedy_suspects_recovery(h, UINT32_C(1) << index))
        return advice_format(out,
                             "a daemon of another cluster runs at that address. If that host was "
                             "reinstalled and is empty, keep this cluster: %s. Only if it "
                             "was recovered or restored as a new cluster, stop all hosts of the "
                             "old one, or the files will diverge; see docs/TROUBLESHOOTING.md. If "
                             "both have the same cluster ID, one of them runs on a copy with a "
                             "revoked key: replace that one, and recover nothing",
                             remedy_replace(h, m, (char[ADVICE_SIZE]){0}));
    if (remedy_lost_logs(h) >> index & 1)
        return "that host is running, and rejoins automatically if the others have a quorum; keep "
               "its state directory";
    if (failed_with(h, PEER_REFUSED) >> index & 1)
        return advice_format(out,
                             "a daemon runs at that address; if the refusal persists, see the "
                             "status and the log of both hosts. If that host was reinstalled: %s",
                             remedy_replace(h, m, (char[ADVICE_SIZE]){0}));
    if (!peer.connected && peer.relayed_by)
        return "that host is running, and this one reaches it through a third; check the network "
               "and the firewalls between the two";
    if (remedy_suspects_recovery(h, roster_everyone(h)))
        return "if another member now runs a recovered cluster, leave that host stopped. Otherwise "
               "run paxfs start on that host, or check the network connection to it";
    const char *start = "run paxfs start on that host, or check the network connection to it";
    if (m->is_light)
        return advice_format(out, "%s. If it is retired, remove it with %s", start,
                             STORE_COMMAND("member remove %s", m->name));
    if (h->config.local[0])
        return advice_format(out, "%s. If its public address has changed, run %s%s", start,
                             STORE_COMMAND("member set-addr %s --advertise ADDR", m->name),
                             h->config.is_arbiter ? "" : " here");
    return start;
}

void remedy_name_member(const struct host *h, uint32_t index, struct reason *r)
{
    char own[HOST_NAME_TEXT_MAX + 1];
    const char *host = h->peers[index].host.name;
    size_t size = strlen(r->what_to_do);
    r->member = h->membership.members[index].name;
    if (host[0] && strcmp(host, r->member) != 0 && strcmp(host, host_own_name(own)) != 0)
        snprintf(r->what_to_do + size, sizeof r->what_to_do - size, "; %s is the host %s",
                 r->member, host);
}

const char *remedy_mount(const struct host *h, const char *dir, char out[ADVICE_SIZE])
{
    snprintf(out, ADVICE_SIZE, "paxfs mount %s %s --keep-options", SHELL_WORD(h->state_dir),
             SHELL_WORD(dir));
    return out;
}

const char *remedy_new_mount(const struct host *h, char out[ADVICE_SIZE])
{
    char mount[ADVICE_SIZE];
    snprintf(out, ADVICE_SIZE,
             "stop the programs that use the mount, run paxfs umount %s, then %.2000s",
             SHELL_WORD(h->mount.dir), remedy_mount(h, h->mount.dir, mount));
    return out;
}

const char *remedy_fence(const struct host *h, uint32_t index, char out[ADVICE_SIZE])
{
    const struct member *m = &h->membership.members[index];
    char steps[ADVICE_SIZE] = "";
    if (index == h->self && h->mount.frontend)
        (void)remedy_new_mount(h, steps);
    else if (index != h->self)
        snprintf(steps, sizeof steps,
                 "on %s, unmount and mount again; paxfs status there shows the commands", m->name);
    if (m->is_arbiter)
        snprintf(out, ADVICE_SIZE, "run %s", STORE_COMMAND("unfence %s", m->name));
    else if (m->fences.is_host_fenced)
        snprintf(out, ADVICE_SIZE, "stop the old services of %s, and run %s%s%.3000s", m->name,
                 STORE_COMMAND("unfence %s", m->name), steps[0] ? "; then " : "", steps);
    else
        snprintf(out, ADVICE_SIZE, "%s", steps);
    return out;
}

const char *remedy_replace(const struct host *h, const struct member *m, char out[ADVICE_SIZE])
{
    if (!quorum_is_reachable(h))
        return "a replacement needs a quorum, so follow the advice under newest_data";
    return advice_format(out,
                         "run %s; on that host, run paxfs stop, move its state directory aside, "
                         "and run the join command",
                         STORE_COMMAND("member replace %s %s", m->name, m->name));
}

void remedy_suggest_stale_access(const struct host *h, struct health *health)
{
    if (h->config.is_arbiter || h->membership.level < LEVEL_FLOOR ||
        h->membership.stale_access != STALE_ACCESS_UNDECIDED)
        return;
    struct reason *r = health_add_reason(health, IMPACT_NONE, "stale_open",
                                         "run %s, or set it to all if other users need that view",
                                         COMMAND("config set stale-access root"));
    snprintf(r->text, sizeof r->text,
             "all users can enter .paxfs/stale, a second path to every file, which bypasses rules "
             "for paths such as those of a web server");
}

const char *remedy_refusal_cause(int error)
{
    switch (error) {
    case ESTALE:
        return "another host has changed or deleted the file meanwhile";
    case ENOTCONN:
        return "the mount ended before the changes could be sent, and so did a lock that may have "
               "guarded them";
    case ECANCELED:
        return "the previous version could not send them before the upgrade";
    case EIO:
        return "Input/output error, as after a fence or a broken lock";
    case EROFS:
        return "this host may no longer change the file's volume or exclusive quota";
    default:
        return strerror(error);
    }
}
