#include "fs/fuse/cache/doubts.h"

#include <criterion/criterion.h>

enum { OPEN_INO = 10, CLOSED_INO = 11, FIRST_SLOT = 100, THREAD = 77 };
constexpr struct doubt BYTES = {.from = 10, .to = 20};
constexpr struct doubt RIGHTS = {.has_old_rights = true};

static struct doubts *t;
static uint32_t started;
static bool has_taken_over, is_looked_up;

static bool is_held(void *, uint64_t)
{
    return is_looked_up;
}

static bool is_open(void *, uint64_t ino)
{
    return ino == OPEN_INO;
}

static bool is_inherited(void *, uint64_t)
{
    return has_taken_over;
}

static void start_round(void *, uint64_t)
{
    started++;
}

static void setup()
{
    t = doubts_new((struct doubts_host){nullptr, is_held, is_open, is_inherited, start_round},
                   FIRST_SLOT);
    cr_assert_not_null(t);
}

static void teardown()
{
    doubts_free(t);
}

TestSuite(doubts, .init = setup, .fini = teardown);

/* Returns the slot of the change. */
static uint64_t commit(uint64_t ino, struct doubt doubt)
{
    uint64_t slot = doubts_announced_slot(t) + 1;
    doubts_add(t, ino, doubt, slot);
    doubts_on_committed(t, ino, slot);
    doubts_on_announced(t, slot);
    return slot;
}

static struct doubt_wait *run_round(uint64_t ino)
{
    doubts_begin_round(t, ino);
    return doubts_end_round(t, ino, true);
}

static bool is_same(struct doubt a, struct doubt b)
{
    return a.from == b.from && a.to == b.to && a.may_be_large == b.may_be_large &&
           a.has_old_rights == b.has_old_rights;
}

Test(doubts, the_round_of_an_open_file_starts_once_the_change_is_committed)
{
    doubts_add(t, OPEN_INO, BYTES, FIRST_SLOT + 1);
    cr_expect(doubts_find(t, OPEN_INO, nullptr));
    cr_expect_eq(started, 0);
    doubts_on_announced(t, FIRST_SLOT + 1);
    cr_assert_eq(started, 1);
    cr_expect(doubts_are_active(t));
    cr_expect(is_same(doubts_begin_round(t, OPEN_INO), BYTES));
    cr_expect(doubts_find(t, OPEN_INO, nullptr));
    cr_expect_null(doubts_end_round(t, OPEN_INO, true));
    cr_expect_not(doubts_find(t, OPEN_INO, nullptr) || doubts_are_active(t));
    cr_expect_eq(started, 1);
}

Test(doubts, the_data_of_a_closed_file_is_settled_only_for_a_call)
{
    struct doubt_wait wait;
    cr_expect_not(doubts_await(t, CLOSED_INO, &wait));
    uint64_t slot = commit(CLOSED_INO, BYTES);
    cr_expect_eq(started, 0);
    cr_expect_eq(doubts_settled_slot(t, CLOSED_INO, 0), slot);
    cr_assert(doubts_await(t, CLOSED_INO, &wait));
    cr_assert_eq(started, 1);
    cr_expect_eq(run_round(CLOSED_INO), &wait);
}

Test(doubts, the_permissions_of_a_closed_file_are_settled_at_once)
{
    uint64_t slot = commit(CLOSED_INO, RIGHTS);
    cr_expect_eq(started, 1);
    cr_expect_eq(doubts_settled_slot(t, CLOSED_INO, 0), slot - 1);
}

Test(doubts, one_round_covers_all_earlier_doubts)
{
    commit(OPEN_INO, RIGHTS);
    commit(OPEN_INO, BYTES);
    commit(OPEN_INO, (struct doubt){.may_be_large = true});
    commit(OPEN_INO, (struct doubt){.from = 50, .to = 60});
    commit(OPEN_INO, (struct doubt){.from = 5, .to = 6});
    cr_assert_eq(started, 1);
    cr_expect(is_same(doubts_begin_round(t, OPEN_INO), (struct doubt){5, 60, true, true}));
}

