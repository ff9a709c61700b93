/* The membership records which members are light, and never gives them a vote. */
#include <criterion/criterion.h>
#include <errno.h>

#include "consensus/state/membership.h"
#include "migrate/old_levels.h"

enum { VOTER = 1, LIGHT = 9, LIGHT_INDEX = 2, SLOT = 1000 };

static const struct invitation invitation = {
    .secret = {1}, .expires_ns = NS_PER_S, .name = "web", .is_light = true};
static struct membership m, copy;

static void setup(void)
{
    const struct member voters[] = {{.node = VOTER, .name = "a", .address = "h1:1"},
                                    {.node = VOTER + 1, .name = "b", .address = "h2:1"}};
    membership_begin(&m, voters, ARRAY_COUNT(voters));
    membership_raise_level(&m, LEVEL_FOURTEENTH);
}

TestSuite(light_membership, .init = setup);

static void join(void)
{
    cr_assert_eq(membership_invite(&m, &invitation, 1), MEMBERSHIP_DONE);
    cr_assert_eq(membership_join(&m, 1, invitation.secret, LIGHT, "web", "h9:1"), MEMBERSHIP_DONE);
}

static int round_trip(void)
{
    uint8_t bytes[MEMBERSHIP_ENCODED_MAX];
    return membership_decode(bytes, membership_encode(&m, bytes), &copy);
}

Test(light_membership, a_light_member_is_a_learner_without_files)
{
    join();
    struct configuration c = membership_configuration(&m);
    cr_expect_eq(c.light, 1 << LIGHT_INDEX);
    cr_expect_eq(c.light & (c.voters | c.voters_before | c.arbiters), 0);
    cr_expect_not(member_has_files(&m.members[LIGHT_INDEX]));
    cr_expect(member_applies_slots(&m.members[LIGHT_INDEX]));
}

Test(light_membership, an_invitation_to_vote_is_neither_accepted_nor_decoded)
{
    struct invitation invalid[] = {invitation, invitation, invitation};
    invalid[0].wants_vote = true;
    invalid[1].is_arbiter = true;
    invalid[2].replaces = VOTER;
    for (size_t i = 0; i < ARRAY_COUNT(invalid); i++) {
        setup();
        copy = m;
        cr_expect_eq(membership_invite(&m, &invalid[i], 1), MEMBERSHIP_LIGHT, "case %zu", i);
        cr_expect_arr_eq(&m, &copy, sizeof m);
        m.invitations[0] = invalid[i];
        cr_expect_eq(round_trip(), -EBADMSG, "case %zu", i);
        m.invitations[0].is_light = false;
        cr_expect_eq(round_trip(), 0, "case %zu", i);
    }
}

Test(light_membership, a_light_member_is_not_promoted_and_replaces_no_voter)
{
    join();
    copy = m;
    cr_expect_eq(membership_promote(&m, SLOT, LIGHT), MEMBERSHIP_LIGHT);
    cr_expect_eq(membership_replace(&m, SLOT, VOTER, LIGHT), MEMBERSHIP_LIGHT);
    cr_expect_arr_eq(&m, &copy, sizeof m);
}

Test(light_membership, a_rejoin_keeps_the_kind)
{
    join();
    cr_assert_eq(membership_return(&m, LIGHT, LIGHT + 1, "web", "h9:1"), MEMBERSHIP_DONE);
    cr_expect_eq(membership_promote(&m, SLOT, LIGHT + 1), MEMBERSHIP_LIGHT);
    cr_expect_eq(round_trip(), 0);
}

Test(light_membership, the_next_member_at_the_same_index_is_full)
{
    const struct invitation full = {.secret = {2}, .expires_ns = NS_PER_S, .name = "c"};
    join();
    cr_assert_eq(membership_remove(&m, SLOT, LIGHT), MEMBERSHIP_DONE);
    cr_expect_eq(membership_configuration(&m).light, 0);
    cr_assert_eq(membership_invite(&m, &full, 1), MEMBERSHIP_DONE);
    cr_assert_eq(membership_join(&m, 1, full.secret, LIGHT + 1, "c", "h9:1"), MEMBERSHIP_DONE);
    cr_expect_eq(membership_seat(&m, LIGHT + 1), LIGHT_INDEX);
    cr_expect_eq(membership_promote(&m, SLOT, LIGHT + 1), MEMBERSHIP_DONE);
}

Test(light_membership, the_kind_is_decoded_only_from_its_feature_level_on)
{
    join();
    for (unsigned flags = 0; flags < 4; flags++) {
        m.members[LIGHT_INDEX].is_light = flags & 1;
        m.invitations[0].is_light = flags & 2;
        m.level = LEVEL_FOURTEENTH;
        cr_assert_eq(round_trip(), 0);
        cr_expect_eq(copy.members[LIGHT_INDEX].is_light, m.members[LIGHT_INDEX].is_light);
        cr_expect_eq(copy.invitations[0].is_light, m.invitations[0].is_light);
        m.level = LEVEL_THIRTEENTH;
        cr_expect_eq(round_trip(), flags ? -EBADMSG : 0, "flags %u", flags);
    }
}

Test(light_membership, a_light_member_with_a_past_present_or_future_vote_is_not_decoded)
{
    static const struct member invalid[] = {
        {.role = MEMBER_VOTER},
        {.role = MEMBER_LEAVING, .was_voter = true},
        {.role = MEMBER_LEARNER, .was_voter = true},
        {.role = MEMBER_LEARNER, .wants_vote = true},
        {.role = MEMBER_LEARNER, .replaces = VOTER},
        {.role = MEMBER_LEARNER, .is_arbiter = true},
    };
    join();
    struct member *light = &m.members[LIGHT_INDEX];
    for (size_t i = 0; i < ARRAY_COUNT(invalid); i++) {
        light->role = invalid[i].role;
        light->was_voter = invalid[i].was_voter;
        light->wants_vote = invalid[i].wants_vote;
        light->replaces = invalid[i].replaces;
        light->is_arbiter = invalid[i].is_arbiter;
        cr_expect_eq(round_trip(), -EBADMSG, "case %zu", i);
    }
}
