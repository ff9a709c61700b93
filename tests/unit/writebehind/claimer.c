/* The decisions of the claimer. tests/model/writebehind.c tests them with the rest of the module.
 */
#include <criterion/criterion.h>

#include <errno.h>
#include <string.h>

#include "fs/attr.h"
#include "fs/writebehind/claimer.h"

enum { DIR = 50, OTHER = 51 };

static struct claimer c;
static struct claimer_effects out;
static uint64_t now_ns;
static const struct claimer_inodes inodes = {.inos = {7, DIR}};

/* The store applies a slot, and then has @generation. */
static void applied(struct claimer_generation generation)
{
    out.count = 0;
    claimer_on_applied(&c, c.applied + 1, &generation, true, now_ns, &out);
}

static void setup(void)
{
    now_ns = 1000 * NS_PER_S;
    claimer_init(&c, 0, 1, 0, 0);
    applied((struct claimer_generation){.number = 0});
}

TestSuite(claimer, .init = setup);

/* Makes a synchronous change in @dir. Returns true if the claimer requests a claim on the
 * directory, which must be for @generation. */
static bool claims_after_change_in(uint64_t dir, uint64_t generation)
{
    struct synchronous_change change;
    out.count = 0;
    (void)claimer_begin(&c, &change, &inodes);
    claimer_end(&c, &change, dir, now_ns, &out);
    if (out.count == 0)
        return false;
    cr_expect_eq(out.all[0].kind, CLAIMER_CLAIM);
    cr_expect_eq(out.all[0].number, dir);
    cr_expect_eq(out.all[0].generation, generation);
    claimer_on_claimed(&c, out.all[0].last + CLAIM_ENTRIES_MAX, now_ns);
    return true;
}

Test(claimer, claims_a_directory_after_its_second_change_there)
{
    cr_expect_not(claims_after_change_in(DIR, 0));
    cr_expect_not(claims_after_change_in(OTHER, 0));
    cr_expect(claims_after_change_in(DIR, 0));
    applied((struct claimer_generation){.number = 3});
    cr_expect(claims_after_change_in(OTHER, 3), "in the same generation");
    for (int i = 0; i < 5; i++)
        cr_expect_not(claims_after_change_in(FS_ROOT_INO, 3),
                      "the root directory is never claimed");
}

Test(claimer, continues_the_scan_for_unparented_files_while_changes_are_synchronous)
{
    for (uint64_t i = 0; i < 3; i++) {
        cr_assert(claims_after_change_in(DIR, 0) || claims_after_change_in(DIR, 0));
        cr_expect_eq(out.all[0].last, i * CLAIM_ENTRIES_MAX);
    }
}

/* Makes a synchronous change in DIR, which @generation has claimed. Returns true if the claimer
 * requests another claim. */
static bool claims_after_change_under(uint64_t generation)
{
    const struct claimer_inodes covered = {.inos = {7, DIR}, .dir_generation = generation};
    struct synchronous_change change;
    out.count = 0;
    (void)claimer_begin(&c, &change, &covered);
    claimer_end(&c, &change, DIR, now_ns, &out);
    if (out.count > 0)
        claimer_on_claimed(&c, 0, now_ns);
    return out.count > 0;
}

Test(claimer, rarely_repeats_a_claim_for_changes_that_it_covers)
{
    applied((struct claimer_generation){.number = 3});
    int claims = 0;
    for (int i = 0; i < 640; i++)
        claims += claims_after_change_under(3);
    cr_expect_eq(claims, 10);
    cr_expect_not(claims_after_change_under(3) || claims_after_change_in(DIR, 3));
    cr_expect_not(claims_after_change_under(3));
    cr_expect(claims_after_change_in(DIR, 3), "after the second change of an unparented file");
}

