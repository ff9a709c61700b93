#include <criterion/criterion.h>
#include <errno.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "fs/store/claims.h"
#include "node/engine/clients.h"
#include "tests/support/store_ops.h"
#include "tests/support/threads_asleep.h"

struct ended {
    struct request request;
    int times, error;
    uint64_t ino;
};

static void on_complete(struct request *r, int error, const struct fs_outcome *outcome)
{
    struct ended *e = container_of(r, struct ended, request);
    e->times++;
    e->error = error;
    e->ino = outcome ? outcome->attr.ino : 0;
}

static void no_wake(void *context)
{
    (void)context;
}

static struct clients clients;

static void submit_nth(struct ended *e, uint8_t nth)
{
    *e = (struct ended){.request = {.bytes = malloc(4), .size = 4, .complete = on_complete}};
    memset(e->request.bytes, nth, 4);
    clients_submit(&clients, &e->request);
}

static void submit(struct ended *e)
{
    submit_nth(e, 1);
}

/* Of @node in its @life, with an open session of @epoch. */
static void begin(uint64_t node, uint64_t life, uint64_t epoch)
{
    clients_init(&clients, node, life, no_wake, NULL);
    struct command *open = clients_session_open(&clients);
    struct store_applied result = {.verdict = SESSION_NEW, .outcome = {.epoch = epoch}};
    cr_assert(clients_on_result(&clients, open, 1, 0, &result));
    command_unref(open);
}

static void setup(void)
{
    begin(7, 5, 3);
}

static void teardown(void)
{
    clients_deinit(&clients);
}

TestSuite(clients, .init = setup, .fini = teardown);

static void apply(const struct command *command, enum session_verdict verdict, uint64_t ino)
{
    struct store_applied result = {.verdict = verdict, .outcome = {.attr = {.ino = ino}}};
    clients_on_result(&clients, command, 1, 0, &result);
}

Test(clients, submits_nothing_before_its_session_is_open)
{
    struct ended e;
    clients_init(&clients, 7, 5, no_wake, NULL);
    submit(&e);
    cr_expect_null(clients_next(&clients));

    struct command *other = clients_session_open(&clients);
    clients.life++; /* the open of a former life says nothing about this one */
    struct store_applied result = {.verdict = SESSION_NEW, .outcome = {.epoch = 3}};
    cr_expect_not(clients_on_result(&clients, other, 1, 0, &result));
    cr_expect_null(clients_next(&clients));
    command_unref(other);
    clients_fail(&clients, -EIO);
    cr_expect_eq(e.times, 1);
    cr_expect_eq(e.error, -EIO);
    free(e.request.bytes);
}

Test(clients, answers_each_command_once_however_often_it_is_applied)
{
    struct ended e;
    submit(&e);
    struct command *command = clients_next(&clients);
    cr_assert_not_null(command);
    cr_expect_eq(command->epoch, 3);
    cr_expect_eq(command->sequence, 1);
    apply(command, SESSION_NEW, 42);
    apply(command, SESSION_REPEATED, 42);
    apply(command, SESSION_SETTLED, 0);
    cr_expect_eq(e.times, 1);
    cr_expect_eq(e.ino, 42);
    cr_expect_eq(clients_bytes(&clients), 0);
    command_unref(command);
}

/* ---- a cluster that is full ---- */

/* Submits a call's change, and has it find no space. */
static void find_full(struct ended *e)
{
    const struct store_applied full = {.verdict = SESSION_NEW, .outcome = {.error = ENOSPC}};
    submit(e);
    e->request.patient = true;
    struct command *command = clients_next(&clients);
    clients_on_result(&clients, command, 1, 0, &full);
    command_unref(command);
    cr_expect_eq(e->times, 0);
    cr_expect(clients_want_space(&clients));
}

