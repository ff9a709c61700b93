/* The write-behind module on a simulated log (tests/support/writebehind/writebehind_sim.h), which
 * checks every reply: first one history for each rule, then random ones. PAXFS_SEED selects the
 * first random history, and PAXFS_HISTORIES sets their number. */
#include <criterion/criterion.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/prng.h"
#include "base/level.h"
#include "fs/store/claims.h"
#include "fs/writebehind/claimer.h"
#include "fs/writebehind/recall.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"
#include "tests/support/writebehind/writebehind_sim.h"

/* ---- one history for each rule ---- */

static void claim(void)
{
    for (int i = 0; i < 2; i++) {
        sim_call(SIM_APPEND, 0);
        sim_settle();
    }
    cr_assert_not_null(sim_generation());
}

static void setup(void)
{
    sim_init(0);
    claim();
}

TestSuite(rule, .init = setup);

/* The call's command is in `sent`, if it has one. */
static struct sim_call *call(enum sim_kind kind)
{
    struct sim_call *c = sim_call(kind, 0);
    sim_loop();
    return c;
}

/* All sent and proposed commands pass, and the host is notified. */
static void pass_all(void)
{
    while (sim.sent_count > 0)
        sim_propose(0, false);
    sim_pass(sim.proposed);
    sim_view(sim.proposed);
}

static void choose_all(void)
{
    pass_all();
    sim_decide(sim.proposed);
    sim_view(sim.proposed);
}

static void apply_proposed(void)
{
    sim_decide(sim.proposed);
    while (sim.own.slot < sim.decided) {
        sim_commit(sim.decided);
        sim_announce(false);
    }
}

static struct sim_call *returned_change(void)
{
    struct sim_call *c = call(SIM_APPEND);
    cr_assert_not(c->ended);
    pass_all();
    cr_assert(c->ended && c->error == 0);
    return c;
}

/* Finishes the history, in which @c must succeed. */
static void finish_with(const struct sim_call *c)
{
    sim_finish();
    cr_expect_eq(c->error, 0);
    cr_expect_eq(sim.seen.losses, 0);
}

Test(rule, a_change_returns_when_its_slot_passes_and_fsync_when_it_is_chosen)
{
    returned_change();
    struct sim_call *fsync = call(SIM_FSYNC);
    pass_all();
    cr_expect_not(fsync->ended);
    choose_all();
    cr_expect_eq(sim.seen.early_syncs, 1);
    finish_with(fsync);
}

Test(rule, fsync_fails_if_its_change_is_chosen_behind_the_end_of_the_generation)
{
    returned_change();
    sim_forget();
    sim_propose_end();
    struct sim_call *fsync = call(SIM_FSYNC);
    choose_all();
    cr_expect_not(fsync->ended);
    sim_finish();
    cr_expect_eq(fsync->error, EIO);
}

Test(rule, a_synchronous_change_waits_for_apply_although_earlier_changes_are_chosen)
{
    returned_change();
    call(SIM_FSYNC);
    choose_all();
    struct sim_call *durable = call(SIM_DURABLE);
    cr_expect_not_null(durable->request.passing.list);
    finish_with(durable);
}

Test(rule, a_write_that_an_fsync_will_follow_asks_for_the_sync_itself)
{
    for (int i = 0; i < 3; i++) {
        returned_change();
        struct sim_call *fsync = call(SIM_FSYNC);
        cr_expect_eq(sim.sent_count, i < 2, "only the first two need a no-op");
        choose_all();
        cr_expect(fsync->ended);
    }
    sim_finish();
}

Test(rule, a_change_that_overtakes_its_predecessor_is_not_confirmed)
{
    call(SIM_APPEND);
    struct sim_call *second = call(SIM_APPEND);
    sim_propose(1, false);
    pass_all();
    cr_expect_not(second->ended);
    finish_with(second);
}

Test(rule, a_change_under_a_used_sequence_number_is_not_confirmed)
{
    call(SIM_APPEND);
    struct sim_call *second = call(SIM_APPEND);
    sim_propose(1, true);
    sim_propose(0, false);
    apply_proposed();
    pass_all(); /* the copy only repeats EAGAIN */
    cr_expect_not(second->ended);
    finish_with(second);
}

static void runs_again_after(void (*propose_end)(void))
{
    struct sim_call *c = call(SIM_APPEND);
    propose_end();
    sim_call_other(SIM_APPEND, 0);
    pass_all();
    cr_expect_not(c->ended);
    finish_with(c);
    cr_expect_eq(c->generation, 0, "it was synchronous");
}

Test(rule, a_change_behind_the_end_of_its_generation_runs_again)
{
    runs_again_after(sim_propose_end);
}

Test(rule, a_change_behind_the_expiry_of_its_session_runs_again)
{
    runs_again_after(sim_propose_expiry);
}

Test(rule, a_change_does_not_run_again_for_an_end_that_is_only_proposed)
{
    struct sim_call *c = call(SIM_APPEND);
    sim_propose_end();
    sim_tick(NS_PER_MS);
    sim_loop();
    sim_elect();
    finish_with(c);
    cr_expect_neq(c->generation, 0);
}

Test(rule, a_read_and_an_error_wait_for_the_change_that_they_show)
{
    call(SIM_APPEND);
    call(SIM_LINK);
    struct sim_call *error = call(SIM_LINK), *read = call(SIM_READ);
    cr_expect(!error->ended && !read->ended);
    pass_all();
    sim_resend();
    cr_expect(read->ended && error->error == EEXIST);
    finish_with(read);
}

Test(rule, an_error_is_computed_again_if_its_cause_is_discarded)
{
    struct sim_call *first = call(SIM_LINK), *second = call(SIM_LINK);
    sim_cancel(first);
    sim_propose_end();
    finish_with(second);
    cr_expect_eq(first->error, ECANCELED);
}

Test(rule, a_held_read_is_not_starved_by_later_changes)
{
    call(SIM_APPEND);
    struct sim_call *read = call(SIM_READ), *later = call(SIM_APPEND);
    cr_expect_eq(sim.sent_count, 1);
    pass_all();
    cr_expect_not(read->is_held);
    finish_with(later);
}

