/* tests/sim/sim.c: random histories of a simulated cluster, one per seed.
 *
 *   sim                                  the seeds that once found a bug, then a default sweep
 *   sim --found                          only those seeds
 *   sim --half 1|2                       one half of the default, so that two cores share the work
 *   sim --seed X [--count N]             N histories from seed X on
 *   sim --seconds S [--seed X]           as many as fit
 *   sim --profile swarm|dense|crash|network|lease|delay|burst|members|snapshots|
 *                 reads|unheard|reborn|suspended|learners|stops|
 *                 held-crash|held-leaders|held-members|held-minority|
 *                 arbiter|arbiter-held|arbiter-members|distant|distant-reads|narrow|
 *                 light|light-members|light-held|light-arbiter
 *   sim --profile delegated-NAME         the profile NAME, in which followers decide slots too
 *   sim --held ...                       only the held-* profiles, in which votes are reported
 *   sim --seed X --trace                 one history, with its last events
 */
#include <getopt.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/simulator/cluster_sim.h"

enum { DEFAULT_COUNT = 3000, DEFAULT_HELD_COUNT = 2000, DEFAULT_SITE_COUNT = 360 };
enum { DEFAULT_LIGHT_COUNT = 160 };
#define DELEGATED    "delegated-"
#define DEFAULT_SEED UINT64_C(0x9e3779b97f4a7c15)
#define SETTLE_NS    (12 * NS_PER_S) /* after the faults everything outstanding is done within */
#define STALL_NS_MAX (2 * NS_PER_S)  /* of a call while a minority is faulty */
#define LATE_NS_MAX  (2 * NS_PER_S)  /* of what MUFFLE delays */

/* Faults a history may have; each seed turns some on (swarm testing, Groce et al. 2012). */
enum fault {
    CRASH,
    CRASH_ALL,
    PAUSE,
    CUT_ONE_WAY,
    ISOLATE,
    PARTITION,
    SLOW_DISK,
    HAND_OVER,
    WALL,
    RESTART_AND_CUT,
    HANG_STORE,
    PAUSE_HOLDER, /* of a read lease, for about as long as it lasts */
    HAND_ON,      /* leadership goes round, again and again */
    ADD,
    REMOVE,
    REPLACE,
    CUT_AT_CHANGE,   /* the voters change, and the network parts before they do */
    LOSE,            /* a host and its disk, for ever */
    TINY_LOGS,       /* from the start on: who lags needs a snapshot */
    EXPIRE,          /* from the start on: the sessions of the silent end */
    MUFFLE,          /* some kinds of messages are lost or late, between some nodes */
    REPLACE_UNHEARD, /* the leader is suspended; it wakes where nobody knows of its successors */
    LIVE_BRIEFLY,    /* several lives in a row; what the former ones asked is answered late */
    LEARNERS,        /* from the start on: who hears all sides, and may tell */
    SUSPEND,         /* a node and its clocks, as a hypervisor does; reads ask a majority */
    REPORTS,         /* from the start on: votes are reported before their delayed sync */
    DROP_REPORTED,   /* nodes crash with reported votes that are not synced, and restart quickly */
    STRAND_PASSED,   /* as DROP_REPORTED, and the other nodes that hold the slot are cut off */
    DELAY_REPORTS,   /* reports arrive late, perhaps under the next leader */
    MINORITY,        /* instead of all others: only a minority is faulty, and calls must go on */
    ARBITER,         /* from the start on: two data voters and an arbiter; long absences */
    STOP,            /* one or two nodes stop or restart cleanly */
    FAULTS
};

enum {
    MEMBER_FAULTS = 1 << ADD | 1 << REMOVE | 1 << REPLACE | 1 << LOSE | 1 << CUT_AT_CHANGE,
    /* Of the profiles that toss a coin for each: a new one would change all their histories. */
    COMMON_FAULTS = (1 << MUFFLE) - 1,
    HELD_FAULTS = 1 << REPORTS | 1 << DROP_REPORTED | 1 << STRAND_PASSED,
};

struct profile {
    const char *name;
    uint32_t faults;   /* mask that may be on */
    bool all_on;       /* no coin */
    uint64_t fault_ns; /* mean time between faults */
};

static const struct profile profiles[] = {
    {"swarm", COMMON_FAULTS, false, 300 * NS_PER_MS},
    {"crash", 1 << CRASH | 1 << CRASH_ALL | 1 << SLOW_DISK, true, 150 * NS_PER_MS},
    {"network", 1 << CUT_ONE_WAY | 1 << ISOLATE | 1 << PARTITION | 1 << HAND_OVER, true,
     200 * NS_PER_MS},
    {"dense", COMMON_FAULTS, false, 150 * NS_PER_MS},
    {"lease", 1 << PAUSE | 1 << ISOLATE | 1 << CRASH | 1 << HAND_OVER | 1 << RESTART_AND_CUT, true,
     250 * NS_PER_MS},
    {"delay", 1 << ISOLATE | 1 << HAND_OVER | 1 << PAUSE | 1 << CRASH, true, 250 * NS_PER_MS},
    {"burst", 1 << CRASH | 1 << PAUSE | 1 << ISOLATE, true, 300 * NS_PER_MS},
    {"members",
     MEMBER_FAULTS | 1 << HAND_ON | 1 << CRASH | 1 << ISOLATE | 1 << PARTITION | 1 << EXPIRE, true,
     250 * NS_PER_MS},
    {"snapshots",
     1 << TINY_LOGS | 1 << CRASH | 1 << ISOLATE | 1 << PAUSE | 1 << ADD | 1 << REPLACE |
         1 << EXPIRE,
     true, 400 * NS_PER_MS},
    {"reads",
     1 << PAUSE_HOLDER | 1 << HAND_ON | 1 << HAND_OVER | 1 << ISOLATE | 1 << CUT_ONE_WAY |
         1 << CRASH,
     true, 250 * NS_PER_MS},
    {"unheard", 1 << MUFFLE | 1 << REPLACE_UNHEARD | 1 << HAND_OVER | 1 << PAUSE | 1 << CUT_ONE_WAY,
     true, 300 * NS_PER_MS},
    {"reborn", 1 << MUFFLE | 1 << LIVE_BRIEFLY | 1 << ISOLATE | 1 << HAND_OVER, true,
     300 * NS_PER_MS},
    {"learners",
     1 << LEARNERS | 1 << MUFFLE | 1 << REPLACE_UNHEARD | 1 << HAND_OVER | 1 << PAUSE |
         1 << CUT_ONE_WAY,
     true, 300 * NS_PER_MS},
    {"suspended", 1 << SUSPEND | 1 << ISOLATE | 1 << HAND_OVER | 1 << CRASH, true, 300 * NS_PER_MS},
    {"stops",
     1U << STOP | 1 << HAND_OVER | 1 << ISOLATE | 1 << CUT_ONE_WAY | 1 << MUFFLE | 1 << PAUSE_HOLDER,
     true, 200 * NS_PER_MS},
    {"held-crash", HELD_FAULTS | 1 << CRASH | 1 << CRASH_ALL | 1 << SLOW_DISK, true,
     60 * NS_PER_MS},
    {"held-leaders",
     HELD_FAULTS | 1 << MUFFLE | 1 << DELAY_REPORTS | 1 << HAND_OVER | 1 << HAND_ON |
         1 << PARTITION | 1 << PAUSE,
     true, 60 * NS_PER_MS},
    {"held-members",
     HELD_FAULTS | 1 << LEARNERS | 1 << ADD | 1 << REMOVE | 1 << REPLACE | 1 << CUT_AT_CHANGE |
         1 << SLOW_DISK | 1 << TINY_LOGS,
     true, 60 * NS_PER_MS},
    {"held-minority", 1 << REPORTS | 1 << MINORITY, true, 60 * NS_PER_MS},
    {"arbiter", 1 << ARBITER | (COMMON_FAULTS & ~MEMBER_FAULTS) | 1 << MUFFLE, false,
     150 * NS_PER_MS},
    {"arbiter-held", 1 << ARBITER | HELD_FAULTS | 1 << CRASH | 1 << CRASH_ALL | 1 << HAND_OVER, true,
     100 * NS_PER_MS},
    {"arbiter-members",
     1 << ARBITER | (MEMBER_FAULTS & ~(1 << LOSE)) | 1 << CRASH | 1 << ISOLATE | 1 << HAND_ON, true,
     150 * NS_PER_MS},
    {"distant", COMMON_FAULTS, false, 500 * NS_PER_MS},
    {"distant-reads", COMMON_FAULTS, false, 500 * NS_PER_MS},
    {"narrow", (COMMON_FAULTS & ~MEMBER_FAULTS) | 1 << MUFFLE, false, 500 * NS_PER_MS},
    {"light", (COMMON_FAULTS & ~MEMBER_FAULTS) | 1 << MUFFLE | 1U << STOP, false, 150 * NS_PER_MS},
    {"light-members", MEMBER_FAULTS | 1 << CRASH | 1 << ISOLATE | 1 << TINY_LOGS | 1 << EXPIRE, true,
     200 * NS_PER_MS},
    {"light-held", HELD_FAULTS | 1 << CRASH | 1 << CRASH_ALL | 1 << HAND_OVER | 1 << TINY_LOGS, true,
     100 * NS_PER_MS},
    {"light-arbiter", 1 << ARBITER | (COMMON_FAULTS & ~MEMBER_FAULTS), false, 150 * NS_PER_MS},
};

