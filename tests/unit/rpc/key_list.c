#include "rpc/tls/key_list.h"

#include <criterion/criterion.h>

#include "tests/support/keys/sample_keys.h"

/* The members are the nodes of sample_key_list(), with their keys. */
static struct membership membership_of(uint64_t version, uint8_t count)
{
    struct membership m = {.version = version};
    for (uint8_t node = 1; node <= count; node++)
        m.members[node - 1] = (struct member){.node = node, .keys = sample_public_keys(node, 0)};
    return m;
}

static bool holds(const struct key_list *l, uint64_t node, uint8_t key)
{
    const struct key_id id = sample_key(key).id;
    return key_list_holds(l, node, &id);
}

static bool has(const struct key_list *l, uint8_t key)
{
    const struct key_id id = sample_key(key).id;
    return key_list_has(l, &id);
}

static bool pin(struct key_list *l, const struct membership *m, uint64_t node, uint8_t key)
{
    const struct public_keys keys = sample_public_keys(key, 0);
    return key_list_pin(l, m, node, &keys);
}

Test(key_list, a_node_holds_its_key_and_its_next_key_and_no_other)
{
    struct key_list l = sample_key_list(1, 2);
    l.at[1].keys = sample_public_keys(2, 12);
    cr_expect(holds(&l, 1, 1) && holds(&l, 2, 2) && holds(&l, 2, 12));
    cr_expect_not(holds(&l, 1, 2) || holds(&l, 1, 12) || holds(&l, 3, 1));
    cr_expect(has(&l, 1) && has(&l, 12));
    cr_expect_not(has(&l, 3));
    cr_expect_not(holds(&l, 1, 0) || has(&l, 0), "a missing next key is no key");
    cr_expect_null(key_list_find(&l, 3));
    cr_expect_not(key_list_excludes(&l, 1) || key_list_excludes(&l, 3));
}

Test(key_list, takes_reported_keys_until_it_follows_a_membership)
{
    const struct membership m = membership_of(4, 2);
    struct key_list l = {};
    cr_expect(pin(&l, &m, 1, 11));
    cr_expect_not(pin(&l, &m, 1, 11));
    cr_expect_not(pin(&l, &m, 1, 0));
    cr_expect(pin(&l, &m, 1, 1));
    cr_expect(pin(&l, &m, 2, 2));
    cr_expect(l.count == 2 && holds(&l, 1, 1) && !has(&l, 11));

    cr_expect(key_list_follow(&l, &m), "only the version changes");
    cr_expect_eq(l.version, 4);
    cr_expect_not(pin(&l, &m, 1, 11) || pin(&l, &m, 3, 3));
    cr_expect_not(has(&l, 11) || has(&l, 3));
}

Test(key_list, only_a_node_that_has_left_makes_room_in_a_full_list)
{
    struct membership m = membership_of(1, MEMBERS_MAX);
    struct key_list l = sample_key_list(0, MEMBERS_MAX);
    cr_expect_not(pin(&l, &m, 99, 99));
    m.members[4].node = 99;
    cr_expect(pin(&l, &m, 99, 99));
    cr_expect(l.count == MEMBERS_MAX && holds(&l, 99, 99));
    constexpr uint8_t LAST_NODE = MEMBERS_MAX;
    for (uint8_t node = 1; node <= LAST_NODE; node++)
        cr_expect_eq(holds(&l, node, node), node != 5);
}

Test(key_list, follows_additions_removals_and_rotations)
{
    struct key_list l = sample_key_list(3, 3);
    struct membership m = membership_of(5, 4);
    m.members[0] = (struct member){};
    m.members[1].keys = sample_public_keys(2, 12);
    m.members[2].keys = sample_public_keys(13, 0);
    cr_assert(key_list_follow(&l, &m));
    cr_expect(l.version == 5 && l.count == 3);
    cr_expect(holds(&l, 2, 2) && holds(&l, 2, 12) && holds(&l, 3, 13) && holds(&l, 4, 4));
    cr_expect_not(has(&l, 1) || has(&l, 3));
    m.version++;
    cr_expect_not(key_list_follow(&l, &m), "a change that concerns no key");
}