Test(rule, calls_behind_a_discarded_change_continue)
{
    call(SIM_APPEND);
    struct sim_call *fsync = call(SIM_FSYNC);
    sim_propose_end();
    finish_with(fsync);
}

Test(rule, the_scan_restarts_when_the_ballot_changes)
{
    struct sim_call *c = call(SIM_APPEND);
    sim_call_other(SIM_APPEND, 1);
    sim_pass(sim.proposed);
    sim_view(sim.proposed);
    sim_forget();
    sim_propose_end();
    pass_all();
    cr_expect_not(c->ended);
    finish_with(c);
}

Test(rule, a_resent_call_waits_for_its_confirmation)
{
    struct sim_call *c = call(SIM_APPEND);
    for (int i = 0; i < 2; i++) {
        sim_restart(SIM_KILL);
        sim_resend();
        cr_expect_not(c->ended);
    }
    finish_with(c);
    cr_expect_neq(c->generation, 0);
}

Test(rule, a_resent_call_runs_again_if_its_change_was_discarded)
{
    struct sim_call *c = call(SIM_APPEND);
    sim_propose_end();
    sim_call_other(SIM_APPEND, 0);
    sim_decide(sim.proposed);
    sim_commit(sim.decided);
    sim.kill_in = 2; /* after the commit that discards the change */
    sim_announce(false);
    cr_assert(sim.is_dead);
    sim_restart(SIM_KILL);
    finish_with(c);
}

Test(rule, a_snapshot_from_before_the_session_does_not_fence_an_inherited_command)
{
    sim_propose_expiry();
    call(SIM_DURABLE);
    sim_settle();
    struct sim_call *c = call(SIM_DURABLE);
    pass_all();
    sim_restart(SIM_KILL);
    sim_resend();
    sim_loop();
    sim_commit(sim.own.slot + 1);
    sim_announce(true);
    finish_with(c);
}

Test(rule, no_change_is_buffered_beside_an_inherited_command_that_is_submitted_again)
{
    sim_propose_expiry();
    struct sim_call *inherited = call(SIM_DURABLE);
    sim_restart(SIM_KILL);
    sim_resend();
    for (int i = 0; i < 2; i++) { /* it is fenced, and a new session opens */
        sim_loop();
        pass_all();
        apply_proposed();
    }
    sim_loop();
    cr_assert(sim.sent_count == 1 && !inherited->ended);
    const struct sim_command delayed = sim.sent[--sim.sent_count];
    claim();
    struct sim_call *later = call(SIM_APPEND);
    sim_send(&delayed);
    sim_propose(sim.sent_count - 1, false);
    pass_all();
    finish_with(later);
}

/* The residual case: the slot of a returned change is forgotten, and the generation ends first. */
static void lose_passed_slots(void)
{
    sim_forget();
    sim_propose_end();
    sim_settle();
    cr_expect_eq(sim.seen.losses, 1);
}

Test(rule, a_loss_stops_the_mount_until_it_is_mounted_again)
{
    returned_change();
    struct sim_call *behind = call(SIM_DURABLE), *fsync = call(SIM_FSYNC);
    lose_passed_slots();
    cr_expect(behind->error == EIO && fsync->error == EIO);
    sim_restart(SIM_KILL);
    sim_settle();
    cr_expect_eq(call(SIM_APPEND)->error, EIO);
    sim_remount();
    struct sim_call *later = call(SIM_APPEND);
    sim_finish();
    cr_expect_eq(later->error, 0);
}

Test(rule, the_next_daemon_detects_the_loss_of_a_returned_change)
{
    returned_change();
    sim_restart(SIM_KILL);
    lose_passed_slots();
    sim_finish();
}

Test(rule, a_forgotten_change_is_sent_again_from_the_saved_queue)
{
    struct sim_call *c = returned_change();
    sim_restart(SIM_STOP);
    sim_forget();
    finish_with(c);
}

Test(rule, a_saved_queue_may_be_older_than_the_log)
{
    call(SIM_APPEND);
    sim_restart(SIM_STOP);
    sim.sent_count = 1; /* the command of the previous daemon */
    sim_propose(0, false);
    sim_restart(SIM_STOP);
    char path[128], copy[128];
    snprintf(path, sizeof path, "%s/ahead", sim.own.dir);
    snprintf(copy, sizeof copy, "%s/copy", sim.own.dir);
    cr_assert_eq(link(path, copy), 0);
    sim_settle();
    call(SIM_DURABLE); /* from which the daemon learns the cluster's time */
    sim_settle();
    returned_change();
    apply_proposed();
    cr_assert_eq(rename(copy, path), 0); /* it stays while the queue is never empty */
    sim_restart(SIM_POWER_CUT);
    sim_settle();
    call(SIM_DURABLE);
    sim_settle();
    finish_with(call(SIM_APPEND));
}

Test(rule, a_full_buffer_causes_no_loss)
{
    returned_change();
    sim.is_buffer_full = true;
    struct sim_call *c = call(SIM_APPEND);
    sim_settle();
    cr_expect(c->ended && c->error == 0);
    sim_tick(CLAIMER_IDLE_NS);
    for (int i = 0; i < 3; i++) { /* enough for another claim */
        sim_settle();
        call(SIM_APPEND);
    }
    sim_settle();
    sim_restart(SIM_KILL);
    finish_with(c);
}

Test(rule, a_host_that_rejoins_continues_if_its_changes_are_in_the_log)
{
    returned_change();
    sim_restart(SIM_REJOIN);
    finish_with(call(SIM_FSYNC));
}

Test(rule, a_host_that_rejoins_detects_a_loss)
{
    returned_change();
    sim_restart(SIM_REJOIN);
    sim_forget();
    struct sim_call *fsync = call(SIM_FSYNC);
    sim_finish();
    cr_expect(fsync->error == EIO && sim.seen.losses == 1);
}

/* The other host recalls the generation for 0.6 s after a crash of its claimer. Its first command
 * waits 0.5 s for the claimer's read lease. */
