#include <criterion/criterion.h>

#include "base/clock.h"
#include "migrate/old_levels.h"
#include "node/node.h"
#include "node/writebehind/writebehind.h"
#include "tests/support/store_fixture.h"

static struct node node;

static struct {
    uint32_t count, flags;
    host_done done;
    void *context;
} submitted;
static uint32_t refusals;

/* The program is linked with --wrap. The clock stands still, so the periodic check is due once. */
// NOLINTBEGIN(cert-dcl51-cpp): the linker chooses the name
void __wrap_host_submit(struct host *h, const struct fs_command *c, host_done done, void *context);
void __wrap_host_submit(struct host *h, const struct fs_command *c, host_done done, void *context)
{
    (void)h;
    submitted.count++;
    submitted.flags = c->flags;
    submitted.done = done;
    submitted.context = context;
}

void __wrap_admin_reply_error(struct admin_request *r, const char *error);
void __wrap_admin_reply_error(struct admin_request *r, const char *error)
{
    (void)r, (void)error;
    refusals++;
}

void __wrap_admin_reply_failure(struct admin_request *r, enum admin_code code, const char *error);
void __wrap_admin_reply_failure(struct admin_request *r, enum admin_code code, const char *error)
{
    (void)code;
    __wrap_admin_reply_error(r, error);
}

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
    h->membership.level = test_level(LEVEL_SIXTH);
    h->membership.ahead = AHEAD_OFF;
    permit_update(&node.permit);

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

Test(permit, a_request_waits_for_the_initial_choice_and_then_overrides_it)
{
    struct host *h = &node.host;
    struct store_fixture fixture;
    store_fixture_init(&fixture);
    h->store = fixture.store;
    h->driver = (struct driver *)&node; /* never used */
    const struct writebehind_edges edges = {.store = h->store};
    cr_assert_eq(writebehind_new(&edges, 1, -1, &h->writebehind), 0);
    node.permit = (struct permit){.host = h, .has_choice = true, .choice = CHOICE_FSYNC};
    h->membership.version = 1;
    h->membership.level = test_level(LEVEL_SIXTH);
    permit_tick(&node.permit);
    cr_assert(submitted.count == 1 && submitted.flags & FS_WORK_ON);

    msgpack_object_kv off = {.key = {.type = MSGPACK_OBJECT_STR, .via.str = {3, "set"}},
                             .val = {.type = MSGPACK_OBJECT_STR, .via.str = {3, "off"}}};
    const msgpack_object params = {.type = MSGPACK_OBJECT_MAP, .via.map = {1, &off}};
    permit_on_request(&node.permit, (struct admin_request *)&off, &params);
    permit_tick(&node.permit);
    cr_assert_eq(refusals, 0);
    cr_assert_eq(submitted.count, 1);

    h->membership.ahead = AHEAD_ON;
    h->mount.is_sync = true;
    submitted.done(submitted.context, 0, &(struct fs_outcome){0});
    permit_tick(&node.permit);
    cr_expect(submitted.count == 2 && submitted.flags == 0);
    writebehind_free(h->writebehind);
    store_fixture_deinit(&fixture);
}
