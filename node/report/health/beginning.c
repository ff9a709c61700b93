#include "node/report/health/beginning.h"

#include <stdio.h>

#include "base/level.h"
#include "base/text/advice.h"
#include "node/host/roster.h"
#include "node/members/forming.h"
#include "node/members/migration.h"
#include "node/report/health/remedies.h"

void beginning_report_forming(const struct host *h, struct health *health)
{
    char names[ROSTER_NAMES_SIZE];
    uint32_t others = forming_other_versions(h);
    if (others) {
        struct reason *r = health_add_reason(
            health, IMPACT_HOST, "not_formed",
            "install the same version on all founding hosts. On each host that ran paxfs init with "
            "another version, run paxfs stop, move the state directory aside, and repeat paxfs "
            "init");
        (void)snprintf(r->text, sizeof r->text,
                       "the cluster cannot form, because paxfs init was run with different "
                       "versions of paxfs on this host and on %s",
                       roster_names(h, others, names));
        return;
    }
    struct reason *r = health_add_reason(
        health, IMPACT_HOST, "not_formed",
        "run paxfs start on every host; all members must connect once to form the cluster, with "
        "the same --cluster and key. If the cluster exists and this host was reinstalled, %s",
        remedy_rejoin(h, (char[ADVICE_SIZE]){0}));
    (void)snprintf(r->text, sizeof r->text, "the cluster has not formed yet");
}

void beginning_report_migration(const struct host *h, struct health *health)
{
    char names[ROSTER_NAMES_SIZE];
    if (!host_is_migrating(h))
        return;
    uint32_t unlisted = migration_unlisted(h) & ~roster_connected_of(h, roster_everyone(h));
    bool is_blocked = unlisted && h->driver && driver_view(h->driver)->leader != 0;
    const char *first = is_blocked ? h->membership.members[__builtin_ctz(unlisted)].name : "";
    const char *remedy =
        is_blocked ? FORMATTED("start %s with this version, or run %s", first,
                               COMMAND("member remove %s", first))
                   : "the migration finishes within seconds once a majority runs this version; on "
                     "the other hosts, run paxfs stop, install this version, and run paxfs start";
    const char *cause = is_blocked ? FORMATTED("; it needs the members that have never run: %s",
                                               roster_names(h, unlisted, names))
                                   : "";
    struct reason *r = health_add_reason(health, IMPACT_HOST, "migrating", "%s", remedy);
    (void)snprintf(r->text, sizeof r->text,
                   "the cluster is migrating its state from feature level %u to %u, and calls wait "
                   "until it has finished%s",
                   h->membership.level, LEVEL_FLOOR, cause);
}
