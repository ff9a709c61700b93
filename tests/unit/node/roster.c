/* tests/unit/node/roster.c: a host's view of the other members. */
#include <criterion/criterion.h>
#include <string.h>

#include "migrate/old_levels.h"
#include "node/host/roster.h"
#include "node/members/guest.h"
#include "node/members/hello.h"
#include "node/members/members.h"
#include "node/transfer/snapshots.h"
#include "tests/support/net.h"
#include "tests/support/store_fixture.h"
#include "tests/support/store_ops.h"

static struct store_fixture f;
static struct host h;

static void setup(void)
{
    store_fixture_init_cluster(&f, 3);
    cr_assert_eq(op_create(&f, FS_ROOT_INO, "file", 0644, 0).error, 0);
    h.store = f.store;
    for (uint32_t index = 0; index < 3; index++)
        memcpy(h.membership.members[index].name, (char[]){'n', (char)('1' + index), '\0'}, 3);
    h.self = 1;
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(roster, .init = setup, .fini = teardown);

Test(roster, missing_slots_are_counted_against_the_most_advanced_member)
{
    uint64_t own = store_applied(f.store);
    cr_assert_gt(own, 0);
    cr_expect_eq(roster_missing_slots(&h), 0, "no peer has reported its progress");
    h.peers[0].status.applied = own - 1;
    cr_expect_eq(roster_missing_slots(&h), 0);
    h.peers[2].status.applied = own + 5000;
    cr_expect_eq(roster_missing_slots(&h), 5000);
    h.peers[1].status.applied = own + 9000; /* this host's index; left by a previous member */
    h.peers[7].status.applied = own + 9000; /* an unused index */
    cr_expect_eq(roster_missing_slots(&h), 5000);
}

Test(roster, an_arbiter_has_no_files_and_applies_no_slots)
{
    h.membership.members[2].is_arbiter = true;
    cr_expect_eq(roster_data(&h), 0x3);
    cr_expect_eq(roster_applying(&h), 0x3);
    cr_expect_eq(roster_arbiters(&h), 0x4);
}

Test(roster, a_light_member_applies_slots_but_is_no_copy)
{
    h.membership.members[2].is_light = true;
    h.peers[2].status.applied = 1;
    cr_expect_eq(roster_data(&h), 0x3);
    cr_expect_eq(roster_applying(&h), 0x7);
    cr_expect_eq(roster_arbiters(&h), 0);
    cr_expect_not(roster_has_copy(&h, 2));
}

Test(roster, a_reported_slot_makes_only_a_member_with_files_a_copy)
{
    h.membership.members[2].is_arbiter = true;
    cr_expect_not(roster_has_copy(&h, 0), "it has applied nothing");
    h.peers[0].status.applied = h.peers[2].status.applied = h.peers[7].status.applied = 9;
    cr_expect(roster_has_copy(&h, 0));
    cr_expect_not(roster_has_copy(&h, 2));
    cr_expect_not(roster_has_copy(&h, 7), "an unused index");
}

static struct driver *any_core(void)
{
    return (struct driver *)(void *)&h; /* only compared with NULL */
}

Test(roster, a_guest_has_no_member_index_until_one_is_assigned)
{
    h.driver = any_core();
    h.guest.leaderless_ns = 1;
    struct peer_hello hello = {.node_id = 9, .name = "n9", .version = 1};
    cr_assert_not_null(guest_meet(&h, &hello));
    for (uint32_t index = 0; index < MEMBERS_MAX; index++)
        cr_expect_not(roster_is_guest(&h, index), "member index %u", index);
}

Test(roster, a_member_may_disconnect_after_snapshots_have_stopped)
{
    struct snapshots s = {.host = &h};
    h.driver = any_core();
    h.membership.members[0].node = 7;
    snapshots_stop(&s);
    snapshots_on_gone(&s, 0);
}

/* A guest is already connected when this host learns of its membership, and sends no new hello. */
Test(roster, a_guest_keeps_its_hello_data_when_it_becomes_a_member)
{
    static struct net net;
    net_init(&net, 1);
    net_open(&net, 0);
    h.transport = net.nodes[0].transport;
    h.state_dir = f.dir;
    h.config.node_id = 1;
    memcpy(h.config.listen, "10.0.0.1:7600", sizeof "10.0.0.1:7600"); /* the address in the store */
    h.peers[1] = (struct peer){.node_id = 9, .level = LEVEL_SECOND};
    h.peers[2] = (struct peer){.node_id = 3, .level = LEVEL_SECOND, .promise = {LEVEL_SECOND, 1}};
    members_follow(&h);
    cr_expect_eq(h.membership.members[2].node, 3);
    cr_expect_eq(h.peers[1].level, 0, "another node had that member index");
    cr_expect_eq(h.peers[2].level, LEVEL_SECOND);
    cr_expect_eq(h.peers[2].promise.level, 0, "the promise may be from the previous member");
    net_deinit(&net);
}

Test(roster, a_rejected_hello_under_a_members_name_changes_nothing)
{
    struct peer_hello hello = {
        .node_id = 7, .name = "n1", .member_count = 3, .level = LEVEL_SECOND};
    h.driver = any_core();
    h.config.node_id = 2;
    h.membership.members[0].node = 7;
    cr_expect_null(hello_check(&h, 0, &hello));
    hello.node_id = 9;
    hello.level = 0;
    cr_expect_not_null(hello_check(&h, 0, &hello));
    cr_expect_eq(h.peers[0].level, LEVEL_SECOND);
}
