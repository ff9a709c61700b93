/* tests/unit/node/driver.c: what the driver does with what the core wants. The core, the log, the store
 * and the wire are played by the test. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "fs/command.h"
#include "fs/writebehind/sync_delay.h"
#include "node/engine/driver.h"
#include "node/engine/gathering.h"

enum { SELF = 1, OTHER = 2, EVENTS_MAX = 64 };

/* ---- the core: it wants what the test wrote down for the next step ---- */

static struct paxos_view view;
static struct effect wanted[8];
static uint32_t wanted_count;
static struct event_seen {
    enum event_kind kind;
    uint32_t from;
} events[EVENTS_MAX];
static uint32_t event_count;

uint64_t paxos_size(void)
{
    return 1;
}

struct paxos *paxos_init(void *memory, const struct paxos_config *config,
                         const struct paxos_recovered *recovered, bool fresh, uint64_t now_ns)
{
    (void)config, (void)recovered, (void)fresh, (void)now_ns;
    return memory;
}

void paxos_deinit(struct paxos *p)
{
    (void)p;
}

void paxos_step(struct paxos *p, const struct event *event, struct effects *out)
{
    (void)p;
    ASSERT(event_count < EVENTS_MAX);
    events[event_count++] = (struct event_seen){
        .kind = event->kind, .from = event->kind == EVENT_MESSAGE ? event->message.from : 0};
    for (uint32_t i = 0; i < wanted_count; i++)
        out->list[out->count++] = wanted[i];
    wanted_count = 0;
}

void paxos_view(const struct paxos *p, struct paxos_view *out)
{
    (void)p;
    *out = view;
}

const struct command *paxos_command(const struct paxos *p, uint64_t slot)
{
    (void)p, (void)slot;
    return NULL;
}

uint64_t paxos_wall_ns(const struct paxos *p)
{
    (void)p;
    return 0;
}

uint64_t paxos_lag_ns(const struct paxos *p)
{
    (void)p;
    return 0;
}

/* ---- log, store, wire, marks: what was done, in order ---- */

static char done[512];
static struct peer_message sent;
static uint32_t sent_to;
static uint64_t sent_slots[ENTRIES_MAX];
static uint64_t given; /* to the store's thread, since its last commit */

static void note(const char *what, uint64_t number)
{
    size_t size = strlen(done);
    snprintf(done + size, sizeof done - size, "%s%s %lu", size ? ", " : "", what, number);
}

void wal_thread_append(struct wal_thread *l, const struct persist *record)
{
    (void)l;
    note("append", record->number);
}

static uint32_t syncs;

void wal_thread_commit(struct wal_thread *l)
{
    (void)l;
    syncs++;
}

void wal_thread_read(struct wal_thread *l, uint32_t to, uint64_t first, uint64_t last)
{
    (void)l, (void)to, (void)last;
    note("read", first);
}

void wal_thread_collect(struct wal_thread *l, uint64_t slot)
{
    (void)l;
    note("collect", slot);
}

void store_thread_apply(struct store_thread *s, const struct pvalue *decided, uint64_t persisted)
{
    (void)s, (void)persisted;
    note("apply", decided->slot);
    given++;
}

void store_thread_await(struct store_thread *s, uint64_t slot)
{
    (void)s;
    note("await", slot);
}

void store_thread_commit(struct store_thread *s, uint64_t through)
{
    (void)s, (void)through;
    if (given)
        note("commit", given);
    given = 0;
}

void pending_put(struct pending *p, uint64_t slot, const struct command *command)
{
    (void)p, (void)command;
    note("pending", slot);
}

static uint32_t sent_later, delayed_sends;

void transport_send_delayed(struct transport *t)
{
    (void)t;
    delayed_sends++;
}

const struct transit *transport_transit(struct transport *t, bool polls, uint64_t now_ns)
{
    (void)t, (void)polls, (void)now_ns;
    return NULL;
}

void transport_send_some_later(struct transport *t, uint32_t to, uint32_t later,
                               const struct peer_message *m, uint64_t sent_ns)
{
    (void)t, (void)sent_ns;
    sent_later = to & later;
    note("send", to);
    sent = *m;
    sent_to = to;
    if (m->paxos.kind == MESSAGE_DECISIONS)
        for (uint32_t i = 0; i < m->paxos.decisions.count; i++)
            sent_slots[i] = m->paxos.decisions.pvalues[i].slot;
}

