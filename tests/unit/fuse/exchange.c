/* Simulates hosts that run fs/exchange/exchange.h, with virtual time and faulty links.
 *
 * A host's kernel has all changes through the slot that the host has settled, and through the slot
 * at which it last opened or looked up the file. A pinning change keeps its file from settling. */
#include "fs/exchange/exchange.h"

#include <criterion/criterion.h>
#include <string.h>
#include <sys/param.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/prng.h"
#include "base/queue.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"

enum { HOSTS_MAX = 5, FILES_MAX = 400, FILE_INO = 1 };
constexpr uint64_t MS = NS_PER_MS;
constexpr uint64_t STEP_NS = 5 * MS;
constexpr uint64_t PAUSE_COUNTS_NS = 100 * MS; /* of a host's own pause, as silence of the others */

struct profile {
    uint32_t files;
    uint32_t open_files;     /* on the first host, at the start */
    uint32_t calls_percent;  /* per step */
    uint32_t burst;          /* occasionally, one host changes this many files at once */
    uint64_t delay_ns;       /* of a message, at least */
    uint64_t jitter_ns;      /* and up to this much more */
    uint64_t lag_ns;         /* the longest time between two rounds */
    uint32_t errors_percent; /* of the messages are lost, as many repeated, and as many late */
    bool has_host_faults;    /* pauses, restarts, cuts and excuses */
    bool has_volunteers;
};

struct packet {
    struct packet *prev, *next;
    uint32_t from;
    uint64_t due_ns;
    struct file_report report;
    struct changed_file changed[REPORT_CHANGED_MAX];
    struct used_file used[];
};

struct copy {
    enum { CLOSED, OPENING, OPEN } state;
    bool is_held, runs;
    uint32_t pins;
    uint64_t read_slot;   /* of its last open or lookup */
    uint64_t pinned_slot; /* it stays settled through this one while it has pins */
    uint64_t unpinned_ns;
};

/* What a host has received from another one. */
struct link {
    struct file_report last; /* without its lists */
    uint64_t silence_ns;
    bool is_silent;
    uint64_t cut_until_ns;
};

struct host {
    struct exchange *exchange;
    uint64_t life, settled;
    uint64_t round_ns, ran_ns, paused_until_ns, excused_until_ns;
    bool volunteers, is_ending;
    struct copy copies[FILES_MAX + 1];
    struct link links[HOSTS_MAX];
    struct packet *inbox;
};

struct call {
    struct exchange_wait wait;
    struct call *prev, *next;
    struct host *host;
    bool is_waiting;
    uint64_t due_ns, began_ns, slot;
    uint32_t absent, complete; /* the hosts that were so at some time during the wait */
};

static struct {
    struct profile profile;
    uint64_t seed, now_ns, slot;
    struct prng prng;
    uint32_t host_count, heard_by_others;
    struct host hosts[HOSTS_MAX];
    struct call *calls;
    uint64_t reports, longest_wait_ns;
    bool has_found_program;
} sim;

static struct {
    uint64_t changes_of_open_files, held_changes, held_opens, late_slots, yields, skipped_hosts;
    uint64_t restarts, pauses, ignored_reports, complete_reports, full_lists, overflows;
} reached;

#define REPLAY      "seed %lu at %lu ms: "
#define REPLAY_ARGS sim.seed, sim.now_ns / MS

static uint64_t draw(uint64_t bound)
{
    return prng_below(&sim.prng, bound);
}

static uint32_t index_of(const struct host *h)
{
    return (uint32_t)(h - sim.hosts);
}

/* ---- the kernels ---- */

static uint64_t settled_slot(const struct host *h, uint64_t ino)
{
    return h->copies[ino].pins > 0 ? h->copies[ino].pinned_slot : h->settled;
}

static struct used_file describe(void *host, uint64_t ino)
{
    const struct copy *c = &((struct host *)host)->copies[ino];
    return (struct used_file){ino, settled_slot(host, ino),
                              (c->is_held ? USED_HELD : 0) | (c->state != CLOSED ? USED_OPEN : 0) |
                                  (c->runs ? USED_RUNS : 0)};
}