Test(claimer, claims_a_directory_again_after_the_end_of_its_generation)
{
    applied((struct claimer_generation){.number = 3});
    cr_expect_not(claims_after_change_under(3));
    applied((struct claimer_generation){.number = 3, .is_over = true});
    cr_expect_not(claims_after_change_under(3));
    cr_expect(claims_after_change_under(3));
    applied((struct claimer_generation){.number = 4});
    cr_expect_not(claims_after_change_under(3));
    cr_expect(claims_after_change_under(3), "the next generation lacks the directory");
}

Test(claimer, keeps_its_generation_while_it_makes_synchronous_changes_there)
{
    const struct claimer_generation generation = {.number = 3};
    applied(generation);
    for (int i = 0; i < 5; i++) {
        now_ns += CLAIMER_IDLE_NS - 1;
        applied(generation);
        cr_assert_eq(out.count, 0);
        cr_assert_not(claims_after_change_under(3));
    }
    now_ns += CLAIMER_IDLE_NS;
    applied(generation);
    cr_expect(out.count == 1 && out.all[0].kind == CLAIMER_YIELD);
}

/* [pause] Recalls DIR, and returns the seconds until it is claimed again. */
static uint64_t pause_s(uint64_t generation)
{
    applied((struct claimer_generation){.number = generation, .wanted = DIR});
    cr_assert_eq(out.all[0].kind, CLAIMER_YIELD);
    cr_expect_not(claims_after_change_in(OTHER, generation) ||
                      claims_after_change_in(OTHER, generation),
                  "a generation that is ending gets no new claims");
    applied((struct claimer_generation){.number = generation, .is_over = true});
    cr_expect(claims_after_change_in(OTHER, 0), "other directories are claimed again immediately");
    uint64_t since_ns = now_ns;
    while (!claims_after_change_in(DIR, 0))
        now_ns += NS_PER_S / 2;
    return (now_ns - since_ns) / NS_PER_S;
}

Test(claimer, backs_off_exponentially_from_a_recalled_directory)
{
    static const uint64_t seconds[] = {1, 2, 4, 8, 16, 32, 60, 60};
    for (size_t i = 0; i < ARRAY_COUNT(seconds); i++)
        cr_expect_eq(pause_s(i + 1), seconds[i], "%zu", i);
    now_ns += 130 * NS_PER_S;
    cr_expect_eq(pause_s(20), 1, "the backoff resets after a long time without recalls");
}

Test(claimer, claims_nothing_for_a_second_after_a_recall_of_all_claims)
{
    applied((struct claimer_generation){.number = 1, .wanted = FS_ROOT_INO});
    applied((struct claimer_generation){.number = 1, .is_over = true});
    cr_expect_not(claims_after_change_in(DIR, 0) || claims_after_change_in(DIR, 0));
    now_ns += NS_PER_S;
    cr_expect(claims_after_change_in(DIR, 0));
}

Test(claimer, no_directory_displaces_the_pause_after_a_recall_of_all_claims)
{
    applied((struct claimer_generation){.number = 1, .wanted = FS_ROOT_INO});
    applied((struct claimer_generation){.number = 1, .is_over = true});
    for (uint64_t dir = DIR; dir < DIR + CLAIMER_DIRECTORIES; dir++)
        cr_assert_not(claims_after_change_in(dir, 0) || claims_after_change_in(dir, 0));
}

Test(claimer, begins_a_new_generation_when_the_numbers_are_exhausted)
{
    applied((struct claimer_generation){.number = 1, .applied = TERM_CHANGES_MAX - 1});
    cr_expect_eq(out.count, 0);
    claimer_on_buffered(&c, 100, false, now_ns, &out);
    applied((struct claimer_generation){.number = 1, .applied = TERM_CHANGES_MAX});
    cr_assert_gt(out.count, 0);
    cr_expect_eq(out.all[out.count - 1].kind, CLAIMER_YIELD);
    applied((struct claimer_generation){.number = 1, .applied = TERM_CHANGES_MAX, .is_over = true});
    cr_expect(claims_after_change_in(DIR, 0) || claims_after_change_in(DIR, 0), "without a pause");
}

/* ---- the queue ---- */

