/* tests/support/random/cluster_history.h: the random histories of the tests with power cuts.
 *
 * A history mixes the episodes of episodes.h with random commands for files, snapshots and quotas.
 * At the current feature level, every operation therefore succeeds in it, with any seed.
 *
 * A history that ends below LEVEL_SIXTH has only the commands of fs_history_next(). Do not change
 * those histories: the seeds in tests/mutants/storage/seeds depend on each of their bytes. */
#ifndef TESTS_SUPPORT_RANDOM_CLUSTER_HISTORY_H
#define TESTS_SUPPORT_RANDOM_CLUSTER_HISTORY_H

#include "migrate/old_levels.h"
#include "tests/support/random/decided_log.h"

/* The cluster rises to `first` in its first slots, and to `last` in the middle of the history. */
struct history_levels {
    uint32_t first, last;
};

/* The feature levels of the history with the number @index in a run. Of 24 histories, 14 are at
 * test_level(), 4 rise to level_known(), and 6 stay at an old level. */
struct history_levels cluster_history_levels(uint64_t index);

static inline bool cluster_history_has_episodes(struct history_levels levels)
{
    return levels.last >= LEVEL_SIXTH;
}

struct history_plan {
    uint64_t seed;
    struct history_levels levels;
    uint64_t slots_min;     /* the exact length of a history without episodes */
    uint32_t data_size_max; /* of a random command */
};

/* Fills the empty @log. Returns the slot of the rise to the last level, or 0 if the levels are
 * equal. */
uint64_t cluster_history_decide(struct decided_log *log, const struct history_plan *plan);

#endif
