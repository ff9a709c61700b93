#include "node/report/health_monitor.h"

#include "base/clock.h"
#include "node/host/roster.h"
#include "node/report/health.h"

#define PERIOD_NS (NS_PER_S / 2)
#define CHECK_NS  (5 * NS_PER_S) /* a check reads the mount table and /etc/fstab */
#define FAILING_NS                                                                                 \
    (10 * NS_PER_S) /* longer than an election, or the time from a start to the mount */

static void measure_lag(const struct host *h, struct durations *d)
{
    uint64_t applied = store_applied(h->store), missing = roster_missing_slots(h);
    if (missing > 0 && applied < d->awaited_slot) {
        d->behind_ns += PERIOD_NS;
        return;
    }
    d->awaited_slot = applied + missing;
    d->behind_ns = 0;
}

static void measure_absences(const struct host *h, struct durations *d)
{
    uint32_t members = roster_everyone(h), absent = members & ~roster_connected_of(h, members);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        d->absent_ns[i] = absent >> i & 1 ? d->absent_ns[i] + PERIOD_NS : 0;
}

/* A failing mount is checked at every tick, so that the other hosts' warnings end promptly. */
static void check_mount(struct sources *s)
{
    struct durations *d = &s->durations;
    struct health health;
    d->unchecked_ns += PERIOD_NS;
    if (d->failing_ns == 0 && d->unchecked_ns < CHECK_NS)
        return;
    d->unchecked_ns = 0;
    health_judge(s, &health);
    bool has_mount = s->host->mount.frontend || health.has_lost_mount;
    d->failing_ns = has_mount && !health_works(&health) ? d->failing_ns + PERIOD_NS : 0;
    s->host->mount.is_failing = d->failing_ns >= FAILING_NS;
}

void health_monitor_tick(void *sources)
{
    struct sources *s = sources;
    measure_lag(s->host, &s->durations);
    measure_absences(s->host, &s->durations);
    distant_leader_count(&s->durations.distant_leader, distant_leader_find(s->host), PERIOD_NS);
    check_mount(s);
}