static void recall_after_crash(bool is_after_election)
{
    struct recall recall = {0};
    for (uint64_t ms = 1; ms < 600 && sim_generation(); ms += 10) {
        const struct host_term *t = sim_generation();
        uint64_t ns = ms * NS_PER_MS;
        struct recalled seen = {.term = t->number,
                                .ahead = t->ahead,
                                .is_wanted = t->wanted != 0,
                                .is_after_election = is_after_election,
                                .silent_ns = ns,
                                .away_ns = ns};
        enum recall_step step = recall_next(&recall, &seen, sim.now_ns + ns);
        if (step == RECALL_WANT)
            sim_propose_other(
                &(struct fs_command){.op = FS_WANT, .term = seen.term, .parent = sim.dirs[0]});
        else if (step == RECALL_END)
            sim_propose_end();
        if (ms < 500)
            continue;
        sim_decide(sim.proposed);
        recall_on_answer(&recall, seen.term, sim.now_ns + ns);
    }
}

Test(rule, the_early_end_of_a_silent_hosts_generation_loses_nothing)
{
    returned_change();
    struct sim_call *unconfirmed = call(SIM_APPEND);
    recall_after_crash(true);
    cr_expect_null(sim_generation());
    sim_restart(SIM_KILL);
    finish_with(unconfirmed);
}

Test(rule, after_an_election_a_silent_host_has_time_to_resend)
{
    struct sim_call *c = returned_change();
    sim_forget();
    recall_after_crash(false);
    sim_restart(SIM_KILL);
    finish_with(c);
}

/* ---- a light member ---- */

static struct sim_call *fetching_change(void)
{
    sim_init_with(0, STORE_LIGHT);
    claim();
    sim_call(SIM_APPEND, 1); /* evicts the chunk of the first file */
    sim_settle();
    struct sim_call *c = call(SIM_APPEND);
    cr_assert(c->is_fetching && sim.sent_count == 0);
    return c;
}

Test(light, a_change_of_an_uncached_chunk_is_buffered_after_its_fetch)
{
    struct sim_call *c = fetching_change();
    sim_end_fetch(c, SIM_FETCH_CACHED);
    sim_settle();
    finish_with(returned_change());
    cr_expect(c->generation != 0 && sim.seen.fetches == 1);
}

Test(light, a_change_is_synchronous_after_a_failed_fetch)
{
    struct sim_call *c = fetching_change();
    sim_end_fetch(c, SIM_FETCH_FAILED);
    finish_with(c);
    cr_expect(c->generation == 0 && sim.seen.fetches == 1);
}

Test(light, a_change_is_synchronous_after_a_third_miss)
{
    struct sim_call *c = fetching_change();
    sim_end_fetch(c, SIM_FETCH_EVICTED);
    sim_end_fetch(c, SIM_FETCH_EVICTED);
    finish_with(c);
    cr_expect(c->generation == 0 && sim.seen.fetches == 2);
}

Test(light, a_change_that_is_cancelled_during_its_fetch_has_no_effect)
{
    struct sim_call *c = fetching_change();
    sim_cancel(c);
    cr_expect_not(c->ended); /* the fetch still owns the request */
    sim_finish();
    cr_expect(c->error == ECANCELED && c->slot == 0);
}

/* ---- buffered writes ---- */

TestSuite(stream, .init = setup);

static struct sim_stream *buffered_write(size_t index)
{
    struct sim_stream *s = sim_stream_call(index, false);
    cr_assert(!s->is_busy && s->error == 0 && s->passed < s->returned);
    return s;
}

static void send_held(void)
{
    sim_tick(NS_PER_MS);
    sim_loop();
}

static void finish_streams(void)
{
    sim_finish();
    for (const struct sim_stream *s = sim.streams; s < sim.streams + SIM_STREAMS; s++)
        sim_check(!s->is_busy && !s->error && s->passed == s->returned, "a stream is incomplete");
}

Test(stream, the_next_tick_sends_the_writes_of_two_files_in_one_command)
{
    for (size_t i = 0; i < 20; i++)
        buffered_write(i % 2);
    sim_loop();
    cr_expect_eq(sim.sent_count, 0);
    send_held();
    cr_expect_eq(sim.sent_count, 1);
    finish_streams();
    cr_expect_eq(sim.seen.joined, 18);
}

Test(stream, a_close_sends_the_writes_and_waits_until_they_are_confirmed)
{
    buffered_write(0);
    buffered_write(0);
    const struct sim_stream *s = sim_stream_call(0, true);
    sim_loop();
    cr_assert(s->is_busy && sim.sent_count == 1);
    pass_all();
    cr_expect_not(s->is_busy);
    cr_expect_not(sim_stream_call(0, true)->is_busy, "another close has nothing to wait for");
    finish_streams();
}

Test(stream, a_close_waits_for_late_writes_even_across_a_restart)
{
    buffered_write(0);
    const struct sim_stream *s = sim_stream_call(0, true);
    sim_propose_end();
    apply_proposed();
    cr_expect(s->is_busy);
    sim_restart(SIM_KILL);
    sim_resend();
    cr_expect(s->is_busy);
    finish_streams();
    cr_expect_eq(sim.seen.late_streamed, 1);
}

Test(stream, a_batch_that_overtakes_its_predecessor_is_sent_again_with_all_its_changes)
{
    for (int i = 1; i <= 6; i++) {
        buffered_write(0);
        if (i % 3 == 0)
            send_held();
    }
    const struct sim_stream *s = sim_stream_call(0, true);
    sim_propose(1, false);
    pass_all();
    cr_expect(s->is_busy && s->passed == 3);
    apply_proposed();
    sim_loop();
    pass_all();
    cr_assert_eq(s->passed, 6);
    cr_expect_not(s->is_busy);
    finish_streams();
    cr_expect_eq(sim.seen.resent_batches, 1);
}

Test(stream, a_no_op_sends_the_earlier_writes_and_is_acknowledged_only_when_they_are_confirmed)
{
    buffered_write(0);
    sim_propose_other(&(struct fs_command){.op = FS_FORGET});
    sim_loop();
    cr_expect_eq(sim.sent_count, 1);
    cr_expect_eq(writebehind_ack_limit(sim.writebehind), sim.proposed - 1);
    buffered_write(0);
    pass_all();
    cr_expect_eq(writebehind_ack_limit(sim.writebehind), UINT64_MAX);
    finish_streams();
}