static size_t list_open(void *host, uint64_t *inos, size_t room)
{
    size_t count = 0;
    for (uint64_t ino = 1; ino <= sim.profile.files; ino++)
        if (((struct host *)host)->copies[ino].state != CLOSED && count++ < room)
            inos[count - 1] = ino;
    reached.overflows += count > room;
    return count;
}

static void look_up(struct host *h, uint64_t ino)
{
    h->copies[ino].is_held = true;
    h->copies[ino].read_slot = sim.slot;
}

/* ---- calls ---- */

static void check_no_old_copy_remains(const struct call *c, const struct host *other)
{
    const struct copy *copy = &other->copies[c->wait.ino];
    uint32_t bit = 1U << index_of(other);
    bool needs_no_open = c->wait.question == EXCHANGE_RIGHTS && !(c->complete & bit);
    if (other == c->host || !(copy->state == OPEN || (needs_no_open && copy->is_held)))
        return;
    reached.changes_of_open_files++;
    if (MAX(copy->read_slot, settled_slot(other, c->wait.ino)) >= c->slot)
        return;
    bool yields =
        c->wait.pins && c->host < other && (copy->pins > 0 || copy->unpinned_ns >= c->began_ns);
    reached.yields += yields;
    reached.skipped_hosts += !yields;
    cr_assert(yields || (c->absent & bit), REPLAY "host %u has an old copy of file %lu",
              REPLAY_ARGS, index_of(other), c->wait.ino);
}

static void end_call(struct call *c)
{
    struct copy *copy = &c->host->copies[c->wait.ino];
    if (c->wait.question == EXCHANGE_OPENING) {
        copy->state = OPEN;
        look_up(c->host, c->wait.ino);
    } else if (c->wait.question == EXCHANGE_RUNS) {
        sim.has_found_program = c->wait.is_used;
    } else {
        for (uint32_t i = 0; i < sim.host_count; i++)
            check_no_old_copy_remains(c, &sim.hosts[i]);
    }
    if (c->wait.pins && --copy->pins == 0)
        copy->unpinned_ns = sim.now_ns;
    sim.longest_wait_ns = MAX(sim.longest_wait_ns, sim.now_ns - c->began_ns);
    DL_DELETE(sim.calls, c);
    free(c);
}

static void on_done(struct exchange_wait *wait)
{
    struct call *c = container_of(wait, struct call, wait);
    c->is_waiting = false;
    if (c->host->is_ending) /* the kernel resends it to the next daemon */
        return;
    if (!wait->is_used || wait->question == EXCHANGE_RUNS) {
        end_call(c);
        return;
    }
    cr_assert_eq(wait->slot, 0);
    reached.late_slots++;
    wait->slot = sim.slot;
}

static void note_links(struct call *c)
{
    for (uint32_t i = 0; i < sim.host_count; i++) {
        const struct link *l = &c->host->links[i];
        c->absent |= (uint32_t)(l->is_silent || l->last.is_excused) << i;
        c->complete |= (uint32_t)l->last.is_complete << i;
    }
}

/* A quarter of the changes begin to wait without their slot, as write-behind ones do. */
static void begin_wait(struct call *c)
{
    bool is_change = c->wait.question == EXCHANGE_DATA || c->wait.question == EXCHANGE_RIGHTS;
    if (c->began_ns == 0) {
        c->began_ns = sim.now_ns;
        c->slot = is_change ? ++sim.slot : 0;
        note_links(c);
        if (exchange_is_clear(c->host->exchange, &c->wait, sim.now_ns)) {
            end_call(c);
            return;
        }
        c->wait.slot = draw(4) == 0 ? 0 : c->slot;
        reached.held_changes += is_change;
        reached.held_opens += c->wait.question == EXCHANGE_OPENING;
    }
    c->is_waiting = true;
    exchange_await(c->host->exchange, &c->wait, sim.now_ns);
}

static struct call *new_call(struct host *h, enum exchange_question question, uint64_t ino)
{
    struct call *c = malloc(sizeof *c);
    ASSERT(c);
    *c = (struct call){.wait = {.question = question, .ino = ino, .done = on_done}, .host = h};
    DL_APPEND(sim.calls, c);
    return c;
}