enum { LIGHT_PROFILES = 4, LIGHT_FIRST = ARRAY_COUNT(profiles) - LIGHT_PROFILES };
enum { SITE_PROFILES = 6, SITE_FIRST = LIGHT_FIRST - SITE_PROFILES };
enum { HELD_PROFILES = 4, HELD_FIRST = SITE_FIRST - HELD_PROFILES };

static bool delegates; /* in the current history */

/* Seeds that found a bug, with the profile that did; always run first. */
static const struct {
    uint64_t seed;
    const char *profile;
} found[] = {
    {0x421d2f2dc7cc1cb3, "delegated-arbiter-members"}, /* a last command on a removed node */
    {0x5ab564424b016f0d, "delegated-arbiter"}, /* an election before the wait at a full log */
    {0x133, "crash"},                /* a checkpoint durable before the log */
    {0x7777002f, "delay"},           /* the open of a former life came late */
    {0x00202611220012a9, "members"}, /* away while all it knew were replaced */
    {0x18b, "members"},              /* who left was the last to know what the old voters decided */
    {0x9e3779b97f4a8c7a, "members"}, /* a hole was filled a page every two seconds */
    {0xbe44433e5a, "members"},       /* a time below zero: nothing was fetched any more */
    {0x7f35c67d3c, "lease"},         /* clients' commands taken for proposed */
    {0x31a80448bb, "burst"},         /* more was decided in one step than it has effects */
    {0xe86a8b5ade, "dense"},         /* a pause taken for a slow disk */
    {0x2359, "snapshots"},           /* lost commands behind those that a snapshot settled */
    {0x2430, "snapshots"},           /* a leader that took itself for far behind */
    {0x2026122100001bc3, "dense"},   /* as patient with a dead member as with a slow one before */
    {0x2026121500001061, "members"}, /* removed, while all it knew were replaced */
    {0x202612e10000748b, "suspended"}, /* woken by a crash: the simulator's clock wrapped */
    {0x60c, "arbiter"}, /* waited for a snapshot, although the arbiter's log had the slots */
    {0x51a7039, "arbiter-held"}, /* the wait at a full log follows a delayed election */
};

struct history {
    struct cluster *c;
    struct prng prng;
    uint32_t nodes, faults;
    uint32_t hung; /* this one's store, while the others are to go on */
    uint32_t lost; /* this one's host, for ever; MEMBERS_MAX: none since the last one was removed */
    uint32_t doomed; /* mask of nodes that were ever to be removed or replaced */
    uint64_t fault_ns;
    uint32_t muffled[MEMBERS_MAX][MEMBERS_MAX]; /* kinds of messages, from and to */
    uint32_t late[MEMBERS_MAX][MEMBERS_MAX];
    uint64_t late_ns;
    uint64_t late_ns_max; /* of any message, once the faults have ended */
};

static uint64_t current_seed;
static const struct profile *current_profile;
static char program[256];
static uint64_t settle_ns_max;
static uint64_t injections[FAULTS + 1]; /* of all histories; the last counts the choices of none */

static void print_replay(void)
{
    char line[512];
    int size =
        snprintf(line, sizeof line, "replay: %s --seed 0x%016" PRIx64 " --profile %s%s --trace\n",
                 program, current_seed, delegates ? DELEGATED : "", current_profile->name);
    ssize_t written = write(STDERR_FILENO, line, (size_t)size);
    (void)written;
}

static void on_abort(int signal_number)
{
    (void)signal_number;
    print_replay();
    _exit(3);
}

static bool coin(struct history *h, uint64_t in)
{
    return prng_below(&h->prng, in) == 0;
}

/* Few commands, and syncs that take much longer than a round trip. */
static struct cluster_options choose_held_options(struct history *h, bool trace)
{
    static const uint32_t sizes[] = {1, 2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 7};
    struct prng *r = &h->prng;
    bool is_minority = h->faults >> MINORITY & 1;
    uint32_t first = is_minority ? 3 : 0;
    uint32_t end = h->faults >> LEARNERS & 1 ? ARRAY_COUNT(sizes) - 3 : ARRAY_COUNT(sizes);
    h->nodes = sizes[first + prng_below(r, end - first)];
    if ((h->faults >> LEARNERS & 1) && coin(h, 2))
        h->nodes = 1 + (uint32_t)prng_below(r, 2); /* the third voter makes recovery necessary */
    struct cluster_options o = {.nodes = h->nodes, .seed = prng_next(r), .trace = trace};
    o.reports_votes = true;
    o.delay_ns_min = 50000;
    o.delay_ns_max = coin(h, 2) ? 50000 : 50000 + prng_below(r, 3 * NS_PER_MS);
    o.sync_ns_min = 100000;
    o.sync_ns_max = 200000 + prng_below(r, 20 * NS_PER_MS);
    o.sync_delay_ns = coin(h, 4) ? 0 : prng_below(r, 50 * NS_PER_MS);
    o.apply_ns_max = coin(h, 2) ? 100000 : 1 + prng_below(r, 20 * NS_PER_MS);
    o.client_ns = h->nodes * (10 * NS_PER_MS + prng_below(r, 50 * NS_PER_MS));
    o.outstanding_max = 1 + (uint32_t)prng_below(r, 6);
    o.clocks_drift = coin(h, 2);
    if (is_minority)
        return o;
    o.loss_permille = coin(h, 2) ? 0 : (uint32_t)prng_below(r, 100);
    o.duplicate_permille = coin(h, 2) ? 0 : (uint32_t)prng_below(r, 100);
    o.spike_permille = coin(h, 2) ? 0 : (uint32_t)prng_below(r, 50);
    o.spike_ns = 1 + prng_below(r, NS_PER_S);
    if ((h->faults >> TINY_LOGS & 1) && coin(h, 2))
        o.log_slots_max = 1 + (uint32_t)prng_below(r, 200);
    return o;
}

