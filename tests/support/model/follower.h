/* tests/support/model/follower.h: a second replica, which must reach the same outcomes and digests
 * as the first, although it has other batches, aborts some, restarts, compacts its store and
 * receives state transfers. */
#ifndef SUPPORT_FOLLOWER_H
#define SUPPORT_FOLLOWER_H

#include "base/prng.h"
#include "tests/support/store_fixture.h"

enum follower_event {
    FOLLOWER_ABORT,
    FOLLOWER_RESTART,
    FOLLOWER_COMPACTION,
    FOLLOWER_FULL_TRANSFER,
    FOLLOWER_INCREMENTAL_TRANSFER,
    FOLLOWER_EVENTS
};

struct follower {
    struct store_fixture replica;
    struct store_fixture *first;
    struct prng prng;
    struct followed_slot *slots; /* by slot number */
    uint64_t *events;            /* FOLLOWER_EVENTS counters */
};

/* @first is at slot 0 and has FIXTURE_HOSTS members. */
void follower_init(struct follower *f, struct store_fixture *first, uint64_t seed,
                   uint64_t *events);
void follower_deinit(struct follower *f);
/* Records the slot that the first replica has just committed. */
void follower_record(struct follower *f, const struct command *command,
                     const struct fs_outcome *outcome);
/* Catches up. Returns 0, or the first slot with a different outcome or digest. */
uint64_t follower_catch_up(struct follower *f);

#endif