static void open_file(struct host *h, uint64_t ino)
{
    h->copies[ino].state = OPENING;
    begin_wait(new_call(h, EXCHANGE_OPENING, ino));
}

static void change(struct host *h, enum exchange_question question, uint64_t ino, bool pins)
{
    struct call *c = new_call(h, question, ino);
    c->due_ns = sim.now_ns + draw(4) * STEP_NS; /* it is committed then */
    c->wait.pins = pins;
    if (pins && h->copies[ino].pins++ == 0)
        h->copies[ino].pinned_slot = h->settled;
    if (question == EXCHANGE_DATA)
        exchange_announce(h->exchange, ino, sim.now_ns);
}

/* ---- the network ---- */

static void post(uint32_t from, struct host *to, const struct file_report *r, uint64_t extra_ns)
{
    struct packet *p = malloc(sizeof *p + (r->used_count * sizeof *r->used));
    ASSERT(p);
    p->from = from;
    p->due_ns = sim.now_ns + sim.profile.delay_ns + draw(sim.profile.jitter_ns) + extra_ns;
    p->report = *r;
    p->report.changed = memcpy(p->changed, r->changed, r->changed_count * sizeof *r->changed);
    p->report.used = memcpy(p->used, r->used, r->used_count * sizeof *r->used);
    DL_APPEND(to->inbox, p);
}

static void send_report(void *host, uint32_t member, const struct file_report *r)
{
    struct host *to = &sim.hosts[member];
    uint32_t from = index_of(host), errors = sim.profile.errors_percent;
    sim.reports++;
    reached.complete_reports += r->is_complete;
    reached.full_lists += r->changed_count == REPORT_CHANGED_MAX;
    if (sim.now_ns < to->links[from].cut_until_ns || draw(100) < errors)
        return;
    post(from, to, r, draw(100) < errors ? draw(1500 * MS) : 0);
    if (draw(100) < errors)
        post(from, to, r, draw(1500 * MS));
}

static void note_links_of(const struct host *h)
{
    for (struct call *c = sim.calls; c; c = c->next)
        if (c->host == h && c->began_ns != 0)
            note_links(c);
}

/* A host responds if it echoes a later report than before, or has just started. */
static void receive(struct host *h, const struct packet *p)
{
    struct link *l = &h->links[p->from];
    struct file_report r = p->report;
    bool is_new = r.life > l->last.life || (r.life == l->last.life && r.serial > l->last.serial);
    r.echo = r.echo_life == h->life ? r.echo : 0;
    if (is_new && (r.life != l->last.life || r.echo > l->last.echo)) {
        l->silence_ns = 0;
        l->is_silent = false;
    }
    l->last = is_new ? r : l->last;
    reached.ignored_reports += !is_new;
    note_links_of(h);
    bool is_accepted = exchange_receive(h->exchange, p->from, &p->report, sim.now_ns);
    if (is_accepted != is_new)
        cr_assert_fail(REPLAY "exactly the newer reports count", REPLAY_ARGS);
}

/* ---- hosts ---- */

static void tick(struct host *h)
{
    struct exchange_members members = {.self = index_of(h) + 1,
                                       .heard_by_others = sim.heard_by_others};
    for (uint32_t i = 0; i < sim.host_count; i++) {
        members.nodes[i] = i == index_of(h) ? 0 : i + 1;
        h->links[i].silence_ns += MIN(sim.now_ns - h->ran_ns, PAUSE_COUNTS_NS);
        h->links[i].is_silent = h->links[i].silence_ns >= EXCHANGE_LEASE_NS;
    }
    h->ran_ns = sim.now_ns;
    note_links_of(h);
    exchange_tick(h->exchange, &members, sim.now_ns);
}

static void ignore_wake(void *)
{
}

static void start_daemon(struct host *h)
{
    h->exchange = exchange_new(++h->life, sim.now_ns, ignore_wake, nullptr);
    ASSERT(h->exchange);
    h->ran_ns = sim.now_ns;
    for (uint32_t i = 0; i < sim.host_count; i++)
        h->links[i] = (struct link){.cut_until_ns = h->links[i].cut_until_ns};
    tick(h);
}

static void end_daemon(struct host *h)
{
    h->is_ending = true;
    exchange_tick(h->exchange, &(struct exchange_members){}, sim.now_ns);
    exchange_free(h->exchange);
    h->is_ending = false;
}