Test(doubts, a_file_is_settled_only_up_to_its_first_open_change)
{
    uint64_t first = commit(OPEN_INO, BYTES);
    commit(OPEN_INO, BYTES);
    cr_expect_eq(doubts_settled_slot(t, OPEN_INO, 0), first - 1);
    doubts_begin_round(t, OPEN_INO);
    cr_expect_eq(doubts_settled_slot(t, OPEN_INO, 0), first - 1);
    uint64_t later = commit(OPEN_INO, BYTES);
    cr_expect_eq(doubts_settled_slot(t, CLOSED_INO, 0), later);
    cr_expect_null(doubts_end_round(t, OPEN_INO, true));
    cr_expect_eq(doubts_settled_slot(t, OPEN_INO, 0), later - 1);
    cr_expect_null(run_round(OPEN_INO));
    cr_expect_eq(doubts_settled_slot(t, OPEN_INO, 0), later);
}

Test(doubts, no_other_host_waits_for_an_own_doubt_or_a_stuck_round)
{
    doubts_add(t, OPEN_INO, BYTES, 0);
    cr_assert_eq(started, 1);
    cr_expect_eq(doubts_settled_slot(t, OPEN_INO, 5), FIRST_SLOT);
    uint64_t slot = commit(OPEN_INO, BYTES);
    doubts_begin_round(t, OPEN_INO);
    cr_expect_eq(doubts_settled_slot(t, OPEN_INO, 5 + DOUBTS_STUCK_NS), slot - 1);
    cr_expect_eq(doubts_settled_slot(t, OPEN_INO, 6 + DOUBTS_STUCK_NS), slot);
}

Test(doubts, a_call_waits_for_the_doubts_that_precede_it)
{
    struct doubt_wait early, late;
    commit(OPEN_INO, BYTES);
    doubts_begin_round(t, OPEN_INO);
    cr_assert(doubts_await(t, OPEN_INO, &early));
    commit(OPEN_INO, BYTES);
    cr_assert(doubts_await(t, OPEN_INO, &late));
    cr_expect_eq(started, 1);
    cr_expect_eq(doubts_end_round(t, OPEN_INO, true), &early);
    cr_expect_null(early.next);
    cr_assert_eq(started, 2);
    cr_expect_eq(run_round(OPEN_INO), &late);
}

Test(doubts, a_round_that_precedes_the_commit_is_repeated)
{
    struct doubt_wait wait;
    uint64_t slot = commit(OPEN_INO, RIGHTS);
    doubts_add(t, OPEN_INO, BYTES, slot + 1);
    cr_assert(doubts_await(t, OPEN_INO, &wait));
    cr_expect_null(run_round(OPEN_INO));
    cr_expect_eq(doubts_settled_slot(t, OPEN_INO, 0), slot);
    doubts_on_announced(t, slot + 1);
    cr_expect_eq(doubts_settled_slot(t, OPEN_INO, 0), slot);
    cr_assert_eq(started, 2);
    cr_expect_eq(doubts_begin_round(t, OPEN_INO).to, BYTES.to);
    cr_expect_eq(doubts_end_round(t, OPEN_INO, true), &wait);
}

Test(doubts, a_round_that_finds_no_inode_leaves_its_doubts_to_the_next_call)
{
    struct doubt_wait wait;
    struct doubt all;
    commit(CLOSED_INO, RIGHTS);
    doubts_begin_round(t, CLOSED_INO);
    cr_expect_null(doubts_end_round(t, CLOSED_INO, false));
    cr_expect_eq(started, 1);
    cr_expect(doubts_find(t, CLOSED_INO, &all) && is_same(all, RIGHTS));
    cr_assert(doubts_await(t, CLOSED_INO, &wait));
    cr_expect_eq(started, 2);
}

Test(doubts, a_forgotten_inode_has_no_doubts)
{
    commit(CLOSED_INO, BYTES);
    is_looked_up = true;
    doubts_on_forget(t, CLOSED_INO);
    cr_expect(doubts_find(t, CLOSED_INO, nullptr), "a lookup has come in between");
    is_looked_up = false;
    doubts_on_forget(t, CLOSED_INO);
    cr_expect_not(doubts_find(t, CLOSED_INO, nullptr));

    doubts_add(t, CLOSED_INO, BYTES, FIRST_SLOT + 2);
    doubts_on_forget(t, CLOSED_INO);
    commit(CLOSED_INO, BYTES);
    cr_expect(doubts_find(t, CLOSED_INO, nullptr), "the kernel has looked it up again");
}

Test(doubts, an_entry_from_before_a_change_is_in_doubt)
{
    struct doubt all;
    doubts_on_committed(t, CLOSED_INO, FIRST_SLOT);
    doubts_on_entry(t, CLOSED_INO, FIRST_SLOT);
    doubts_on_entry(t, OPEN_INO, FIRST_SLOT - 1);
    cr_expect_not(doubts_find(t, CLOSED_INO, nullptr) || doubts_find(t, OPEN_INO, nullptr));
    doubts_on_entry(t, CLOSED_INO, FIRST_SLOT - 1);
    cr_expect(doubts_find(t, CLOSED_INO, &all) && is_same(all, DOUBT_ALL));
}