static void expect_effect(uint32_t at, enum claimer_effect_kind kind, uint64_t number,
                          uint64_t last)
{
    cr_assert_lt(at, out.count);
    cr_expect_eq(out.all[at].kind, kind);
    cr_expect_eq(out.all[at].number, number);
    cr_expect_eq(out.all[at].last, last);
}

static void buffer(uint64_t count, uint32_t size)
{
    for (uint64_t i = 0; i < count; i++) {
        cr_assert_eq(claimer_choose(&c, true, &inodes), CLAIMER_WRITE_BEHIND);
        out.count = 0;
        claimer_on_buffered(&c, size, false, now_ns, &out);
        expect_effect(0, CLAIMER_SEND, c.queue.last, c.queue.last);
    }
    out.count = 0;
}

/* Generation 1 begins, and @count changes are buffered. */
static void begin_with(uint64_t count)
{
    applied((struct claimer_generation){.number = 1});
    buffer(count, 100);
}

Test(claimer, limits_the_number_of_queued_changes)
{
    begin_with(CLAIMER_WINDOW);
    cr_expect_eq(claimer_choose(&c, true, &inodes), CLAIMER_WAIT);
    applied((struct claimer_generation){.number = 1, .applied = 1});
    expect_effect(0, CLAIMER_DROP, 1, 0);
    buffer(1, 100);
}

Test(claimer, limits_the_size_of_the_queue)
{
    begin_with(0);
    buffer(CLAIMER_QUEUE_BYTES_MAX / MIB, MIB);
    cr_expect_eq(claimer_choose(&c, true, &inodes), CLAIMER_WAIT);
    applied((struct claimer_generation){.number = 1, .applied = 1});
    buffer(1, MIB);
}

Test(claimer, buffers_nothing_without_a_lease_or_while_the_generation_may_end)
{
    begin_with(1);
    cr_expect_eq(claimer_choose(&c, false, &inodes), CLAIMER_SYNCHRONOUS);
    claimer_on_ending(&c, c.applied + 1);
    cr_expect_eq(claimer_choose(&c, true, &inodes), CLAIMER_SYNCHRONOUS);
    cr_expect_not(claimer_may_read_own(&c));
    applied((struct claimer_generation){.number = 1});
    cr_expect(claimer_may_read_own(&c));
    buffer(1, 100);
}

Test(claimer, yields_to_a_proposed_recall_while_its_store_is_stalled)
{
    begin_with(2);
    claimer_on_recall(&c, 2, DIR);
    cr_expect_eq(claimer_choose(&c, true, &inodes), CLAIMER_WRITE_BEHIND, "another generation");
    claimer_on_recall(&c, 1, DIR);
    cr_expect_eq(claimer_choose(&c, true, &inodes), CLAIMER_SYNCHRONOUS);
    applied((struct claimer_generation){.number = 1});
    cr_expect_eq(out.count, 1);
    expect_effect(0, CLAIMER_YIELD, 3, 0);
    applied((struct claimer_generation){.number = 1, .applied = 2, .is_over = true});
    applied((struct claimer_generation){.number = 2});
    cr_expect_eq(claimer_choose(&c, true, &inodes), CLAIMER_WRITE_BEHIND, "the next generation");
}

Test(claimer, buffers_no_change_of_an_inode_with_a_synchronous_change_in_flight)
{
    struct synchronous_change change;
    begin_with(2);
    cr_expect_eq(claimer_begin(&c, &change, &inodes).number, 2);
    cr_expect_eq(claimer_choose(&c, true, &(struct claimer_inodes){.inos = {8, DIR}}),
                 CLAIMER_WAIT);
    cr_expect_eq(claimer_choose(&c, true, &(struct claimer_inodes){.inos = {8, OTHER}}),
                 CLAIMER_WRITE_BEHIND);
    claimer_end(&c, &change, 0, now_ns, &out);
    buffer(1, 100);
}