static void read_inbox(struct host *h)
{
    for (struct packet *p = h->inbox, *next; p; p = next) {
        next = p->next;
        if (p->due_ns > sim.now_ns)
            continue;
        receive(h, p);
        DL_DELETE(h->inbox, p);
        free(p);
    }
}

/* A wait can end other calls, so the search begins again after each. */
static void continue_calls(struct host *h)
{
    for (struct call *c = sim.calls; c;) {
        bool is_due = c->host == h && !c->is_waiting && c->due_ns <= sim.now_ns;
        if (is_due)
            begin_wait(c);
        c = is_due ? sim.calls : c->next;
    }
}

static void run_host(struct host *h)
{
    static void (*const parts[])(struct host *) = {tick, read_inbox, continue_calls};
    uint64_t first = draw(ARRAY_COUNT(parts));
    for (size_t i = 0; i < ARRAY_COUNT(parts); i++)
        parts[(first + i) % ARRAY_COUNT(parts)](h);
    if (sim.now_ns >= h->round_ns) {
        h->settled = sim.slot;
        h->round_ns = sim.now_ns + draw(sim.profile.lag_ns);
        exchange_on_settled(h->exchange);
    }
    const struct exchange_host host = {.context = h,
                                       .is_excused = sim.now_ns < h->excused_until_ns,
                                       .volunteers = h->volunteers,
                                       .describe = describe,
                                       .list_open = list_open,
                                       .send = send_report};
    if (exchange_is_due(h->exchange))
        exchange_send(h->exchange, &host, sim.now_ns);
}

static void run_for(uint64_t ns)
{
    for (uint64_t until_ns = sim.now_ns + ns; sim.now_ns < until_ns;) {
        sim.now_ns += STEP_NS;
        for (struct host *h = sim.hosts; h < sim.hosts + sim.host_count; h++)
            if (sim.now_ns >= h->paused_until_ns)
                run_host(h);
    }
}

/* Returns the time until all calls have ended. */
static uint64_t finish_calls()
{
    uint64_t began_ns = sim.now_ns;
    while (sim.calls && sim.now_ns < began_ns + (60 * NS_PER_S))
        run_for(STEP_NS);
    cr_assert_null(sim.calls, REPLAY "a wait does not end", REPLAY_ARGS);
    return sim.now_ns - began_ns;
}

static void begin(struct profile profile, uint32_t host_count, uint64_t seed)
{
    memset(&sim, 0, sizeof sim);
    sim.profile = profile;
    sim.host_count = host_count;
    sim.seed = sim.prng.state = seed;
    sim.now_ns = 10 * NS_PER_S;
    for (struct host *h = sim.hosts; h < sim.hosts + host_count; h++) {
        h->volunteers = profile.has_volunteers && draw(2);
        start_daemon(h);
    }
    run_for((4 * profile.delay_ns) + (3 * EXCHANGE_REPORT_NS));
}

static void end()
{
    for (struct host *h = sim.hosts; h < sim.hosts + sim.host_count; h++) {
        end_daemon(h);
        for (struct packet *p = h->inbox, *next; p; p = next) {
            next = p->next;
            free(p);
        }
    }
}

static void cut_off(struct host *h, uint64_t until_ns)
{
    for (uint32_t i = 0; i < sim.host_count; i++)
        h->links[i].cut_until_ns = sim.hosts[i].links[index_of(h)].cut_until_ns = until_ns;
}

/* ---- random histories ---- */

static void make_call(struct host *h)
{
    uint64_t ino = 1 + draw(sim.profile.files), kind = draw(10);
    if (kind < 4 && h->copies[ino].state == CLOSED)
        open_file(h, ino);
    else if (kind < 4 && h->copies[ino].state == OPEN)
        h->copies[ino].state = CLOSED;
    else if (kind == 4 && h->copies[ino].state == CLOSED && h->copies[ino].is_held)
        h->copies[ino].is_held = false;
    else if (kind == 4)
        look_up(h, ino);
    else if (kind > 4)
        change(h, kind == 5 ? EXCHANGE_RIGHTS : EXCHANGE_DATA, ino, kind == 6);
}