Test(stream, a_recall_sends_the_held_writes_without_a_tick)
{
    const struct sim_stream *s = buffered_write(0);
    sim_propose_other(&(struct fs_command){
        .op = FS_WANT, .term = sim_generation()->number, .parent = sim.dirs[0]});
    sim_loop();
    pass_all();
    cr_expect_eq(s->passed, s->returned);
    finish_streams();
}

/* No time passes, so only the call can have sent the write. */
static void check_barrier(enum sim_kind kind)
{
    const struct sim_stream *s = buffered_write(0);
    const struct sim_call *c = call(kind);
    for (int i = 0; i < 3 && !c->ended; i++) {
        choose_all();
        apply_proposed();
        sim_loop();
    }
    cr_assert(c->ended && c->error == 0);
    cr_assert_eq(s->passed, s->returned, "the call has returned before the buffered write");
    finish_streams();
}

Test(stream, fsync_waits_for_the_held_writes)
{
    check_barrier(SIM_FSYNC);
}

Test(stream, a_synchronous_change_waits_for_the_held_writes)
{
    check_barrier(SIM_DURABLE);
}

Test(stream, a_change_of_another_file_waits_for_the_held_writes)
{
    check_barrier(SIM_APPEND);
}

Test(stream, a_full_cluster_accepts_a_write_that_has_returned)
{
    buffered_write(0);
    sim_propose_other(&(struct fs_command){.op = FS_SET_CAPACITY, .capacity = 1});
    writebehind_allow(sim.writebehind, false);
    apply_proposed();
    finish_streams();
}

Test(stream, a_refused_write_ends_the_later_ones_and_fails_the_close)
{
    struct sim_stream *s = buffered_write(0);
    send_held();
    buffered_write(0);
    sim_propose_expiry();
    sim_propose_other(&(struct fs_command){
        .op = FS_UNLINK, .parent = sim.dirs[0], .name = "first", .name_size = 5});
    sim_propose_other(
        &(struct fs_command){.op = FS_FORGET, .inos = (const uint8_t *)&s->ino, .ino_count = 1});
    if (level_known() >= LEVEL_ABSENT_FILES) { /* the file stays until its space is needed */
        sim_propose_other(&(struct fs_command){.op = FS_REAP, .deletions_max = SLOT_DELETIONS_MAX});
        sim_pass(sim.proposed);
        sim_propose_other(
            &(struct fs_command){.op = FS_RECLAIM, .size = sim.reference.store->meta.space - 1});
    }
    sim_stream_call(0, true);
    sim_settle();
    cr_expect_eq(s->error, ESTALE);
    sim_restart(SIM_KILL);
    cr_expect_eq(sim_stream_call(0, false)->error, ESTALE);
    cr_expect_eq(refusals_file_error(writebehind_refusals(sim.writebehind), s->ino), 0,
                 "a deleted file is not reported");
    sim_finish();
}

/* ---- early changes ---- */

static void use_relaxed(void)
{
    sim_is_relaxed = true;
}

static void setup_relaxed(void)
{
    use_relaxed();
    setup();
}

TestSuite(early, .init = setup_relaxed);

static struct sim_call *early_change(enum sim_kind kind)
{
    struct sim_call *c = call(kind);
    cr_assert(c->ended && c->error == 0 && c->slot == 0);
    return c;
}

/* The other host ends the generation before any sent command is proposed, and makes a change. */
static void overtake(enum sim_kind kind)
{
    sim_propose_end();
    sim_call_other(kind, 0);
    apply_proposed();
}

static int file_error(void)
{
    return refusals_file_error(writebehind_refusals(sim.writebehind), sim.files[0]);
}

Test(early, a_rename_waits_for_the_held_writes)
{
    check_barrier(SIM_RENAME);
}

Test(early, a_change_returns_at_once_and_a_read_shows_it)
{
    early_change(SIM_APPEND);
    early_change(SIM_OVERWRITE);
    early_change(SIM_TOUCH);
    struct sim_call *read = call(SIM_READ);
    cr_expect(read->ended && sim.seen.early_reads == 3);
    finish_with(read);
}

Test(early, held_changes_are_sent_together_once_there_are_enough)
{
    for (uint64_t i = 0; i < CLAIMER_HELD_MAX; i++) {
        cr_assert_eq(sim.sent_count, 0);
        early_change(i % 4 == 3 ? SIM_TOUCH : SIM_APPEND);
    }
    cr_expect_eq(sim.sent_count, 1);
    sim_finish();
    cr_expect(sim.seen.batches == 1 && sim.seen.joined > 0);
}

Test(early, a_change_that_cannot_return_early_is_not_held)
{
    call(SIM_LINK);
    struct sim_call *behind = call(SIM_APPEND);
    cr_expect(!behind->ended && sim.sent_count == 2);
    finish_with(behind);
}

Test(early, fsync_sends_the_held_changes_before_its_request_for_a_sync)
{
    early_change(SIM_APPEND);
    struct sim_call *fsync = call(SIM_FSYNC);
    cr_assert_eq(sim.sent_count, 2);
    cr_expect(fs_command_has_op(sim.sent[0].bytes, sim.sent[0].size, FS_AHEAD));
    finish_with(fsync);
}

Test(early, a_write_that_an_fsync_will_follow_takes_the_held_changes_along)
{
    for (int i = 0; i < 3; i++) {
        early_change(SIM_TOUCH);
        early_change(SIM_APPEND);
        cr_expect_eq(sim.sent_count, i == 2);
        struct sim_call *fsync = call(SIM_FSYNC);
        cr_expect_eq(sim.sent_count, i < 2 ? 2 : 1, "only the first two need a no-op");
        choose_all();
        cr_expect(fsync->ended);
    }
    sim_finish();
}