/* A host replays its log from the last checkpoint, and a new host has no membership at first. */
Test(key_list, does_not_follow_an_older_or_empty_membership)
{
    struct key_list l = sample_key_list(5, 2), pinned = sample_key_list(0, 2);
    const struct membership older = membership_of(4, 3), empty = {};
    cr_expect_not(key_list_follow(&l, &older));
    cr_expect_not(has(&l, 3));
    cr_expect_not(key_list_follow(&pinned, &empty));
    cr_expect(holds(&pinned, 2, 2));
}

Test(key_list, a_member_without_registered_keys_keeps_those_that_it_has_reported)
{
    struct key_list l = sample_key_list(0, 2);
    struct membership m = membership_of(5, 3);
    m.members[1].keys = m.members[2].keys = (struct public_keys){};
    cr_assert(key_list_follow(&l, &m));
    cr_expect(holds(&l, 2, 2));
    cr_expect_null(key_list_find(&l, 3));
}

Test(key_list, only_a_newer_list_excludes_a_node)
{
    for (uint64_t version = 4; version <= 6; version++) {
        struct key_list l = sample_key_list(5, 3);
        const struct key_list other = sample_key_list(version, 2);
        cr_expect_eq(key_list_exclude_missing(&l, &other), version > 5);
        cr_expect_eq(key_list_excludes(&l, 3), version > 5);
        cr_expect_eq(has(&l, 3), version <= 5);
        cr_expect(l.version == 5 && holds(&l, 1, 1) && holds(&l, 2, 2));
        cr_expect_not(key_list_exclude_missing(&l, &other));
    }
}

Test(key_list, takes_no_key_from_the_list_of_a_peer)
{
    struct key_list l = sample_key_list(5, 2), other = sample_key_list(6, 3);
    other.at[1].keys = sample_public_keys(12, 22);
    cr_expect_not(key_list_exclude_missing(&l, &other));
    cr_expect(holds(&l, 2, 2));
    cr_expect_not(has(&l, 3) || has(&l, 12) || has(&l, 22));
}

Test(key_list, a_host_that_has_rejoined_under_another_node_id_is_not_excluded)
{
    static const uint8_t listed_keys[] = {2, 12};
    for (size_t i = 0; i < ARRAY_COUNT(listed_keys); i++) {
        struct key_list l = sample_key_list(5, 2), other = sample_key_list(6, 2);
        l.at[1].keys = sample_public_keys(2, 12);
        other.at[1] = (struct listed_keys){9, sample_public_keys(listed_keys[i], 0)};
        cr_expect_not(key_list_exclude_missing(&l, &other));
    }
}

Test(key_list, an_excluded_node_stays_so_until_the_membership_lacks_it)
{
    struct key_list l = sample_key_list(5, 3);
    const struct key_list other = sample_key_list(9, 2);
    cr_assert(key_list_exclude_missing(&l, &other));
    struct membership m = membership_of(6, 4);
    m.members[2].keys = sample_public_keys(3, 13);
    cr_assert(key_list_follow(&l, &m));
    cr_expect(key_list_excludes(&l, 3));
    cr_expect_not(has(&l, 3) || has(&l, 13));
    m = membership_of(9, 2);
    cr_assert(key_list_follow(&l, &m));
    cr_expect_null(key_list_find(&l, 3));
}

Test(key_list, an_excluded_node_cannot_report_itself_back)
{
    struct key_list l = sample_key_list(0, 3);
    const struct key_list other = sample_key_list(9, 2);
    const struct membership m = membership_of(5, 3);
    cr_assert(key_list_exclude_missing(&l, &other));
    cr_expect_not(pin(&l, &m, 3, 3));
    cr_expect(key_list_excludes(&l, 3));
}