Test(claimer, keeps_a_confirmed_change_in_the_queue_until_it_is_applied)
{
    begin_with(2);
    struct barrier_position barrier = claimer_barrier(&c);
    claimer_on_confirmed(&c, 1);
    cr_expect(claimer_is_unconfirmed(&c, barrier));
    claimer_on_confirmed(&c, 2);
    cr_expect_not(claimer_is_unconfirmed(&c, barrier));
    cr_expect(claimer_is_queued(&c, barrier));
    buffer(1, 100);
    applied((struct claimer_generation){.number = 1, .applied = 2});
    cr_expect_not(claimer_is_queued(&c, barrier));
    barrier = claimer_barrier(&c);
    applied((struct claimer_generation){.number = 1, .applied = 3});
    cr_expect_not(claimer_is_unconfirmed(&c, barrier), "apply confirms too");
}

Test(claimer, discards_unconfirmed_changes_and_clears_their_barrier)
{
    begin_with(3);
    struct barrier_position barrier = claimer_barrier(&c);
    claimer_on_confirmed(&c, 1);
    applied((struct claimer_generation){.number = 1, .applied = 1, .is_over = true});
    cr_expect_eq(out.count, 2);
    expect_effect(0, CLAIMER_DROP, 1, 0);
    expect_effect(1, CLAIMER_DISCARD, 2, 3);
    cr_expect_not(claimer_is_queued(&c, barrier));
}

Test(claimer, reports_confirmed_changes_that_were_not_applied_as_lost)
{
    begin_with(4);
    claimer_on_confirmed(&c, 3);
    applied((struct claimer_generation){.number = 1, .applied = 1, .is_over = true});
    expect_effect(1, CLAIMER_LOST, 2, 3);
    expect_effect(2, CLAIMER_DISCARD, 2, 4);
    applied(c.generation);
    cr_expect_eq(out.count, 0);
}

Test(claimer, sends_a_change_again_that_overtook_its_predecessor)
{
    begin_with(3);
    claimer_on_result(&c, 1, 2, 2, EAGAIN, &out);
    expect_effect(0, CLAIMER_SEND, 2, 2);
    applied((struct claimer_generation){.number = 1, .applied = 2});
    out.count = 0;
    claimer_on_result(&c, 1, 2, 2, EAGAIN, &out);
    cr_expect_eq(out.count, 0, "another copy was applied");
}

Test(claimer, sends_a_batch_again_with_all_its_changes)
{
    begin_with(6);
    claimer_on_result(&c, 1, 3, 5, EAGAIN, &out);
    cr_expect_eq(out.count, 1);
    expect_effect(0, CLAIMER_SEND, 3, 5);
}

Test(claimer, hurries_each_change_once)
{
    begin_with(2);
    for (int i = 0; i < 2; i++)
        claimer_hurry(&c, claimer_barrier(&c), &out);
    cr_expect_eq(out.count, 1);
    expect_effect(0, CLAIMER_HURRY, 0, 0);
}

Test(claimer, yields_an_idle_generation)
{
    begin_with(1);
    now_ns += CLAIMER_IDLE_NS - 1;
    applied((struct claimer_generation){.number = 1, .applied = 1});
    cr_expect_eq(out.count, 1);
    now_ns++;
    applied(c.generation);
    expect_effect(0, CLAIMER_YIELD, 2, 0);
    cr_expect_eq(claimer_choose(&c, true, &inodes), CLAIMER_SYNCHRONOUS);
}

/* ---- held changes ---- */

static void hold(uint64_t count, uint32_t size)
{
    out.count = 0;
    for (uint64_t i = 0; i < count; i++)
        claimer_on_buffered(&c, size, true, now_ns, &out);
    cr_assert_eq(out.count, 0);
}

/* The last event has sent the changes from @first to @last, and no other. */
static void expect_sent(uint64_t first, uint64_t last)
{
    expect_effect(0, CLAIMER_SEND, first, last);
    out.count = 0;
    claimer_send_held(&c, &out);
    cr_expect_eq(out.count, 0);
}