static void on_read_ready(void *context, uint64_t read, uint64_t slot)
{
    (void)context, (void)slot;
    note("ready", read);
}

static struct wal_mirror_memory mirror_memory;
static uint64_t passed, mirrored_bytes; /* at the last on_view() */

static void on_view(void *context, const struct paxos_view *v)
{
    (void)context;
    passed = v->passed;
    mirrored_bytes = mirror_memory.end - mirror_memory.first;
}

static void on_time(void *context, uint64_t time_ns)
{
    (void)context, (void)time_ns;
}

static void on_snapshot(void *context, uint32_t from)
{
    (void)context;
    note("snapshot", from);
}

static const char *node_name(void *context, uint64_t node_id)
{
    (void)context, (void)node_id;
    return "-";
}

static uint64_t now_ns = NS_PER_S;

/* Replaces base/clock.c. */
uint64_t clock_now_ns(void)
{
    return now_ns;
}

uint64_t clock_wall_ns(void)
{
    return now_ns;
}

static bool reports_votes = true;

static bool is_reported(void *context, const struct command *c)
{
    (void)context;
    return reports_votes && sync_delay_applies(c);
}

/* ---- fixture ---- */

static struct driver *d;
static struct history *history;
static struct wal_mirror mirror;
static struct command command = {.node = SELF};

static bool is_watched = true;

static bool get_watched(void *context)
{
    (void)context;
    return is_watched;
}

static bool never(void *context, const struct fs_command *c)
{
    (void)context, (void)c;
    return false;
}

static void begin(const struct paxos_recovered *recovered)
{
    history = history_new();
    wal_mirror_init(&mirror, &mirror_memory, SELF, 1);
    mirror.is_preserved = true;
    static max_align_t mock; /* without a store, the driver would be that of an arbiter */
    struct driver_edges edges = {.history = history,
                                 .store_thread = (void *)&mock,
                                 .pending = (void *)&mock,
                                 .mirror = &mirror,
                                 .gathering = {NULL, get_watched, never, NULL, NULL},
                                 .on_read_ready = on_read_ready,
                                 .on_view = on_view,
                                 .on_time = on_time,
                                 .on_snapshot = on_snapshot,
                                 .node_name = node_name};
    struct paxos_config config = {.node = SELF,
                                  .is_reported = is_reported,
                                  .configuration = configuration_of((uint64_t[]){SELF, OTHER}, 2)};
    view.configuration = config.configuration;
    view.decided = recovered->applied;
    atomic_store(&command.refs, 1000);
    cr_assert_eq(driver_new(&config, recovered, false, &edges, &d), 0);
}

static void setup(void)
{
    begin(&(struct paxos_recovered){.applied = 10});
}

static void teardown(void)
{
    driver_free(d);
    history_free(history);
}

TestSuite(driver, .init = setup, .fini = teardown);

static void want(struct effect e)
{
    wanted[wanted_count++] = e;
}

static void want_send(uint32_t to, uint64_t after)
{
    want((struct effect){.kind = EFFECT_SEND,
                         .send = {.to = to, .after = after, .message = {.kind = MESSAGE_DECIDED}}});
}

static void want_persist(enum persist_kind kind, uint64_t number, uint64_t slot)
{
    command_ref(&command);
    want((struct effect){.kind = EFFECT_PERSIST,
                         .persist = {.kind = kind,
                                     .number = number,
                                     .pvalue = {.slot = slot, .command = &command}}});
}

static void want_decide(uint64_t slot)
{
    command_ref(&command);
    want((struct effect){.kind = EFFECT_DECIDE, .decide = {.slot = slot, .command = &command}});
}

static void step(void)
{
    struct event tick = {.kind = EVENT_TICK};
    done[0] = '\0';
    driver_step(d, &tick);
}

static void install(uint64_t slot)
{
    struct event event = {.kind = EVENT_INSTALLED,
                          .installed = {.slot = slot, .configuration = &view.configuration}};
    done[0] = '\0';
    view.decided = slot;
    driver_step(d, &event);
}

