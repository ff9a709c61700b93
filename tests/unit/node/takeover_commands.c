/* A daemon exits with changes in flight, and the next daemon continues its session. */
#include <criterion/criterion.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "node/engine/clients.h"

enum { NODE = 7, LIFE = 5, EPOCH = 3, CALL = 100 };

struct change {
    struct request request;
    int ends;
    uint64_t ino; /* 0: it failed */
};

static struct takeover_session kept;
static struct clients clients;

static void no_wake(void *context)
{
    (void)context;
}

static void on_complete(struct request *r, int error, const struct fs_outcome *outcome)
{
    struct change *c = container_of(r, struct change, request);
    c->ends++;
    c->ino = error ? 0 : outcome->attr.ino;
}

static void submit(struct change *c, uint64_t call)
{
    *c = (struct change){
        .request = {.bytes = malloc(4), .size = 4, .call = call, .complete = on_complete}};
    memset(c->request.bytes, 1, 4);
    clients_submit(&clients, &c->request);
}

/* Takes the next command for the core, which must have the number @sequence. */
static struct command *next(uint64_t sequence)
{
    struct command *command = clients_next(&clients);
    cr_assert_not_null(command, "no command with sequence number %lu", sequence);
    cr_expect_eq(command->epoch, EPOCH);
    cr_expect_eq(command->sequence, sequence);
    return command;
}

static void apply(struct command *command, enum session_verdict verdict, uint64_t ino)
{
    struct store_applied result = {.verdict = verdict, .outcome = {.attr = {.ino = ino}}};
    clients_on_result(&clients, command, 1, 0, &result);
    command_unref(command);
}

/* Simulates a crash: the next daemon starts from the current takeover state. */
static void begin_next(void)
{
    struct takeover_session left = kept;
    clients_fail(&clients, -EIO);
    clients_deinit(&clients);
    kept = left;
    clients_init(&clients, NODE, LIFE + 1, no_wake, NULL);
    cr_assert(clients_keep(&clients, &kept, true));
}

/* In the first daemon, CALL + 1 has completed. CALL, CALL + 2 and an internal change are in flight,
 * with the sequence numbers 1, 3 and 4. */
static void setup(void)
{
    static struct change changes[4];
    struct command *commands[4];
    memset(&kept, 0, sizeof kept);
    clients_init(&clients, NODE, LIFE, no_wake, NULL);
    cr_assert(!clients_keep(&clients, &kept, false), "there is no session yet");
    struct store_applied result = {.verdict = SESSION_NEW, .outcome = {.epoch = EPOCH}};
    struct command *open = clients_session_open(&clients);
    cr_assert(clients_on_result(&clients, open, 1, 0, &result));
    command_unref(open);
    for (uint64_t i = 0; i < 4; i++) {
        submit(&changes[i], i < 3 ? CALL + i : 0);
        commands[i] = next(i + 1);
    }
    apply(commands[1], SESSION_NEW, 1);
    for (uint64_t i = 0; i < 4; i += i == 0 ? 2 : 1)
        command_unref(commands[i]);
    begin_next();
}

static void teardown(void)
{
    clients_fail(&clients, -EIO);
    clients_deinit(&clients);
}

TestSuite(takeover_commands, .init = setup, .fini = teardown);

Test(takeover_commands, a_resent_request_keeps_its_sequence_number)
{
    static struct change new, resent;
    submit(&new, CALL + 10);
    submit(&resent, CALL + 2);
    struct command *first = next(5), *second = next(3);
    cr_expect_eq(first->low, 1, "the result of number 1 is outstanding");
    apply(second, SESSION_REPEATED, 17);
    cr_expect_eq(resent.ends, 1);
    cr_expect_eq(resent.ino, 17, "the stored outcome");
    apply(first, SESSION_NEW, 18);
    cr_expect_eq(new.ino, 18);
}

Test(takeover_commands, unused_inherited_numbers_are_consumed_after_the_resend)
{
    static struct change resent, new;
    cr_expect_null(clients_next(&clients));
    submit(&resent, CALL);
    struct command *commands[] = {next(1), NULL, NULL};
    cr_expect_null(clients_next(&clients));
    clients_on_repeated(&clients);
    commands[1] = next(3);
    commands[2] = next(4);
    cr_expect_null(clients_next(&clients));
    for (int i = 0; i < 3; i++) {
        cr_expect(clients_has_heirs(&clients));
        apply(commands[i], SESSION_NEW, 1);
    }
    cr_expect(!clients_has_heirs(&clients));
    submit(&new, CALL + 10);
    struct command *command = next(5);
    cr_expect_eq(command->low, 5);
    command_unref(command);
}

/* A new epoch discards the stored outcomes, so an applied change could be applied again. */
Test(takeover_commands, the_session_is_reopened_only_once_all_outcomes_are_known)
{
    static struct change resent;
    submit(&resent, CALL);
    struct command *first = next(1);
    clients_on_repeated(&clients);
    struct command *second = next(3), *third = next(4);
    apply(second, SESSION_FENCED, 0);
    apply(third, SESSION_FENCED, 0);
    cr_expect_null(clients_next(&clients));
    apply(first, SESSION_REPEATED, 17);
    cr_expect_eq(resent.ino, 17);
    struct command *open = clients_next(&clients);
    cr_assert_not_null(open);
    cr_expect_eq(open->sequence, 0);
    cr_expect_eq(open->epoch, EPOCH, "the expired epoch");
    command_unref(open);
}

/* The previous daemon saw its session expire, asked for a new one, and was then killed. */
Test(takeover_commands, an_inherited_number_is_not_used_in_a_later_epoch)
{
    static struct change new, sent, late;
    submit(&sent, CALL);
    struct command *fenced = next(1);
    struct command *open = clients_session_open(&clients);
    struct store_applied result = {.verdict = SESSION_NEW, .outcome = {.epoch = EPOCH + 1}};
    cr_assert(clients_on_result(&clients, open, 1, 0, &result));
    command_unref(open);
    cr_expect(!clients_has_heirs(&clients));

    apply(fenced, SESSION_FENCED, 0);
    submit(&late, CALL + 2);
    submit(&new, CALL + 10);
    clients_on_repeated(&clients);
    for (uint64_t sequence = 1; sequence <= 3; sequence++) {
        struct command *command = clients_next(&clients);
        cr_assert_not_null(command);
        cr_expect_eq(command->epoch, EPOCH + 1);
        cr_expect_eq(command->sequence, sequence);
        apply(command, SESSION_NEW, sequence);
    }
    cr_expect_null(clients_next(&clients));
    cr_expect(sent.ino == 1 && late.ino == 2 && new.ino == 3);
}

Test(takeover_commands, a_stop_completes_every_change)
{
    static struct change resent, new;
    submit(&resent, CALL + 2);
    submit(&new, CALL + 10);
    command_unref(next(3));
    command_unref(next(5));
    clients_fail(&clients, -EIO);
    cr_expect_eq(resent.ends, 1);
    cr_expect_eq(new.ends, 1);
}

Test(takeover_commands, a_full_window_does_not_block_resent_requests)
{
    static struct change resent;
    for (uint64_t i = 5; i <= SESSION_OPEN_MAX; i++)
        takeover_session_record(&kept, EPOCH, i, CALL + i);
    begin_next();
    submit(&resent, CALL + 200);
    command_unref(next(200));
}