Test(claimer, sends_held_changes_once_there_are_enough)
{
    begin_with(0);
    for (uint64_t sent = 0; sent <= CLAIMER_HELD_MAX; sent += CLAIMER_HELD_MAX) {
        hold(CLAIMER_HELD_MAX - 1, 100);
        claimer_on_buffered(&c, 100, true, now_ns, &out);
        expect_sent(sent + 1, sent + CLAIMER_HELD_MAX);
    }
}

Test(claimer, sends_held_changes_once_they_are_large_enough)
{
    begin_with(0);
    for (uint64_t sent = 0; sent <= 2; sent += 2) {
        hold(1, CLAIMER_HELD_BYTES_MAX - 1);
        claimer_on_buffered(&c, 1, true, now_ns, &out);
        expect_sent(sent + 1, sent + 2);
    }
}

Test(claimer, sends_held_changes_with_a_change_that_cannot_be_held)
{
    begin_with(1);
    hold(2, 100);
    claimer_on_buffered(&c, 100, false, now_ns, &out);
    expect_sent(2, 4);
}

Test(claimer, sends_held_changes_on_request_but_not_when_a_slot_is_applied)
{
    begin_with(1);
    hold(2, 100);
    applied((struct claimer_generation){.number = 1, .applied = 1});
    cr_expect_eq(out.count, 1);
    expect_effect(0, CLAIMER_DROP, 1, 0);
    out.count = 0;
    claimer_send_held(&c, &out);
    expect_sent(2, 3);
}

Test(claimer, sends_held_changes_before_it_yields_to_a_recall)
{
    begin_with(0);
    hold(2, 100);
    applied((struct claimer_generation){.number = 1, .wanted = DIR});
    expect_effect(1, CLAIMER_YIELD, 3, 0);
    expect_sent(1, 2);
}

Test(claimer, sends_no_held_change_without_a_session_or_after_the_end_of_the_generation)
{
    begin_with(0);
    hold(2, 100);
    claimer_on_returned(&c, 2);
    claimer_on_applied(&c, c.applied + 1, &(struct claimer_generation){.number = 1}, false, now_ns,
                       &out);
    claimer_send_held(&c, &out);
    cr_expect_eq(out.count, 0);
    applied((struct claimer_generation){.number = 1, .is_over = true});
    claimer_send_held(&c, &out);
    cr_expect(out.count == 0 && claimer_has_late(&c));
}

/* ---- after a restart ---- */

Test(claimer, sends_a_long_inherited_queue_in_windows_before_it_yields)
{
    const uint64_t last = CLAIMER_WINDOW + 10;
    struct claimer_generation g = {.number = 1, .wanted = DIR};
    claimer_init(&c, 1, 1, last, last);
    claimer_on_applied(&c, 1, &g, false, now_ns, &out);
    cr_expect_eq(out.count, 0, "the session is not open");
    applied(g);
    cr_expect_eq(out.count, 1);
    expect_effect(0, CLAIMER_SEND, 1, CLAIMER_WINDOW);
    g.applied = 10;
    applied(g);
    expect_effect(1, CLAIMER_SEND, CLAIMER_WINDOW + 1, last);
    expect_effect(2, CLAIMER_YIELD, last + 1, 0);
}

Test(claimer, yields_a_generation_that_the_buffer_does_not_know)
{
    claimer_init(&c, 0, 1, 0, 0);
    applied((struct claimer_generation){.number = 4, .applied = 9});
    expect_effect(0, CLAIMER_YIELD, 10, 0);
}

/* ---- speculative claims ---- */

static bool speculates(uint64_t dir, enum claimer_effect_kind kind)
{
    out.count = 0;
    claimer_speculate(&c, dir, now_ns, &out);
    return out.count == 1 && out.all[0].kind == kind && out.all[0].number == dir;
}

