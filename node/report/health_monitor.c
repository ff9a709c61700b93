#include "node/report/health_monitor.h"

#include "base/clock.h"
#include "node/host/roster.h"
#include "node/report/health.h"

#define PERIOD_NS (NS_PER_S / 2)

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

void health_monitor_tick(void *sources)
{
    struct sources *s = sources;
    measure_lag(s->host, &s->durations);
    measure_absences(s->host, &s->durations);
}