static struct cluster_options choose_options(struct history *h, bool trace)
{
    if (h->faults >> REPORTS & 1)
        return choose_held_options(h, trace);
    static const uint32_t sizes[] = {1, 3, 3, 3, 3, 5, 5, 2, 4};
    struct prng *r = &h->prng;
    h->nodes = sizes[prng_below(r, ARRAY_COUNT(sizes))];
    struct cluster_options o = {.nodes = h->nodes, .seed = prng_next(r), .trace = trace};
    o.delay_ns_min = 50000;
    o.delay_ns_max = coin(h, 2) ? 50000 : 50000 + prng_below(r, 20 * NS_PER_MS);
    o.loss_permille = coin(h, 2) ? 0 : (uint32_t)prng_below(r, 200);
    o.duplicate_permille = coin(h, 2) ? 0 : (uint32_t)prng_below(r, 200);
    o.spike_permille = coin(h, 2) ? 0 : (uint32_t)prng_below(r, 100);
    o.spike_ns = prng_below(r, 3 * NS_PER_S);
    o.sync_ns_min = 100000;
    o.sync_ns_max = coin(h, 2) ? 200000 : prng_below(r, 60 * NS_PER_MS) + 200000;
    o.apply_ns_max = coin(h, 2) ? 100000 : prng_below(r, 300 * NS_PER_MS) + 1;
    o.client_ns = NS_PER_MS + prng_below(r, 100 * NS_PER_MS);
    o.outstanding_max = 1 + (uint32_t)prng_below(r, 60);
    o.padding_max = coin(h, 8) ? (uint32_t)prng_below(r, 400000) : 0;
    if (o.padding_max)
        o.client_ns += 50 * NS_PER_MS;      /* the simulated logs keep it all */
    if (o.padding_max && o.seed % 2 == 0) { /* as on a small disk */
        o.held_max = 16 * (o.padding_max + UINT64_C(1024));
        o.ahead_max = 1 + o.seed % 16;
    }
    if (h->faults >> TINY_LOGS & 1)
        o.log_slots_max = 1 + (uint32_t)prng_below(r, 200);
    o.asks_majority = h->faults >> SUSPEND & 1;
    if (h->faults >> EXPIRE & 1)
        o.silence_ns = NS_PER_S / 2 + prng_below(r, 3 * NS_PER_S);
    o.clocks_drift = coin(h, 2);
    o.walls_jump = coin(h, 2);
    if (strcmp(current_profile->name, "burst") == 0) {
        o.client_ns = 30000;
        o.padding_max = 0;
        o.apply_ns_max = 100000; /* a slow store would only be slow to catch up */
        o.outstanding_max = 200;
    }
    if (strcmp(current_profile->name, "delay") == 0) {
        o.spike_permille = 150;
        o.spike_ns = 1500 * NS_PER_MS;
    }
    if (h->faults >> REPLACE_UNHEARD & 1) {
        static const uint32_t many[] = {3, 5, 5, 7, 7, 7, 7, 7};
        /* With learners fewer: in the end all of them vote. */
        uint32_t choices = h->faults >> LEARNERS & 1 ? 3 : ARRAY_COUNT(many);
        o.nodes = h->nodes = many[prng_below(r, choices)];
        o.client_ns = NS_PER_MS << (4 + prng_below(r, 5)); /* who writes much is soon found out */
        o.padding_max = 0;
        o.held_max = o.ahead_max = 0;
        o.apply_ns_max = 100000;
        o.outstanding_max = 4;
    }
    return o;
}

static uint32_t any_node(struct history *h)
{
    return (uint32_t)prng_below(&h->prng, cluster_count(h->c));
}

static void partition(struct history *h)
{
    uint64_t side = prng_next(&h->prng);
    for (uint32_t i = 0; i < cluster_count(h->c); i++) {
        for (uint32_t j = 0; j < cluster_count(h->c); j++)
            cluster_cut(h->c, i, j, (side >> i & 1) != (side >> j & 1));
    }
}

static void crash_all(struct history *h)
{
    for (uint32_t i = 0; i < cluster_count(h->c); i++)
        cluster_crash(h->c, i);
}

static uint32_t leader_or_any(struct history *h)
{
    uint32_t leader = cluster_leader(h->c);
    bool any = leader == cluster_count(h->c) || coin(h, 2);
    return any ? any_node(h) : leader;
}

static bool is_syncing(const struct cluster *c, const void *context)
{
    return cluster_is_syncing(c, *(const uint32_t *)context);
}

/* Half of the crashes come while a sync is under way: that is when something can get lost. */
static void crash(struct history *h, uint32_t node)
{
    if (coin(h, 2) && cluster_is_up(h->c, node))
        cluster_run_until(h->c, 200 * NS_PER_MS, is_syncing, &node);
    cluster_crash(h->c, node);
}

static void restart_and_cut(struct history *h)
{
    uint32_t leader = cluster_leader(h->c);
    uint32_t node = any_node(h);
    if (leader == cluster_count(h->c) || leader == node)
        return;
    cluster_crash(h->c, node);
    cluster_run(h->c, prng_below(&h->prng, 300 * NS_PER_MS));
    cluster_restart(h->c, node);
    cluster_isolate(h->c, leader, true);
    cluster_run(h->c, prng_below(&h->prng, NS_PER_S));
}

static void pause_holder(struct history *h)
{
    for (uint32_t i = 0; i < cluster_count(h->c); i++) {
        if (cluster_view(h->c, i).lease.until_ns != 0 && coin(h, 2))
            cluster_pause(h->c, i, prng_below(&h->prng, NS_PER_S));
    }
}

static void hand_on(struct history *h)
{
    for (uint64_t i = prng_below(&h->prng, 5); i > 0; i--) {
        uint32_t leader = cluster_leader(h->c);
        if (leader < cluster_count(h->c))
            cluster_hand_over(h->c, leader);
        cluster_run(h->c, prng_below(&h->prng, 200 * NS_PER_MS));
    }
}

/* ---- leaders that nobody told of their successors ---- */

#define KIND(k) (UINT32_C(1) << MESSAGE_##k)

/* What a node may miss of another leader and still hear what was decided. */
static uint32_t some_kinds(struct history *h)
{
    static const uint32_t groups[] = {KIND(PREVOTE) | KIND(PREVOTE_ACK),
                                      KIND(P1A),
                                      KIND(P1B),
                                      KIND(P2A),
                                      KIND(P2B),
                                      KIND(DECIDED),
                                      KIND(HEARTBEAT),
                                      KIND(HEARTBEAT_ACK),
                                      KIND(FETCH) | KIND(DECISIONS),
                                      KIND(RELEASE)};
    uint32_t kinds = 0;
    for (uint32_t i = 0; i < ARRAY_COUNT(groups); i++)
        kinds |= coin(h, 3) ? groups[i] : 0;
    return kinds;
}

static bool is_muffled(void *context, uint32_t from, uint32_t to, const struct message *m)
{
    const struct history *h = context;
    return h->muffled[from][to] >> m->kind & 1;
}

static uint64_t late_ns(void *context, uint32_t from, uint32_t to, const struct message *m)
{
    struct history *h = context;
    return h->late[from][to] >> m->kind & 1 ? prng_below(&h->prng, h->late_ns) : 0;
}

static void unmuffle(struct history *h)
{
    memset(h->muffled, 0, sizeof h->muffled);
    memset(h->late, 0, sizeof h->late);
}

static void muffle(struct history *h)
{
    uint32_t kinds = some_kinds(h);
    uint64_t from = prng_next(&h->prng), to = prng_next(&h->prng);
    bool is_late = coin(h, 2);
    h->late_ns = 1 + prng_below(&h->prng, LATE_NS_MAX);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        for (uint32_t j = 0; j < MEMBERS_MAX; j++) {
            if (from >> i & to >> j & 1)
                *(is_late ? &h->late[i][j] : &h->muffled[i][j]) |= kinds;
        }
    }
}

/* Two sides that do not hear each other. Who is between them hears both; of the larger side it
 * learns what was decided, but not who was elected. */
static void part(struct history *h, uint32_t smaller, uint32_t between)
{
    uint32_t unheard = KIND(P1A) | KIND(P2A) | (coin(h, 4) ? some_kinds(h) : 0);
    bool is_lossy = coin(h, 4);
    for (uint32_t i = 0; i < h->nodes; i++) {
        for (uint32_t j = 0; j < h->nodes; j++) {
            bool is_from_smaller = smaller >> i & 1, is_to_smaller = smaller >> j & 1;
            uint32_t lost = is_lossy && coin(h, 4) ? some_kinds(h) : 0;
            if (between >> i & 1)
                lost |= KIND(PREVOTE); /* it does not run itself */
            if (between >> j & 1)
                lost = unheard;
            else if (!(between >> i & 1) && is_from_smaller != is_to_smaller)
                lost = UINT32_MAX;
            h->muffled[i][j] = lost;
        }
    }
}

static uint32_t any_mask(struct history *h)
{
    return UINT32_C(1) << prng_below(&h->prng, h->nodes);
}

/* One node is between the sides. */
static void part_around(struct history *h, uint32_t smaller, uint32_t *between)
{
    *between &= ~smaller;
    while (*between == 0 && h->nodes > 3)
        *between = any_mask(h) & ~smaller;
    part(h, smaller, *between);
}