static void give(uint64_t slot_first, uint64_t first, uint32_t count)
{
    struct pvalue pvalues[ENTRIES_MAX];
    for (uint32_t i = 0; i < count; i++)
        pvalues[i] = (struct pvalue){.ballot = {3, 1}, .slot = first + i, .command = &command};
    done[0] = '\0';
    driver_on_decisions(d, OTHER - 1, slot_first, pvalues, count);
}

/* ---- tests ---- */

Test(driver, a_vote_is_pending_before_any_message_that_follows_it)
{
    want_persist(PERSIST_ACCEPT, 1, 11);
    want_persist(PERSIST_DECISION, 2, 12);
    want_send(2, 0);
    step();
    cr_expect_str_eq(done, "pending 11, append 1, pending 12, append 2, send 2");
}

Test(driver, what_was_recovered_is_pending_from_the_start)
{
    teardown();
    struct pvalue accepted[] = {{.slot = 12, .command = &command},
                                {.slot = 11, .command = &command}};
    done[0] = '\0';
    begin(&(struct paxos_recovered){.applied = 10, .count = 2, .accepted = accepted});
    cr_expect_str_eq(done, "pending 12, pending 11");
}

Test(driver, a_wanted_snapshot_is_passed_on)
{
    want((struct effect){.kind = EFFECT_SNAPSHOT, .snapshot = {.from = 1}});
    step();
    cr_expect_str_eq(done, "snapshot 1");
}

Test(driver, after_an_install_the_log_lets_go_before_anything_else_happens)
{
    want((struct effect){.kind = EFFECT_FETCH, .fetch = {.to = 1, .first = 400, .last = 500}});
    want_decide(501);
    install(500);
    cr_expect_str_eq(done, "collect 500, read 400, apply 501, commit 1");
    cr_expect_eq(driver_logged(d), 501);
    want_persist(PERSIST_ACCEPT, 1, 502);
    want_decide(502);
    step();
    cr_expect_eq(driver_logged(d), 501, "its record is not durable");
    driver_on_durable(d, 1);
    cr_expect_eq(driver_logged(d), 502);
}

Test(driver, what_is_decided_in_one_step_goes_to_the_store_at_once)
{
    want_decide(11);
    want_send(2, 0);
    want_decide(12);
    step();
    cr_expect_str_eq(done, "apply 11, send 2, apply 12, commit 2");
}

/* A step that is no tick. */
static void flush(void)
{
    done[0] = '\0';
    driver_flush(d);
}

Test(driver, another_hosts_stream_goes_to_the_store_with_the_next_tick_or_read)
{
    static uint8_t bytes[KIB];
    uint64_t slot = 10;
    command.node = OTHER;
    command.bytes = bytes;
    command.size = (uint32_t)fs_command_encode(&(struct fs_command){.op = FS_WRITE, .ino = 5},
                                               bytes, sizeof bytes);
    for (int i = 0; i < GATHERING_STREAM + 2; i++) {
        want_decide(++slot);
        flush();
    }
    cr_expect_str_eq(done, "apply 20");
    step();
    cr_expect_str_eq(done, "commit 2");
    want_decide(++slot);
    flush();
    driver_step(d, &(struct event){.kind = EVENT_READ, .read = 1});
    cr_expect_str_eq(done, "apply 21, commit 1");
}

static bool tick_says_idle(void)
{
    struct event tick = {.kind = EVENT_TICK};
    done[0] = '\0';
    driver_step(d, &tick);
    return tick.is_store_idle;
}

Test(driver, withheld_slots_count_as_an_idle_store_only_if_it_has_applied_the_others)
{
    static uint8_t bytes[KIB];
    is_watched = false;
    command.node = OTHER;
    command.bytes = bytes;
    command.size = (uint32_t)fs_command_encode(&(struct fs_command){.op = FS_WRITE, .ino = 5},
                                               bytes, sizeof bytes);
    view.applied = 10;
    want_decide(11);
    flush();
    cr_expect(tick_says_idle());
    driver_apply_batch(d);
    cr_expect_str_eq(done, "commit 1, await 11");
    cr_expect_not(tick_says_idle());

    want_decide(12);
    flush();
    cr_expect_not(tick_says_idle(), "slot 11 is stuck in the store");
    driver_apply_batch(d);
    cr_expect_str_eq(done, "commit 1", "a report does not wait for a busy store");
}

