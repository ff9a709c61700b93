/* Callers that /proc does not show. tests/cluster/faults/test_signals.py has real signals. */
#include "fs/fuse/system/interruption.h"

#include <criterion/criterion.h>

#include <errno.h>
#include <sys/resource.h>
#include <unistd.h>

static constexpr pid_t HIDDEN = 0; /* the ID of a thread outside the PID namespace */

Test(interruption, a_hidden_caller_outlasts_a_short_outage)
{
    cr_expect_eq(interruption_error(HIDDEN, INTERRUPTED_CHANGE, HIDDEN_PATIENCE_NS - 1), 0);
    cr_expect_eq(interruption_error(HIDDEN, INTERRUPTED_READ, HIDDEN_PATIENCE_NS - 1), 0);
}

Test(interruption, a_hidden_caller_is_never_invited_to_repeat_a_change)
{
    cr_expect_eq(interruption_error(HIDDEN, INTERRUPTED_CHANGE, HIDDEN_PATIENCE_NS), EIO);
    cr_expect_eq(interruption_error(HIDDEN, INTERRUPTED_READ, HIDDEN_PATIENCE_NS), EINTR);
}

Test(interruption, a_hidden_caller_can_limit_its_wait_for_a_lock)
{
    cr_expect_eq(interruption_error(HIDDEN, INTERRUPTED_LOCK_WAIT, INTERRUPT_PATIENCE_NS - 1), 0);
    cr_expect_eq(interruption_error(HIDDEN, INTERRUPTED_LOCK_WAIT, INTERRUPT_PATIENCE_NS), EINTR);
}

Test(interruption, a_lack_of_descriptors_fails_no_change)
{
    struct rlimit before;
    cr_assert_eq(getrlimit(RLIMIT_NOFILE, &before), 0);
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &(struct rlimit){.rlim_max = before.rlim_max}), 0);
    const int error = interruption_error(getpid(), INTERRUPTED_CHANGE, HIDDEN_PATIENCE_NS);
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &before), 0);
    cr_expect_eq(error, 0);
}