static bool is_proposing(const struct cluster *c, const void *context)
{
    struct paxos_view v = cluster_view(c, *(const uint32_t *)context);
    return v.slot_in > v.decided + 1;
}

static void pause_all(struct history *h, uint32_t nodes, uint64_t ns_min, uint64_t ns_max)
{
    for (uint32_t i = 0; i < h->nodes; i++) {
        if (nodes >> i & 1)
            cluster_pause(h->c, i, ns_min + prng_below(&h->prng, ns_max - ns_min));
    }
}

/* The leaders in the mask @asleep stay so until another one leads and decides something, or for
 * three seconds. */
static uint32_t replace_sleeping(struct history *h, uint32_t asleep)
{
    uint64_t decided = cluster_decided(h->c);
    for (uint32_t k = 0; k < 20; k++) {
        pause_all(h, asleep, 200 * NS_PER_MS, 201 * NS_PER_MS);
        cluster_run(h->c, 150 * NS_PER_MS);
        uint32_t next = cluster_leader(h->c);
        bool is_other = next < cluster_count(h->c) && !(asleep >> next & 1);
        if (is_other && cluster_decided(h->c) > decided)
            return next;
    }
    return cluster_count(h->c);
}

/* The leader sleeps, perhaps with a proposal under way. Of seven nodes, another one is with it:
 * any, or its successor, which sleeps too. The larger side has a majority by itself. Then they
 * wake, the first one first, and the node between the sides is the only one that can tell them. */
static void replace_unheard(struct history *h)
{
    uint32_t first = cluster_leader(h->c), leader = first, between = 0, asleep = 0;
    uint32_t sleepers_max = h->nodes > 5 && !coin(h, 3) ? 2 : 1;
    uint32_t company = h->nodes > 5 && sleepers_max == 1 ? any_mask(h) : 0;
    for (uint32_t i = 0; i < sleepers_max && leader < cluster_count(h->c); i++) {
        asleep |= UINT32_C(1) << leader;
        part_around(h, asleep | company, &between);
        if (leader != first)
            h->muffled[leader][first] = UINT32_MAX;
        if (leader != first || coin(h, 2))
            cluster_run_until(h->c, 500 * NS_PER_MS, is_proposing, &leader);
        cluster_run(h->c, prng_below(&h->prng, NS_PER_MS));
        leader = replace_sleeping(h, asleep);
    }
    if (asleep == 0)
        return;
    pause_all(h, asleep & ~(UINT32_C(1) << first), 50 * NS_PER_MS, 600 * NS_PER_MS);
    cluster_run(h->c, 300 * NS_PER_MS + prng_below(&h->prng, NS_PER_S));
}

/* ---- answers that outlive who asked ---- */

static void live_briefly(struct history *h, uint32_t node)
{
    static const uint32_t answers = KIND(PREVOTE_ACK) | KIND(P1B) | KIND(P2B) |
                                    KIND(HEARTBEAT_ACK) | KIND(READ_ACK) | KIND(DECISIONS) |
                                    KIND(LEASE_GRANT);
    h->late_ns = 1 + prng_below(&h->prng, LATE_NS_MAX);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        h->late[i][node] |= answers;
    for (uint64_t lives = 1 + prng_below(&h->prng, 4); lives > 0; lives--) {
        cluster_crash(h->c, node);
        cluster_run(h->c, prng_below(&h->prng, 50 * NS_PER_MS));
        cluster_restart(h->c, node);
        cluster_run(h->c, prng_below(&h->prng, NS_PER_S));
    }
}

/* ---- members: whatever is under way, a majority of voters stays that can be up at the end ---- */

/* Once a host is lost there must be two more voters that stay, in whatever order the changes come.
 */
static bool may_lose_one(const struct history *h, uint32_t lost, uint32_t doomed)
{
    const struct membership *m = cluster_membership(h->c);
    uint32_t stay = 0, stayed = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        if (m->members[i].node == 0)
            continue;
        uint32_t node = cluster_node_of(h->c, m->members[i].node);
        bool counts = node != lost && !(doomed >> node & 1);
        stay += counts && m->members[i].role == MEMBER_VOTER;
        stayed += counts && m->members[i].was_voter;
    }
    return stay >= 2 && stayed >= 2;
}

static bool is_voter(const struct history *h, uint32_t node)
{
    const struct membership *m = cluster_membership(h->c);
    uint32_t seat = membership_seat(m, cluster_id(h->c, node));
    return seat < MEMBERS_MAX && m->members[seat].role == MEMBER_VOTER;
}

static void forget_lost(struct history *h)
{
    if (h->lost < MEMBERS_MAX &&
        membership_has_retired(cluster_membership(h->c), cluster_id(h->c, h->lost)))
        h->lost = MEMBERS_MAX;
}

static void lose(struct history *h, uint32_t node)
{
    forget_lost(h);
    bool is_first = h->lost == MEMBERS_MAX && is_voter(h, node) && !cluster_is_gone(h->c, node);
    if (!is_first || !may_lose_one(h, node, h->doomed))
        return;
    h->lost = node;
    cluster_lose(h->c, node);
}

static bool may_go(struct history *h, uint32_t node)
{
    forget_lost(h);
    bool is_safe =
        h->lost == MEMBERS_MAX || may_lose_one(h, h->lost, h->doomed | UINT32_C(1) << node);
    return is_safe && !(h->doomed >> node & 1);
}

static uint32_t lost_or(struct history *h, uint32_t node)
{
    forget_lost(h);
    return h->lost < MEMBERS_MAX && coin(h, 2) ? h->lost : node;
}

static void remove_node(struct history *h, uint32_t node)
{
    node = lost_or(h, node);
    if (may_go(h, node) && cluster_remove(h->c, any_node(h), node))
        h->doomed |= UINT32_C(1) << node;
}

static uint32_t member_count(const struct history *h)
{
    const struct membership *m = cluster_membership(h->c);
    uint32_t count = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        count += m->members[i].node != 0;
    return count;
}

static void add_node(struct history *h, uint32_t replaces)
{
    if (member_count(h) >= VOTERS_MAX || cluster_is_joining(h->c))
        return;
    if ((h->faults >> ARBITER & 1) && coin(h, 2))
        cluster_add_arbiter(h->c, replaces);
    else
        cluster_add(h->c, replaces);
}

static void replace_node(struct history *h, uint32_t node)
{
    node = lost_or(h, node);
    if (!may_go(h, node) || !is_voter(h, node) || cluster_is_joining(h->c))
        return;
    h->doomed |= UINT32_C(1) << node;
    add_node(h, node);
}

static bool has_joined(const struct cluster *c, const void *context)
{
    (void)context;
    return !cluster_is_joining(c);
}

/* One or two, who vote only when the faults are over. */
static void add_learners(struct history *h)
{
    cluster_hold_promotions(h->c, true);
    for (uint64_t i = 1 + prng_below(&h->prng, 2); i > 0; i--) {
        add_node(h, MEMBERS_MAX);
        cluster_run_until(h->c, 5 * NS_PER_S, has_joined, NULL);
    }
}

static bool is_changing(const struct cluster *c, const void *context)
{
    (void)context;
    return cluster_membership(c)->from > cluster_decided(c);
}

/* One more, or another one in the leader's place; then a cut anywhere before the new ones govern.
 */
static void cut_at_change(struct history *h)
{
    uint32_t leader = cluster_leader(h->c);
    if (leader < cluster_count(h->c) && coin(h, 2))
        replace_node(h, leader);
    else
        add_node(h, MEMBERS_MAX);
    if (!cluster_run_until(h->c, 2 * NS_PER_S, is_changing, NULL))
        return;
    cluster_run(h->c, prng_below(&h->prng, 20 * NS_PER_MS));
    partition(h);
    cluster_run(h->c, prng_below(&h->prng, 2 * NS_PER_S));
}

/* ---- votes that are reported and then lost ---- */

/* The nodes that have a reported vote, not yet synced, for a slot that has passed. */
static uint32_t exposed(const struct cluster *c)
{
    uint32_t nodes = 0;
    for (uint32_t i = 0; i < cluster_count(c); i++)
        nodes |= (uint32_t)cluster_is_exposed(c, i) << i;
    return nodes;
}

