/* The keys of members and of join tokens in the membership. */
#include <criterion/criterion.h>
#include <errno.h>
#include <stdlib.h>
#include <xxhash.h>

#include "fs/store/records/state.h"
#include "tests/support/store_ops.h"

constexpr uint64_t DAY_NS = NS_PER_S * 24 * 3600;
constexpr uint8_t LAST_TOKEN = 11 + ADDED_TOKENS_MAX;

static struct store_fixture f;

static void setup_below()
{
    cr_assert_eq(setenv("PAXFS_UNFINISHED", "1", 1), 0);
    store_fixture_init_at(&f, 3, LEVEL_HOST_KEYS - 1);
}

static void setup()
{
    setup_below();
    store_fixture_require(&f, LEVEL_HOST_KEYS);
}

static void teardown()
{
    store_fixture_deinit(&f);
}

TestSuite(apply_keys, .init = setup, .fini = teardown);
TestSuite(rise_to_keys, .init = setup_below, .fini = teardown);

/* 0 is no key. */
static struct key_id id_of(uint8_t number)
{
    struct key_id id;
    memset(id.bytes, number, sizeof id.bytes);
    return id;
}

static const struct membership *membership()
{
    return &f.store->membership;
}

static bool has_keys(uint64_t node, uint8_t key, uint8_t next)
{
    const uint32_t seat = membership_seat(membership(), node);
    cr_assert_lt(seat, MEMBERS_MAX);
    return public_keys_equal(&membership()->members[seat].keys,
                             &(struct public_keys){id_of(key), id_of(next)});
}

/* Applies @c for @name, with the IDs @first and, if @size has room for it, @second as its data. */
static struct fs_outcome apply(struct fs_command c, const char *name, uint8_t first, uint8_t second,
                               uint32_t size)
{
    const struct key_id data[] = {id_of(first), id_of(second)};
    c.level = membership()->level;
    c.name = c.address = name;
    c.name_size = c.address_size = (uint32_t)strlen(name);
    c.data = data;
    c.data_size = size;
    return store_fixture_apply(&f, &c);
}

static uint32_t verdict_of(struct fs_outcome outcome)
{
    cr_assert_eq(outcome.error, 0);
    return outcome.verdict;
}

static struct fs_outcome set_keys(uint64_t node, uint8_t key, uint8_t next)
{
    return apply((struct fs_command){.op = FS_SET_KEYS, .node = node}, "", key, next,
                 sizeof(struct public_keys));
}

static struct fs_outcome join(uint64_t node, const char *name, uint8_t token, uint8_t key)
{
    return apply((struct fs_command){.op = FS_JOIN, .node = node}, name, token, key,
                 key ? SECRET_SIZE + KEY_ID_SIZE : SECRET_SIZE);
}

static struct fs_outcome add_token(const char *name, uint8_t token)
{
    return apply((struct fs_command){.op = FS_ADD_TOKEN}, name, token, 0, SECRET_SIZE);
}

static void invite(const char *name, uint8_t token, uint64_t good_for_ns)
{
    const struct fs_command c = {.op = FS_INVITE, .good_for_ns = good_for_ns};
    cr_assert_eq(verdict_of(apply(c, name, token, 0, SECRET_SIZE)), MEMBERSHIP_DONE);
}

static bool is_token(uint8_t token)
{
    const struct key_id id = id_of(token);
    return membership_invitation(membership(), id.bytes) != nullptr;
}

/* ---- the keys of a member ---- */

Test(apply_keys, a_rotation_adds_a_key_and_then_ends_the_previous_one)
{
    static const struct {
        const char *what;
        uint8_t key, next;
        bool is_accepted;
    } steps[] = {
        {"no key", 0, 0, false},
        {"only a next key", 0, 2, false},
        {"the first key", 1, 0, true},
        {"the same again", 1, 0, false},
        {"an unannounced key", 2, 0, false},
        {"a next key", 1, 2, true},
        {"the same again", 1, 2, false},
        {"the first command, late", 1, 0, false},
        {"the next key alone", 2, 0, true},
        {"the second command, late", 1, 2, false},
        {"the first command, late", 1, 0, false},
        {"no key", 0, 0, false},
        {"another next key", 2, 3, true},
        {"the third command, late", 2, 0, false},
        {"a next key in place of a lost one", 2, 4, true},
        {"the lost key alone", 3, 0, false},
        {"the end of a rotation and the start of another", 4, 5, true},
    };
    uint8_t key = 0, next = 0;
    for (size_t i = 0; i < ARRAY_COUNT(steps); i++) {
        const uint64_t version = membership()->version;
        cr_expect_eq(verdict_of(set_keys(2, steps[i].key, steps[i].next)),
                     steps[i].is_accepted ? MEMBERSHIP_DONE : MEMBERSHIP_ALREADY, "%zu: %s", i,
                     steps[i].what);
        if (steps[i].is_accepted) {
            key = steps[i].key;
            next = steps[i].next;
        }
        cr_assert(has_keys(2, key, next), "%zu: %s", i, steps[i].what);
        cr_expect_eq(membership()->version, version + steps[i].is_accepted);
    }
    cr_expect(has_keys(1, 0, 0) && has_keys(3, 0, 0));
}