Test(clients, what_finds_no_space_tries_again_once_there_is_enough)
{
    struct ended e;
    find_full(&e);
    e.request.numbered_ns -= NS_PER_S;
    clients_on_space(&clients, 100, true);
    cr_expect_null(clients_next(&clients));
    clients_on_space(&clients, MIB, true);
    struct command *again = clients_next(&clients);
    cr_assert_not_null(again);
    cr_expect_eq(again->sequence, 2);
    apply(again, SESSION_NEW, 42);
    command_unref(again);
    cr_expect(e.times == 1 && e.error == 0 && e.ino == 42);
    cr_expect(!clients_want_space(&clients));
}

Test(clients, a_change_uses_space_that_was_freed_just_after_its_attempt)
{
    struct ended e;
    find_full(&e);
    clients_on_space(&clients, MIB, false);
    struct command *again = clients_next(&clients);
    cr_assert_not_null(again);
    apply(again, SESSION_NEW, 42);
    command_unref(again);
    cr_expect(e.times == 1 && e.error == 0 && e.ino == 42);
}

static void refuse_with_target(uint64_t target)
{
    const struct store_applied full = {.verdict = SESSION_NEW,
                                       .outcome = {.error = ENOSPC, .from = target}};
    struct command *command = clients_next(&clients);
    cr_assert_not_null(command);
    clients_on_result(&clients, command, 1, 0, &full);
    command_unref(command);
}

Test(clients, a_change_waits_for_reclaimed_space_and_asks_for_more_after_losing_it)
{
    struct ended e;
    struct fs_command reclaim;
    submit(&e); /* not patient, like a snapshot */
    for (int lost = 0; lost < 2; lost++) {
        refuse_with_target(MIB);
        e.request.full_ns = clock_now_ns() + 3600 * NS_PER_S; /* no attempt is due */
        clients_on_space(&clients, 0, false);
        cr_assert(clients_on_usage(&clients, MIB + 1, &reclaim));
        cr_expect(reclaim.size == MIB && (reclaim.offset > 0) == lost);
        cr_expect(e.times == 0 && !clients_next(&clients));
        cr_expect_not(clients_on_usage(&clients, MIB, &reclaim));
    }
    refuse_with_target(0);
    cr_expect_eq(e.times, 1);
}

Test(clients, a_change_that_waits_for_reclaimed_space_ends_with_the_node)
{
    struct ended e;
    submit(&e);
    refuse_with_target(MIB);
    clients_fail(&clients, -EIO);
    cr_expect(e.times == 1 && e.error == -EIO);
}

static bool is_set(void *flag, const struct command *)
{
    return *(bool *)flag;
}

Test(clients, a_change_outlasts_its_last_try_while_it_awaits_the_last_resort)
{
    struct ended e;
    bool is_awaited = true;
    clients.awaits_last_resort = is_set;
    clients.last_resort_context = &is_awaited;
    atomic_store(&clients.has_last_resort, true);
    find_full(&e);
    clients_on_space(&clients, 0, false);
    cr_expect(e.times == 0 && !clients_next(&clients));
    clients_on_space(&clients, MIB, false);
    refuse_with_target(0); /* another change has taken the space */
    clients_on_space(&clients, 0, false);
    cr_expect_eq(e.times, 0);
    is_awaited = false;
    clients_on_space(&clients, 0, true);
    cr_expect_eq(e.times, 1, "later deletions do not prolong its wait");
}

Test(clients, what_finds_no_space_ends_where_none_is_to_come_and_with_the_node)
{
    struct ended first, second;
    find_full(&first);
    find_full(&second);
    clients_cancel(&clients, &first.request);
    cr_expect(first.times == 1 && first.error == -ECANCELED);
    clients_on_space(&clients, 0, false);
    cr_expect(second.times == 1 && second.error == 0, "the outcome tells");
    cr_expect(!clients_want_space(&clients));
    find_full(&first);
    clients_fail(&clients, -EIO);
    cr_expect(first.times == 1 && first.error == -EIO);
    cr_expect_eq(clients_bytes(&clients), 0);
}

/* ---- another host's claims ---- */

enum { TERM = 9 };

