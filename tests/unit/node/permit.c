#include <criterion/criterion.h>

#include "base/clock.h"
#include "base/level.h"
#include "node/node.h"
#include "node/writebehind/writebehind.h"
#include "tests/support/store_fixture.h"

static struct node node;

/* The program is linked with --wrap, so the periodic check is never due. */
// NOLINTBEGIN(cert-dcl51-cpp): the linker chooses the name
uint64_t __wrap_clock_now_ns(void);
uint64_t __wrap_clock_now_ns(void)
{
    return NS_PER_S;
}
// NOLINTEND(cert-dcl51-cpp)

/* Does what the store thread does after a commit, and then what the loop does in its next tick. */
static void announce(enum fs_op op)
{
    uint8_t bytes[256];
    const struct fs_command c = {.op = op, .name = "a", .name_size = 1};
    struct command command = {.node = 2, .sequence = 1, .bytes = bytes};
    command.size = (uint32_t)fs_command_encode(&c, bytes, sizeof bytes);
    cr_assert_gt(command.size, 0);
    const struct store_thread_callbacks callbacks = threads_store_callbacks(&node);
    callbacks.on_applied(callbacks.context, 1, 0, &command,
                         &(struct store_applied){.verdict = SESSION_NEW});
    permit_tick(&node.permit);
}

Test(permit, is_checked_in_the_first_tick_after_a_snapshot)
{
    struct host *h = &node.host;
    struct store_fixture fixture;
    store_fixture_init(&fixture);
    h->store = fixture.store;
    h->history = history_new();
    const struct writebehind_edges edges = {.store = h->store};
    cr_assert_eq(writebehind_new(&edges, 1, -1, &h->writebehind), 0);
    node.permit = (struct permit){.host = h, .has_choice = true, .choice = CHOICE_NONE};
    h->membership.level = LEVEL_SIXTH;
    h->membership.ahead = AHEAD_OFF;
    permit_look(&node.permit);

    h->membership.ahead = AHEAD_ON;
    h->mount.is_sync = true;
    announce(FS_SNAPSHOT_KEEP);
    cr_expect_eq(node.permit.verdict, PERMIT_OFF, "another command causes a check");
    announce(FS_SNAPSHOT);
    cr_expect_eq(node.permit.verdict, PERMIT_SYNC, "a snapshot causes no check");

    h->membership.ahead = AHEAD_OFF;
    permit_tick(&node.permit);
    cr_expect_eq(node.permit.verdict, PERMIT_SYNC, "one snapshot causes two checks");
    writebehind_free(h->writebehind);
    history_free(h->history);
    store_fixture_deinit(&fixture);
}