Test(doubts, a_transfer_starts_rounds_only_for_open_files)
{
    doubts_add_unknown(t, OPEN_INO, false);
    doubts_add_unknown(t, CLOSED_INO, false);
    cr_expect_eq(started, 0);
    doubts_on_announced(t, FIRST_SLOT + 100);
    cr_assert_eq(started, 1);
    cr_expect_eq(doubts_settled_slot(t, OPEN_INO, 0), 0);
    cr_expect(is_same(doubts_begin_round(t, OPEN_INO), DOUBT_ALL));
    cr_expect(doubts_find(t, CLOSED_INO, nullptr));
}

Test(doubts, an_inherited_file_is_in_doubt_once)
{
    struct doubt_wait wait;
    has_taken_over = true;
    cr_assert(doubts_await(t, OPEN_INO, &wait));
    cr_expect(is_same(doubts_begin_round(t, OPEN_INO), DOUBT_DATA));
    cr_expect_eq(doubts_end_round(t, OPEN_INO, true), &wait);
    cr_expect_not(doubts_find(t, OPEN_INO, nullptr));
    commit(CLOSED_INO, RIGHTS);
    cr_expect(is_same(doubts_begin_round(t, CLOSED_INO), DOUBT_ALL));
}

Test(doubts, closing_ends_all_waits_and_refuses_more)
{
    struct doubt_wait wait;
    commit(OPEN_INO, BYTES);
    cr_assert(doubts_await(t, OPEN_INO, &wait));
    cr_expect_eq(doubts_close(t), &wait);
    cr_expect_not(doubts_await(t, OPEN_INO, &wait));
    commit(CLOSED_INO, RIGHTS);
    cr_expect_eq(started, 1);
}

constexpr struct forced_reply REPLY = {OPEN_INO, THREAD, .end = 100, .until_ns = 50};

Test(doubts, an_overtaken_reply_is_not_forced_on_the_kernel)
{
    uint64_t slot = commit(OPEN_INO, BYTES);
    cr_expect_not(doubts_on_forced(t, REPLY, slot - 1));
    cr_expect_not(doubts_find_forced(t, OPEN_INO, 0, 0).ino);
    cr_expect(doubts_on_forced(t, REPLY, slot));
}

Test(doubts, a_forced_reply_ends_with_its_time_its_threads_next_request_or_a_measurement)
{
    struct forced_reply later = REPLY;
    cr_assert(doubts_on_forced(t, REPLY, FIRST_SLOT));
    cr_expect(doubts_find_forced(t, OPEN_INO, THREAD + 1, 49).end == REPLY.end);
    cr_expect_not(doubts_find_forced(t, CLOSED_INO, 0, 0).ino);
    cr_expect_not(doubts_find_forced(t, OPEN_INO, 0, 50).ino);

    cr_assert(doubts_on_forced(t, REPLY, FIRST_SLOT));
    cr_expect_not(doubts_find_forced(t, OPEN_INO, THREAD, 0).ino);

    later.until_ns++;
    cr_assert(doubts_on_forced(t, later, FIRST_SLOT));
    doubts_end_forced(t, &REPLY);
    cr_expect(doubts_find_forced(t, OPEN_INO, 0, 0).ino);
    doubts_end_forced(t, &later);
    cr_expect_not(doubts_find_forced(t, OPEN_INO, 0, 0).ino);
}

Test(doubts, a_size_that_is_lowered_below_a_write_is_in_doubt_until_the_replys_time_is_over)
{
    struct doubt all;
    uint64_t slot = commit(OPEN_INO, BYTES);
    cr_assert(doubts_on_forced(t, REPLY, slot));
    doubts_begin_round(t, OPEN_INO);
    doubts_on_lowered(t, &REPLY);
    cr_expect_null(doubts_end_round(t, OPEN_INO, true));
    cr_expect(doubts_find(t, OPEN_INO, &all) && all.may_be_large);
    doubts_tick(t, REPLY.until_ns);
    cr_assert_eq(started, 2);
    cr_expect_null(run_round(OPEN_INO));
    cr_expect_not(doubts_find(t, OPEN_INO, nullptr));
}