Test(early, a_change_waits_behind_one_that_cannot_be_early)
{
    struct sim_call *rename = call(SIM_RENAME), *c = call(SIM_APPEND);
    cr_expect(!rename->ended && !c->ended);
    sim_propose(0, false);
    sim_pass(sim.proposed);
    sim_view(sim.proposed);
    cr_expect(rename->ended && c->ended && c->slot == 0);
    finish_with(c);
}

static void stays_unreturned_after(void (*event)(void))
{
    call(SIM_LINK);
    struct sim_call *c = call(SIM_APPEND);
    sim_propose(0, false);
    event();
    sim_pass(sim.proposed);
    sim_view(sim.proposed);
    cr_expect_not(c->ended);
    finish_with(c);
}

static void lose_lease(void)
{
    sim_set_lease(false);
}

static void propose_recall(void)
{
    sim_propose_other(&(struct fs_command){
        .op = FS_WANT, .term = sim_generation()->number, .parent = sim.dirs[0]});
}

Test(early, a_change_waits_without_a_lease)
{
    stays_unreturned_after(lose_lease);
}

Test(early, a_change_waits_during_a_recall)
{
    stays_unreturned_after(propose_recall);
}

Test(early, a_change_waits_while_an_end_is_proposed)
{
    stays_unreturned_after(sim_propose_end);
}

Test(early, a_no_op_is_acknowledged_only_when_the_earlier_changes_are_confirmed)
{
    early_change(SIM_APPEND);
    sim_propose_other(&(struct fs_command){.op = FS_FORGET});
    sim_loop();
    cr_expect_eq(writebehind_ack_limit(sim.writebehind), sim.proposed - 1);
    pass_all();
    struct sim_call *later = early_change(SIM_APPEND);
    cr_expect_eq(writebehind_ack_limit(sim.writebehind), UINT64_MAX);
    finish_with(later);
}

Test(early, all_calls_wait_for_the_late_changes)
{
    struct sim_call *append = early_change(SIM_APPEND), *write = early_change(SIM_OVERWRITE);
    struct sim_call *rename = call(SIM_RENAME);
    overtake(SIM_TOUCH);
    struct sim_call *read = call(SIM_READ), *fsync = call(SIM_FSYNC), *later = call(SIM_APPEND);
    cr_expect(!rename->ended && !read->ended && !fsync->ended && !later->ended);
    cr_expect(writebehind_has_late_changes(sim.writebehind));
    finish_with(rename);
    cr_expect(append->is_late && write->is_late && sim.seen.late == 2);
    cr_expect(!read->error && !fsync->error && !later->error);
}

Test(early, a_late_append_follows_that_of_another_host)
{
    struct sim_call *c = early_change(SIM_APPEND);
    overtake(SIM_APPEND);
    finish_with(call(SIM_FSYNC));
    cr_expect(c->is_late && sim.seen.moved_appends == 1);
}

Test(early, a_late_change_recalls_the_claim_of_another_host)
{
    struct sim_call *c = early_change(SIM_OVERWRITE);
    sim_propose_end();
    sim_propose_other_claim(0);
    sim_settle();
    cr_expect(c->slot == 0 && sim.seen.recalls_by_late == 1);
    sim_propose_other_yield();
    finish_with(call(SIM_FSYNC));
    cr_expect(c->is_late && !c->is_skipped);
}

Test(early, a_refusal_skips_the_later_changes_and_fails_the_waiting_calls)
{
    struct sim_call *write = early_change(SIM_OVERWRITE), *append = early_change(SIM_APPEND);
    struct sim_call *rename = call(SIM_RENAME), *fsync = call(SIM_FSYNC);
    struct sim_call *durable = call(SIM_DURABLE);
    overtake(SIM_APPEND);
    sim_settle();
    cr_expect(write->is_skipped && append->is_skipped);
    cr_expect(rename->error == ESTALE && fsync->error == ESTALE && durable->error == ESTALE);
    sim_restart(SIM_KILL);
    cr_expect_eq(call(SIM_APPEND)->error, ESTALE);
    sim_early_reopen(0, true);
    finish_with(call(SIM_RENAME));
}

Test(early, a_fence_refuses_a_late_change)
{
    struct sim_call *c = early_change(SIM_APPEND);
    sim_propose_other(
        &(struct fs_command){.op = FS_FENCE, .node = SIM_HOST, .name = "n01", .name_size = 3});
    sim_propose_other(
        &(struct fs_command){.op = FS_UNFENCE, .node = SIM_HOST, .name = "n01", .name_size = 3});
    sim_settle();
    cr_expect(c->is_skipped && file_error() == EIO);
    sim_finish();
}

Test(early, a_late_change_is_applied_once_whichever_daemon_has_sent_it)
{
    struct sim_call *c = early_change(SIM_APPEND);
    overtake(SIM_TOUCH);
    for (int i = 0; i < 3; i++) {
        sim_loop();
        pass_all();
        sim_restart(SIM_KILL);
        sim_resend();
    }
    finish_with(call(SIM_FSYNC));
    cr_expect(c->is_late && !c->is_skipped);
}

Test(early, a_resent_call_does_not_repeat_its_late_change)
{
    sim.kill_in = 5; /* after the commits of the change and of the mark, before the reply */
    struct sim_call *c = call(SIM_APPEND);
    cr_assert(sim.is_dead && !c->ended);
    sim_restart(SIM_KILL);
    overtake(SIM_APPEND);
    finish_with(c);
    cr_expect_eq(sim.seen.resent_late, 1);
}

static void reboot(void)
{
    store_fixture_checkpoint(&sim.own);
    sim_restart(SIM_STOP);
}

Test(early, the_changes_of_a_mount_that_has_ended_are_written_late)
{
    struct sim_call *c = early_change(SIM_APPEND);
    reboot();
    overtake(SIM_TOUCH);
    sim_settle();
    cr_expect(c->is_late && !c->is_skipped && file_error() == 0);
    sim_finish();
}

