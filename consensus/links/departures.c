#include "consensus/links/departures.h"

#define REPEAT_NS   (100 * NS_PER_MS)
#define STOPPING_NS (3 * REPEAT_NS)
#define RECENT_NS   (2 * NS_PER_S) /* the start of a daemon, and the silence of its acceptor */

bool departures_take_notice(struct departures *d, uint64_t now_ns)
{
    if (!d->is_stopping || now_ns < d->repeat_ns)
        return false;
    d->repeat_ns = now_ns + REPEAT_NS;
    return true;
}

void departures_on_notice(struct departures *d, uint32_t from, struct departure notice)
{
    d->notices[from] = notice;
    d->stopping |= UINT32_C(1) << from;
    d->recent |= UINT32_C(1) << from;
}

void departures_on_tick(struct departures *d, uint64_t now_ns)
{
    for (uint32_t left = d->recent; left != 0; left &= left - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(left);
        uint64_t age_ns = now_ns - d->notices[i].received_ns;
        if (age_ns >= STOPPING_NS)
            d->stopping &= ~(UINT32_C(1) << i);
        if (age_ns >= RECENT_NS)
            d->recent &= ~(UINT32_C(1) << i);
    }
}

bool departures_include(const struct departures *d, uint64_t node, uint64_t life)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (d->notices[i].node == node && d->notices[i].life == life)
            return true;
    return false;
}