Test(claimer, speculates_in_one_batch_at_a_time_once_it_has_a_generation)
{
    cr_assert_eq(claimer_speculation_room(&c, now_ns), 1);
    cr_expect(speculates(DIR, CLAIMER_CLAIM));
    cr_expect_eq(claimer_speculation_room(&c, now_ns), 0);
    applied((struct claimer_generation){.number = 3});
    claimer_on_claimed(&c, 0, now_ns);
    cr_assert_eq(claimer_speculation_room(&c, now_ns), CLAIMER_SPECULATIVE_MAX);
    cr_expect(speculates(OTHER, CLAIMER_SPECULATE) && speculates(OTHER + 1, CLAIMER_SPECULATE));
    cr_expect_eq(out.all[0].generation, 3);
    claimer_on_speculated(&c);
    cr_expect_eq(claimer_speculation_room(&c, now_ns), 0);
    claimer_on_speculated(&c);
    cr_expect_eq(claimer_speculation_room(&c, now_ns), CLAIMER_SPECULATIVE_MAX);
    claimer_on_recall(&c, 3, DIR);
    cr_expect_eq(claimer_speculation_room(&c, now_ns), 0);
}

Test(claimer, backs_off_from_all_speculation_after_recalls_of_different_directories)
{
    for (uint64_t i = 0; i < 4; i++) {
        applied((struct claimer_generation){.number = i + 1});
        cr_assert(speculates(DIR + i, CLAIMER_SPECULATE));
        claimer_on_speculated(&c);
        applied((struct claimer_generation){.number = i + 1, .wanted = DIR + i});
        applied((struct claimer_generation){.number = i + 1, .is_over = true});
        now_ns += NS_PER_S << i;
        cr_expect_eq(claimer_speculation_room(&c, now_ns - 1), 0);
        cr_expect_eq(claimer_speculation_room(&c, now_ns), 1);
    }
}

Test(claimer, continues_to_speculate_after_the_recall_of_an_ordinary_claim)
{
    applied((struct claimer_generation){.number = 1});
    cr_assert(speculates(OTHER, CLAIMER_SPECULATE));
    claimer_on_speculated(&c);
    applied((struct claimer_generation){.number = 1, .wanted = DIR});
    applied((struct claimer_generation){.number = 1, .is_over = true});
    cr_expect_eq(claimer_speculation_room(&c, now_ns), 1);

    applied((struct claimer_generation){.number = 2, .wanted = OTHER});
    applied((struct claimer_generation){.number = 2, .is_over = true});
    cr_expect_eq(claimer_speculation_room(&c, now_ns), 1, "an earlier generation counts");
}

Test(claimer, backs_off_after_the_recall_of_any_recent_speculative_claim)
{
    applied((struct claimer_generation){.number = 1});
    for (uint64_t i = 0; i < 1000; i++) {
        cr_assert(speculates(OTHER + i, CLAIMER_SPECULATE));
        claimer_on_speculated(&c);
    }
    applied((struct claimer_generation){.number = 1, .wanted = OTHER + 750});
    applied((struct claimer_generation){.number = 1, .is_over = true});
    cr_expect_eq(claimer_speculation_room(&c, now_ns), 0);
}

Test(claimer, does_not_speculate_on_a_recalled_directory)
{
    applied((struct claimer_generation){.number = 1, .wanted = DIR});
    applied((struct claimer_generation){.number = 1, .is_over = true});
    cr_assert_eq(claimer_speculation_room(&c, now_ns), 1);
    cr_expect_not(speculates(DIR, CLAIMER_CLAIM));
    cr_expect(speculates(OTHER, CLAIMER_CLAIM));
}

/* ---- single files ---- */

/* Returns the number of synchronous writes after which @file is claimed, or 0. */
static int writes_until_claim(uint64_t file, uint64_t dir)
{
    out.count = 0;
    for (int writes = 1; writes < 20; writes++) {
        claimer_on_written(&c, file, dir, now_ns, &out);
        if (out.count == 0)
            continue;
        cr_expect(out.all[0].kind == CLAIMER_CLAIM && out.all[0].number == file);
        claimer_on_claimed(&c, 0, now_ns);
        return writes;
    }
    return 0;
}