/* Submits a call's change, which is refused for something that TERM has claimed. */
static void find_claimed(struct ended *e)
{
    const struct store_applied refused = {.verdict = SESSION_NEW,
                                          .outcome = {.error = ERESTART, .from = TERM}};
    submit(e);
    e->request.awaits_terms = true;
    struct command *command = clients_next(&clients);
    cr_expect(clients_on_result(&clients, command, 1, 0, &refused), "the term is to be recalled");
    command_unref(command);
    cr_expect_eq(e->times, 0);
    cr_expect(clients_wait_for_terms(&clients) && clients_wait_for(&clients, TERM) > 0);
    cr_expect_eq(clients_wait_for(&clients, TERM + 1), 0);
}

Test(clients, what_finds_another_hosts_claim_tries_again_once_that_term_is_over)
{
    struct ended e, cancelled;
    struct claims terms = {.count = 1, .terms = {{.node = 8, .number = TERM}}};
    find_claimed(&e);
    find_claimed(&cancelled);
    clients_cancel(&clients, &cancelled.request);
    cr_expect(cancelled.times == 1 && cancelled.error == -ECANCELED);
    clients_on_terms(&clients, &terms);
    cr_expect_null(clients_next(&clients));
    terms.terms[0].is_over = true;
    clients_on_terms(&clients, &terms);
    cr_expect_not(clients_wait_for_terms(&clients));
    struct command *again = clients_next(&clients);
    cr_assert_not_null(again);
    cr_expect_eq(again->sequence, 3);
    apply(again, SESSION_NEW, 42);
    command_unref(again);
    cr_expect(e.times == 1 && e.error == 0 && e.ino == 42);
    find_claimed(&e);
    clients_fail(&clients, -EIO);
    cr_expect(e.times == 1 && e.error == -EIO);
    cr_expect_eq(clients_bytes(&clients), 0);
}

Test(clients, a_change_records_the_reason_of_each_wait)
{
    struct ended claimed, full;
    const struct wait_state *wait = &claimed.request.wait;
    find_full(&full);
    cr_expect(full.request.wait.reason == WAIT_SPACE);
    find_claimed(&claimed);
    cr_expect(wait->reason == WAIT_CLAIM && wait->generation == TERM);
    clients_on_terms(&clients, &(struct claims){.count = 0});
    cr_expect(wait->reason == WAIT_SEQUENCE);
    struct command *command = clients_next(&clients);
    cr_expect(wait->reason == WAIT_RESULT && wait->epoch == command->epoch &&
              wait->sequence == command->sequence);
    apply(command, SESSION_NEW, 42);
    command_unref(command);
    cr_expect(wait->reason == WAIT_NONE);
    clients_fail(&clients, -EIO);
}

Test(clients, the_nodes_own_changes_hear_of_a_claim)
{
    const struct store_applied refused = {.verdict = SESSION_NEW, .outcome = {.error = ERESTART}};
    struct ended e;
    submit(&e);
    struct command *command = clients_next(&clients);
    clients_on_result(&clients, command, 1, 0, &refused);
    command_unref(command);
    cr_expect(e.times == 1 && e.error == 0);
}

/* ---- a session that others ended ---- */

static void reopen_life(uint64_t epoch, uint64_t life)
{
    struct command *open = clients_next(&clients);
    cr_assert_not_null(open);
    cr_assert_eq(open->sequence, 0);
    cr_expect_eq(open->epoch, epoch - 1, "it names the epoch that ended");
    cr_expect_null(clients_next(&clients), "asked for once");
    struct fs_command decoded;
    cr_assert_eq(fs_command_decode(open->bytes, open->size, &decoded), 0);
    cr_expect(decoded.op == FS_SESSION_OPEN && decoded.nonce == life);
    struct store_applied result = {.verdict = SESSION_NEW, .outcome = {.epoch = epoch}};
    cr_expect(clients_on_result(&clients, open, 1, 0, &result));
    command_unref(open);
}