static bool is_any_exposed(const struct cluster *c, const void *context)
{
    (void)context;
    return exposed(c) != 0;
}

/* Up to @count members of the mask @nodes. */
static uint32_t some_of(struct history *h, uint32_t nodes, uint32_t count)
{
    uint32_t chosen = 0;
    while (chosen != nodes && configuration_count(chosen) < count)
        chosen |= nodes & UINT32_C(1) << any_node(h);
    return chosen;
}

static void restart_quickly(struct history *h, uint32_t nodes)
{
    for (uint32_t left = nodes; left != 0; left &= left - 1)
        cluster_crash(h->c, (uint32_t)__builtin_ctz(left));
    cluster_run(h->c, prng_below(&h->prng, 50 * NS_PER_MS));
    for (uint32_t left = nodes; left != 0; left &= left - 1)
        cluster_restart(h->c, (uint32_t)__builtin_ctz(left));
}

static void isolate_all(struct history *h, uint32_t nodes)
{
    for (uint32_t left = nodes; left != 0; left &= left - 1)
        cluster_isolate(h->c, (uint32_t)__builtin_ctz(left), true);
}

static void drop_reported(struct history *h)
{
    if (cluster_run_until(h->c, 300 * NS_PER_MS, is_any_exposed, NULL))
        restart_quickly(h, some_of(h, exposed(h->c), 1 + (uint32_t)prng_below(&h->prng, 3)));
}

/* The largest minority gets no more proposals, so that slots pass with a bare majority. Returns the
 * mask of that minority. */
static uint32_t leave_minority_out(struct history *h)
{
    uint32_t leader = cluster_leader(h->c), count = cluster_count(h->c);
    if (leader == count)
        return 0;
    uint32_t followers = ((UINT32_C(1) << count) - 1) & ~(UINT32_C(1) << leader);
    uint32_t minority = some_of(h, followers, (count - 1) / 2);
    for (uint32_t left = minority; left != 0; left &= left - 1)
        h->muffled[leader][__builtin_ctz(left)] |= KIND(P2A);
    return minority;
}

/* One node of a bare majority forgets its vote, and the rest of that majority is cut off. The
 * others could elect a leader that finds no vote for the slot; some histories last long enough for
 * the recovery to time out, which is the residual case. */
static void strand_passed(struct history *h)
{
    uint32_t ignorant = leave_minority_out(h);
    if (cluster_run_until(h->c, 300 * NS_PER_MS, is_any_exposed, NULL)) {
        uint32_t victim = some_of(h, exposed(h->c), 1);
        isolate_all(h, ((UINT32_C(1) << cluster_count(h->c)) - 1) & ~ignorant & ~victim);
        restart_quickly(h, victim);
        unmuffle(h);
        cluster_run(h->c, prng_below(&h->prng, coin(h, 4) ? 5 * NS_PER_S : 2 * NS_PER_S));
        cluster_heal(h->c);
    }
    unmuffle(h);
}

static void delay_reports(struct history *h)
{
    h->late_ns = 1 + prng_below(&h->prng, 200 * NS_PER_MS);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        for (uint32_t j = 0; j < MEMBERS_MAX; j++)
            h->late[i][j] |= KIND(HELD);
    }
}

static bool is_last_done(const struct cluster *c, const void *id)
{
    return cluster_is_done(c, *(const uint64_t *)id);
}

static bool have_all_recovered(const struct cluster *c, const void *context)
{
    (void)context;
    uint32_t i = 0;
    while (i < cluster_count(c) && cluster_has_recovered(c, i))
        i++;
    return i == cluster_count(c);
}

static void fail_node(struct history *h, uint32_t node)
{
    uint64_t how = prng_below(&h->prng, 4);
    if (how == 0) {
        cluster_isolate(h->c, node, true);
        return;
    }
    cluster_crash(h->c, node);
    if (how > 1)
        cluster_restart(h->c, node);
    if (how > 2 && coin(h, 2))
        cluster_isolate(h->c, node, true);
}

/* A minority fails while it holds reported votes. A restarted node counts as faulty until it has
 * recovered. No passed slot may be lost, and the others may stall no longer than without reports.
 */
static void fail_minority(struct history *h)
{
    uint32_t all = (UINT32_C(1) << h->nodes) - 1;
    if (!cluster_run_until(h->c, STALL_NS_MAX, have_all_recovered, NULL))
        cluster_fail(h->c, "liveness: a node has not recovered although all nodes are up");
    cluster_run(h->c, LEASE_NS + prng_below(&h->prng, 200 * NS_PER_MS) + 20 * NS_PER_MS);
    cluster_run_until(h->c, 300 * NS_PER_MS, is_any_exposed, NULL);
    injections[MINORITY]++;
    uint32_t faulty = UINT32_C(1) << leader_or_any(h);
    faulty |= some_of(h, all & ~faulty, (uint32_t)prng_below(&h->prng, (h->nodes - 1) / 2));
    for (uint32_t left = faulty; left != 0; left &= left - 1)
        fail_node(h, (uint32_t)__builtin_ctz(left));
    uint32_t healthy = (uint32_t)__builtin_ctz(some_of(h, all & ~faulty, 1));
    uint64_t id = cluster_increment(h->c, healthy, 0);
    if (!cluster_run_until(h->c, STALL_NS_MAX, is_last_done, &id))
        cluster_fail(h->c, "liveness: node %u stalls with only %#x faulty", healthy, faulty);
    if (cluster_counts(h->c).passed_lost > 0)
        cluster_fail(h->c, "passed: a slot is lost although only %#x are faulty", faulty);
}

/* ---- unequal hosts ---- */

static bool are_members_settled(const struct cluster *c, const void *context)
{
    (void)context;
    struct configuration seats = membership_configuration(cluster_membership(c));
    return configuration_count(seats.voters_before) == 3;
}

static void choose_site(struct history *h, struct cluster_options *o)
{
    o->measures_distance = true;
    o->counts_reads = strcmp(current_profile->name, "distant-reads") == 0;
    if (o->counts_reads)
        o->delay_ns_max = o->delay_ns_min + o->delay_ns_max / 16; /* the other members are near */
    if (strcmp(current_profile->name, "narrow") == 0) {
        o->padding_max = 1000000;
        o->held_max = o->ahead_max = 0;
        o->client_ns += 200 * NS_PER_MS;
        o->outstanding_max = 1 + o->outstanding_max % 2;
    }
    if (!(h->faults >> ARBITER & 1))
        return;
    o->nodes = h->nodes = 2;
    o->arbiter_slots_max = 16 << prng_below(&h->prng, 6);
    o->client_ns += 20 * NS_PER_MS; /* these histories are long */
    o->padding_max /= 16;
}

static void build_site(struct history *h)
{
    uint32_t distant = any_node(h);
    if (h->faults >> ARBITER & 1) {
        distant = cluster_add_arbiter(h->c, MEMBERS_MAX);
        cluster_run_until(h->c, 60 * NS_PER_S, are_members_settled, NULL);
    }
    uint64_t delay_ns = prng_below(&h->prng, 30 * NS_PER_MS);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        cluster_set_link(h->c, i, distant, 0, delay_ns);
        cluster_set_link(h->c, distant, i, 0, delay_ns);
    }
    if (strcmp(current_profile->name, "narrow") != 0)
        return;
    for (uint32_t i = 0; i < h->nodes * h->nodes; i++) /* 16 to 512 Mbit/s, in each direction */
        cluster_set_link(h->c, i / h->nodes, i % h->nodes,
                         UINT64_C(16000000) << prng_below(&h->prng, 6), delay_ns);
}

/* The others work for long enough that @node may become outdated. */
static void stay_away(struct history *h, uint32_t node)
{
    cluster_heal(h->c);
    for (uint32_t i = 0; i < cluster_count(h->c); i++)
        cluster_restart(h->c, i);
    if (coin(h, 2))
        crash(h, node);
    else
        cluster_isolate(h->c, node, true);
    cluster_run(h->c, STANDBY_FAILED_NS + prng_below(&h->prng, 4 * NS_PER_S));
}