Test(early, a_refused_change_of_a_mount_that_has_ended_fails_no_fsync_of_a_later_descriptor)
{
    struct sim_call *c = early_change(SIM_OVERWRITE);
    reboot();
    overtake(SIM_OVERWRITE);
    sim_settle();
    cr_expect(c->is_skipped && file_error() == ESTALE);
    sim_early_reopen(0, false);
    claim();
    struct sim_call *later = call(SIM_APPEND), *fsync = call(SIM_FSYNC);
    cr_expect_not(later->ended, "the file has an error");
    finish_with(fsync);
    cr_expect_eq(fsync->error, 0);
}

static void expect_success(struct request *r, int error, const struct fs_outcome *outcome)
{
    cr_expect(error == 0 && outcome->error == 0);
    free(r->bytes);
}

/* The lock belongs to no identified service, so it may guard every change. */
static void take_lock(void)
{
    const struct fs_command lock = {
        .op = FS_LOCK,
        .ino = sim.files[1],
        .lock = {.owner = 1, .handle = 1, .id = 1, .end = LOCK_END_MAX, .flags = FS_LOCK_FLOCK}};
    struct request r = {.complete = expect_success, .is_durable = true};
    cr_assert_eq(request_encode(&r, &lock), 0);
    writebehind_submit(sim.writebehind, &r);
    sim_settle();
}

static void check_guarded_change_is_refused(bool has_checkpoint)
{
    take_lock();
    claim();
    struct sim_call *c = early_change(SIM_APPEND);
    sim.unguarded_mount = store_level(sim.own.store) < LEVEL_LOST_LOCKS ? sim.mount : 0;
    if (has_checkpoint)
        store_fixture_checkpoint(&sim.own);
    sim_restart(SIM_STOP);
    overtake(SIM_TOUCH);
    sim_settle();
    cr_expect(c->is_skipped && file_error() == ENOTCONN);
    sim_finish();
}

Test(early, the_changes_of_a_mount_that_has_ended_with_a_lock_are_reported_and_not_written)
{
    check_guarded_change_is_refused(true);
}

static void setup_relaxed_at_floor(void)
{
    sim_begins_old = true;
    setup_relaxed();
}

TestSuite(early_at_floor, .init = setup_relaxed_at_floor);

Test(early_at_floor, a_lock_that_ends_without_a_fence_refuses_the_changes_of_its_mount)
{
    check_guarded_change_is_refused(true);
}

Test(early_at_floor, so_does_a_lock_that_the_store_has_forgotten_in_a_crash)
{
    check_guarded_change_is_refused(false);
}

Test(early, no_change_is_written_late_behind_a_lost_one)
{
    call(SIM_LINK);
    pass_all();
    struct sim_call *c = early_change(SIM_APPEND);
    lose_passed_slots();
    sim_finish();
    cr_expect(c->is_lost && c->slot == 0);
}

Test(early, a_host_that_rejoins_records_the_loss_of_its_early_changes)
{
    struct sim_call *c = early_change(SIM_APPEND);
    sim.drops_early = true;
    sim_restart(SIM_REJOIN);
    sim_finish();
    cr_expect(c->is_lost && sim.seen.losses == 1);
}

Test(early, a_refusal_that_cannot_be_recorded_stops_the_mount)
{
    struct refusals *refusals = writebehind_refusals(sim.writebehind);
    for (uint64_t i = 0; i < REFUSALS_MAX; i++)
        cr_assert(refusals_add(refusals,
                               &(struct refusal){.ino = UINT32_MAX + i, .slot = 1, .error = EIO}));
    struct sim_call *c = early_change(SIM_OVERWRITE), *fsync = call(SIM_FSYNC);
    sim.drops_early = true;
    overtake(SIM_OVERWRITE);
    sim_finish();
    cr_expect(c->is_lost && fsync->error == EIO);
}

/* ---- random histories ---- */

enum { STEPS = 4000, HISTORIES = 4, CALLERS = 6 };

static struct prng prng;
static struct {
    uint64_t slots_at_current_level, rises;
    uint64_t early, errors, held_reads, resent, losses, early_syncs, fetches;
    uint64_t batches, joined, resent_batches, late_streamed;
    uint64_t early_returns, early_reads, late, moved_appends, resent_late, recalls_by_late;
    uint64_t overtaken, abandoned, late_after_mount, skipped_behind, failed_calls;
} reached;

static uint32_t below(uint64_t limit)
{
    return (uint32_t)prng_below(&prng, limit);
}

static bool chance(uint64_t one_in)
{
    return below(one_in) == 0;
}

static void step_callers(void)
{
    static const enum sim_kind kinds[] = {SIM_APPEND, SIM_APPEND, SIM_APPEND, SIM_APPEND, SIM_LINK,
                                          SIM_LINK,   SIM_LINK,   SIM_READ,   SIM_READ};
    if (chance(2))
        sim_resend();
    if (sim_open_calls() < CALLERS && !chance(3)) {
        enum sim_kind rare = chance(2) ? SIM_FSYNC : SIM_DURABLE;
        sim_call(chance(20) ? rare : kinds[below(ARRAY_COUNT(kinds))], chance(4));
    }
    if (chance(50) && sim.call_count > CALLERS)
        sim_cancel(&sim.calls[sim.call_count - below(CALLERS)]);
    if (chance(10))
        sim_remount();
    if (sim.cache && sim.call_count > CALLERS) {
        struct sim_call *c = &sim.calls[sim.call_count - below(CALLERS)];
        sim_end_fetch(c, chance(2) ? SIM_FETCH_EVICTED : SIM_FETCH_FAILED);
    }
}

static void step_other_host(void)
{
    const struct host_term *t = sim_generation();
    if (t && chance(600))
        sim_propose_other(
            &(struct fs_command){.op = FS_WANT, .term = t->number, .parent = sim.dirs[0]});
    if (chance(60))
        sim_propose_end();
    if (chance(150))
        sim_propose_expiry();
    if (chance(20))
        sim_call_other(chance(2) ? SIM_APPEND : SIM_LINK, chance(2));
}

static void step_log(bool forgets)
{
    for (uint32_t i = below(4); i > 0 && sim.sent_count > 0; i--)
        sim_propose(chance(15) ? below(sim.sent_count) : 0, chance(30));
    sim_pass(sim.reference.slot + below(5));
    if (chance(3))
        sim_decide(sim.reference.slot - below(2));
    if (chance(200))
        sim_elect();
    if (forgets && sim.reference.slot > sim.decided + 2 && chance(20)) {
        sim_forget();
        if (chance(2))
            sim_propose_end();
    }
}