static void make_fault(struct host *h)
{
    uint64_t until_ns = sim.now_ns + draw(1500 * MS), kind = draw(5);
    if (kind == 0) {
        h->paused_until_ns = until_ns;
        reached.pauses++;
    } else if (kind == 1) {
        end_daemon(h);
        start_daemon(h);
        reached.restarts++;
    } else if (kind == 2) {
        h->links[draw(sim.host_count)].cut_until_ns = until_ns;
    } else if (kind == 3) {
        cut_off(h, until_ns);
    } else {
        h->excused_until_ns = until_ns;
    }
}

static void make_history(uint64_t ns)
{
    const struct profile *p = &sim.profile;
    for (uint64_t until_ns = sim.now_ns + ns; sim.now_ns < until_ns; run_for(STEP_NS)) {
        struct host *h = &sim.hosts[draw(sim.host_count)];
        if (sim.now_ns < h->paused_until_ns)
            continue;
        if (draw(100) < p->calls_percent)
            make_call(h);
        if (p->burst > 0 && draw(200) == 0)
            for (uint32_t i = 0; i < p->burst; i++)
                change(h, EXCHANGE_DATA, 1 + draw(p->files), draw(8) == 0);
        if (p->has_volunteers && draw(300) == 0)
            h->volunteers = !h->volunteers;
        if (p->has_host_faults && draw(120) == 0)
            make_fault(h);
    }
}

static void check_idle_hosts_only_keep_alive()
{
    run_for((2 * NS_PER_S) + (4 * sim.profile.delay_ns));
    sim.reports = 0;
    run_for(10 * EXCHANGE_REPORT_NS);
    uint64_t links = (uint64_t)sim.host_count * (sim.host_count - 1);
    cr_assert(sim.reports >= 9 * links && sim.reports <= 11 * links, REPLAY "%lu idle reports",
              REPLAY_ARGS, sim.reports);
}

static void simulate(struct profile profile, uint64_t histories)
{
    for (uint64_t i = 0; i < histories; i++) {
        begin(profile, 3 + (uint32_t)(i % 3), (test_seed() * 1000) + i);
        sim.hosts[0].volunteers |= profile.open_files > 0;
        for (uint64_t ino = 1; ino <= profile.open_files; ino++)
            open_file(&sim.hosts[0], ino);
        make_history(8 * NS_PER_S);
        sim.profile.errors_percent = 0;
        finish_calls();
        check_idle_hosts_only_keep_alive();
        end();
    }
}

TestSuite(exchange, .timeout = 600);

Test(exchange, no_old_copy_remains_on_fast_links)
{
    simulate((struct profile){.files = 6,
                              .calls_percent = 30,
                              .jitter_ns = 30 * MS,
                              .lag_ns = 300 * MS,
                              .has_volunteers = true},
             60);
    cr_expect_eq(reached.skipped_hosts, 0);
    EXPECT_REACHED(changes_of_open_files, 5000);
    EXPECT_REACHED(held_opens, 1000);
    EXPECT_REACHED(late_slots, 500);
    EXPECT_REACHED(yields, 20);
    cr_expect(reached_all());
}