Test(apply_keys, a_removed_member_leaves_no_key_and_gets_none)
{
    invite("d", 10, DAY_NS);
    cr_assert_eq(verdict_of(join(8, "d", 10, 20)), MEMBERSHIP_DONE);
    cr_assert_eq(op_remove(&f, 8).verdict, MEMBERSHIP_DONE);
    cr_expect_eq(verdict_of(set_keys(8, 20, 21)), MEMBERSHIP_RETIRED);
    cr_expect_eq(verdict_of(set_keys(9, 20, 0)), MEMBERSHIP_UNKNOWN);
    invite("e", 11, DAY_NS);
    cr_assert_eq(verdict_of(join(9, "e", 11, 0)), MEMBERSHIP_DONE);
    cr_expect(has_keys(9, 0, 0), "it has the seat of the removed member");
}

Test(apply_keys, a_rejoin_keeps_the_keys_of_a_voter_and_of_a_learner)
{
    invite("d", 10, DAY_NS);
    cr_assert_eq(verdict_of(join(8, "d", 10, 20)), MEMBERSHIP_DONE);
    cr_assert_eq(verdict_of(set_keys(2, 30, 31)), MEMBERSHIP_DONE);
    const struct member voter = membership()->members[membership_seat(membership(), 2)];

    struct fs_command back = {.op = FS_RETURN, .former = 8, .node = 18};
    cr_assert_eq(verdict_of(apply(back, "d", 0, 0, 0)), MEMBERSHIP_DONE);
    cr_expect(has_keys(18, 20, 0));
    back = (struct fs_command){.op = FS_RETURN, .former = 2, .node = 12};
    cr_assert_eq(verdict_of(apply(back, voter.name, 0, 0, 0)), MEMBERSHIP_DONE);
    cr_expect(has_keys(12, 30, 31));
}

/* ---- tokens ---- */

Test(apply_keys, only_the_first_join_with_a_token_registers_a_key)
{
    invite("d", 10, DAY_NS);
    cr_expect_eq(verdict_of(join(8, "d", 11, 22)), MEMBERSHIP_NOT_INVITED);
    cr_assert_eq(verdict_of(join(8, "d", 10, 20)), MEMBERSHIP_DONE);
    cr_expect_eq(verdict_of(join(8, "d", 10, 21)), MEMBERSHIP_ALREADY);
    cr_expect_eq(verdict_of(join(9, "d", 10, 21)), MEMBERSHIP_USED);
    cr_expect(has_keys(8, 20, 0));
}

Test(apply_keys, a_join_under_the_node_id_of_a_member_gives_it_no_key)
{
    invite("d", 10, DAY_NS);
    cr_expect_neq(verdict_of(join(2, "d", 10, 20)), MEMBERSHIP_DONE);
    cr_expect(has_keys(2, 0, 0));
}

Test(apply_keys, any_token_of_an_invitation_admits_one_host_and_uses_up_the_others)
{
    static const char *const names[] = {"d", "e"};
    for (uint8_t i = 0; i < 2; i++) {
        const uint8_t tokens[] = {(uint8_t)(10 + i), (uint8_t)(12 + i)};
        invite(names[i], tokens[0], DAY_NS);
        cr_assert_eq(verdict_of(add_token(names[i], tokens[1])), MEMBERSHIP_DONE);
        cr_expect_eq(verdict_of(join(9, "other", tokens[i], 22)), MEMBERSHIP_NOT_INVITED);
        cr_expect_eq(verdict_of(join(7 + i, names[i], tokens[i], 20 + i)), MEMBERSHIP_DONE);
        cr_expect_eq(verdict_of(join(9, names[i], tokens[1 - i], 22)), MEMBERSHIP_USED);
    }
}

