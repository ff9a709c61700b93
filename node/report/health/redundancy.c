#include "node/report/health/redundancy.h"

#include <stdio.h>

#include "base/text/advice.h"
#include "node/host/quorum.h"
#include "node/host/roster.h"
#include "node/report/health/remedies.h"

static const struct {
    const char *problem, *remedy;
} disk_faults[DISK_PROOF_COUNT] = {
    [DISK_HUNG] = {"is on a disk that has not responded for 20 s",
                   "check the disk and the kernel log, and thaw the filesystem if it is frozen"},
    [DISK_FAILED] = {"is on a disk that returns errors",
                     "check the kernel log, and repair or replace the disk"},
    [DISK_READ_ONLY] = {"is on a read-only filesystem",
                        "check the kernel log, repair the filesystem, and mount it writable"},
    [DISK_FULL] = {"has no space or no inode for the log",
                   "delete other files from that disk (see df and df -i)"},
    [DISK_NO_FILES] = {"accepts no new file, so the log will stop",
                       "free inodes and space on that disk (see df -i and df), and check the "
                       "directory's permissions and the event disk_test_failed in the log"},
    [DISK_DISPLACED] = {"was deleted, replaced or covered, so a restart would not find the log",
                        "move the original directory back, or unmount the filesystem that covers "
                        "it with umount -l. If it is lost, keep the daemon running until another "
                        "host has replaced this member or the files are copied from its mount"},
};

static void add_disk(const struct host *h, struct health *health, uint32_t member,
                     enum disk_proof disk)
{
    bool is_self = member == h->self;
    const char *name = h->membership.members[member].name;
    if (!disk_faults[disk].problem ||
        (is_self ? h->room.is_short : h->peers[member].status.disk_short))
        return; /* a suspended host has the reason disk_short */
    bool blocks = is_self && quorum_stuck(h) >> member & 1;
    struct reason *r =
        health_add_reason(health, blocks ? IMPACT_HOST : IMPACT_DEGRADED, "disk_failing",
                          "on %s, %s", name, disk_faults[disk].remedy);
    snprintf(r->text, sizeof r->text, "the state directory of %s %s", name,
             disk_faults[disk].problem);
    remedy_name_member(h, member, r);
}

static void add_closed_port(const struct host *h, struct health *health, uint32_t member)
{
    const char *name = h->membership.members[member].name;
    struct reason *r = health_add_reason(
        health, IMPACT_DEGRADED, "port_closed",
        "before you stop or reboot %s, open that port in the firewalls and forward it to the host. "
        "If the address has changed, run there: paxfs member set-addr %s --advertise ADDR",
        name, name);
    snprintf(r->text, sizeof r->text,
             "no member can connect to %s at its advertised address %s, so it could not rejoin "
             "after a stop",
             name, h->membership.members[member].address);
    remedy_name_member(h, member, r);
}

/* A permanent learner needs only the members that can lead. */
static uint32_t needed_by(const struct host *h, uint32_t member)
{
    uint32_t voters = roster_voters(h) | roster_voters_before(h);
    EACH_SEAT (h, i)
        voters |= (uint32_t)h->membership.members[i].wants_vote << i;
    uint32_t leaders = voters & roster_data(h);
    if (leaders >> member & 1)
        return roster_everyone(h);
    return voters >> member & 1 ? voters : leaders;
}

/* Reports each link at its end with the higher index. */
static void add_links(const struct host *h, struct health *health, uint32_t member,
                      const struct proofs *p)
{
    char names[ROSTER_NAMES_SIZE];
    const char *name = h->membership.members[member].name;
    uint32_t failing = p->failing[member] & needed_by(h, member) & ((UINT32_C(1) << member) - 1);
    if (failing & ~p->connected[member]) {
        struct reason *r = health_add_reason(health, IMPACT_DEGRADED, "link_failing",
                                             "check the firewalls and routes between those hosts");
        snprintf(r->text, sizeof r->text, "%s is up, but is not connected to %.300s", name,
                 roster_names(h, failing & ~p->connected[member], names));
        r->member = name;
    }
    if (failing & p->connected[member]) {
        struct reason *r = health_add_reason(
            health, IMPACT_DEGRADED, "link_failing",
            "give those hosts an MTU that every switch and tunnel between them supports, and check "
            "that their firewalls allow new connections");
        snprintf(r->text, sizeof r->text,
                 "%s is connected to %.300s, but large test messages do not arrive", name,
                 roster_names(h, failing & p->connected[member], names));
        r->member = name;
    }
}

static void add_no_majority(const struct host *h, struct health *health)
{
    char names[ROSTER_NAMES_SIZE];
    uint32_t voters = roster_voters(h), up = roster_connected_of(h, voters);
    uint32_t stuck = quorum_stuck(h) & up;
    struct reason *r = health_add_reason(health, IMPACT_HOST, "no_majority",
                                         "%sstart more hosts; calls block until a majority is up",
                                         stuck ? "solve the disk problems, or " : "");
    snprintf(r->text, sizeof r->text, "%d of %d voters are connected%s%.300s: no quorum",
             __builtin_popcount(up), __builtin_popcount(voters),
             stuck ? ", but the log cannot be written on " : "", roster_names(h, stuck, names));
}

static void add_vacancies(const struct host *h, struct health *health)
{
    for (uint32_t i = 0; i < INVITATIONS_MAX; i++) {
        const struct invitation *v = &h->membership.invitations[i];
        if (!v->is_vacancy)
            continue;
        struct reason *r = health_add_reason(
            health, IMPACT_DEGRADED, "replacement_unfinished",
            "print the join command for the new host with %s, or cancel the replacement with %s",
            STORE_COMMAND("member replace %s %s", v->name, v->name),
            STORE_COMMAND("member remove %s", v->name));
        snprintf(r->text, sizeof r->text, "%s was removed, and its replacement has not joined",
                 v->name);
        r->member = v->name;
    }
}

void redundancy_add_reasons(const struct host *h, struct health *health)
{
    struct proofs p;
    transport_proofs(h->transport, &p);
    EACH_SEAT (h, i) {
        add_disk(h, health, i, p.disks[i]);
        add_links(h, health, i, &p);
        if (p.with_closed_port >> i & 1)
            add_closed_port(h, health, i);
    }
    if (!quorum_is_reachable(h))
        add_no_majority(h, health);
    add_vacancies(h, health);
}