Test(driver, decided_slots_alone_are_given_and_what_the_log_lacks_is_said)
{
    view.decided = 12;
    step();
    give(0, 11, 4);
    cr_expect_eq(sent.paxos.decisions.count, 2);
    cr_expect_eq(sent.paxos.decisions.slot_first, 0);
    give(7, 0, 0);
    cr_expect_str_eq(done, "send 2", "also where there is nothing to give");
    cr_expect_eq(sent.paxos.decisions.count, 0);
    cr_expect_eq(sent.paxos.decisions.slot_first, 7);
}

Test(driver, what_was_read_before_an_install_is_not_taken_for_decided)
{
    install(500);
    view.decided = 502;
    step();
    give(0, 498, 4); /* read when nothing of it was decided here: votes, perhaps ones that lost */
    cr_expect_eq(sent.paxos.decisions.count, 1);
    cr_expect_eq(sent_slots[0], 501);
    cr_expect_eq(sent.paxos.decisions.slot_first, 501);
    give(600, 0, 0);
    cr_expect_eq(sent.paxos.decisions.slot_first, 600);
}

Test(driver, messages_to_oneself_follow_the_own_seat)
{
    want_send(1 | 2, 0);
    step();
    cr_expect_str_eq(done, "send 2");
    cr_expect_eq(events[event_count - 1].kind, EVENT_MESSAGE);
    cr_expect_eq(events[event_count - 1].from, 0);

    view.configuration = (struct configuration){.members = {OTHER, 0, SELF}};
    want_send(1 | 4, 0);
    step();
    cr_expect_str_eq(done, "send 1");
    cr_expect_eq(events[event_count - 1].from, 2);

    view.configuration = (struct configuration){.members = {OTHER}};
    uint32_t before = event_count;
    want_send(1, 0);
    step();
    cr_expect_str_eq(done, "send 1");
    cr_expect_eq(event_count, before + 1, "without a seat: nothing to oneself");
}

/* ---- the delayed sync ---- */

static uint32_t change_flags;

static void vote_for_change(void)
{
    static uint8_t change[64], data[128], bytes[256];
    static uint64_t number;
    size_t size =
        fs_command_encode(&(struct fs_command){.op = FS_WRITE, .ino = 5}, change, sizeof change);
    struct fs_command c = {.op = FS_AHEAD, .term = 1, .number = 2, .data = data};
    c.flags = change_flags;
    c.data_size = (uint32_t)fs_ahead_put(data, 0, sizeof data, 1, change, size);
    command.bytes = bytes;
    command.size = (uint32_t)fs_command_encode(&c, bytes, sizeof bytes);
    number++;
    want_persist(PERSIST_ACCEPT, number, 10 + number);
    flush();
}

Test(driver, a_write_behind_vote_is_synced_by_a_later_flush)
{
    vote_for_change();
    flush();
    cr_expect_eq(syncs, 0);
    now_ns += SYNC_DELAY_NS;
    step();
    flush();
    cr_expect_eq(syncs, 1);
}

Test(driver, a_promise_is_synced_immediately_with_the_delayed_votes)
{
    vote_for_change();
    want((struct effect){.kind = EFFECT_PERSIST,
                         .persist = {.kind = PERSIST_PROMISE, .number = 2}});
    flush();
    cr_expect_eq(syncs, 1);
}

Test(driver, a_vote_that_is_not_reported_is_synced_immediately)
{
    reports_votes = false;
    vote_for_change();
    cr_expect_eq(syncs, 1);
}

static void acknowledge_lease(void)
{
    want((struct effect){.kind = EFFECT_SEND,
                         .send = {.to = 2, .message = {.kind = MESSAGE_LEASE_ACK}}});
    step();
}

Test(driver, a_lease_ack_waits_only_for_a_delayed_sync)
{
    acknowledge_lease();
    cr_expect_eq(sent_later, 0);
    vote_for_change();
    acknowledge_lease();
    cr_expect_eq(sent_later, 2);
    cr_expect_eq(delayed_sends, 0);
    now_ns += SYNC_DELAY_NS;
    flush();
    cr_expect_eq(delayed_sends, 1);
}

