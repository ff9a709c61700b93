#include "node/engine/reads.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <sched.h>

#include "base/clock.h"
#include "fs/store/claims.h"
#include "migrate/old_levels.h"
#include "tests/support/store_ops.h"

struct ended {
    struct request request;
    _Atomic int times;
    int error;
};

static void on_run(struct request *r, int error, struct store_reader *reader)
{
    struct ended *e = container_of(r, struct ended, request);
    (void)reader;
    e->error = error;
    e->times++;
}

static void no_wake(void *context)
{
    (void)context;
}

static struct store_fixture fixture;
static struct pending *pending;
static struct reads reads;
static struct ended a, b;

static void setup(void)
{
    store_fixture_init_cluster(&fixture, FIXTURE_HOSTS);
    pending = pending_new();
    cr_assert_not_null(pending);
    pending_applied(pending, fixture.slot);
    cr_assert_eq(reads_init(&reads, fixture.store, pending, no_wake, NULL), 0);
    a.request.run = b.request.run = on_run;
}

static void teardown(void)
{
    pending_free(pending);
    store_fixture_deinit(&fixture);
}

TestSuite(reads, .init = setup, .fini = teardown);

/* What was cancelled ended once, as such; the other one waited until the end. */
static void finish(void)
{
    cr_expect_eq(a.times, 1);
    cr_expect_eq(a.error, -ECANCELED);
    cr_expect_eq(b.times, 0);
    reads_stop(&reads, -EIO);
    cr_expect_eq(a.times, 1);
    cr_expect_eq(b.times, 1);
    cr_expect_eq(b.error, -EIO);
}

static void submit_both(void)
{
    reads_submit(&reads, &a.request);
    reads_submit(&reads, &b.request);
}

Test(reads, one_that_just_came_can_be_cancelled)
{
    submit_both();
    reads_cancel(&reads, &a.request);
    finish();
}

Test(reads, one_that_waits_for_a_read_index_can_be_cancelled)
{
    submit_both();
    cr_expect_eq(reads_gather(&reads), 1);
    reads_cancel(&reads, &a.request);
    cr_expect_eq(reads_gather(&reads), 0);
    finish();
}

Test(reads, one_that_waits_for_the_store_can_be_cancelled)
{
    uint64_t later = store_applied(fixture.store) + 1;
    submit_both();
    reads_on_index(&reads, reads_gather(&reads), later, later - 1);
    cr_expect(reads_wait_for_store(&reads));
    reads_cancel(&reads, &a.request);
    cr_expect(reads_wait_for_store(&reads));
    finish();
}

Test(reads, a_read_records_the_reason_of_each_wait)
{
    const struct wait_state *wait = &a.request.wait;
    uint64_t later = store_applied(fixture.store) + 1;
    reads_enqueue(&reads, &a.request, WAIT_REPAIR);
    cr_expect(wait->reason == WAIT_REPAIR);
    reads_on_mended(&reads);
    cr_expect(wait->reason == WAIT_READ_INDEX);
    uint64_t number = reads_gather(&reads);
    cr_expect(wait->reason == WAIT_LEADER);
    reads_on_index(&reads, number, later, later - 1);
    cr_expect(wait->reason == WAIT_APPLY && wait->slot == later);
    reads_cancel(&reads, &a.request);
    cr_expect(wait->reason == WAIT_NONE);

    b.request.claimed.term = 9;
    reads_enqueue(&reads, &b.request, WAIT_CLAIM);
    cr_expect(b.request.wait.reason == WAIT_CLAIM && b.request.wait.generation == 9);
    finish();
}

/* A worker is about to hand it over when its caller is killed. */
Test(reads, one_that_has_not_come_yet_can_be_cancelled)
{
    reads_cancel(&reads, &a.request);
    cr_expect_eq(a.times, 0);
    submit_both();
    finish();
}

Test(reads, each_runs_once_the_store_is_as_new_as_its_index)
{
    uint64_t now = store_applied(fixture.store);
    reads_submit(&reads, &a.request);
    reads_on_index(&reads, reads_gather(&reads), now + 1, now);
    reads_submit(&reads, &b.request);
    reads_on_index(&reads, reads_gather(&reads), now + 2, now);
    reads_on_applied(&reads, now);
    cr_expect_eq(a.times, 0);
    reads_on_applied(&reads, now + 1);
    reads_on_applied(&reads, now + 2);
    while (a.times + b.times < 2)
        sched_yield();
    cr_expect_eq(a.error, 0);
    cr_expect_eq(b.error, 0);
    cr_expect(!reads_wait_for_store(&reads));
    reads_stop(&reads, -EIO);
}

/* ---- reads from the own store ---- */

static const uint64_t long_ns = 3600 * NS_PER_S;

static void lead(uint64_t decided, uint64_t until_ns)
{
    struct paxos_view view = {.decided = decided, .serving_until_ns = until_ns};
    reads_publish(&reads, &view);
}

static void hold(uint64_t bound, uint64_t until_ns)
{
    struct paxos_view view = {.lease = {.until_ns = until_ns, .bound = bound}};
    reads_publish(&reads, &view);
}