Test(apply_keys, a_token_is_added_once_and_only_to_an_open_invitation)
{
    invite("open", 10, DAY_NS);
    invite("expired", 11, 1);
    invite("used", 12, DAY_NS);
    cr_assert_eq(verdict_of(join(8, "used", 12, 20)), MEMBERSHIP_DONE);
    cr_assert_eq(verdict_of(add_token("open", 13)), MEMBERSHIP_DONE);
    const uint64_t version = membership()->version;
    cr_expect_eq(verdict_of(add_token("open", 13)), MEMBERSHIP_ALREADY);
    cr_expect_eq(verdict_of(add_token("open", 10)), MEMBERSHIP_ALREADY);
    cr_expect_eq(verdict_of(add_token("expired", 14)), MEMBERSHIP_NOT_INVITED);
    cr_expect_eq(verdict_of(add_token("used", 14)), MEMBERSHIP_NOT_INVITED);
    cr_expect_eq(verdict_of(add_token("unknown", 14)), MEMBERSHIP_NOT_INVITED);
    cr_expect_eq(membership()->version, version);
    cr_expect_not(is_token(14));
    cr_expect_not(is_token(0), "the free places for added tokens");
}

Test(apply_keys, the_oldest_added_token_makes_room)
{
    invite("d", 10, DAY_NS);
    for (uint8_t token = 11; token <= LAST_TOKEN; token++)
        cr_assert_eq(verdict_of(add_token("d", token)), MEMBERSHIP_DONE);
    for (uint8_t token = 10; token <= LAST_TOKEN; token++)
        cr_expect_eq(is_token(token), token != 11, "token %u", token);
}

Test(apply_keys, an_added_token_ends_with_its_invitation)
{
    invite("d", 10, DAY_NS);
    invite("e", 12, DAY_NS);
    cr_assert_eq(verdict_of(add_token("d", 11)), MEMBERSHIP_DONE);
    const struct fs_command cancel = {.op = FS_UNINVITE};
    cr_assert_eq(verdict_of(apply(cancel, "", 10, 0, SECRET_SIZE)), MEMBERSHIP_DONE);
    invite("d", 14, DAY_NS);
    cr_expect_eq(verdict_of(join(8, "d", 11, 20)), MEMBERSHIP_NOT_INVITED);

    const struct key_id first = id_of(12), added = id_of(13);
    const uint64_t expires_ns = membership_invitation(membership(), first.bytes)->expires_ns;
    struct membership m = *membership();
    cr_assert_eq(membership_add_token(&m, "e", &added, expires_ns - 1), MEMBERSHIP_DONE);
    cr_expect_eq(membership_join(&m, expires_ns, added.bytes, 8, "e", ""), MEMBERSHIP_EXPIRED);
}

/* ---- the record ---- */

Test(apply_keys, keys_and_tokens_are_stored)
{
    uint8_t bytes[MEMBERSHIP_ENCODED_MAX + 1] = {};
    struct membership copy;
    cr_assert_eq(verdict_of(set_keys(1, 20, 0)), MEMBERSHIP_DONE);
    cr_assert_eq(verdict_of(set_keys(3, 21, 22)), MEMBERSHIP_DONE);
    invite("d", 10, DAY_NS);
    invite("e", 11, DAY_NS);
    for (uint8_t token = 12; token <= LAST_TOKEN; token++)
        cr_assert_eq(verdict_of(add_token("e", token)), MEMBERSHIP_DONE);
    const size_t size = membership_encode(membership(), bytes);
    cr_expect_eq(bytes[0], 7, "the format");
    for (size_t other = 0; other <= size + 1; other++)
        cr_expect_eq(membership_decode(bytes, other, &copy), other == size ? 0 : -EBADMSG);

    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);
    cr_expect(has_keys(1, 20, 0) && has_keys(2, 0, 0) && has_keys(3, 21, 22));
    for (uint8_t token = 10; token <= LAST_TOKEN; token++)
        cr_expect(is_token(token), "token %u", token);
}

/* ---- the rise ---- */

Test(rise_to_keys, commands_with_keys_change_nothing_before_it)
{
    invite("d", 10, DAY_NS);
    const uint64_t version = membership()->version;
    cr_expect_eq(set_keys(1, 20, 0).error, EINVAL);
    cr_expect_eq(add_token("d", 11).error, EINVAL);
    cr_expect_eq(join(8, "d", 10, 20).error, EINVAL);
    cr_expect_eq(membership()->version, version);
    cr_expect_eq(verdict_of(join(8, "d", 10, 0)), MEMBERSHIP_DONE);
}