Test(driver, a_sync_request_is_synced_immediately_and_leaves_messages_delayed)
{
    change_flags = FS_ASKS_SYNC;
    vote_for_change();
    cr_expect(syncs == 1 && delayed_sends == 0);
    now_ns += SYNC_DELAY_NS;
    flush();
    cr_expect_eq(delayed_sends, 1);
}

static bool is_delayed(struct message m)
{
    want((struct effect){.kind = EFFECT_SEND, .send = {.to = 2, .message = m}});
    flush();
    return sent_later != 0;
}

Test(driver, a_p2b_waits_only_for_the_batch_of_its_own_slot)
{
    uint64_t slot = 11;
    const struct message p2b = {.kind = MESSAGE_P2B, .p2b = {.count = 1, .slots = &slot}};
    vote_for_change();
    cr_expect(is_delayed(p2b));
    now_ns += SYNC_DELAY_NS;
    flush();
    cr_expect_not(is_delayed(p2b));
    vote_for_change();
    cr_expect_not(is_delayed(p2b));
}

Test(driver, the_decision_of_a_synchronous_command_does_not_wait_for_a_batch)
{
    reports_votes = false;
    vote_for_change();
    reports_votes = true;
    vote_for_change();
    cr_expect_not(is_delayed((struct message){.kind = MESSAGE_DECIDED, .decided.through = 11}));
    cr_expect(is_delayed((struct message){.kind = MESSAGE_DECIDED, .decided.through = 12}));
}

Test(driver, without_a_batch_delayed_messages_leave_after_a_tick)
{
    flush();
    cr_expect_eq(delayed_sends, 0);
    step();
    flush();
    cr_expect_eq(delayed_sends, 1);
}

/* ---- votes that a crash of the daemon must not lose ---- */

static void report_vote(void)
{
    want((struct effect){.kind = EFFECT_SEND,
                         .send = {.to = 2, .message = {.kind = MESSAGE_HELD}}});
    flush();
}

Test(driver, a_mirrored_vote_counts_and_is_reported_before_its_sync)
{
    view.chosen = 10;
    view.passed = 11;
    vote_for_change();
    cr_expect(passed == 11 && mirrored_bytes > 0);
    report_vote();
    cr_expect_str_eq(done, "send 2");
    cr_expect_eq(syncs, 0);
}

Test(driver, a_vote_that_a_crash_would_lose_is_reported_after_an_immediate_sync)
{
    mirror.is_preserved = false;
    vote_for_change();
    cr_expect_eq(syncs, 0, "no host waits for it yet");
    report_vote();
    cr_expect_str_eq(done, "");
    cr_expect_eq(syncs, 1);
    driver_on_durable(d, 1);
    cr_expect_str_eq(done, "send 2");
}

Test(driver, a_vote_that_a_crash_would_lose_counts_after_an_immediate_sync)
{
    mirror.is_preserved = false;
    view.chosen = 10;
    view.passed = 11;
    vote_for_change();
    cr_expect(passed == 10 && syncs == 1);
    driver_on_durable(d, 1);
    flush();
    cr_expect_eq(passed, 11);
}

Test(driver, a_stripped_write_does_not_reach_the_core_of_a_full_member)
{
    for (int is_stripped = 0; is_stripped < 2; is_stripped++) {
        uint8_t bytes[64];
        const struct fs_command change = {
            .op = FS_WRITE, .ino = 2, .data = "data", .data_size = 4, .is_stripped = is_stripped};
        struct command c = {.refs = 1, .node = OTHER, .epoch = 1, .sequence = 1, .bytes = bytes};
        c.size = (uint32_t)fs_command_encode(&change, bytes, sizeof bytes);
        struct pvalue proposal = {.slot = 11, .command = &c};
        const struct message m = {.kind = MESSAGE_P2A, .p2a = {.count = 1, .pvalues = &proposal}};
        event_count = 0;
        driver_step(d,
                    &(struct event){.kind = EVENT_MESSAGE, .message = {.from = 1, .message = &m}});
        cr_expect_eq(event_count, is_stripped ? 0 : 1);
    }
}