static uint64_t later(void)
{
    return clock_now_ns() + long_ns;
}

static void put_write(uint64_t slot, uint64_t ino)
{
    uint8_t bytes[256];
    struct fs_command c = {.op = FS_WRITE, .ino = ino, .data = "1", .data_size = 1};
    struct command command = {.refs = 1, .node = 1, .epoch = 1, .sequence = 1, .bytes = bytes};
    command.size = (uint32_t)fs_command_encode(&c, bytes, sizeof bytes);
    pending_put(pending, slot, &command);
}

/* Of a read of @ino from a snapshot of now. */
static enum pending_verdict verdict(uint64_t ino)
{
    struct read_set set = {.inos = {ino}};
    cr_assert_eq(store_read_begin(fixture.reader), 0);
    enum pending_verdict v = reads_verdict(&reads, fixture.reader, &set);
    store_read_end(fixture.reader);
    return v;
}

static void end(void)
{
    reads_stop(&reads, -EIO);
    cr_expect(!reads_may_begin(&reads));
    cr_expect_eq(verdict(FS_ROOT_INO), PENDING_TOUCHED);
}

Test(reads, without_a_lease_none_is_answered_here)
{
    cr_expect(!reads_may_begin(&reads));
    cr_expect_eq(verdict(FS_ROOT_INO), PENDING_TOUCHED);
    end();
}

Test(reads, a_leader_answers_from_what_it_decided_while_its_lease_runs)
{
    uint64_t now = fixture.slot;
    lead(now, later());
    cr_expect(reads_may_begin(&reads));
    put_write(now + 1, FS_ROOT_INO); /* proposed, and not decided */
    cr_expect_eq(verdict(FS_ROOT_INO), PENDING_CLEAR);
    lead(now, clock_now_ns());
    cr_expect(!reads_may_begin(&reads), "the time is over");
    cr_expect_eq(verdict(FS_ROOT_INO), PENDING_TOUCHED);
    lead(now, later());
    lead(now, 0);
    cr_expect(!reads_may_begin(&reads), "handed over");
    cr_expect_eq(verdict(FS_ROOT_INO), PENDING_TOUCHED);
    end();
}

Test(reads, a_leader_that_has_yet_to_apply_answers_what_that_does_not_touch)
{
    uint64_t now = fixture.slot;
    put_write(now + 1, FS_ROOT_INO);
    lead(now + 1, later());
    cr_expect(reads_may_begin(&reads));
    cr_expect_eq(verdict(FS_ROOT_INO), PENDING_TOUCHED);
    cr_expect_eq(verdict(77), PENDING_CLEAR);
    pending_applied(pending, now + 1);
    cr_expect_eq(verdict(77), PENDING_RENEW);
    end();
}

Test(reads, a_leader_waits_for_a_slot_that_another_host_may_have_decided)
{
    uint64_t now = fixture.slot;
    put_write(now + 1, FS_ROOT_INO);
    struct paxos_view view = {.decided = now, .delegated = now + 1, .serving_until_ns = later()};
    reads_publish(&reads, &view);
    cr_expect_eq(verdict(FS_ROOT_INO), PENDING_TOUCHED);
    cr_expect_eq(verdict(77), PENDING_CLEAR);
    end();
}

Test(reads, a_holder_answers_what_nothing_pending_touches)
{
    uint64_t now = fixture.slot;
    put_write(now + 1, FS_ROOT_INO);
    hold(now, later());
    cr_expect(reads_may_begin(&reads));
    cr_expect_eq(verdict(FS_ROOT_INO), PENDING_TOUCHED);
    cr_expect_eq(verdict(77), PENDING_CLEAR);
    hold(now, clock_now_ns());
    cr_expect(!reads_may_begin(&reads));
    cr_expect_eq(verdict(77), PENDING_TOUCHED, "the lease has run out");
    end();
}

Test(reads, a_holder_answers_nothing_from_below_its_bound)
{
    struct read_set set = {.inos = {77}};
    uint64_t now = fixture.slot;
    hold(now + 1, later());
    cr_expect(!reads_may_begin(&reads));
    cr_assert_eq(store_read_begin(fixture.reader), 0);
    cr_expect_eq(reads_verdict(&reads, fixture.reader, &set), PENDING_TOUCHED);
    op_mkdir(&fixture, FS_ROOT_INO, "d", 0755);
    cr_expect_eq(reads_verdict(&reads, fixture.reader, &set), PENDING_RENEW);
    store_read_end(fixture.reader);
    cr_expect(reads_may_begin(&reads));
    cr_expect_eq(verdict(77), PENDING_CLEAR);
    end();
}

