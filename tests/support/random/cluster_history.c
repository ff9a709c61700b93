#include "tests/support/random/cluster_history.h"

#include "base/assert.h"
#include "fs/store/records/state.h"
#include "migrate/old_levels.h"
#include "tests/support/random/episodes.h"
#include "tests/support/tree_snapshot_history.h"

enum { AUTHOR = 1 /* of the random commands */, FINAL_SLOTS = 20 /* after the last episode */ };

struct history_levels cluster_history_levels(uint64_t index)
{
    const uint32_t rising[] = {level_known() - 1, LEVEL_FIRST, LEVEL_FIFTH, LEVEL_EIGHTH};
    const uint32_t staying[] = {LEVEL_FIFTH,   LEVEL_FIRST, LEVEL_SIXTH,
                                LEVEL_TWELFTH, LEVEL_FIFTH, LEVEL_SEVENTH};
    if (index % 6 == 1)
        return (struct history_levels){rising[index / 6 % ARRAY_COUNT(rising)], level_known()};
    uint32_t oldest = LEVEL_SIXTH + (uint32_t)(index % (LEVEL_FINISHED - LEVEL_SIXTH));
    uint32_t level =
        index % 4 == 2 ? staying[index / 4 % ARRAY_COUNT(staying)] : test_level(oldest);
    return (struct history_levels){level, level};
}

struct generator {
    struct decided_log *log;
    uint32_t data_size_max;
    struct tree_snapshot_history random;
    struct episodes episodes;
};

static bool has_snapshots(const struct generator *g)
{
    return decided_log_level(g->log) >= LEVEL_SIXTH;
}

static bool disturbs_episode(const struct generator *g, const struct fs_command *c)
{
    uint64_t first = g->episodes.dir;
    return first != 0 && (c->ino >= first || c->from_ino >= first || c->parent >= first ||
                          c->new_parent >= first);
}

/* Appends one random command, unless it would disturb the running episode. */
static void try_random_command(struct generator *g)
{
    struct tree_snapshot_history *h = &g->random;
    struct fs_command c =
        has_snapshots(g) ? tree_snapshot_history_next(h) : fs_history_next(&h->base);
    if (disturbs_episode(g, &c))
        return;
    if (c.data_size > g->data_size_max)
        c.data_size %= g->data_size_max;
    struct fs_outcome outcome = decided_log_append(g->log, AUTHOR, &c);
    if (has_snapshots(g))
        tree_snapshot_history_note(h, &c, &outcome);
    else
        fs_history_note(&h->base, &outcome);
}

static void fill_through(struct generator *g, uint64_t slot)
{
    while (g->log->last < slot)
        try_random_command(g);
}

static void interleave(void *context)
{
    struct generator *g = context;
    for (uint64_t count = prng_below(&g->episodes.prng, 3); count > 0; count--)
        try_random_command(g);
}

static void change_random_quota(void *context)
{
    struct generator *g = context;
    if (!has_snapshots(g))
        return;
    struct fs_command c = fs_history_next_quota(&g->random.base);
    if (c.ino == FS_ROOT_INO) /* a limit there would apply to the episodes */
        c.flags = 0;
    int error = decided_log_append(g->log, AUTHOR, &c).error;
    while (error == 0 && c.op == FS_QUOTA_SET) /* an unfinished scan would refuse their quotas */
        error = decided_log_append(g->log, AUTHOR, &(struct fs_command){.op = FS_QUOTA_SCAN}).error;
}

static void open_sessions(struct generator *g, uint64_t count)
{
    for (uint64_t node = count; node > 0; node--)
        decided_log_append(g->log, node, &(struct fs_command){.op = FS_SESSION_OPEN, .nonce = 1});
}

/* Returns the slot of the rise. */
static uint64_t raise_level(struct generator *g, uint32_t level)
{
    bool had_snapshots = has_snapshots(g);
    struct ready_list ready;
    struct fs_command c = raise_level_command(g->log->reference.store, level, &ready);
    int error = decided_log_append(g->log, AUTHOR, &c).error;
    ASSERT(error == 0);
    uint64_t slot = g->log->last;
    if (has_snapshots(g) && !had_snapshots)
        tree_snapshot_history_add_prelude(&g->random);
    while (g->random.prelude_left > 0)
        try_random_command(g);
    return slot;
}

/* Returns the slot of the rise to @last_level, or 0. */
static uint64_t run_episodes(struct generator *g, uint32_t last_level)
{
    uint64_t rise = 0;
    episodes_add_voter(&g->episodes);
    episodes_run_all(&g->episodes);
    if (decided_log_level(g->log) < last_level) {
        rise = raise_level(g, last_level);
        episodes_run_all(&g->episodes);
    }
    fill_through(g, g->log->reference.store->membership.from);
    episodes_replace_voter(&g->episodes);
    fill_through(g, g->log->last + FINAL_SLOTS);
    return rise;
}

uint64_t cluster_history_decide(struct decided_log *log, const struct history_plan *plan)
{
    static struct generator g;
    struct history_levels levels = plan->levels;
    bool has_episodes = cluster_history_has_episodes(levels);
    ASSERT(levels.first == levels.last || (has_episodes && levels.first < levels.last));
    g.log = log;
    g.data_size_max = plan->data_size_max;
    tree_snapshot_history_init(&g.random, plan->seed);
    g.episodes = (struct episodes){.log = log,
                                   .prng = {~plan->seed},
                                   .interleave = interleave,
                                   .after_episode = change_random_quota,
                                   .context = &g};

    open_sessions(&g, levels.last > LEVEL_FIRST ? DECIDED_FOUNDERS : 1);
    if (levels.first > LEVEL_FIRST)
        raise_level(&g, levels.first);
    uint64_t rise = has_episodes ? run_episodes(&g, levels.last) : 0;
    fill_through(&g, plan->slots_min);
    return rise;
}