static void reopen(uint64_t epoch)
{
    reopen_life(epoch, 5);
}

/* Of the request that submit_nth() made the @nth (from 0). */
static void expect_next(uint64_t epoch, uint64_t sequence, uint8_t nth, struct command **out)
{
    struct command *command = clients_next(&clients);
    cr_assert_not_null(command);
    cr_expect_eq(command->epoch, epoch);
    cr_expect_eq(command->sequence, sequence);
    cr_assert_eq(command->size, 4);
    cr_expect_eq(command->bytes[0], nth);
    *out = command;
}

Test(clients, what_is_fenced_is_numbered_anew_in_its_old_order_before_all_that_waits)
{
    struct ended e[4];
    struct command *old[3], *anew[4];
    for (uint8_t i = 0; i < 3; i++) {
        submit_nth(&e[i], i);
        old[i] = clients_next(&clients);
    }
    submit_nth(&e[3], 3);
    struct store_applied fenced = {.verdict = SESSION_FENCED};
    cr_expect(clients_on_result(&clients, old[2], 1, 0, &fenced), "a new session is needed");
    clients_on_result(&clients, old[0], 1, 0, &fenced);
    clients_on_result(&clients, old[1], 1, 0, &fenced);
    clients_on_result(&clients, old[1], 1, 0, &fenced); /* a repeat */
    reopen(4);
    for (uint8_t i = 0; i < 4; i++) {
        expect_next(4, i + 1u, i, &anew[i]);
        cr_expect_eq(anew[i]->low, 1);
        cr_expect_eq(e[i].times, 0);
    }
    for (int i = 0; i < 3; i++)
        command_unref(old[i]);
    for (uint8_t i = 0; i < 4; i++) {
        cr_expect_eq(anew[i]->bytes[3], i);
        apply(anew[i], SESSION_NEW, i + 10u);
        cr_expect(e[i].times == 1 && e[i].error == 0 && e[i].ino == i + 10u);
        command_unref(anew[i]);
    }
    cr_expect_eq(clients_bytes(&clients), 0);
}

Test(clients, what_was_applied_before_the_end_is_answered_also_when_the_next_epoch_has_begun)
{
    struct ended e[3];
    struct command *old[3], *anew[2];
    for (uint8_t i = 0; i < 3; i++) {
        submit_nth(&e[i], i);
        old[i] = clients_next(&clients);
    }
    apply(old[1], SESSION_FENCED, 0);
    reopen(4);
    expect_next(4, 1, 1, &anew[0]);
    apply(old[2], SESSION_REPEATED, 12);
    cr_expect(e[2].times == 1 && e[2].ino == 12);
    apply(old[0], SESSION_FENCED, 0); /* later than the next epoch began */
    expect_next(4, 2, 0, &anew[1]);
    apply(anew[1], SESSION_NEW, 10);
    apply(anew[0], SESSION_NEW, 11);
    for (uint8_t i = 0; i < 2; i++)
        cr_expect(e[i].times == 1 && e[i].ino == i + 10u);
    for (int i = 0; i < 3; i++)
        command_unref(old[i]);
    for (int i = 0; i < 2; i++)
        command_unref(anew[i]);
    cr_expect_eq(clients.low, 3);
}

Test(clients, what_is_fenced_again_and_again_is_numbered_each_time)
{
    enum { TIMES = 5 };
    struct ended e;
    struct command *command;
    submit_nth(&e, 9);
    for (uint64_t epoch = 3; epoch < 3 + TIMES; epoch++) {
        expect_next(epoch, 1, 9, &command);
        apply(command, SESSION_FENCED, 0);
        command_unref(command);
        reopen(epoch + 1);
    }
    expect_next(3 + TIMES, 1, 9, &command);
    apply(command, SESSION_NEW, 42);
    cr_expect(e.times == 1 && e.ino == 42);
    command_unref(command);
}

