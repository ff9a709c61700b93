/* tests/unit/fuse/stale_rule.c: which ESTALE the concurrent differential test accepts. */
#include <criterion/criterion.h>

#include "tests/differential/stale_rule.h"

enum { HERE, THERE };
enum { NOW = 10000, MOVED_INO = 7 };

static struct stale_step step = {
    .host = HERE, .paths = {"a/b/c"}, .failures = {{NOW, NOW + 10}}, .failure_count = 1};
static struct move moves[STALE_ATTEMPTS_MAX] = {
    {THERE, {NOW - 2, NOW - 1}, {"d", "a/b"}, {0, MOVED_INO}}};

static enum stale_verdict with_moves(size_t count)
{
    return stale_rule_apply(&step, moves, count);
}

static enum stale_verdict with_period(uint64_t began, uint64_t ended)
{
    moves[0].period = (struct period){began, ended};
    return with_moves(1);
}

static enum stale_verdict with_paths(const char *first, const char *second)
{
    step.paths[0] = first;
    step.paths[1] = second;
    return with_moves(1);
}

/* The next attempt fails too. A further move has overlapped the previous one. */
static void fail_again(void)
{
    uint32_t i = step.failure_count++;
    struct period previous = step.failures[i - 1];
    step.failures[i] = (struct period){previous.ended + 1, previous.ended + 1};
    moves[i] = moves[0];
    moves[i].period = previous;
}

Test(stale_rule, only_a_move_by_another_host_explains_a_failure)
{
    cr_expect_eq(with_moves(1), STALE_ACCEPTED);
    cr_expect_eq(with_moves(0), STALE_UNEXPLAINED);
    moves[0].host = HERE;
    cr_expect_eq(with_moves(1), STALE_UNEXPLAINED);
}

Test(stale_rule, the_move_overlaps_or_closely_precedes_the_failure)
{
    cr_expect_eq(with_period(1, NOW - STALE_RECENT_STEPS - 1), STALE_UNEXPLAINED);
    cr_expect_eq(with_period(1, NOW - STALE_RECENT_STEPS), STALE_ACCEPTED);
    cr_expect_eq(with_period(NOW + 10, NOW + 20), STALE_ACCEPTED);
    cr_expect_eq(with_period(NOW + 11, NOW + 20), STALE_UNEXPLAINED);
}

Test(stale_rule, the_moved_directory_is_on_a_path_of_the_step)
{
    cr_expect_eq(with_paths("a/b", NULL), STALE_ACCEPTED);
    cr_expect_eq(with_paths("e", "a/b/e"), STALE_ACCEPTED);
    cr_expect_eq(with_paths("a", "a/bc"), STALE_UNEXPLAINED);
    cr_expect_eq(with_paths(NULL, NULL), STALE_UNEXPLAINED, "a call on a descriptor");
    step.directories[step.directory_count++] = MOVED_INO + 1;
    cr_expect_eq(with_paths("link/c", NULL), STALE_UNEXPLAINED);
    step.directories[step.directory_count++] = MOVED_INO;
    cr_expect_eq(with_paths("link/c", NULL), STALE_ACCEPTED);
}

Test(stale_rule, the_source_counts_only_during_the_move_or_after_an_exchange)
{
    cr_expect_eq(with_paths("d/e", NULL), STALE_UNEXPLAINED);
    cr_expect_eq(with_period(NOW - 2, NOW), STALE_ACCEPTED);
    moves[0].inos[SOURCE] = MOVED_INO + 1;
    cr_expect_eq(with_period(NOW - 2, NOW - 1), STALE_ACCEPTED);
}

Test(stale_rule, a_repetition_fails_only_after_a_further_move)
{
    fail_again();
    cr_expect_eq(with_moves(1), STALE_PERSISTENT);
    cr_expect_eq(with_moves(2), STALE_ACCEPTED);
    moves[1].period = moves[0].period;
    cr_expect_eq(with_moves(2), STALE_PERSISTENT, "both moves preceded the first attempt");
}

Test(stale_rule, the_last_attempt_must_succeed)
{
    while (step.failure_count < STALE_ATTEMPTS_MAX)
        fail_again();
    cr_expect_eq(with_moves(STALE_ATTEMPTS_MAX), STALE_PERSISTENT);
}

Test(stale_rule, a_rename_within_a_directory_is_no_move)
{
    cr_expect_not(stale_rule_changes_parent("a", "b/"));
    cr_expect_not(stale_rule_changes_parent("a/b", "a/c"));
    cr_expect(stale_rule_changes_parent("a", "b/a"));
    cr_expect(stale_rule_changes_parent("a/b", "c/b"));
}