/* The hash is that of the bytes from the encoder of 1.1.0. */
Test(rise_to_keys, the_record_before_it_has_the_bytes_of_the_last_release)
{
    uint8_t bytes[MEMBERSHIP_ENCODED_MAX];
    struct membership m;
    membership_begin(&m, &(struct member){.node = 1, .name = "a", .address = "h:1"}, 1);
    membership_raise_level(&m, LEVEL_HOST_KEYS - 1);
    const struct invitation v = {.secret = {7}, .expires_ns = 9, .name = "b"};
    cr_assert_eq(membership_invite(&m, &v, 1), MEMBERSHIP_DONE);
    cr_assert_eq(membership_join(&m, 1, v.secret, 2, "b", "h:2"), MEMBERSHIP_DONE);
    const size_t size = membership_encode(&m, bytes);
    cr_expect_eq(bytes[0], 6, "the format");
    cr_expect_eq(XXH3_64bits(bytes, size), UINT64_C(0xf4aa70399eb89d07));
}

Test(rise_to_keys, waits_for_an_arbiter_that_has_joined_since_the_hosts_exchanged_their_keys)
{
    struct ready_list ready;
    const struct fs_command invitation = {
        .op = FS_INVITE, .good_for_ns = DAY_NS, .flags = FS_INVITE_ARBITER};
    cr_assert_eq(verdict_of(apply(invitation, "d", 10, 0, SECRET_SIZE)), MEMBERSHIP_DONE);
    const struct fs_command early = raise_level_command(f.store, LEVEL_HOST_KEYS, &ready);
    cr_assert_eq(verdict_of(join(8, "d", 10, 0)), MEMBERSHIP_DONE);
    cr_expect_eq(store_fixture_apply(&f, &early).error, EINVAL);
    const struct fs_command complete = raise_level_command(f.store, LEVEL_HOST_KEYS, &ready);
    cr_expect_eq(store_fixture_apply(&f, &complete).error, 0);
}

Test(rise_to_keys, erases_each_token_and_keeps_each_vacancy)
{
    const struct member replaced = membership()->members[2];
    const struct fs_command reinvite = {
        .op = FS_REINVITE, .node = replaced.node, .good_for_ns = DAY_NS};
    invite("open", 0xa0, DAY_NS);
    invite("used", 0xa1, DAY_NS);
    cr_assert_eq(verdict_of(join(8, "used", 0xa1, 0)), MEMBERSHIP_DONE);
    cr_assert_eq(verdict_of(apply(reinvite, replaced.name, 0xa2, 0, SECRET_SIZE)), MEMBERSHIP_DONE);
    invite("expired", 0xa3, 1);
    store_fixture_require(&f, LEVEL_HOST_KEYS);
    store_fixture_checkpoint(&f);
    store_fixture_reopen(&f);

    uint8_t bytes[MEMBERSHIP_ENCODED_MAX];
    const size_t size = membership_encode(membership(), bytes);
    for (uint8_t token = 0xa0; token <= 0xa3; token++) {
        const struct key_id id = id_of(token);
        cr_expect_null(memmem(bytes, size, id.bytes, sizeof id.bytes), "token %#x", token);
    }
    cr_expect_eq(verdict_of(join(9, "open", 0xa0, 20)), MEMBERSHIP_NOT_INVITED);
    cr_expect_lt(membership_seat(membership(), 8), MEMBERS_MAX);
    invite("open", 0xb0, DAY_NS);

    const struct invitation *vacancy = membership_vacancy(membership(), replaced.name);
    cr_assert(vacancy && vacancy->wants_vote);
    cr_expect_eq(verdict_of(join(9, replaced.name, vacancy->secret[0], 20)), MEMBERSHIP_EXPIRED);
    cr_expect_eq(verdict_of(add_token(replaced.name, 0xb1)), MEMBERSHIP_NOT_INVITED);
}

Test(apply_keys, a_later_rise_keeps_the_tokens)
{
    const struct key_id token = id_of(10);
    invite("d", 10, DAY_NS);
    struct membership m = *membership();
    membership_raise_level(&m, m.level + 1);
    cr_expect_not_null(membership_invitation(&m, token.bytes));
}
