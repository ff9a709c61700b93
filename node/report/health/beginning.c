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
            "install the newer version on all founding hosts. On each host that ran paxfs init "
            "with the older one, run paxfs stop, move the state directory aside, and repeat paxfs "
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

/* @unlisted: the members that keep the migration from finishing. */
static const char *advise_migration(const struct host *h, uint32_t unlisted, char out[ADVICE_SIZE])
{
    if (unlisted) {
        const char *name = h->membership.members[__builtin_ctz(unlisted)].name;
        return advice_format(out, "start %s with this version, or run %s", name,
                             COMMAND("member remove %s", name));
    }
    if (host_has_leader(h))
        return h->config.is_arbiter ? "wait a few seconds; if the migration continues, see paxfs "
                                      "status on a host that stores the files"
                                    : "wait for up to a minute";
    return "the migration finishes once a majority runs this version; on the other hosts, run "
           "paxfs stop, install this version, and run paxfs start. To return to hosts that must "
           "keep running, install paxfs " FLOOR_RELEASE " on this one instead";
}

void beginning_report_migration(const struct host *h, struct health *health)
{
    char names[ROSTER_NAMES_SIZE];
    if (!host_is_migrating(h))
        return;
    uint32_t absent = ~roster_connected_of(h, roster_everyone(h));
    uint32_t unlisted = host_has_leader(h) ? migration_unlisted(h) & absent : 0;
    const char *remedy = advise_migration(h, unlisted, (char[ADVICE_SIZE]){});
    const char *cause = unlisted ? FORMATTED("; it needs the members that have never run: %s",
                                             roster_names(h, unlisted, names))
                                 : "";
    struct reason *r = health_add_reason(health, IMPACT_HOST, "migrating", "%s", remedy);
    (void)snprintf(r->text, sizeof r->text,
                   "the cluster is migrating its state from feature level %u to %u, and calls wait "
                   "until it has finished%s",
                   h->membership.level, LEVEL_FLOOR, cause);
}