/* Any one of the three hosts may be destroyed, unless it has the only copy. */
static void destroy_one(struct history *h)
{
    uint32_t node = (uint32_t)prng_below(&h->prng, 3);
    if (are_members_settled(h->c, NULL) && (node == 2 || !cluster_is_outdated(h->c, 1 - node)))
        cluster_lose(h->c, node);
}

/* A node that is cut off after its notice misses changes, but its clients continue to read. */
static void stop(struct history *h, uint32_t first, uint32_t second)
{
    const uint32_t nodes[] = {first, second};
    uint32_t count = first != second && coin(h, 3) ? 2 : 1;
    for (uint32_t i = 0; i < count; i++) {
        cluster_begin_stop(h->c, nodes[i]);
        cluster_run(h->c, prng_below(&h->prng, 20 * NS_PER_MS));
    }
    if (coin(h, 3))
        cluster_isolate(h->c, first, true);
    for (uint32_t i = 0; i < count; i++) {
        cluster_run(h->c, prng_below(&h->prng, 300 * NS_PER_MS));
        cluster_crash(h->c, nodes[i]);
        if (!coin(h, 4))
            cluster_restart(h->c, nodes[i]);
    }
}

/* ---- light members ---- */

static void add_light_members(struct history *h)
{
    for (uint64_t i = 1 + prng_below(&h->prng, 2); i > 0; i--) {
        cluster_add_light(h->c);
        cluster_run_until(h->c, 5 * NS_PER_S, has_joined, NULL);
    }
}

/* @node misses slots and then loses its leader, while the light members have those slots. */
static void leave_behind(struct history *h, uint32_t node)
{
    cluster_isolate(h->c, node, true);
    cluster_run(h->c, prng_below(&h->prng, NS_PER_S));
    cluster_heal(h->c);
    crash(h, leader_or_any(h));
}

static void inject_light_fault(struct history *h)
{
    uint32_t light = (uint32_t)__builtin_ctz(some_of(h, cluster_light_nodes(h->c), 1));
    uint32_t other = any_node(h);
    uint64_t kind = prng_below(&h->prng, 4);
    if (kind == 0)
        cluster_rejoin_light(h->c, light);
    else if (kind == 1)
        cluster_promote(h->c, other, light, coin(h, 2) ? MEMBERS_MAX : leader_or_any(h));
    else if (kind == 2)
        restart_quickly(h, UINT32_C(1) << light);
    else
        leave_behind(h, other);
}

static void inject(struct history *h, enum fault fault)
{
    struct prng *r = &h->prng;
    uint32_t node = leader_or_any(h), other = any_node(h);
    injections[fault]++;
    switch (fault) {
    case CRASH:
        crash(h, node);
        break;
    case CRASH_ALL:
        if (coin(h, 4))
            crash_all(h);
        break;
    case PAUSE:
        cluster_pause(h->c, node, prng_below(r, 3 * NS_PER_S));
        break;
    case CUT_ONE_WAY:
        cluster_cut(h->c, node, other, true);
        break;
    case ISOLATE:
        cluster_isolate(h->c, node, true);
        break;
    case PARTITION:
        partition(h);
        break;
    case SLOW_DISK:
        cluster_slow_disk(h->c, node, coin(h, 2) ? 0 : prng_below(r, 1500 * NS_PER_MS));
        break;
    case HAND_OVER:
        cluster_hand_over(h->c, node);
        break;
    case STOP:
        stop(h, node, other);
        break;
    case WALL:
        cluster_jump_wall(h->c, node,
                          (int64_t)prng_below(r, 4 * NS_PER_S) - (int64_t)(2 * NS_PER_S));
        break;
    case RESTART_AND_CUT:
        restart_and_cut(h);
        break;
    case HANG_STORE:
        cluster_hang_store(h->c, node, prng_below(r, 5 * NS_PER_S));
        break;
    case PAUSE_HOLDER:
        pause_holder(h);
        break;
    case HAND_ON:
        hand_on(h);
        break;
    case ADD:
        add_node(h, MEMBERS_MAX);
        break;
    case REMOVE:
        remove_node(h, node);
        break;
    case REPLACE:
        replace_node(h, node);
        break;
    case CUT_AT_CHANGE:
        cut_at_change(h);
        break;
    case LOSE:
        lose(h, node);
        break;
    case MUFFLE:
        muffle(h);
        break;
    case REPLACE_UNHEARD:
        replace_unheard(h);
        break;
    case SUSPEND:
        cluster_suspend(h->c, node, prng_below(r, 4 * NS_PER_S));
        break;
    case LIVE_BRIEFLY:
        live_briefly(h, node);
        break;
    case DROP_REPORTED:
        drop_reported(h);
        break;
    case STRAND_PASSED:
        strand_passed(h);
        break;
    case DELAY_REPORTS:
        delay_reports(h);
        break;
    case ARBITER:
    case MINORITY:
    case REPORTS:
    case LEARNERS:
    case TINY_LOGS:
    case EXPIRE:
    case FAULTS:
        break;
    }
}

static void repair(struct history *h)
{
    uint32_t node = any_node(h);
    if ((h->faults >> MUFFLE & 1) && coin(h, 2))
        unmuffle(h);
    if (coin(h, 2))
        cluster_restart(h->c, node);
    else if (coin(h, 2))
        cluster_heal(h->c);
    else
        cluster_isolate(h->c, node, false);
}

static enum fault choose_fault(struct history *h)
{
    uint32_t enabled[FAULTS], count = 0;
    if ((h->faults >> REPLACE_UNHEARD & 1) && coin(h, 2))
        return REPLACE_UNHEARD;
    for (uint32_t i = 0; i < FAULTS; i++) {
        if (h->faults >> i & 1)
            enabled[count++] = i;
    }
    return count ? (enum fault)enabled[prng_below(&h->prng, count)] : FAULTS;
}

static void make_trouble(struct history *h)
{
    bool is_burst = strcmp(current_profile->name, "burst") == 0;
    uint64_t length_ns = is_burst ? NS_PER_S : NS_PER_S + prng_below(&h->prng, 6 * NS_PER_S);
    uint64_t end_ns = cluster_now_ns(h->c) + length_ns;
    while (cluster_now_ns(h->c) < end_ns && !cluster_failure(h->c)) {
        cluster_run(h->c, prng_below(&h->prng, 2 * h->fault_ns));
        if (coin(h, 2))
            repair(h);
        else if (coin(h, 2))
            inject(h, choose_fault(h));
        else if (cluster_light_nodes(h->c) && coin(h, 2))
            inject_light_fault(h);
    }
}

/* Distant members gain and lose their leases, by their reads and by their settings. */
static void vary_distant_reads(struct history *h)
{
    for (uint32_t round = 0; round < 2; round++) {
        make_trouble(h);
        for (uint32_t i = 0; i < cluster_count(h->c); i++)
            cluster_set_distant_reads(h->c, i, prng_below(&h->prng, DISTANT_READS_REMOTE + 1));
    }
}

static bool is_settled(const struct cluster *c, const void *context)
{
    (void)context;
    return cluster_all_done(c) && cluster_is_settled(c);
}

static bool are_others_idle(const struct cluster *c, const void *context)
{
    const struct history *h = context;
    uint32_t i = 0;
    while (i < h->nodes && (i == h->hung || cluster_is_idle(c, i)))
        i++;
    return i == h->nodes;
}

/* The narrowest link needs 0.25 s for an average command. A member can lack every slot. */
static uint64_t transfer_ns(const struct history *h)
{
    bool is_narrow = strcmp(current_profile->name, "narrow") == 0;
    return is_narrow ? cluster_decided(h->c) * 250 * NS_PER_MS : 0;
}

/* One store hangs, perhaps the leader's; the others answer all the same. */
static void outlive_a_hung_store(struct history *h)
{
    h->hung = leader_or_any(h);
    cluster_hang_store(h->c, h->hung, 100 * NS_PER_S);
    cluster_run(h->c, 4 * NS_PER_S);
    cluster_stop_clients(h->c);
    if (!cluster_run_until(h->c, SETTLE_NS + transfer_ns(h), are_others_idle, h))
        cluster_fail(h->c, "liveness: the store of node %u hangs and so do the others", h->hung);
    cluster_hang_store(h->c, h->hung, 0);
}