/* Written under a lock of epoch 3, which others may have by now. */
Test(clients, what_is_bound_to_an_epoch_ends_with_it)
{
    struct ended sent, waits, late;
    submit_nth(&sent, 0);
    sent.request.epoch = 3;
    struct command *old = clients_next(&clients);
    cr_assert_not_null(old);
    submit_nth(&waits, 1);
    waits.request.epoch = 3;
    apply(old, SESSION_FENCED, 0);
    cr_expect(sent.times == 1 && sent.error == -EIO);
    command_unref(old);
    reopen(4);
    cr_expect_null(clients_next(&clients));
    cr_expect(waits.times == 1 && waits.error == -EIO);
    late = (struct ended){.request = {.size = 4, .complete = on_complete, .epoch = 3}};
    clients_submit(&clients, &late.request);
    cr_expect(late.times == 1 && late.error == -EIO);
    cr_expect_eq(clients_bytes(&clients), 0);
}

Test(clients, what_is_fenced_can_be_cancelled)
{
    struct ended e[2];
    struct command *old[2];
    for (uint8_t i = 0; i < 2; i++) {
        submit_nth(&e[i], i);
        old[i] = clients_next(&clients);
    }
    clients_cancel(&clients, &e[0].request); /* while it may still be applied */
    cr_expect_eq(e[0].times, 0);
    for (int i = 0; i < 2; i++)
        apply(old[i], SESSION_FENCED, 0);
    clients_cancel(&clients, &e[1].request);
    for (int i = 0; i < 2; i++) {
        cr_expect(e[i].times == 1 && e[i].error == -ECANCELED);
        command_unref(old[i]);
    }
    reopen(4);
    cr_expect_null(clients_next(&clients));
    cr_expect_eq(clients_bytes(&clients), 0);
}

Test(clients, the_core_never_gets_more_than_it_keeps)
{
    enum { MANY = 2 * SESSION_OPEN_MAX };
    static struct ended e[MANY];
    static struct command *commands[MANY];
    uint32_t count = 0;
    for (int i = 0; i < MANY; i++)
        submit(&e[i]);
    while ((commands[count] = clients_next(&clients)))
        count++;
    cr_expect_eq(count, SESSION_OPEN_MAX);
    apply(commands[0], SESSION_FENCED, 0);
    reopen(4);
    while (count < MANY && (commands[count] = clients_next(&clients)))
        count++;
    cr_expect_eq(count - 1, SUBMITS_MAX - 2, "with the opens");
    clients_fail(&clients, -EIO);
    for (int i = 0; i < MANY; i++)
        cr_expect(e[i].times == 1 && e[i].error == -EIO);
    for (uint32_t i = 0; i < count; i++)
        command_unref(commands[i]);
    for (int i = 0; i < MANY; i++)
        free(e[i].request.bytes);
}

/* ---- results that a snapshot skipped ---- */

Test(clients, a_snapshot_ends_what_it_says_was_applied_and_fences_what_never_will_be)
{
    struct store_fixture f;
    store_fixture_init(&f);
    store_fixture_session(&f, 1, 2); /* a session that has not used a sequence number */
    begin(1, 2, f.epoch);
    struct ended e[3];
    struct command *commands[3], *anew;
    for (uint8_t i = 0; i < 3; i++) {
        submit_nth(&e[i], i);
        commands[i] = clients_next(&clients);
    }
    store_fixture_apply_bytes(&f, commands[1]); /* an agreed EINVAL: the bytes are none */
    clients_on_installed(&clients, f.store);
    cr_expect_eq(e[0].times, 0);
    cr_expect(e[1].times == 1 && e[1].error == 0);
    cr_expect_eq(e[2].times, 0);
    cr_expect_null(clients_next(&clients));

    store_fixture_apply_bytes(&f, commands[2]);
    uint64_t epoch = f.epoch;
    store_fixture_session(&f, 2, 1);
    struct fs_outcome ended = op_expire(&f, 1, epoch, 3);
    cr_expect_eq(ended.error, 0);
    clients_on_installed(&clients, f.store);
    cr_expect_eq(e[0].times, 0);
    cr_expect(e[2].times == 1 && e[2].error == 0);
    reopen_life(epoch + 1, 2);
    expect_next(epoch + 1, 1, 0, &anew);
    cr_expect_eq(clients.former_count, 3, "the core still has them");
    for (int i = 0; i < 3; i++) { /* decided (again) */
        apply(commands[i], SESSION_FENCED, 0);
        command_unref(commands[i]);
    }
    cr_expect_eq(clients.former_count, 0);
    cr_expect_null(clients_next(&clients));
    apply(anew, SESSION_NEW, 42);
    cr_expect(e[0].times == 1 && e[0].ino == 42);
    cr_expect_eq(e[1].times + e[2].times, 2);
    command_unref(anew);
    store_fixture_deinit(&f);
}

