/* tests/unit/node/synced_votes.c: when a restarted daemon may skip the recovery of its votes. */
#include "node/engine/synced_votes.h"

#include <criterion/criterion.h>

static struct synced_votes votes;
static struct effects effects;
static _Atomic bool flag;

/* Returns true if the next daemon must recover. */
static bool restart(void)
{
    return synced_votes_init(&votes, &flag, true);
}

static void vote(uint64_t number)
{
    effects.list[0] = (struct effect){.kind = EFFECT_PERSIST,
                                      .persist = {.kind = PERSIST_ACCEPT, .number = number}};
    effects.count = 1;
    synced_votes_on_step(&votes, EVENT_MESSAGE, &effects);
    effects.count = 0;
}

Test(synced_votes, a_daemon_without_evidence_recovers)
{
    cr_expect(restart());
    cr_expect(synced_votes_init(&votes, NULL, true));
}

Test(synced_votes, recovery_is_skipped_only_if_the_last_vote_was_synced)
{
    cr_assert_not(synced_votes_init(&votes, &flag, false));
    vote(1);
    synced_votes_on_durable(&votes, 1);
    cr_assert_not(restart());
    vote(1);
    vote(2);
    synced_votes_on_durable(&votes, 1);
    cr_expect(restart());
}

Test(synced_votes, an_unfinished_recovery_passes_to_the_next_daemon)
{
    cr_assert(restart());
    vote(1);
    synced_votes_on_durable(&votes, 1);
    cr_assert(restart());
    synced_votes_on_step(&votes, EVENT_RECOVERED, &effects);
    cr_expect_not(restart());
}
