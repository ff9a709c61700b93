/* Random combinations of slow disks, slow links and load. In each, the leader hands over, and the
 * next leader crashes, restarts and catches up. Every step must finish within the bounds of
 * pace.h. */
#include "tests/scenario/pace.h"

#include <stdio.h>

#include "tests/support/random/reached.h"

enum { MIXES = 40, CALLS_MAX = 64 };
#define LOAD_BYTES_MAX (8 * MIB) /* of one host's calls */

struct mix {
    uint64_t seed;
    uint32_t slow;      /* mask of hosts */
    uint32_t log_slots; /* 0: logs retain all slots */
    uint32_t calls;     /* concurrent calls per host */
    uint32_t call_bytes;
    uint64_t client_ns; /* mean time between calls of a host */
    struct pace pace;
};

static uint64_t one_of(struct prng *prng, const uint64_t *values, size_t count)
{
    return values[prng_below(prng, count)];
}

static struct mix mix_of(uint64_t seed)
{
    static const uint64_t mbits[] = {10, 30, 100, 300, 1000, 3000, 10000};
    static const uint64_t calls[] = {0, 1, 8, CALLS_MAX}, sizes[] = {0, 4096, 65536, MIB};
    struct prng prng = {seed};
    struct mix m = {.seed = seed, .slow = 7};
    m.pace.sync_ns = prng_below(&prng, 2) ? prng_below(&prng, 3 * NS_PER_S) : 0;
    if (prng_below(&prng, 2))
        m.slow = UINT32_C(1) << prng_below(&prng, 3);
    m.pace.bits_per_s = one_of(&prng, mbits, ARRAY_COUNT(mbits)) * MBIT;
    m.pace.round_trip_ns = prng_below(&prng, 2) ? prng_below(&prng, 300 * NS_PER_MS) : 0;
    m.log_slots = prng_below(&prng, 2) ? 300 : 0;
    m.calls = (uint32_t)one_of(&prng, calls, ARRAY_COUNT(calls));
    m.call_bytes = (uint32_t)one_of(&prng, sizes, ARRAY_COUNT(sizes));
    if (m.calls && m.call_bytes > LOAD_BYTES_MAX / m.calls)
        m.call_bytes = (uint32_t)LOAD_BYTES_MAX / m.calls;
    m.client_ns = m.calls ? NS_PER_MS << prng_below(&prng, 8) : 0;
    m.pace.commands = 3 * m.calls;
    m.pace.bytes =
        UINT64_C(3) * (m.calls + 1) * m.call_bytes; /* plus the call that is being timed */
    return m;
}

static void print_mix(const struct mix *m)
{
    const struct pace *p = &m->pace;
    printf("%2u: ", (unsigned)m->seed);
    if (p->sync_ns)
        printf("disks %x in %4u ms, ", m->slow, (unsigned)(p->sync_ns / NS_PER_MS));
    printf("%5u Mbit/s, round trip %3u ms", (unsigned)(p->bits_per_s / MBIT),
           (unsigned)(p->round_trip_ns / NS_PER_MS));
    if (m->calls)
        printf(", %2u calls of %u KiB each %u ms", m->calls, m->call_bytes / 1024,
               (unsigned)(m->client_ns / NS_PER_MS));
    printf("%s\n   ", m->log_slots ? ", short logs" : "");
}

static struct cluster *cluster_of_mix(const struct mix *m)
{
    struct cluster_options options = cluster_calm(3, m->seed);
    options.client_ns = m->client_ns;
    options.outstanding_max = m->calls;
    options.log_slots_max = m->log_slots;
    options.installs_whole = true; /* otherwise its client's calls are lost */
    struct cluster *c = cluster_new(&options);
    cr_assert_lt(cluster_elect(c, SOON), 3);
    for (uint32_t i = 0; i < 3; i++)
        cr_assert(finishes(c, cluster_increment(c, i, 0), SOON));
    c->options.padding_max = m->call_bytes;
    cluster_set_links(c, m->pace.bits_per_s, m->pace.round_trip_ns);
    for (uint32_t i = 0; i < 3; i++) {
        if (m->slow >> i & 1)
            cluster_slow_disk(c, i, m->pace.sync_ns);
    }
    cluster_run(c, 5 * NS_PER_S);
    return c;
}

static bool have_sessions(const struct cluster *c, const void *context)
{
    uint32_t hosts = *(const uint32_t *)context, i = 0;
    while (i < 3 && (!(hosts >> i & 1) || c->nodes[i].epoch))
        i++;
    return i == 3;
}

/* Submits a command on each host in the mask @hosts. Returns whether all complete within
 * @max_ns. */
static bool serves_within(struct cluster *c, const struct mix *m, uint32_t hosts, uint64_t max_ns,
                          const char *after)
{
    uint64_t began_ns = cluster_now_ns(c), end_ns = began_ns + 2 * max_ns;
    for (uint32_t i = 0; i < 3; i++) {
        if (hosts >> i & 1)
            client_open(c, &c->nodes[i]);
    }
    bool is_done = cluster_run_until(c, 2 * max_ns, have_sessions, &hosts);
    uint64_t ids[3] = {0};
    for (uint32_t i = 0; is_done && i < 3; i++)
        ids[i] = hosts >> i & 1 ? cluster_increment(c, i, 0) : 0;
    for (uint32_t i = 0; i < 3; i++)
        is_done = is_done && (!ids[i] || finishes(c, ids[i], end_ns - cluster_now_ns(c)));
    uint64_t ns = cluster_now_ns(c) - began_ns;
    printf(" %s%s %.1f s of %.1f;", after, is_done ? "" : ": timed out after", seconds(ns),
           seconds(max_ns));
    cr_expect_leq(ns, max_ns, "mix %u, %s", (unsigned)m->seed, after);
    return ns <= max_ns;
}