static void recall(uint64_t ino)
{
    uint64_t number = c.generation.number + 1;
    applied((struct claimer_generation){.number = number, .wanted = ino});
    applied((struct claimer_generation){.number = number, .is_over = true});
}

Test(claimer, claims_a_file_only_if_it_cannot_claim_the_directory)
{
    cr_expect_eq(writes_until_claim(7, FS_ROOT_INO), 8);
    cr_expect_eq(writes_until_claim(8, DIR), 0);
    recall(DIR);
    cr_expect_eq(writes_until_claim(DIR + CLAIMER_DIRECTORIES, DIR), 8);
    cr_expect_eq(writes_until_claim(8, DIR), 8, "a file does not evict the pause of a directory");
}

Test(claimer, only_the_first_recall_of_a_file_pauses_the_other_files)
{
    cr_assert(writes_until_claim(7, FS_ROOT_INO));
    recall(7);
    cr_expect_not(writes_until_claim(8, FS_ROOT_INO));
    now_ns += NS_PER_S;
    cr_assert(writes_until_claim(7, FS_ROOT_INO));
    recall(7);
    cr_expect(writes_until_claim(8, FS_ROOT_INO));
    now_ns += NS_PER_S;
    cr_expect_not(writes_until_claim(7, FS_ROOT_INO));
    now_ns += NS_PER_S;
    cr_expect(writes_until_claim(7, FS_ROOT_INO));
}

Test(claimer, recalls_of_new_files_stop_neither_a_log_nor_a_long_file)
{
    cr_assert(writes_until_claim(7, FS_ROOT_INO));
    for (uint64_t file = 100; file < 110; file++) {
        cr_assert(writes_until_claim(file, FS_ROOT_INO) || writes_until_claim(file, FS_ROOT_INO));
        recall(file);
        cr_expect_eq(writes_until_claim(7, FS_ROOT_INO), 8);
    }
    cr_expect_not(writes_until_claim(8, FS_ROOT_INO), "a short file gets no claim");
}

Test(claimer, a_claim_of_a_file_that_lasts_a_second_resets_its_backoff)
{
    for (int i = 0; i < 5; i++) {
        cr_assert_eq(writes_until_claim(7, FS_ROOT_INO), 8);
        recall(7);
        cr_assert_not(writes_until_claim(7, FS_ROOT_INO));
        now_ns += NS_PER_S;
        cr_assert(writes_until_claim(7, FS_ROOT_INO));
        now_ns += NS_PER_S;
        recall(7);
    }
}

Test(claimer, a_single_file_depends_on_itself_and_on_the_names_of_its_directory)
{
    const struct claimer_inodes single = {.inos = {7, DIR}, .is_single = true};
    const struct {
        struct claimer_inodes in_flight;
        enum claimer_path path;
    } cases[] = {
        {{.inos = {7, DIR}}, CLAIMER_WAIT},
        {{.inos = {8, DIR}}, CLAIMER_WRITE_BEHIND},
        {{.inos = {DIR}, .has_names = true}, CLAIMER_SYNCHRONOUS},
        {{.inos = {OTHER}, .has_names = true}, CLAIMER_WRITE_BEHIND},
    };
    applied((struct claimer_generation){.number = 1});
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct synchronous_change change;
        (void)claimer_begin(&c, &change, &cases[i].in_flight);
        cr_expect_eq(claimer_choose(&c, true, &single), cases[i].path, "%zu", i);
        claimer_end(&c, &change, 0, now_ns, &out);
    }
}

static void write_short_files(void)
{
    for (uint64_t file = 1000; file < 1000 + 2 * CLAIMER_FILES; file++)
        claimer_on_written(&c, file, FS_ROOT_INO, ++now_ns, &out);
}

