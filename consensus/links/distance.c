#include "consensus/links/distance.h"

#define SAMPLE_NS          (50 * NS_PER_MS) /* the shortest interval; reads can cause many heartbeats */
#define RECENT_NS          (2 * NS_PER_S)
#define NS_PER_SAMPLE_UNIT UINT64_C(1000)

/* Inserts @value into the ascending array @sorted of @count entries. */
static void insert(uint64_t *sorted, uint32_t count, uint64_t value)
{
    for (; count > 0 && sorted[count - 1] > value; count--)
        sorted[count] = sorted[count - 1];
    sorted[count] = value;
}

void distance_on_reply(struct distance *d, uint64_t sent_ns, uint64_t now_ns)
{
    if (sent_ns < d->sent_ns + SAMPLE_NS || sent_ns > now_ns || now_ns - sent_ns > RECENT_NS)
        return;
    d->sent_ns = sent_ns;
    d->trips_us[d->count++ % DISTANCE_SAMPLES] =
        (uint32_t)((now_ns - sent_ns) / NS_PER_SAMPLE_UNIT) + 1;
}

uint64_t distance_trip_ns(const struct distance *d, enum distance_rank rank, uint64_t now_ns)
{
    uint64_t sorted[DISTANCE_SAMPLES];
    if (d->count < DISTANCE_SAMPLES || now_ns > d->sent_ns + RECENT_NS)
        return 0;
    for (uint32_t i = 0; i < DISTANCE_SAMPLES; i++)
        insert(sorted, i, d->trips_us[i]);
    return sorted[rank] * NS_PER_SAMPLE_UNIT;
}

uint64_t distances_nearest_ns(const struct distances *d, uint32_t peers, uint32_t count,
                              enum distance_rank rank, uint64_t now_ns)
{
    uint64_t sorted[MEMBERS_MAX + 1] = {1}; /* this node comes first */
    uint32_t known = 1;
    for (; peers != 0; peers &= peers - 1) {
        uint64_t ns = distance_trip_ns(&d->at[__builtin_ctz(peers)], rank, now_ns);
        if (ns != 0)
            insert(sorted, known++, ns);
    }
    return count < known ? sorted[count] : 0;
}

uint32_t distances_ping(struct distances *d, uint32_t peers, uint64_t now_ns)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        struct distance *peer = &d->at[i];
        if (!(peers >> i & 1))
            *peer = (struct distance){0};
        else if (peer->pinged_ns != 0 && now_ns < peer->pinged_ns + RECENT_NS)
            peers &= ~(UINT32_C(1) << i);
        else
            peer->pinged_ns = now_ns;
    }
    return peers;
}

void distance_on_pong(struct distance *d, uint64_t now_ns)
{
    distance_on_reply(d, d->pinged_ns, now_ns);
    d->pinged_ns = 0;
}
