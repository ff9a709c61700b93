/* The replacement of a member under its own name. */
#include <criterion/criterion.h>

#include <stdio.h>
#include <string.h>

#include "fs/store/records/state.h"
#include "migrate/old_levels.h"
#include "tests/support/store_ops.h"

#define DAY_NS (NS_PER_S * 24 * 3600)

static struct store_fixture f;
static const struct membership *m;
static struct member old;

static void setup(void)
{
    store_fixture_init_cluster(&f, 3);
    store_fixture_require(&f, LEVEL_CONDITIONS);
    m = &f.store->membership;
    old = m->members[2];
}

static void teardown(void)
{
    store_fixture_deinit(&f);
}

TestSuite(apply_reinvite, .init = setup, .fini = teardown);

/* Applies @op with the name of `old`, and returns the verdict. */
static uint32_t run(enum fs_op op, uint64_t node, uint8_t secret, uint64_t good_for_ns)
{
    uint8_t bytes[SECRET_SIZE];
    memset(bytes, secret, sizeof bytes);
    struct fs_command c = {.op = op,
                           .level = m->level,
                           .node = node,
                           .name = old.name,
                           .name_size = (uint32_t)strlen(old.name),
                           .address = "10.0.0.9:1",
                           .address_size = sizeof "10.0.0.9:1" - 1,
                           .data = bytes,
                           .data_size = sizeof bytes,
                           .good_for_ns = good_for_ns};
    struct fs_outcome outcome = store_fixture_apply(&f, &c);
    cr_assert_eq(outcome.error, 0);
    return outcome.verdict;
}

static void invite_others(int count)
{
    for (int i = 0; i < count; i++) {
        char name[32];
        snprintf(name, sizeof name, "other%d", i);
        cr_assert_eq(op_invite(&f, name, (uint8_t)(100 + i), DAY_NS, false, 0).verdict,
                     MEMBERSHIP_DONE);
    }
}

static void replace_and_expire(void)
{
    cr_assert_eq(run(FS_REINVITE, old.node, 1, 1), MEMBERSHIP_DONE);
    store_fixture_begin(&f);
    for (uint32_t i = 0; i < WINDOW; i++)
        store_fixture_apply_bytes(&f, command_noop());
    store_fixture_commit(&f);
    cr_assert(membership_has_retired(m, old.node));
    cr_assert_eq(run(FS_JOIN, 9, 1, 0), MEMBERSHIP_EXPIRED);
}

Test(apply_reinvite, a_refusal_neither_removes_nor_invites)
{
    cr_expect_eq(run(FS_REINVITE, m->members[1].node, 1, DAY_NS), MEMBERSHIP_UNKNOWN);
    cr_assert_eq(op_remove(&f, m->members[1].node).verdict, MEMBERSHIP_DONE);
    cr_expect_eq(run(FS_REINVITE, old.node, 1, DAY_NS), MEMBERSHIP_BUSY);
    invite_others(INVITATIONS_MAX);
    cr_expect_eq(run(FS_REINVITE, old.node, 1, DAY_NS), MEMBERSHIP_TOO_MANY);
    cr_expect_eq(m->members[2].role, MEMBER_VOTER);
    cr_expect_null(membership_vacancy(m, old.name));
}

Test(apply_reinvite, a_vacancy_outlasts_its_tokens_until_a_host_joins)
{
    replace_and_expire();
    invite_others(INVITATIONS_MAX - 1);
    cr_assert_not_null(membership_vacancy(m, old.name));
    cr_expect(membership_vacancy(m, old.name)->wants_vote);
    cr_assert_eq(op_invite(&f, old.name, 2, DAY_NS, true, 0).verdict, MEMBERSHIP_DONE);
    cr_expect_not_null(membership_vacancy(m, old.name));
    cr_expect_eq(run(FS_JOIN, 9, 2, 0), MEMBERSHIP_DONE);
    cr_expect_eq(run(FS_REINVITE, old.node, 3, DAY_NS), MEMBERSHIP_UNKNOWN, "a late command");
    cr_expect_eq(run(FS_UNINVITE, 0, 2, 0), MEMBERSHIP_USED);
    cr_expect_null(membership_vacancy(m, old.name));
}

Test(apply_reinvite, a_learner_passes_on_its_role)
{
    const struct invitation roles[] = {
        {.is_light = false}, {.is_light = true}, {.wants_vote = true, .replaces = old.node}};
    for (size_t i = 0; i < ARRAY_COUNT(roles); i++) {
        struct membership copy = *m;
        struct invitation first = roles[i], token = {.secret = {1}, .expires_ns = 1, .name = "x"};
        first.expires_ns = 1;
        first.name[0] = 'x';
        cr_assert_eq(membership_invite(&copy, &first, 0), MEMBERSHIP_DONE);
        cr_assert_eq(membership_join(&copy, 0, first.secret, 8, "x", ""), MEMBERSHIP_DONE);
        cr_assert_eq(membership_reinvite(&copy, f.slot, 8, &token, 0), MEMBERSHIP_DONE);
        cr_assert_eq(membership_join(&copy, 0, token.secret, 9, "x", ""), MEMBERSHIP_DONE);
        const struct member *next = &copy.members[membership_seat(&copy, 9)];
        cr_expect_eq(next->is_light, first.is_light);
        cr_expect_eq(next->wants_vote, first.wants_vote);
        cr_expect_eq(next->replaces, first.replaces);
    }
}

Test(apply_reinvite, an_expired_vacancy_can_be_cancelled)
{
    replace_and_expire();
    cr_expect_eq(run(FS_UNINVITE, 0, 1, 0), MEMBERSHIP_DONE);
    cr_expect_eq(run(FS_UNINVITE, 0, 1, 0), MEMBERSHIP_ALREADY);
    cr_expect_null(membership_vacancy(m, old.name));
}

Test(apply_reinvite, a_vacancy_is_stored_only_from_its_feature_level_on)
{
    uint8_t bytes[MEMBERSHIP_ENCODED_MAX];
    struct membership copy;
    replace_and_expire();
    cr_assert_eq(membership_decode(bytes, membership_encode(m, bytes), &copy), 0);
    cr_expect_not_null(membership_vacancy(&copy, old.name));
    copy.level = LEVEL_CONDITIONS - 1;
    cr_expect_eq(membership_decode(bytes, membership_encode(&copy, bytes), &copy), -EBADMSG);
}

Test(apply_reinvite, a_host_that_rejoins_by_itself_ends_the_vacancy)
{
    struct membership copy = *m;
    struct invitation token = {.secret = {1}, .expires_ns = 1};
    memcpy(token.name, old.name, sizeof token.name);
    cr_assert_eq(membership_return(&copy, old.node, 8, old.name, ""), MEMBERSHIP_DONE);
    cr_assert_eq(membership_reinvite(&copy, f.slot, 8, &token, 0), MEMBERSHIP_DONE);
    cr_assert_eq(membership_return(&copy, old.node, 9, old.name, ""), MEMBERSHIP_DONE);
    cr_expect_null(membership_vacancy(&copy, old.name));
}