static struct missing missing_at(const struct cluster *c, uint32_t node)
{
    struct missing m = {.slots = cluster_decided(c) - cluster_applied(c, node)};
    for (uint64_t slot = cluster_applied(c, node) + 1; slot <= cluster_decided(c); slot++)
        m.bytes += c->slots.at[slot].decided.command->size;
    return m;
}

/* The time limit until all @hosts, each of which is needed, serve commands again. */
static uint64_t bound_ns(const struct cluster *c, const struct mix *m, uint32_t hosts)
{
    uint64_t longest_ns = 0;
    for (uint32_t i = 0; i < 3; i++) {
        uint64_t ns = pace_catch_up_ns(&m->pace, missing_at(c, i));
        if (hosts >> i & 1 && ns > longest_ns)
            longest_ns = ns;
    }
    return pace_outage_ns(&m->pace) + longest_ns;
}

/* A host can catch up only if the writers leave it some link and disk bandwidth. This interval
 * between calls limits them to a quarter of both. */
static uint64_t calm_client_ns(const struct mix *m)
{
    uint64_t link_ns = pace_link_ns(&m->pace, m->call_bytes);
    uint64_t bytes_ns = 2 * m->pace.sync_ns / (HELD_BYTES_MAX / (m->call_bytes + 1));
    uint64_t slots_ns = 2 * m->pace.sync_ns / SLOTS_HELD_MAX;
    uint64_t least_ns = 4 * (link_ns + bytes_ns + slots_ns);
    return m->client_ns && m->client_ns < least_ns ? least_ns : m->client_ns;
}

/* The hosts that must keep pace. A single host with a slow disk may fall behind. */
static uint32_t hosts_in_step(const struct mix *m)
{
    enum { ALL = 7 };
    return m->slow == ALL || m->pace.sync_ns == 0 ? ALL : ALL & ~m->slow;
}

/* The leader hands over, and the next leader crashes and restarts. Stops at the first failure,
 * which would only cause more. */
static void play(struct cluster *c, const struct mix *m)
{
    uint32_t hosts = hosts_in_step(m);
    uint64_t max_ns = bound_ns(c, m, hosts);
    cluster_hand_over(c, cluster_leader(c));
    if (!serves_within(c, m, hosts, max_ns, "handed over"))
        return;
    uint32_t leader = cluster_leader(c), crashed = UINT32_C(1) << leader, others = 7 & ~crashed;
    max_ns = bound_ns(c, m, others);
    cluster_crash(c, leader);
    if (!serves_within(c, m, others, max_ns, "leader dead"))
        return;
    cluster_run(c, 5 * NS_PER_S);
    c->options.client_ns = calm_client_ns(m);
    max_ns =
        bound_ns(c, m, crashed) + 2 * NS_PER_S; /* the first log that it asks may lack the slots */
    cluster_restart(c, leader);
    serves_within(c, m, crashed, max_ns, "back");
}

static struct {
    uint32_t slow_disks, narrow_links, distant_hosts, short_logs, loads;
} reached;

static void begin(uint64_t seed)
{
    struct mix m = mix_of(seed);
    reached.slow_disks += m.pace.sync_ns > 0;
    reached.narrow_links += m.pace.bits_per_s <= 100 * MBIT;
    reached.distant_hosts += m.pace.round_trip_ns > 0;
    reached.short_logs += m.log_slots > 0;
    reached.loads += m.calls > 0;
    struct cluster *c = cluster_of_mix(&m);
    print_mix(&m);
    if (cluster_leader(c) < 3) {
        play(c, &m);
    } else {
        printf(" no leader, although there was no fault");
        cr_expect_fail("mix %u: no leader, although there was no fault", (unsigned)seed);
    }
    printf("\n");
    end(c);
}

Test(mix, failover_stays_within_the_bounds_of_disks_and_links)
{
    /* Regression seeds. They cover a link saturated by repeated fetches, hosts that fetch less per
     * round trip than the others write, a page fetched hundreds of times a second, and a host that
     * waits forever for a dead host. */
    static const uint64_t found[] = {251, 274, 289, 323, 329, 591};
    for (uint64_t seed = 1; seed <= MIXES; seed++)
        begin(seed);
    for (size_t i = 0; i < ARRAY_COUNT(found); i++)
        begin(found[i]);
    EXPECT_REACHED(slow_disks, MIXES / 5);
    EXPECT_REACHED(narrow_links, MIXES / 5);
    EXPECT_REACHED(distant_hosts, MIXES / 5);
    EXPECT_REACHED(short_logs, MIXES / 5);
    EXPECT_REACHED(loads, MIXES / 5);
    cr_assert(reached_all());
}