/* Whoever read the stint before the change must find another one after it. */
Test(reads, a_lease_with_a_higher_bound_is_another_one)
{
    uint64_t until = later();
    hold(5, until);
    uint64_t stint = reads.holding.stint;
    cr_expect_neq(stint, 0);
    hold(5, until + 1);
    hold(4, until + 2);
    cr_expect_eq(reads.holding.stint, stint, "renewed");
    hold(6, until + 3);
    cr_expect_neq(reads.holding.stint, stint);
    stint = reads.holding.stint;
    hold(6, until);
    cr_expect_neq(reads.holding.stint, stint, "it ends sooner");
    end();
}

/* ---- what another host has claimed ---- */

enum { OWN = 1, OTHER = 2 };

static uint64_t dir, term;
static _Atomic bool may_read_own;

static bool on_may_read_own(void *context)
{
    (void)context;
    return may_read_own;
}

/* @node has claimed `dir`. */
static void claim_as(uint64_t node)
{
    reads_claim_as(&reads, OWN, on_may_read_own, NULL);
    store_fixture_require(&fixture, LEVEL_THIRD);
    dir = made(op_mkdir(&fixture, FS_ROOT_INO, "dir", 0777));
    store_fixture_as(&fixture, node);
    cr_assert_eq(op_claim(&fixture, dir).error, 0);
    term = fixture.store->claims->last;
}

static bool is_claimed(uint64_t ino, struct claimed *by)
{
    struct read_set set = {.inos = {ino}};
    cr_assert_eq(store_read_begin(fixture.reader), 0);
    bool claimed = reads_is_claimed(&reads, fixture.reader, &set, by);
    store_read_end(fixture.reader);
    return claimed;
}

static void tell_terms(void)
{
    struct claims now = *fixture.store->claims;
    reads_on_terms(&reads, &now);
}

static void wait_for(const struct ended *e)
{
    while (e->times == 0)
        sched_yield();
}

Test(reads, of_what_another_host_claimed_wait_for_the_end_of_that_term)
{
    struct claimed by;
    claim_as(OTHER);
    cr_expect_not(is_claimed(FS_ROOT_INO, &by));
    cr_assert(is_claimed(dir, &by));
    cr_expect(by.term == term && by.dir == dir);
    a.request.claimed = b.request.claimed = by;
    reads_enqueue(&reads, &a.request, WAIT_CLAIM);
    reads_enqueue(&reads, &b.request, WAIT_CLAIM);
    cr_expect(reads_wait_for_terms(&reads));
    uint64_t wanted = 0;
    cr_expect(reads_wait_for(&reads, term, &wanted) == 2 && wanted == dir);
    tell_terms();
    reads_cancel(&reads, &a.request);
    cr_expect_eq(a.error, -ECANCELED);
    cr_expect_eq(b.times, 0);
    cr_assert_eq(op_end(&fixture, term, 0).error, 0);
    tell_terms();
    wait_for(&b);
    cr_expect_eq(b.error, 0);
    cr_expect_not(reads_wait_for_terms(&reads));
    cr_expect_not(is_claimed(dir, &by));
    reads_stop(&reads, -EIO);
}

Test(reads, of_what_this_host_claimed_wait_until_it_knows_that_to_be_its_own)
{
    struct claimed by;
    claim_as(OWN);
    may_read_own = true;
    cr_expect_not(is_claimed(dir, &by));
    may_read_own = false;
    cr_assert(is_claimed(dir, &by));
    a.request.claimed = by;
    reads_enqueue(&reads, &a.request, WAIT_CLAIM);
    tell_terms();
    cr_expect_eq(a.times, 0);
    may_read_own = true;
    tell_terms();
    wait_for(&a);
    reads_enqueue(&reads, &b.request, WAIT_CLAIM);
    reads_stop(&reads, -EIO);
    cr_expect_eq(b.error, -EIO);
}

/* ---- unconfirmed changes ---- */

Test(reads, of_unconfirmed_changes_hold_new_changes_until_they_have_run)
{
    cr_expect_not(reads_hold_changes(&reads));
    reads_enqueue(&reads, &a.request, WAIT_CONFIRMATION);
    reads_on_applied(&reads, fixture.slot);
    reads_let_go(&reads);
    cr_expect(reads_hold_changes(&reads));
    cr_expect_eq(a.times, 0);
    reads_on_confirmed(&reads);
    while (reads_hold_changes(&reads))
        sched_yield();
    cr_expect(a.times == 1 && a.error == 0);
    reads_stop(&reads, -EIO);
}

Test(reads, of_unconfirmed_changes_can_be_cancelled_and_stopped)
{
    reads_enqueue(&reads, &a.request, WAIT_CONFIRMATION);
    reads_enqueue(&reads, &b.request, WAIT_CONFIRMATION);
    reads_cancel(&reads, &a.request);
    cr_expect(reads_hold_changes(&reads));
    finish();
    cr_expect_not(reads_hold_changes(&reads));
}

Test(reads, that_were_cancelled_in_advance_hold_no_changes)
{
    reads_cancel(&reads, &a.request);
    reads_enqueue(&reads, &a.request, WAIT_CONFIRMATION);
    cr_expect_eq(a.error, -ECANCELED);
    cr_expect_not(reads_hold_changes(&reads));
    reads_stop(&reads, -EIO);
}