Test(claimer, short_files_evict_no_claimed_or_recalled_file)
{
    const uint64_t file = DIR + CLAIMER_DIRECTORIES;
    for (int i = 0; i < 2; i++, now_ns += NS_PER_S) {
        cr_assert(writes_until_claim(file, FS_ROOT_INO));
        write_short_files();
        recall(file);
        write_short_files();
    }
    cr_expect_not(writes_until_claim(file, FS_ROOT_INO), "the second pause lasts 2 s");
}

Test(claimer, claimed_files_leave_room_for_two_new_logs)
{
    for (uint64_t file = 100; file < 100 + CLAIMER_FILES; file++, now_ns++)
        cr_assert(writes_until_claim(file, FS_ROOT_INO));
    out.count = 0;
    for (uint64_t i = 0; i < 16; i++)
        claimer_on_written(&c, 7 + i % 2, FS_ROOT_INO, ++now_ns, &out);
    cr_expect_eq(out.count, 1);
}

/* ---- early changes ---- */

static bool may_return(uint64_t number)
{
    return claimer_may_return(&c, true, (struct barrier_position){1, number});
}

Test(claimer, lets_a_change_return_only_behind_returned_or_confirmed_ones)
{
    begin_with(4);
    cr_expect(may_return(1) && !may_return(2));
    claimer_on_returned(&c, 1);
    cr_expect(!may_return(1) && may_return(2) && !may_return(3));
    cr_expect_eq(claimer_count_returned(&c), 1);
    claimer_on_confirmed(&c, 2);
    cr_expect(may_return(3) && claimer_count_returned(&c) == 0);
    cr_expect_not(claimer_may_return(&c, true, (struct barrier_position){2, 3}));
}

Test(claimer, lets_no_change_return_if_another_host_may_get_its_file)
{
    begin_with(1);
    cr_expect_not(claimer_may_return(&c, false, claimer_barrier(&c)), "without a lease");
    claimer_on_ending(&c, c.applied + 1);
    cr_expect_not(may_return(1));
    applied(c.generation);
    cr_expect(may_return(1), "the end has failed");
    claimer_on_recall(&c, 1, DIR);
    cr_expect_not(may_return(1));
}

/* The generation ends with three changes, of which two have returned early. */
static void end_with_early_changes(uint64_t confirmed)
{
    begin_with(3);
    claimer_on_returned(&c, 2);
    if (confirmed)
        claimer_on_confirmed(&c, confirmed);
    cr_expect_not(claimer_has_late(&c));
    applied((struct claimer_generation){.number = 1, .is_over = true});
}

Test(claimer, keeps_its_queue_and_claims_nothing_until_the_late_changes_are_counted)
{
    end_with_early_changes(0);
    cr_expect(out.count == 0 && claimer_has_late(&c) && !may_return(3));
    cr_expect_not(claims_after_change_in(DIR, 0) || claims_after_change_in(DIR, 0));
    applied((struct claimer_generation){.number = 1, .applied = 1, .is_over = true});
    cr_expect(out.count == 1 && claimer_has_late(&c));
    expect_effect(0, CLAIMER_DROP, 1, 0);
    applied((struct claimer_generation){.number = 1, .applied = 2, .is_over = true});
    cr_expect(out.count == 2 && !claimer_has_late(&c));
    expect_effect(0, CLAIMER_DROP, 2, 0);
    expect_effect(1, CLAIMER_DISCARD, 3, 3);
    cr_expect(claims_after_change_in(DIR, 0));
}

Test(claimer, loses_the_early_changes_behind_a_lost_one)
{
    end_with_early_changes(1);
    expect_effect(0, CLAIMER_LOST, 1, 2);
    expect_effect(1, CLAIMER_DISCARD, 1, 3);
    cr_expect_not(claimer_has_late(&c));
}

Test(claimer, counts_the_late_changes_as_lost_if_they_are_given_up)
{
    end_with_early_changes(0);
    claimer_lose_late(&c, &out);
    expect_effect(0, CLAIMER_LOST, 1, 2);
    expect_effect(1, CLAIMER_DISCARD, 1, 3);
    cr_expect_not(claimer_has_late(&c));
}