static void step_daemon(void)
{
    if (!chance(4))
        sim_loop();
    if (!chance(4))
        sim_view(sim.reference.slot);
    if (!chance(4))
        sim_announce(false);
    if (chance(2))
        sim_commit(sim.own.slot + 1 + below(32));
    if (chance(100))
        sim_announce(true);
    if (chance(4))
        sim_tick(chance(50) ? CLAIMER_IDLE_NS : 50 * NS_PER_MS);
    if (chance(sim.has_lease ? 200 : 5))
        sim_set_lease(!sim.has_lease);
    if (chance(sim.is_buffer_full ? 15 : 500))
        sim.is_buffer_full = !sim.is_buffer_full;
    if (chance(60))
        store_fixture_checkpoint(&sim.own);
}

/* The commands of a dead daemon arrive late or never. */
static void restart(enum sim_restart how)
{
    if (chance(2))
        sim.sent_count = below(sim.sent_count + 1);
    sim_restart(how);
}

static void step_faults(void)
{
    if (sim.is_dead || chance(600))
        restart(SIM_KILL);
    else if (chance(1000))
        restart(chance(2) ? SIM_STOP : SIM_POWER_CUT);
    else if (chance(200))
        sim.kill_in = 1 + below(8);
}

/* Every fourth history begins at the floor, and rises in its second half if there is a higher
 * feature level. */
static void begin_history(uint64_t index, unsigned store_flags)
{
    prng = (struct prng){test_seed() + index};
    fprintf(stderr, "writebehind seed=0x%" PRIx64 "\n", prng.state);
    sim_begins_old = index % 4 == 2 && !sim_claims_files && LEVEL_FLOOR < level_known();
    sim_init_with(prng.state, store_flags);
}

static bool is_old(void)
{
    return store_level(sim.reference.store) < level_known();
}

/* Runs step_log(), and with it the rise. */
static void step_cluster(int number, bool forgets)
{
    const uint64_t slot = sim.decided;
    if (is_old() && number >= STEPS / 2 && chance(10))
        sim_propose_rise();
    step_log(forgets);
    if (store_level(sim.reference.store) == level_known())
        reached.slots_at_current_level += sim.decided - slot;
    reached.rises += number == STEPS - 1 && sim_begins_old && !is_old();
}

static void count_situations(void)
{
    reached.early += sim.seen.early;
    reached.errors += sim.seen.errors;
    reached.held_reads += sim.seen.held_reads;
    reached.resent += sim.seen.resent;
    reached.losses += sim.seen.losses;
    reached.early_syncs += sim.seen.early_syncs;
    reached.fetches += sim.seen.fetches;
    reached.batches += sim.seen.batches;
    reached.joined += sim.seen.joined;
    reached.resent_batches += sim.seen.resent_batches;
    reached.late_streamed += sim.seen.late_streamed;
}

static void run(uint64_t index, bool forgets, bool is_light)
{
    void (*const steps[])(void) = {step_callers, step_other_host, step_daemon};
    begin_history(index, is_light ? STORE_LIGHT : 0);
    for (int i = 0; i < STEPS; i++) {
        for (size_t k = 0; k < ARRAY_COUNT(steps) && !sim.is_dead; k++)
            steps[k]();
        step_cluster(i, forgets);
        step_faults();
    }
    sim_finish();
    count_situations();
}

static void step_streams(void)
{
    for (uint32_t i = below(4); i > 0 && !sim.is_dead; i--)
        sim_stream_call(below(SIM_STREAMS), chance(40));
    if (chance(8))
        step_callers();
    if (sim.sent_count > 1 && chance(4))
        sim_propose(1, false); /* it overtakes its predecessor */
}

static void run_streams(uint64_t index)
{
    begin_history(index, 0);
    for (int i = 0; i < STEPS; i++) {
        step_streams();
        if (chance(3))
            step_other_host();
        if (!sim.is_dead)
            step_daemon();
        step_cluster(i, false);
        if (sim.is_dead || chance(300))
            restart(SIM_KILL);
        else if (chance(100))
            sim.kill_in = 1 + below(8);
    }
    sim.kill_in = 0;
    sim_settle();
    sim_stream_call(1, true);
    finish_streams();
    count_situations();
}

static uint64_t count_histories(void)
{
    const char *histories = getenv("PAXFS_HISTORIES");
    return histories ? strtoull(histories, NULL, 0) : HISTORIES;
}

static void expect_levels(void)
{
    EXPECT_REACHED(slots_at_current_level, 1000);
    if (!sim_claims_files && LEVEL_FLOOR < level_known())
        EXPECT_REACHED(rises, 1);
}

static void run_all(bool forgets)
{
    for (uint64_t i = 0; i < count_histories(); i++)
        run(i, forgets, false);
    if (count_histories() < HISTORIES)
        return;
    for (uint64_t i = count_histories(); forgets && !reached.losses && i < 3 * count_histories();
         i++)
        run(i, forgets, false); /* a loss is rare */
    expect_levels();
    EXPECT_REACHED(early, 101);
    EXPECT_REACHED(errors, 40);
    EXPECT_REACHED(held_reads, 15);
    EXPECT_REACHED(resent, 80);
    EXPECT_REACHED(early_syncs, 2);
    if (forgets)
        EXPECT_REACHED(losses, 1);
    cr_expect(reached_all());
}

Test(random, histories_lose_nothing)
{
    run_all(false);
}

static void run_all_streams(void)
{
    memset(&reached, 0, sizeof reached);
    for (uint64_t i = 0; i < count_histories(); i++)
        run_streams(i);
    if (count_histories() < HISTORIES)
        return;
    expect_levels();
    EXPECT_REACHED(batches, 101);
    EXPECT_REACHED(joined, 101);
    EXPECT_REACHED(resent_batches, 4);
    EXPECT_REACHED(late_streamed, 20);
    cr_expect(reached_all());
}