/* ---- room ---- */

struct submitting {
    struct clients *clients;
    struct ended *e;
    uint64_t took_ns;
};

static void *submit_main(void *argument)
{
    struct submitting *s = argument;
    uint64_t began = clock_now_ns();
    clients_submit(s->clients, &s->e->request);
    s->took_ns = clock_now_ns() - began;
    return NULL;
}

static struct ended patient(uint32_t size)
{
    return (struct ended){.request = {.size = size, .patient = true, .complete = on_complete}};
}

static void wait_until_it_waits(void)
{
    while (!threads_asleep())
        sched_yield();
}

Test(clients, what_finds_no_room_waits_for_some_and_then_gets_none)
{
    struct ended all = patient((uint32_t)CLIENT_BYTES_MAX - 10), fits = patient(10);
    struct ended other = patient(1), own = {.request = {.size = 9, .complete = on_complete}};
    struct submitting s = {.clients = &clients, .e = &other};
    clients_submit(&clients, &all.request);
    clients_submit(&clients, &fits.request);
    cr_expect_eq(clients_bytes(&clients), CLIENT_BYTES_MAX);
    submit_main(&s);
    cr_expect(other.times == 1 && other.error == -ENOMEM);
    cr_expect_geq(s.took_ns, ROOM_WAIT_NS - 10 * NS_PER_MS);
    clients_submit(&clients, &own.request); /* the node's */
    cr_expect_eq(own.times, 0);
    clients_fail(&clients, -EIO);
    cr_expect_eq(clients_bytes(&clients), 0);
}

Test(clients, who_waits_for_room_hears_of_it_of_a_cancel_and_of_the_end)
{
    enum { ROOM, CANCEL, STOP, WAYS };
    static const int errors[WAYS] = {0, -ECANCELED, -EIO};
    for (int way = 0; way < WAYS; way++) {
        setup();
        struct ended all = patient((uint32_t)CLIENT_BYTES_MAX), other = patient(1);
        struct submitting s = {.clients = &clients, .e = &other};
        pthread_t thread;
        clients_submit(&clients, &all.request);
        cr_assert_eq(pthread_create(&thread, NULL, submit_main, &s), 0);
        wait_until_it_waits();
        if (way == ROOM)
            clients_cancel(&clients, &all.request);
        else if (way == CANCEL)
            clients_cancel(&clients, &other.request);
        else
            clients_fail(&clients, -EIO);
        pthread_join(thread, NULL);
        cr_expect_lt(s.took_ns, ROOM_WAIT_NS, "%d", way);
        cr_expect_eq(other.times, way != ROOM, "%d", way);
        cr_expect_eq(other.error, errors[way], "%d", way);
        clients_fail(&clients, -EIO);
        cr_expect_eq(other.times, 1);
    }
}

