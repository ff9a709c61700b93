/* With a lease on demand, `ls -l` of 50 files at 30 ms takes 0.2 s instead of 17 s
 * (bench/distant-reads). */
#include "consensus/links/lease_demand.h"

/* A lease may delay the others for a quarter of the time, plus BURST_NS. A full bucket allows a
 * lease again 2 s after the last change. */
enum { TIME_PER_DELAY = 4 };
#define BURST_NS  (250 * NS_PER_MS)
#define BUCKET_NS (750 * NS_PER_MS)

/* The weight of a whole round trip. Write-behind waits for a decision only when its queue is full,
 * at 128 changes or 4 MiB, so such a change weighs its share of that queue. */
enum { TRIP_WEIGHT = 128, BYTES_PER_WEIGHT = 4 * MIB / TRIP_WEIGHT };

void recent_reads_add(struct recent_reads *r, uint32_t count, uint64_t now_ns)
{
    for (uint32_t i = 0; i < count && i < DEMAND_READS; i++) {
        r->until_ns[r->oldest] = now_ns + DEMAND_NS;
        r->oldest = (r->oldest + 1) % DEMAND_READS;
    }
}

enum lease_demand lease_demand_of(const struct recent_reads *r, enum distant_reads setting,
                                  uint64_t now_ns)
{
    if (setting == DISTANT_READS_LOCAL)
        return DEMAND_ALWAYS;
    bool is_reading = now_ns < r->until_ns[r->oldest];
    return setting == DISTANT_READS_AUTO && is_reading ? DEMAND_READING : DEMAND_NONE;
}

void lease_costs_on_proposal(struct lease_costs *c, uint32_t author, uint64_t size, bool is_awaited)
{
    uint64_t weight = is_awaited ? TRIP_WEIGHT : 1 + size / BYTES_PER_WEIGHT;
    c->weight += weight;
    if (author < MEMBERS_MAX)
        c->at[author].settled += weight;
}

void lease_costs_update(struct lease_costs *c, uint32_t member, uint64_t trip_ns, uint64_t now_ns)
{
    struct lease_cost *cost = &c->at[member];
    uint64_t delay_ns = cost->delay_ns + (c->weight - cost->settled) * (trip_ns / TRIP_WEIGHT);
    uint64_t leaked_ns = (now_ns - cost->updated_ns) / TIME_PER_DELAY;
    delay_ns = delay_ns > leaked_ns ? delay_ns - leaked_ns : 0;
    *cost = (struct lease_cost){.settled = c->weight,
                                .delay_ns = delay_ns < BUCKET_NS ? delay_ns : BUCKET_NS,
                                .updated_ns = now_ns};
}

bool lease_costs_allow(const struct lease_costs *c, uint32_t member, uint32_t demand)
{
    return demand == DEMAND_ALWAYS ||
           (demand == DEMAND_READING && c->at[member].delay_ns <= BURST_NS);
}