/* A node that runs and is not in @without; the count of nodes when there is none. */
static uint32_t first_up(const struct history *h, uint32_t without)
{
    uint32_t node = 0, count = cluster_count(h->c);
    while (node < count &&
           (!cluster_is_up(h->c, node) || cluster_is_arbiter(h->c, node) || without >> node & 1))
        node++;
    return node;
}

/* The bounds that follow are of running nodes: what came to a paused one waits for its pause's end.
 */
static void await_paused(struct history *h)
{
    uint64_t until_ns = cluster_now_ns(h->c);
    for (uint32_t i = 0; i < cluster_count(h->c); i++) {
        uint64_t paused_ns = cluster_paused_until_ns(h->c, i);
        until_ns = paused_ns > until_ns ? paused_ns : until_ns;
    }
    cluster_run(h->c, until_ns - cluster_now_ns(h->c));
}

/* The nodes that are not members. A removed node that reaches no member it knows keeps running. */
static uint32_t outsiders(const struct history *h)
{
    uint32_t mask = 0;
    for (uint32_t i = 0; i < cluster_count(h->c); i++)
        if (membership_seat(cluster_membership(h->c), cluster_id(h->c, i)) == MEMBERS_MAX)
            mask |= UINT32_C(1) << i;
    return mask;
}

static void settle(struct history *h)
{
    cluster_heal(h->c);
    cluster_calm_network(h->c);
    unmuffle(h);
    cluster_hold_promotions(h->c, false);
    await_paused(h);
    for (uint32_t i = 0; i < cluster_count(h->c); i++) {
        cluster_slow_disk(h->c, i, 0);
        cluster_hang_store(h->c, i, 0);
        cluster_restart(h->c, i);
    }
    if (h->nodes > 2 && h->faults >> HANG_STORE & 1 && !(h->faults & MEMBER_FAULTS))
        outlive_a_hung_store(h);
    cluster_stop_clients(h->c);
    /* A full log waits for a destroyed host from the election on. That takes up to 2 s, and a
     * restarted voter that has reported votes delays it by 3 s. */
    if (h->faults >> ARBITER & 1)
        cluster_run(h->c, STALL_NS_MAX + STANDBY_FAILED_NS +
                              (h->faults >> REPORTS & 1 ? 3 * NS_PER_S : 0));
    uint64_t start_ns = cluster_now_ns(h->c);
    if (!cluster_run_until(h->c, SETTLE_NS + transfer_ns(h), is_settled, h))
        cluster_fail(h->c,
                     "liveness: not everything was decided everywhere after the faults ended");
    if (cluster_now_ns(h->c) - start_ns > settle_ns_max)
        settle_ns_max = cluster_now_ns(h->c) - start_ns;
    if (cluster_failure(h->c))
        return;
    /* And it still works, as one sees who stays: a removal may be submitted again even now. */
    uint32_t node = first_up(h, h->doomed);
    if (node == cluster_count(h->c))
        node = first_up(h, outsiders(h));
    uint64_t id = cluster_increment(h->c, node, 0);
    if (h->faults >> REPORTS & 1) /* these histories are many, so they do not idle */
        cluster_run_until(h->c, 2 * NS_PER_S, is_last_done, &id);
    else
        cluster_run(h->c, 2 * NS_PER_S);
    /* A late heartbeat binds who gets it for another second, also to a leader that is gone. */
    if (!cluster_run_until(h->c, h->late_ns_max + transfer_ns(h), is_last_done, &id))
        cluster_fail(h->c, "liveness: a last command was not decided");
    cluster_check_passed(h->c, SETTLE_NS);
}

struct totals {
    uint64_t histories, steps, calls, slots;
    struct cluster_counts counts;
    uint64_t held_histories, syncing_histories, rising_histories;
    struct cluster_counts held_counts; /* of the histories in which votes are reported */
};

static void add_counts(struct cluster_counts *to, const struct cluster_counts *from)
{
    to->reads += from->reads;
    to->reads_local += from->reads_local;
    to->reads_distant += from->reads_distant;
    to->snapshots += from->snapshots;
    to->snapshots_torn += from->snapshots_torn;
    to->changes += from->changes;
    to->expiries += from->expiries;
    to->reopened += from->reopened;
    to->resubmitted += from->resubmitted;
    to->passed_early += from->passed_early;
    to->chosen_early += from->chosen_early;
    to->delegated += from->delegated;
    to->votes_dropped += from->votes_dropped;
    to->passed_lost += from->passed_lost;
    to->arbiter_votes += from->arbiter_votes;
    to->outdated += from->outdated;
    to->light.commands += from->light.commands;
    to->light.reads_local += from->light.reads_local;
    to->light.delegated += from->light.delegated;
    to->light.snapshots += from->light.snapshots;
    to->light.crashes += from->light.crashes;
    to->light.rejoins += from->light.rejoins;
}

static bool run_history(uint64_t seed, const struct profile *profile, bool trace,
                        struct totals *totals)
{
    current_seed = seed;
    current_profile = profile;
    struct history h = {.prng = {seed}, .fault_ns = profile->fault_ns, .lost = MEMBERS_MAX};
    h.faults = profile->faults;
    if (!profile->all_on)
        h.faults &= (uint32_t)prng_next(&h.prng) | 1 << ARBITER;
    struct cluster_options options = choose_options(&h, trace);
    h.late_ns_max = options.spike_permille ? options.spike_ns : 0;
    options.asks_syncs = options.reports_votes && (seed >> 8 & 1); /* in half of a sweep */
    options.delegates = delegates;
    options.omits_lease_length = options.seed & 1;
    options.rises = true;
    options.varies_leases = (options.seed >> 1 & 3) != 0;
    bool is_site = profile >= &profiles[SITE_FIRST];
    if (is_site)
        choose_site(&h, &options);
    h.c = cluster_new(&options);
    if (is_site)
        build_site(&h);
    if (profile >= &profiles[LIGHT_FIRST])
        add_light_members(&h);
    if (h.faults & (1 << MUFFLE | 1 << STRAND_PASSED)) {
        h.late_ns_max += LATE_NS_MAX;
        cluster_filter(h.c, is_muffled, &h);
        cluster_delay(h.c, late_ns, &h);
    }
    if (h.faults >> LEARNERS & 1)
        add_learners(&h);
    if ((h.faults >> LEARNERS & 1) && (h.faults >> REPORTS & 1))
        cluster_hold_promotions(h.c, coin(&h, 4));
    if (options.counts_reads)
        vary_distant_reads(&h);
    if (h.faults >> MINORITY & 1)
        fail_minority(&h);
    else
        make_trouble(&h);
    if ((h.faults >> ARBITER & 1) && coin(&h, 2)) {
        stay_away(&h, leader_or_any(&h));
        make_trouble(&h);
    }
    if ((h.faults >> ARBITER & 1) && !(h.faults & MEMBER_FAULTS))
        destroy_one(&h);
    settle(&h);
    bool is_good = cluster_failure(h.c) == NULL;
    if (!is_good)
        fprintf(stderr, "seed 0x%016" PRIx64 ": %s\n", seed, cluster_failure(h.c));
    if (trace)
        cluster_print_trace(h.c);
    totals->histories++;
    totals->syncing_histories += options.asks_syncs;
    totals->rising_histories += options.omits_lease_length;
    totals->steps += cluster_steps(h.c);
    totals->calls += cluster_calls_done(h.c);
    totals->slots += cluster_decided(h.c);
    struct cluster_counts counts = cluster_counts(h.c);
    add_counts(&totals->counts, &counts);
    if (options.reports_votes) {
        totals->held_histories++;
        add_counts(&totals->held_counts, &counts);
    }
    cluster_free(h.c);
    return is_good;
}

/* Also sets `delegates`. */
static const struct profile *find_profile(const char *name)
{
    delegates = strncmp(name, DELEGATED, strlen(DELEGATED)) == 0;
    name += delegates ? strlen(DELEGATED) : 0;
    for (size_t i = 0; i < ARRAY_COUNT(profiles); i++) {
        if (strcmp(profiles[i].name, name) == 0)
            return &profiles[i];
    }
    fprintf(stderr, "sim: no profile %s\n", name);
    exit(2);
}

