#include "consensus/links/lease_length.h"

void lease_length_on_tick(struct lease_length *l, uint64_t now_ns)
{
    if (l->tick_ns != 0)
        lease_length_on_wait(l, l->tick_ns, now_ns);
    l->tick_ns = now_ns;
}

void lease_length_on_wait(struct lease_length *l, uint64_t since_ns, uint64_t now_ns)
{
    if (now_ns < since_ns + LEASE_DELAY_NS)
        return;
    uint64_t delay_ns = now_ns - since_ns;
    uint64_t caution_ns = delay_ns < LEASE_CAUTION_NS_MAX / LEASE_CAUTION_FACTOR
                              ? delay_ns * LEASE_CAUTION_FACTOR
                              : LEASE_CAUTION_NS_MAX;
    if (now_ns + caution_ns > l->long_until_ns)
        l->long_until_ns = now_ns + caution_ns;
}

uint64_t lease_length_choose(struct lease_length *l, uint64_t sent_ns)
{
    if (sent_ns < l->long_until_ns)
        return LEASE_NS;
    l->last_short_ns = sent_ns;
    return LEASE_SHORT_NS;
}

uint64_t lease_length_asked(const struct lease_length *l, uint64_t sent_ns)
{
    return sent_ns > l->last_short_ns ? LEASE_NS : LEASE_SHORT_NS;
}