Test(random, buffered_writes_are_applied_once_and_in_order)
{
    run_all_streams();
}

Test(random, claims_of_files_lose_nothing)
{
    sim_claims_files = true;
    run_all(true);
    run_all_streams(); /* which requires joined writes, and therefore claims */
    run(0, false, true);
}

Test(random, a_light_member_loses_nothing)
{
    enum { FETCHES_MIN = 11, LIGHT_HISTORIES_MAX = 8 };
    for (uint64_t i = 0; i < LIGHT_HISTORIES_MAX && reached.fetches < FETCHES_MIN; i++)
        run(4 * i, false, true); /* none of these begins at the floor */
    EXPECT_REACHED(slots_at_current_level, 500);
    EXPECT_REACHED(fetches, FETCHES_MIN);
    cr_expect(reached_all());
}

Test(random, histories_with_forgotten_slots_record_every_loss)
{
    run_all(true);
}

/* ---- random histories with early changes ---- */

static enum sim_kind any_early_kind(void)
{
    return chance(2) ? SIM_APPEND : chance(2) ? SIM_OVERWRITE : SIM_TOUCH;
}

static void step_relaxed_callers(void)
{
    static const enum sim_kind waiting[] = {SIM_LINK, SIM_RENAME, SIM_FSYNC, SIM_DURABLE};
    if (sim_open_calls() < CALLERS && !chance(3)) {
        enum sim_kind kind = chance(4) ? SIM_READ : any_early_kind();
        sim_call(chance(12) ? waiting[below(ARRAY_COUNT(waiting))] : kind, chance(3));
    }
    if (chance(2))
        sim_resend();
    if (chance(50) && sim.call_count > CALLERS)
        sim_cancel(&sim.calls[sim.call_count - below(CALLERS)]);
    if (chance(10))
        sim_remount();
    if (chance(4) && !sim.is_dead)
        sim_early_reopen(chance(2), chance(2));
}

/* The other host mostly acts while it has no answer from this one. */
static void step_relaxed_other_host(bool is_cut)
{
    if (chance(is_cut ? 4 : 200))
        sim_propose_end();
    if (chance(is_cut ? 40 : 400))
        sim_propose_expiry();
    if (chance(is_cut && !sim_generation() ? 6 : 400))
        sim_call_other(any_early_kind(), chance(2));
    if (is_cut && !sim_generation() && chance(20))
        sim_propose_other_claim(chance(2));
    if (!is_cut && chance(8))
        sim_propose_other_yield();
}

/* During a cut, no command of the host is proposed. */
static void step_cut(void)
{
    sim_pass(sim.proposed);
    if (chance(2))
        sim_decide(sim.proposed);
    if (chance(10))
        sim_set_lease(false);
}

static void count_early_situations(void)
{
    count_situations();
    reached.early_returns += sim.seen.early_returns;
    reached.early_reads += sim.seen.early_reads;
    reached.late += sim.seen.late;
    reached.moved_appends += sim.seen.moved_appends;
    reached.resent_late += sim.seen.resent_late;
    reached.recalls_by_late += sim.seen.recalls_by_late;
    reached.overtaken += sim.seen.overtaken;
    reached.abandoned += sim.seen.abandoned;
    reached.late_after_mount += sim.seen.late_after_mount;
    reached.skipped_behind += sim.seen.skipped_behind;
    reached.failed_calls += sim.seen.failed_calls;
}

static bool has_early_changes(void)
{
    struct writebehind_view view;
    writebehind_view(sim.writebehind, &view);
    return view.returned > 0 && sim_generation();
}

/* Restarts are more frequent while changes are late. */
static void step_relaxed_faults(void)
{
    if (sim.is_dead || !writebehind_has_late_changes(sim.writebehind))
        step_faults();
    else if (chance(150))
        restart(chance(3) ? SIM_STOP : SIM_KILL);
    else if (chance(100))
        sim.kill_in = 1 + below(4);
}

/* Of four histories, one forgets slots, one claims files, and one has a light member. */
static void run_relaxed(uint64_t index)
{
    uint32_t cut_steps = 0;
    sim_claims_files = index % 4 == 2;
    begin_history(index, index % 4 == 3 ? STORE_LIGHT : 0);
    for (int i = 0; i < STEPS; i++) {
        if (cut_steps == 0 && chance(3) && has_early_changes())
            cut_steps = 1 + below(16);
        if (cut_steps > 0 && sim_generation() && !sim.kill_in && chance(40))
            sim.kill_in = 1 + below(5); /* one of these lies between the mark and the reply */
        step_relaxed_callers();
        step_relaxed_other_host(cut_steps > 0);
        if (!sim.is_dead)
            step_daemon();
        if (cut_steps > 0)
            step_cut();
        else
            step_cluster(i, index % 4 == 1);
        cut_steps -= cut_steps > 0;
        step_relaxed_faults();
    }
    sim_pass(sim.proposed);
    sim_propose_other_yield();
    sim_finish();
    count_early_situations();
}

Test(random, early_changes_are_applied_once_and_in_order_or_are_refused)
{
    use_relaxed();
    for (uint64_t i = 0; i < 4 * count_histories(); i++)
        run_relaxed(i);
    if (count_histories() < HISTORIES)
        return;
    EXPECT_REACHED(slots_at_current_level, 1000);
    EXPECT_REACHED(early_returns, 500);
    EXPECT_REACHED(early_reads, 100);
    EXPECT_REACHED(batches, 50);
    EXPECT_REACHED(joined, 10);
    EXPECT_REACHED(late, 200);
    EXPECT_REACHED(moved_appends, 15);
    EXPECT_REACHED(resent_late, 2);
    EXPECT_REACHED(recalls_by_late, 5);
    EXPECT_REACHED(overtaken, 30);
    if (level_known() >= LEVEL_LOST_LOCKS)
        EXPECT_REACHED(late_after_mount, 3);
    else
        EXPECT_REACHED(abandoned, 3);
    EXPECT_REACHED(skipped_behind, 15);
    EXPECT_REACHED(failed_calls, 150);
    cr_expect(reached_all());
}
