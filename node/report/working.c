#include "node/report/working.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/text/advice.h"
#include "node/host/roster.h"
#include "node/report/health/remedies.h"

/* A longer wait is an outage. A failover or a burst of writes causes a much shorter one. */
#define WAIT_MAX_NS (10 * NS_PER_S)

/* A read waits until this host has applied all slots that another host had applied before it. */
static void add_lag(const struct sources *s, struct health *health)
{
    const struct host *h = s->host;
    if (!h->driver || driver_view(h->driver)->needs_snapshot)
        return;
    uint64_t missing = roster_missing_slots(h);
    bool blocks_reads = missing > 0 && s->durations.behind_ns >= WAIT_MAX_NS &&
                        store_applied(h->store) < s->durations.awaited_slot;
    if (missing <= SLOTS_HELD_MAX && (!blocks_reads || health->impact == IMPACT_HOST))
        return;
    struct reason *r =
        health_add_reason(health, blocks_reads ? IMPACT_HOST : IMPACT_DEGRADED, "catching_up",
                          "wait while this host fetches them; if the number does not fall, check "
                          "its disk and its network, which cannot keep up with the write rate");
    snprintf(r->text, sizeof r->text, "this host is %" PRIu64 " log slots behind the other hosts",
             missing);
}

/* The view omits the calls that wait for another owner's lock. */
static void add_waiting_calls(const struct host *h, struct health *health)
{
    struct frontend_view view = {0};
    if (h->mount.frontend)
        frontend_view(h->mount.frontend, &view);
    bool has_timed_out = view.timed_out_ns && clock_now_ns() - view.timed_out_ns < WAIT_MAX_NS;
    if (view.oldest_ns < WAIT_MAX_NS && !has_timed_out)
        return;
    struct reason *r = health_add_reason(
        health, IMPACT_MOUNT, "calls_wait",
        "find the cause with %s, and check the disks and the network of the hosts that it names",
        COMMAND("ps"));
    if (has_timed_out)
        snprintf(r->text, sizeof r->text,
                 "a call on this host's mount has just waited for longer than timeo, and failed");
    else
        snprintf(r->text, sizeof r->text,
                 "a call on this host's mount has waited for %" PRIu64 " s",
                 view.oldest_ns / NS_PER_S);
}

static void add_failing_members(const struct host *h, struct health *health)
{
    EACH_SEAT (h, seat) {
        const struct member *m = &h->membership.members[seat];
        bool has_other_reason =
            !roster_may_ask(h, seat) || m->fences.needs_mount || h->peers[seat].status.disk_short;
        if (!h->peers[seat].status.mount_fails || has_other_reason)
            continue;
        struct reason *r = health_add_reason(health, IMPACT_DEGRADED, "member_not_working",
                                             "on %s, run paxfs status", m->name);
        snprintf(r->text, sizeof r->text, "calls on the mount of %s fail or wait", m->name);
        remedy_name_member(h, seat, r);
    }
}

void working_add_reasons(const struct sources *s, struct health *health)
{
    add_lag(s, health);
    if (health->impact == IMPACT_HOST) /* the cause is already listed */
        return;
    add_waiting_calls(s->host, health);
    add_failing_members(s->host, health);
}