/* Runs it, and once more with its events when it fails. */
static bool check_history(uint64_t seed, const struct profile *profile, bool trace,
                          struct totals *totals)
{
    if (run_history(seed, profile, trace, totals))
        return true;
    if (!trace) {
        struct totals ignored = {0};
        run_history(seed, profile, true, &ignored);
    }
    print_replay();
    return false;
}

static double seconds_now(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

struct sweep {
    const struct profile *first; /* the profiles take turns */
    size_t profile_count;
    uint64_t seed, count;
    double until; /* by seconds_now(); 0: no limit */
    bool trace;
    uint64_t half; /* 1 or 2: only every other round of the profiles; 0: all rounds */
    uint64_t delegating; /* so many of every four rounds use delegation */
};

static bool run_sweep(const struct sweep *s, struct totals *totals)
{
    for (uint64_t i = 0; i < s->count && (s->until == 0 || seconds_now() < s->until); i++) {
        if (s->half && i / s->profile_count % 2 + 1 != s->half)
            continue;
        delegates = i / s->profile_count % 4 < s->delegating;
        if (!check_history(s->seed + i, &s->first[i % s->profile_count], s->trace, totals))
            return false;
    }
    return true;
}

/* The checks of passed slots prove nothing unless slots pass early and reported votes are lost. */
static void expect_held(const struct totals *totals)
{
    enum { HISTORIES_MIN = 200, PASSED_PER_HISTORY_MIN = 5, HISTORIES_PER_DROP_MAX = 4 };
    const struct cluster_counts reached = totals->held_counts;
    uint64_t histories = totals->held_histories;
    if (histories < HISTORIES_MIN)
        return;
    EXPECT_REACHED(passed_early, histories * PASSED_PER_HISTORY_MIN);
    EXPECT_REACHED(votes_dropped, histories / HISTORIES_PER_DROP_MAX);
}

static uint32_t rarest_fault(void)
{
    uint32_t rarest = 0;
    for (uint32_t i = 1; i < FAULTS; i++)
        rarest = injections[i] < injections[rarest] ? i : rarest;
    return rarest;
}

/* The minimums of the default sweep, which hold for each of its halves. */
static void expect_default(const struct totals *totals)
{
    enum { LIGHT_EVENTS_MIN = DEFAULT_LIGHT_COUNT / 8 };
    const struct cluster_counts reached = totals->counts;
    char fault[64];
    snprintf(fault, sizeof fault, "fault %u, the rarest", rarest_fault());
    expect_reached(fault, injections[rarest_fault()], 10);
    expect_reached("histories with every lease length stated",
                   totals->histories - totals->rising_histories, 400);
    expect_reached("histories that begin without lease lengths", totals->rising_histories, 400);
    expect_reached("histories that ask for syncs", totals->syncing_histories, 100);
    expect_reached("histories that only report", totals->held_histories - totals->syncing_histories,
                   100);
    EXPECT_REACHED(reads, 100000);
    EXPECT_REACHED(reads_local, 10000);
    EXPECT_REACHED(reads_distant, DEFAULT_SITE_COUNT);
    EXPECT_REACHED(changes, 400);
    EXPECT_REACHED(snapshots, 400);
    EXPECT_REACHED(snapshots_torn, 40);
    EXPECT_REACHED(expiries, 60);
    EXPECT_REACHED(reopened, 5);
    EXPECT_REACHED(resubmitted, 20);
    EXPECT_REACHED(chosen_early, 2000);
    EXPECT_REACHED(passed_lost, 30);
    EXPECT_REACHED(delegated, totals->histories);
    EXPECT_REACHED(arbiter_votes, 4000);
    EXPECT_REACHED(outdated, 20);
    EXPECT_REACHED(light.commands, LIGHT_EVENTS_MIN);
    EXPECT_REACHED(light.reads_local, LIGHT_EVENTS_MIN);
    EXPECT_REACHED(light.delegated, LIGHT_EVENTS_MIN);
    EXPECT_REACHED(light.snapshots, LIGHT_EVENTS_MIN);
    EXPECT_REACHED(light.crashes, LIGHT_EVENTS_MIN);
    EXPECT_REACHED(light.rejoins, LIGHT_EVENTS_MIN);
}

int main(int argc, char **argv)
{
    static const struct option options[] = {
        {"seed", required_argument, NULL, 's'},    {"count", required_argument, NULL, 'c'},
        {"profile", required_argument, NULL, 'p'}, {"seconds", required_argument, NULL, 't'},
        {"trace", no_argument, NULL, 'v'},         {"held", no_argument, NULL, 'h'},
        {"half", required_argument, NULL, 'f'},    {"found", no_argument, NULL, 'k'},
        {0},
    };
    uint64_t seed = test_seed_from(DEFAULT_SEED), count = 0, half = 0, delegating = 3;
    double seconds = 0;
    const struct profile *only = NULL;
    bool trace = false, has_seed = false, is_held = false, only_found = false;
    for (int o; (o = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        if (o == 's') {
            seed = strtoull(optarg, NULL, 0);
            has_seed = true;
        } else if (o == 'c') {
            count = strtoull(optarg, NULL, 0);
        } else if (o == 'p') {
            only = find_profile(optarg);
            delegating = delegates ? 4 : 0;
        } else if (o == 't') {
            seconds = strtod(optarg, NULL);
        } else if (o == 'v') {
            trace = true;
        } else if (o == 'h') {
            is_held = true;
        } else if (o == 'k') {
            only_found = true;
        } else if (o == 'f' && (strcmp(optarg, "1") == 0 || strcmp(optarg, "2") == 0)) {
            half = strtoull(optarg, NULL, 0);
        } else {
            return 2;
        }
    }
    snprintf(program, sizeof program, "%s", argv[0]);
    signal(SIGABRT, on_abort);
    bool is_default = count == 0 && seconds == 0 && !has_seed && !only && !is_held;
    if (count == 0)
        count = seconds > 0 ? UINT64_MAX : has_seed ? 1 : DEFAULT_COUNT;
    const char *group = is_held ? "held-*" : "all";
    printf("sim: seed 0x%016" PRIx64 " profile %s\n", seed, only ? only->name : group);
    fflush(stdout);

    struct totals totals = {0};
    double start = seconds_now();
    for (size_t i = 0; !has_seed && half != 2 && i < ARRAY_COUNT(found); i++) {
        if (!check_history(found[i].seed, find_profile(found[i].profile), trace, &totals))
            return 1;
    }
    if (only_found)
        return 0;
    double until = seconds > 0 ? start + seconds : 0;
    struct sweep sweep = {profiles, ARRAY_COUNT(profiles), seed, count, until, trace, half, delegating};
    struct sweep held = {&profiles[HELD_FIRST], HELD_PROFILES, seed, count, until, trace, half, delegating};
    if (only) {
        sweep.first = only;
        sweep.profile_count = 1;
    } else if (is_held) {
        sweep = held;
    } else if (is_default) { /* the held-* histories are short, so more of them follow */
        sweep.profile_count = HELD_FIRST;
        held.count = DEFAULT_HELD_COUNT;
    }
    if (!run_sweep(&sweep, &totals) || (is_default && !run_sweep(&held, &totals)))
        return 1;
    struct sweep sites = {&profiles[SITE_FIRST], SITE_PROFILES, seed, DEFAULT_SITE_COUNT, 0, trace, half, delegating};
    struct sweep light = {&profiles[LIGHT_FIRST], LIGHT_PROFILES, seed, DEFAULT_LIGHT_COUNT,
                          0, trace, half, delegating};
    if (is_default && (!run_sweep(&sites, &totals) || !run_sweep(&light, &totals)))
        return 1;
    double took = seconds_now() - start;
    printf("sim: %" PRIu64 " histories, %" PRIu64 " steps (%.0f/s), %" PRIu64 " slots, %" PRIu64
           " calls answered, settled within %.2f s; %.1f s\n",
           totals.histories, totals.steps, (double)totals.steps / took, totals.slots, totals.calls,
           (double)settle_ns_max / 1e9, took);
    fflush(stdout);
    expect_reached("calls", totals.calls, totals.histories); /* each history ends with one */
    expect_held(&totals);
    if (is_default)
        expect_default(&totals);
    return reached_all() ? 0 : 1;
}