Test(exchange, a_distant_host_is_waited_for)
{
    for (uint64_t delay_ns = 150 * MS; delay_ns <= 600 * MS; delay_ns += 150 * MS)
        simulate((struct profile){.files = 12,
                                  .calls_percent = 15,
                                  .delay_ns = delay_ns,
                                  .jitter_ns = 20 * MS,
                                  .lag_ns = 1500 * MS,
                                  .has_volunteers = true},
                 12);
    cr_expect_eq(reached.skipped_hosts, 0);
    EXPECT_REACHED(changes_of_open_files, 1500);
    EXPECT_REACHED(complete_reports, 10'000);
    cr_expect(reached_all());
}

Test(exchange, no_old_copy_remains_under_faults)
{
    for (uint64_t delay_ns = 0; delay_ns <= 400 * MS; delay_ns = (4 * delay_ns) + (15 * MS))
        simulate((struct profile){.files = 4,
                                  .calls_percent = 30,
                                  .delay_ns = delay_ns,
                                  .jitter_ns = 40 * MS,
                                  .lag_ns = 600 * MS,
                                  .errors_percent = 10,
                                  .has_host_faults = true,
                                  .has_volunteers = true},
                 45);
    EXPECT_REACHED(changes_of_open_files, 10'000);
    EXPECT_REACHED(restarts, 200);
    EXPECT_REACHED(pauses, 200);
    EXPECT_REACHED(ignored_reports, 10'000);
    EXPECT_REACHED(skipped_hosts, 500);
    cr_expect(reached_all());
}

Test(exchange, no_old_copy_remains_if_the_lists_overflow)
{
    simulate((struct profile){.files = FILES_MAX,
                              .open_files = REPORT_USED_MAX + 30,
                              .calls_percent = 80,
                              .burst = 2 * REPORT_CHANGED_MAX,
                              .jitter_ns = 30 * MS,
                              .lag_ns = 400 * MS,
                              .errors_percent = 5,
                              .has_volunteers = true},
             12);
    EXPECT_REACHED(full_lists, 1000);
    EXPECT_REACHED(overflows, 200);
    cr_expect(reached_all());
}

/* ---- single histories ---- */

static struct host *const writer = &sim.hosts[0], *const reader = &sim.hosts[1];
constexpr uint64_t ROUND_TRIP_NS = 8 * STEP_NS; /* with the commit and the hosts' loops */

static void begin_quiet()
{
    begin((struct profile){.files = FILES_MAX}, 3, test_seed());
}

static uint64_t time_of_change()
{
    change(writer, EXCHANGE_DATA, FILE_INO, false);
    return finish_calls();
}

Test(exchange, a_silent_host_delays_a_wait_by_no_more_than_the_lease)
{
    for (uint64_t seed = 0; seed < 30; seed++) {
        begin((struct profile){.files = 3, .calls_percent = 30}, 3 + (uint32_t)(seed % 3),
              (test_seed() * 1000) + seed);
        make_history(NS_PER_S);
        struct host *silent = &sim.hosts[draw(sim.host_count)];
        if (seed % 2)
            cut_off(silent, UINT64_MAX);
        else /* it is still heard */
            for (uint32_t i = 0; i < sim.host_count; i++)
                silent->links[i].cut_until_ns = UINT64_MAX;
        make_history(2 * NS_PER_S);
        finish_calls();
        cr_assert_leq(sim.longest_wait_ns, EXCHANGE_LEASE_NS + EXCHANGE_REPORT_NS + ROUND_TRIP_NS,
                      REPLAY "%lu ms", REPLAY_ARGS, sim.longest_wait_ns / MS);
        end();
    }
}

Test(exchange, a_silent_host_delays_only_the_first_change)
{
    begin_quiet();
    open_file(reader, FILE_INO);
    finish_calls();
    cut_off(reader, UINT64_MAX);
    uint64_t waited_ns = time_of_change();
    cr_expect_geq(waited_ns, EXCHANGE_LEASE_NS - (2 * EXCHANGE_REPORT_NS));
    cr_expect_leq(waited_ns, EXCHANGE_LEASE_NS + STEP_NS);
    cr_expect_leq(time_of_change(), ROUND_TRIP_NS);
    end();
}

Test(exchange, a_host_that_others_hear_has_time_to_be_relayed_to)
{
    begin_quiet();
    sim.heard_by_others = UINT32_MAX;
    cut_off(reader, sim.now_ns + (2 * EXCHANGE_LEASE_NS));
    cr_expect_geq(time_of_change(), 2 * EXCHANGE_LEASE_NS);
    end();
}

/* The seed decides whether the writer first reads the reports that have arrived meanwhile. */
Test(exchange, a_paused_writer_relies_on_no_old_promise)
{
    constexpr uint64_t HISTORIES = 30;
    for (uint64_t i = 0; i < HISTORIES; i++) {
        begin((struct profile){.files = 1}, 3, (test_seed() * 1000) + i);
        time_of_change();
        change(writer, EXCHANGE_DATA, FILE_INO, false);
        writer->paused_until_ns = sim.now_ns + (800 * MS);
        run_for(STEP_NS);
        open_file(reader, FILE_INO);
        reader->round_ns = sim.now_ns + (2 * NS_PER_S);
        run_for(700 * MS);
        cr_assert_eq(reader->copies[FILE_INO].state, OPEN);
        finish_calls();
        end();
    }
    cr_expect_eq(reached.changes_of_open_files, HISTORIES);
    cr_expect_eq(reached.skipped_hosts, 0);
}

Test(exchange, nobody_waits_for_an_excused_host)
{
    begin_quiet();
    open_file(reader, FILE_INO);
    reader->round_ns = reader->excused_until_ns = UINT64_MAX;
    cr_expect_leq(time_of_change(), ROUND_TRIP_NS);
    end();
}

Test(exchange, a_settled_file_is_reported_at_once)
{
    begin_quiet();
    open_file(reader, FILE_INO);
    for (int i = 0; i < 10; i++) {
        reader->round_ns = sim.now_ns + ROUND_TRIP_NS;
        cr_expect_leq(time_of_change(), ROUND_TRIP_NS + (2 * STEP_NS));
    }
    end();
}

Test(exchange, further_changes_of_a_listed_file_send_no_report)
{
    const struct exchange_wait wait = {.question = EXCHANGE_DATA, .ino = FILE_INO};
    begin_quiet();
    time_of_change();
    run_for(ROUND_TRIP_NS);
    sim.reports = 0;
    for (uint64_t ns = 0; ns < 20 * EXCHANGE_REPORT_NS; ns += STEP_NS) {
        exchange_announce(writer->exchange, FILE_INO, sim.now_ns);
        cr_assert_not(exchange_is_due(writer->exchange));
        cr_assert(exchange_is_clear(writer->exchange, &wait, sim.now_ns));
        run_for(STEP_NS);
    }
    cr_expect_eq(sim.reports, 20 * UINT64_C(6), "those that keep the six links alive");
    end();
}

Test(exchange, an_open_waits_only_while_its_file_is_listed)
{
    const struct exchange_wait listed = {.question = EXCHANGE_OPENING, .ino = FILE_INO},
                               other = {.question = EXCHANGE_OPENING, .ino = FILE_INO + 1};
    begin_quiet();
    time_of_change();
    cr_expect_not(exchange_is_clear(reader->exchange, &listed, sim.now_ns));
    cr_expect(exchange_is_clear(reader->exchange, &other, sim.now_ns));
    run_for(2 * NS_PER_S);
    cr_expect(exchange_is_clear(reader->exchange, &listed, sim.now_ns));
    end();
}

static bool finds_program(uint64_t runs_for_ns)
{
    begin_wait(new_call(writer, EXCHANGE_RUNS, FILE_INO));
    run_for(runs_for_ns);
    reader->copies[FILE_INO].runs = false;
    finish_calls();
    return sim.has_found_program;
}

Test(exchange, a_program_is_found_unless_it_is_just_ending)
{
    begin_quiet();
    open_file(reader, FILE_INO);
    cr_expect_not(finds_program(NS_PER_S));
    reader->copies[FILE_INO].runs = true;
    cr_expect(finds_program(NS_PER_S));
    reader->copies[FILE_INO].runs = true;
    cr_expect_not(finds_program(ROUND_TRIP_NS));
    end();
}

Test(exchange, a_new_inode_is_private_until_its_generation_ends_or_a_name_moves)
{
    begin_quiet();
    struct exchange *x = writer->exchange;
    exchange_on_made(x, 7, 10);
    exchange_on_made(x, 7, 12);
    cr_expect(exchange_is_private(x, 7, 10) && exchange_is_private(x, 7, 12));
    cr_expect_not(exchange_is_private(x, 7, 9) || exchange_is_private(x, 7, 13));
    cr_expect_not(exchange_is_private(x, 8, 10) || exchange_is_private(x, 0, 10));
    exchange_on_made(x, 8, 20);
    exchange_on_made(x, 7, 21);
    cr_expect(exchange_is_private(x, 8, 20));
    cr_expect_not(exchange_is_private(x, 8, 10) || exchange_is_private(x, 8, 21));
    exchange_on_moved(x);
    exchange_on_made(x, 8, 22);
    cr_expect_not(exchange_is_private(x, 8, 20));
    cr_expect(exchange_is_private(x, 8, 22));
    end();
}