Test(clients, the_mark_moves_only_past_what_is_answered)
{
    struct ended e[4];
    struct command *commands[4];
    for (int i = 0; i < 3; i++) {
        submit(&e[i]);
        commands[i] = clients_next(&clients);
        cr_expect_eq(commands[i]->low, 1);
    }
    apply(commands[1], SESSION_NEW, 2); /* out of order */
    cr_expect_eq(clients.low, 1);
    apply(commands[0], SESSION_NEW, 1);
    cr_expect_eq(clients.low, 3);
    submit(&e[3]);
    commands[3] = clients_next(&clients);
    cr_expect_eq(commands[3]->low, 3);
    for (int i = 2; i < 4; i++)
        apply(commands[i], SESSION_NEW, 1);
    for (int i = 0; i < 4; i++) {
        cr_expect_eq(e[i].times, 1);
        command_unref(commands[i]);
    }
}

Test(clients, at_most_session_open_max_are_unanswered)
{
    static struct ended e[SESSION_OPEN_MAX + 1];
    static struct command *commands[SESSION_OPEN_MAX + 1];
    for (int i = 0; i <= SESSION_OPEN_MAX; i++)
        submit(&e[i]);
    for (int i = 0; i < SESSION_OPEN_MAX; i++) {
        commands[i] = clients_next(&clients);
        cr_assert_not_null(commands[i]);
    }
    cr_expect_null(clients_next(&clients));
    apply(commands[5], SESSION_NEW, 1); /* not the lowest: no room yet */
    cr_expect_null(clients_next(&clients));
    apply(commands[0], SESSION_NEW, 1);
    commands[SESSION_OPEN_MAX] = clients_next(&clients);
    cr_assert_not_null(commands[SESSION_OPEN_MAX]);
    clients_fail(&clients, -EIO);
    for (int i = 0; i <= SESSION_OPEN_MAX; i++) {
        cr_expect_eq(e[i].times, 1, "%d", i);
        command_unref(commands[i]);
    }
}

Test(clients, what_is_cancelled_before_it_has_a_number_never_gets_one)
{
    struct ended e[3];
    for (int i = 0; i < 3; i++)
        submit(&e[i]);
    clients_cancel(&clients, &e[1].request);
    cr_expect_eq(e[1].times, 1);
    cr_expect_eq(e[1].error, -ECANCELED);
    for (uint64_t sequence = 1; sequence <= 2; sequence++) {
        struct command *command = clients_next(&clients);
        cr_assert_not_null(command);
        cr_expect_eq(command->sequence, sequence);
        apply(command, SESSION_NEW, sequence);
        command_unref(command);
    }
    cr_expect_null(clients_next(&clients));
    cr_expect(e[0].times == 1 && e[0].ino == 1);
    cr_expect(e[1].times == 1);
    cr_expect(e[2].times == 1 && e[2].ino == 2);
    free(e[1].request.bytes);
}

Test(clients, what_is_cancelled_after_it_has_a_number_ends_as_it_would_have)
{
    struct ended e;
    submit(&e);
    struct command *command = clients_next(&clients);
    clients_cancel(&clients, &e.request);
    cr_expect_eq(e.times, 0);
    apply(command, SESSION_NEW, 42);
    cr_expect(e.times == 1 && e.error == 0 && e.ino == 42);
    command_unref(command);
}

/* A worker is about to hand it over when its caller is killed. */
Test(clients, what_is_cancelled_before_it_is_handed_over_ends_there)
{
    struct ended e = {.request = {.bytes = malloc(4), .size = 4, .complete = on_complete}};
    clients_cancel(&clients, &e.request);
    cr_expect_eq(e.times, 0);
    clients_submit(&clients, &e.request);
    cr_expect(e.times == 1 && e.error == -ECANCELED);
    cr_expect_null(clients_next(&clients));
    free(e.request.bytes);
}

/* FUSE workers submit: one that waits reads no INTERRUPT. */
Test(clients, nobody_waits_for_room_however_many_wait_for_a_quorum)
{
    enum { MANY = 20000 };
    static struct ended e[MANY];
    for (int i = 0; i < MANY; i++)
        submit(&e[i]);
    for (int i = 0; i < MANY; i++) {
        clients_cancel(&clients, &e[i].request);
        cr_assert_eq(e[i].times, 1);
        free(e[i].request.bytes);
    }
    cr_expect_null(clients_next(&clients));
}
