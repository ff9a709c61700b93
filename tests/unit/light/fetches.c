/* The test is the clock, the network, the full members and the thread that writes the cache. Link
 * with --wrap=queue_take_one_wait. */
#include "node/light/fetches.h"

#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/prng.h"
#include "fs/store/records/chunk_checksum.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"

enum { INO = 7, SLOT = 100, SIZE = 50, HOLE = 13, CALLS_MAX = 4096, SENT_MAX = 16384 };
enum { WAITING = 1 }; /* the result of a call that has not been resumed */

static struct fetches *all;
static struct chunk_cache *cache;
static struct fetch_sources sources = {.members = 7};
static uint64_t now_ns = 1000 * NS_PER_S;
static struct call {
    struct request request;
    int result;
} calls[CALLS_MAX];
static struct sent {
    uint32_t member;
    struct peer_chunk_get get;
} sent[SENT_MAX], *last;
static uint32_t call_count, sent_count, wakes;

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names
struct queue_item *__real_queue_take_one_wait(struct queue *q);
struct queue_item *__wrap_queue_take_one_wait(struct queue *q);

/* Makes fetches_store_next() return false instead of waiting. */
struct queue_item *__wrap_queue_take_one_wait(struct queue *q)
{
    return queue_count(q) > 0 ? __real_queue_take_one_wait(q) : NULL;
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

/* ---- the full members: each slot rewrites all chunks except the hole ---- */

static const uint8_t *bytes_of(struct chunk_name name)
{
    static uint8_t bytes[CHUNK_SIZE];
    memset(bytes, 0, SIZE);
    return name.index == HOLE ? bytes : memcpy(bytes, &name, sizeof name);
}

/* The bytes are valid until the next call of bytes_of(). */
static struct peer_chunk chunk_of(const struct sent *s, uint64_t index, uint64_t applied)
{
    struct peer_chunk c = {.number = s->get.number,
                           .applied = applied,
                           .data = s->get.ino + 1,
                           .file_size = applied * MIB,
                           .index = index,
                           .slot = applied - 1,
                           .size = index == HOLE ? 0 : SIZE};
    c.bytes = bytes_of((struct chunk_name){c.data, index, c.slot});
    chunk_checksum(c.bytes, c.size, c.hash);
    return c;
}

static void receive(struct peer_chunk chunk)
{
    const uint64_t position = chunk.number - sent[0].get.number;
    fetches_on_chunk(all, position < sent_count ? sent[position].member : 0, &chunk, now_ns);
}

static void refuse(const struct sent *s, enum chunk_status status)
{
    receive((struct peer_chunk){.number = s->get.number, .status = status});
}

static void store_all(void)
{
    while (fetches_store_next(all)) {
    }
}

static void reply(const struct sent *s, uint64_t applied)
{
    for (uint64_t i = 0; i < s->get.count; i++)
        receive(chunk_of(s, s->get.first + i, applied));
    store_all();
}

/* ---- the light member ---- */

static bool is_cached(uint64_t ino, uint64_t index, uint64_t applied)
{
    const struct chunk_name name = {ino + 1, index, applied - 1};
    uint8_t found[SIZE];
    bool is_hit = chunk_cache_get(cache, name, SIZE, found);
    cr_assert(!is_hit || memcmp(found, bytes_of(name), SIZE) == 0, "an entry has wrong bytes");
    return is_hit;
}

static void check_direct(const struct chunk_span *span, const struct chunk_reply *r)
{
    cr_assert_geq(r->applied, span->slot, "a direct read is stale");
    cr_assert_eq(r->file_size, r->applied * MIB);
    for (uint64_t i = 0; i < span->count; i++) {
        const struct chunk_name name = {span->ino + 1, span->first + i, r->applied - 1};
        cr_assert_eq(memcmp(r->bytes + i * CHUNK_SIZE, bytes_of(name), CHUNK_SIZE), 0,
                     "a direct read has wrong bytes");
    }
}

static void on_resume(void *context, struct request *r)
{
    struct call *c = container_of(r, struct call, request);
    (void)context;
    (void)fetches_totals(all); /* the lock must be free */
    cr_assert_eq(c->result, WAITING, "a call is resumed twice");
    cr_assert_eq(r->wait.reason, WAIT_NONE);
    c->result = r->fetch.error;
    cr_assert_eq(r->fetch.reply != NULL, r->fetch.purpose == FETCH_DIRECT && c->result == 0);
    if (!r->fetch.reply)
        return;
    check_direct(&r->fetch.span, r->fetch.reply);
    /* A later reply in the same memory must not find its padding there. */
    free(memset(r->fetch.reply, 0xff, sizeof *r->fetch.reply + r->fetch.span.count * CHUNK_SIZE));
}

static void on_send(void *context, uint32_t member, const struct peer_chunk_get *get)
{
    (void)context;
    ASSERT(sent_count < SENT_MAX);
    cr_assert(sources.members >> member & 1);
    cr_assert(get->count >= 1 && get->count <= FETCH_CHUNKS_MAX);
    cr_assert(!last || get->number > last->get.number);
    last = &sent[sent_count++];
    *last = (struct sent){member, *get};
}

static void on_wake(void *context)
{
    (void)context;
    wakes++;
}

/* Returns the number of requests that are sent after @ns. */
static uint32_t advance(uint64_t ns)
{
    const uint32_t before = sent_count;
    now_ns += ns;
    fetches_advance(all, &sources, now_ns);
    return sent_count - before;
}

static struct call *begin_span(enum fetch_purpose purpose, struct chunk_span span)
{
    ASSERT(call_count < CALLS_MAX);
    struct call *c = &calls[call_count++];
    c->result = WAITING;
    c->request.fetch.span = span;
    c->request.fetch.purpose = purpose;
    fetches_wait(all, &c->request);
    return c;
}

static struct call *begin(enum fetch_purpose purpose, uint64_t first, uint64_t count)
{
    return begin_span(purpose, (struct chunk_span){0, INO, first, count, SLOT});
}

/* Begins a call whose request is then `last`. */
static struct call *begin_sent(enum fetch_purpose purpose, uint64_t first, uint64_t count)
{
    struct call *c = begin(purpose, first, count);
    cr_assert_eq(advance(0), 1);
    return c;
}

static void read_ahead(uint64_t first, uint64_t count)
{
    fetches_read_ahead(all, &(struct chunk_span){0, INO, first, count, SLOT});
}

static void setup(void)
{
    char dir[] = "/tmp/paxfs-cache.XXXXXX";
    cr_assert(mkdtemp(dir) && chunk_cache_open(dir, 64 * CHUNK_SIZE, &cache) == 0);
    cr_assert_eq(rmdir(dir), 0);
    all = fetches_new(
        &(struct fetches_edges){cache, UINT64_MAX - 1, NULL, on_send, on_wake, on_resume});
}

static void teardown(void)
{
    fetches_close(all);
    store_all();
    fetches_free(all);
    chunk_cache_close(cache);
}

TestSuite(fetches, .init = setup, .fini = teardown);

/* ---- sharing and the window ---- */

Test(fetches, chunks_enter_the_cache_under_the_slots_in_the_reply)
{
    struct call *c = begin_sent(FETCH_FOR_READ, HOLE - 1, 3);
    cr_expect(wakes == 1 && c->request.wait.reason == WAIT_FETCH);
    cr_expect(last->get.ino == INO && last->get.slot == SLOT);
    reply(last, SLOT + 5);
    cr_expect_eq(c->result, 0);
    cr_expect(is_cached(INO, HOLE - 1, SLOT + 5) && is_cached(INO, HOLE + 1, SLOT + 5));
    cr_expect_eq(chunk_cache_totals(cache).entries, 2);
    cr_expect_eq(fetches_totals(all).bytes, SIZE + SIZE);
}

Test(fetches, calls_share_chunks_and_wait_for_no_later_fetch)
{
    struct call *inner = begin_sent(FETCH_FOR_READ, 2, 2), *write = begin(FETCH_FOR_WRITE, 3, 1);
    struct call *outer = begin(FETCH_FOR_READ, 0, 7);
    cr_assert_eq(advance(0), 2);
    cr_expect(sent[1].get.first == 0 && sent[1].get.count == 2);
    cr_expect(sent[2].get.first == 4 && sent[2].get.count == 3);
    reply(&sent[2], SLOT);
    reply(&sent[0], SLOT);
    cr_expect(inner->result == 0 && write->result == 0 && outer->result == WAITING);
    struct call *later = begin_sent(FETCH_FOR_READ, 2, 1);
    reply(&sent[1], SLOT);
    cr_expect(outer->result == 0 && later->result == WAITING);
}

Test(fetches, direct_reads_other_files_and_snapshots_share_nothing)
{
    begin_sent(FETCH_DIRECT, 0, 1);
    begin_sent(FETCH_FOR_READ, 0, 1);
    begin_sent(FETCH_DIRECT, 0, 1);
    begin_span(FETCH_FOR_READ, (struct chunk_span){0, INO + 1, 0, 1, SLOT});
    begin_span(FETCH_FOR_READ, (struct chunk_span){9, INO, 0, 1, SLOT});
    cr_expect(advance(0) == 2 && last->get.snapshot == 9);
    reply(&sent[0], SLOT);
    cr_expect(calls[0].result == 0 && fetches_totals(all).waiting == 4);
    cr_expect_eq(fetches_totals(all).direct_reads, 2);
}

enum { WINDOW_FETCHES = FETCH_WINDOW_CHUNKS / FETCH_CHUNKS_MAX };

/* On a link that holds this much, only the window limits the requests. */
static void lengthen_links(void)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        sources.round_trip_ns[i] = NS_PER_S;
}

static void fill_window(void)
{
    lengthen_links();
    for (uint64_t i = 0; i <= WINDOW_FETCHES; i++)
        begin(FETCH_FOR_READ, i * FETCH_CHUNKS_MAX, i < WINDOW_FETCHES ? FETCH_CHUNKS_MAX : 1);
    cr_assert_eq(advance(0), WINDOW_FETCHES);
}

Test(fetches, a_reply_occupies_the_window_until_it_is_stored)
{
    fill_window();
    for (uint64_t i = 0; i < FETCH_CHUNKS_MAX; i++)
        receive(chunk_of(&sent[0], i, SLOT));
    cr_expect(advance(0) == 0 && calls[0].result == WAITING);
    wakes = 0;
    store_all();
    cr_expect(wakes == 1 && advance(0) == 1);
}

Test(fetches, no_call_waits_for_a_cache_whose_disk_hangs)
{
    fill_window();
    fetches_cancel(all, &calls[WINDOW_FETCHES].request);
    struct call *direct = begin(FETCH_DIRECT, 0, 1);
    for (uint64_t i = 0; i < FETCH_WINDOW_CHUNKS; i++)
        receive(chunk_of(&sent[i / FETCH_CHUNKS_MAX], i, SLOT));
    cr_assert(advance(FETCH_PATIENCE_NS - 1) == 0 && calls[0].result == WAITING);
    cr_assert(advance(1) == 1 && calls[0].result == -EIO);
    receive(chunk_of(last, 0, SLOT));
    cr_expect(direct->result == 0 && fetches_totals(all).waiting == 0);
    for (int i = 0; i < WINDOW_FETCHES; i++) {
        cr_expect_eq(begin(FETCH_FOR_READ, 5000, 1)->result, -EIO);
        cr_expect_eq(begin(FETCH_FOR_WRITE, 5000, 1)->result, -EIO);
        read_ahead(5000, 1);
        direct = begin_sent(FETCH_DIRECT, 0, 1);
        receive(chunk_of(last, 0, SLOT));
        cr_assert(direct->result == 0 && fetches_store_next(all));
    }
    cr_expect(is_cached(INO, FETCH_WINDOW_CHUNKS - 1, SLOT));
    fill_window();
}

Test(fetches, read_ahead_leaves_room_for_a_call_and_yields_to_calls)
{
    const uint64_t awaited = (uint64_t)2 * FETCH_WINDOW_CHUNKS;
    lengthen_links();
    read_ahead(0, awaited + FETCH_CHUNKS_MAX);
    cr_assert_eq(advance(0), WINDOW_FETCHES - 1);
    begin_sent(FETCH_FOR_READ, 5000, FETCH_CHUNKS_MAX);
    begin(FETCH_FOR_READ, awaited + 1, 1);
    reply(&sent[0], SLOT);
    reply(&sent[1], SLOT);
    cr_expect(advance(0) == 1 && last->get.first == awaited);
}

/* Delivers the requested chunks in order, one in each @chunk_ns, beside a large read. Returns for
 * how long the link is then booked. */
static uint64_t backlog_ns_of_link(uint64_t chunk_ns)
{
    uint64_t owed = 0;
    sources.members = 1;
    read_ahead(0, FETCH_CHUNKS_MAX);
    advance(0);
    for (uint32_t i = 0; i < 20; i++) {
        cr_assert_lt(i, sent_count, "the link is idle");
        read_ahead((i + 1) * UINT64_C(1000), UINT64_C(4) * FETCH_CHUNKS_MAX * (i < 4));
        for (uint64_t k = 0; k < sent[i].get.count; k++) {
            advance(chunk_ns);
            receive(chunk_of(&sent[i], sent[i].get.first + k, SLOT));
        }
        store_all();
    }
    for (uint32_t i = 20; i < sent_count; i++)
        owed += sent[i].get.count;
    return owed * chunk_ns;
}

Test(fetches, a_large_read_books_a_slow_link_briefly_and_a_small_call_passes_it)
{
    uint64_t backlog_ns = backlog_ns_of_link(10 * NS_PER_MS);
    cr_expect(backlog_ns > 0 && backlog_ns < 150 * NS_PER_MS, "%" PRIu64, backlog_ns);
    begin(FETCH_FOR_READ, 90000, 1);
    cr_expect(advance(0) >= 1 && sent[sent_count - 1].get.first == 90000);
}

Test(fetches, small_calls_that_keep_a_link_busy_do_not_starve_a_large_one)
{
    enum { SMALL_CALLS = 32 }; /* their replies take 0.3 s on a link that has not been measured */
    sources.members = 1;
    for (uint64_t i = 0; i < SMALL_CALLS; i++)
        begin_sent(FETCH_FOR_READ, 4 * i, 4);
    struct call *large = begin(FETCH_FOR_READ, 5000, FETCH_CHUNKS_MAX);
    for (uint64_t i = 0; i <= SMALL_CALLS; i++) {
        advance(0);
        reply(&sent[i], SLOT);
        begin(FETCH_FOR_READ, 4 * (SMALL_CALLS + i), 4);
    }
    cr_expect_eq(large->result, 0);
}

Test(fetches, queued_read_ahead_is_bounded)
{
    lengthen_links();
    for (uint64_t i = 0; i < 200; i++)
        read_ahead(i, 1);
    cr_expect_eq(advance(0), 128);
}

/* ---- members and their failures ---- */

static uint32_t preferred_member(void)
{
    begin_sent(FETCH_DIRECT, 0, 1);
    reply(last, SLOT);
    return last->member;
}

Test(fetches, the_nearest_member_is_asked_and_the_leader_counts_as_further_away)
{
    sources = (struct fetch_sources){
        .members = 14, .round_trip_ns = {0, 3 * NS_PER_MS, NS_PER_MS, 2 * NS_PER_MS - 1}};
    cr_expect_eq(preferred_member(), 2);
    sources.leader = 1 << 2;
    cr_expect_eq(preferred_member(), 3);
    sources.round_trip_ns[3] += 2;
    cr_expect_eq(preferred_member(), 2);
}

Test(fetches, a_member_that_refuses_or_disconnects_is_avoided_for_a_time)
{
    struct call *c = begin_sent(FETCH_FOR_READ, 0, 1);
    refuse(last, CHUNK_UNAVAILABLE);
    cr_assert(wakes == 2 && advance(0) == 1 && last->member == 1);
    sources.members = 5;
    cr_assert(advance(0) == 1 && last->member == 2);
    reply(last, SLOT);
    cr_expect(c->result == 0 && fetches_totals(all).failures == 2);
    sources.members = 7;
    advance(FETCH_AVOID_NS - 1);
    cr_expect_eq(preferred_member(), 2);
    advance(1);
    cr_expect_eq(preferred_member(), 0);
}

Test(fetches, the_time_limit_doubles_with_each_round_up_to_its_maximum)
{
    static const uint64_t limits_ms[] = {300, 600, 1200, 2400, 4800, 9600, 10000, 10000};
    sources = (struct fetch_sources){.members = 3, .round_trip_ns = {5, 9}};
    struct call *c = begin_sent(FETCH_FOR_READ, 0, 1);
    for (size_t i = 0; i < 2 * ARRAY_COUNT(limits_ms); i++) {
        cr_assert_eq(last->member, i % 2);
        advance(limits_ms[i / 2] * NS_PER_MS + sources.round_trip_ns[i % 2] - 1);
        cr_assert_eq(fetches_totals(all).failures, i);
        cr_assert(advance(1) == 1 || advance(0) == 1);
    }
    reply(last, SLOT);
    cr_expect_eq(c->result, 0);
}

Test(fetches, a_chunk_is_progress_for_later_requests_but_not_for_much_earlier_ones)
{
    for (uint64_t i = 0; i < 3; i++) {
        begin_sent(FETCH_FOR_READ, 2 * i, 2);
        advance(FETCH_PATIENCE_NS / 4);
    }
    receive(chunk_of(&sent[1], 2, SLOT));
    cr_expect(advance(FETCH_PATIENCE_NS - 1) == 1 && last->get.first == 0);
    cr_expect_eq(advance(1), 2);
}

Test(fetches, a_chunk_is_progress_for_a_request_that_it_has_overtaken)
{
    begin_sent(FETCH_FOR_READ, 0, 2);
    begin_sent(FETCH_FOR_READ, 2, 2);
    advance(FETCH_PATIENCE_NS - 1);
    receive(chunk_of(&sent[1], 2, SLOT));
    cr_expect_eq(advance(FETCH_PATIENCE_NS - 1), 0);
    cr_expect_eq(advance(1), 2);
}

Test(fetches, a_chunk_is_no_progress_for_another_member)
{
    begin_sent(FETCH_FOR_READ, 0, 2);
    sources.leader = 1;
    begin_sent(FETCH_FOR_READ, 2, 2);
    cr_assert_neq(sent[0].member, sent[1].member);
    advance(FETCH_PATIENCE_NS - 1);
    receive(chunk_of(&sent[0], 0, SLOT));
    cr_expect(advance(1) == 1 && last->get.first == 2);
}

Test(fetches, refused_reads_pause_and_fail_only_if_all_copies_are_corrupt)
{
    struct call *c = begin_sent(FETCH_FOR_READ, 0, 1);
    for (int i = 0; i < 3; i++) {
        refuse(last, i == 1 ? CHUNK_UNAVAILABLE : CHUNK_DAMAGED);
        cr_assert_eq(advance(0), i < 2);
    }
    cr_assert(advance(FETCH_PATIENCE_NS - 1) == 0 && advance(1) == 1);
    for (int i = 0; i < 3; i++) {
        cr_assert_eq(c->result, WAITING);
        refuse(last, CHUNK_DAMAGED);
        advance(0);
    }
    cr_expect_eq(c->result, -EIO);
}

Test(fetches, a_read_of_a_corrupt_chunk_waits_for_an_absent_member)
{
    sources = (struct fetch_sources){.members = 1, .absent = 2};
    struct call *c = begin_sent(FETCH_DIRECT, 0, 1);
    refuse(last, CHUNK_DAMAGED);
    cr_assert(advance(0) == 0 && c->result == WAITING);
    sources = (struct fetch_sources){.members = 3};
    cr_assert(advance(0) == 1 && last->member == 1);
    reply(last, SLOT);
    cr_expect_eq(c->result, 0);
}

Test(fetches, a_missing_file_ends_all_its_calls)
{
    struct call *a = begin_sent(FETCH_FOR_READ, 0, 1), *b = begin(FETCH_FOR_READ, 0, 2);
    refuse(last, CHUNK_GONE);
    cr_expect(a->result == -ESTALE && b->result == -ESTALE);
}

Test(fetches, writes_and_read_ahead_give_up_after_a_failure_or_without_members)
{
    for (uint32_t members = 0; members <= 7; members += 7) {
        sources.members = members;
        struct call *read = begin(FETCH_FOR_READ, 0, 1), *shared = begin(FETCH_FOR_WRITE, 0, 1);
        struct call *alone = begin(FETCH_FOR_WRITE, 1, 1);
        read_ahead(2, 1);
        cr_assert_eq(advance(0), members ? 3 : 0);
        sources.members = 7;
        cr_assert_eq(advance(FETCH_PATIENCE_NS), 1);
        cr_expect(shared->result == -EIO && alone->result == -EIO);
        reply(last, SLOT);
        cr_expect_eq(read->result, 0);
    }
}

/* ---- wrong chunks ---- */

Test(fetches, a_reply_has_each_chunk_once_and_from_one_transaction)
{
    struct call *c = begin_sent(FETCH_DIRECT, 4, 2);
    receive(chunk_of(last, 5, SLOT));
    receive(chunk_of(last, 5, SLOT));
    receive(chunk_of(last, 3, SLOT));
    receive(chunk_of(last, 6, SLOT));
    receive(chunk_of(last, 4, SLOT + 1));
    cr_assert_eq(c->result, WAITING);
    receive(chunk_of(last, 4, SLOT));
    cr_expect_eq(c->result, 0);
}

Test(fetches, a_reply_from_before_the_requested_slot_is_ignored)
{
    struct call *c = begin_sent(FETCH_DIRECT, 0, 1);
    reply(last, SLOT - 1);
    cr_expect_eq(c->result, WAITING);
}

Test(fetches, a_corrupt_chunk_fails_its_request_whose_other_messages_are_then_ignored)
{
    struct call *c = begin_sent(FETCH_DIRECT, 0, 2);
    receive(chunk_of(last, 0, SLOT));
    struct peer_chunk corrupt = chunk_of(last, 1, SLOT);
    corrupt.bytes++;
    receive(corrupt);
    reply(&sent[0], SLOT);
    cr_assert(advance(0) == 1 && last->member == 1);
    reply(&sent[0], SLOT);
    refuse(&sent[0], CHUNK_GONE);
    cr_assert_eq(c->result, WAITING);
    reply(last, SLOT + 1);
    cr_expect_eq(c->result, 0);
}

/* ---- cancelling and closing ---- */

Test(fetches, a_call_that_is_cancelled_early_sends_nothing)
{
    fetches_cancel(all, &calls[0].request);
    cr_expect_eq(begin(FETCH_FOR_READ, 0, 1)->result, -EIO);
    fetches_cancel(all, &begin(FETCH_DIRECT, 0, 1)->request);
    cr_expect(calls[1].result == -EIO && advance(0) == 0);
}

Test(fetches, cancelling_a_call_does_not_affect_the_others)
{
    struct call *queued = begin(FETCH_FOR_READ, 0, 1), *other = begin(FETCH_FOR_READ, 0, 1);
    fetches_cancel(all, &queued->request);
    fetches_cancel(all, &begin_sent(FETCH_FOR_READ, 0, 1)->request);
    fetches_cancel(all, &begin_sent(FETCH_DIRECT, 0, 1)->request);
    cr_expect(queued->result == -EIO && calls[2].result == -EIO && calls[3].result == -EIO);
    reply(&sent[0], SLOT);
    reply(&sent[1], SLOT);
    fetches_cancel(all, &other->request);
    cr_expect_eq(other->result, 0);
}

Test(fetches, closing_ends_the_calls_in_every_state_and_later_ones)
{
    begin_sent(FETCH_FOR_READ, 0, 1);
    receive(chunk_of(last, 0, SLOT));
    begin_sent(FETCH_DIRECT, 0, 1);
    begin(FETCH_FOR_WRITE, 1, 1);
    fetches_close(all);
    begin(FETCH_FOR_READ, 2, 1);
    read_ahead(3, 1);
    for (uint32_t i = 0; i < call_count; i++)
        cr_expect_eq(calls[i].result, -EIO);
    reply(last, SLOT);
    cr_expect(advance(0) == 0 && fetches_totals(all).waiting == 0);
}

/* ---- a random run; PAXFS_SEED=... chooses a different one ---- */

enum { STEPS = 10000, INDEXES = 60, VERSIONS = 4 };

static struct prng prng;
static struct packet {
    const struct sent *request;
    uint64_t index, applied;
} packets[1024];
static uint32_t packet_count, served;
static struct {
    uint64_t lost_chunks, repeated_chunks, corrupt_chunks;
} reached;

static uint32_t below(uint64_t bound)
{
    return (uint32_t)prng_below(&prng, bound);
}

static void step_calls(void)
{
    struct chunk_span span = {.ino = INO + below(2), .slot = SLOT};
    span.first = below(INDEXES);
    span.count = 1 + below(below(10) ? 4 : FETCH_CHUNKS_MAX);
    if (below(4) == 0 && fetches_totals(all).waiting < 40)
        begin_span((enum fetch_purpose)below(3), span);
    else if (below(20) == 0)
        fetches_read_ahead(all, &span);
    if (below(30) == 0 && call_count > 8)
        fetches_cancel(all, &calls[call_count - below(8)].request);
    (void)is_cached(span.ino, span.first, SLOT + below(VERSIONS));
}

/* A request is lost, refused, or answered from one or more transactions. */
static void serve(const struct sent *s)
{
    if (below(12) == 0)
        refuse(s, (enum chunk_status)(1 + below(3)));
    for (uint32_t copies = below(5) ? 1 : below(3); copies > 0; copies--) {
        const uint64_t applied = below(30) ? SLOT + below(VERSIONS) : SLOT - 1;
        for (uint64_t i = 0; i < s->get.count && packet_count < ARRAY_COUNT(packets); i++)
            packets[packet_count++] = (struct packet){s, s->get.first + i, applied};
    }
}

static void step_network(void)
{
    while (served < sent_count && below(2))
        serve(&sent[served++]);
    for (uint32_t count = below(10); count > 0 && packet_count > 0; count--) {
        struct packet *p = &packets[below(packet_count)];
        struct peer_chunk chunk = chunk_of(p->request, p->index, p->applied);
        const bool is_corrupt = below(100) == 0, arrives = below(50), stays = below(10) == 0;
        chunk.bytes += is_corrupt;
        if (arrives)
            receive(chunk);
        if (!stays)
            *p = packets[--packet_count];
        reached.lost_chunks += !arrives && !stays;
        reached.repeated_chunks += arrives && stays;
        reached.corrupt_chunks += arrives && is_corrupt;
    }
    if (below(100) == 0)
        sources.members = below(8);
}

Test(fetches, every_call_ends_once_despite_lost_repeated_and_reordered_messages)
{
    prng.state = test_seed();
    for (int i = 0; i < STEPS; i++) {
        step_calls();
        step_network();
        if (i % 500 >= 60 && below(2)) /* at times, the disk hangs */
            (void)fetches_store_next(all);
        if (below(2))
            advance(below(60) * NS_PER_MS);
    }
    sources.members = 7;
    for (uint64_t end_ns = now_ns + 2 * FETCH_PATIENCE_NS_MAX; now_ns < end_ns;) {
        store_all();
        advance(100 * NS_PER_MS);
        while (served < sent_count)
            reply(&sent[served++], SLOT);
    }
    uint32_t successes = 0;
    for (uint32_t i = 0; i < call_count; i++) {
        cr_assert_neq(calls[i].result, WAITING, "call %" PRIu32 " never ends", i);
        successes += calls[i].result == 0;
    }
    expect_reached("successful calls", successes, 501);
    expect_reached("failed fetches", fetches_totals(all).failures, 101);
    expect_reached("cache hits", chunk_cache_totals(cache).hits, 300);
    EXPECT_REACHED(lost_chunks, 50);
    EXPECT_REACHED(repeated_chunks, 300);
    EXPECT_REACHED(corrupt_chunks, 30);
    cr_expect(reached_all());
    cr_expect_eq(chunk_cache_totals(cache).errors, 0);
    cr_expect_eq(fetches_totals(all).waiting, 0);
    call_count++; /* the next call may be cancelled already */

    /* The whole window is free again. The links may have been measured as slow, which would divide
     * the requests of cached reads, and delay requests unless the round trip is long. */
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        sources.round_trip_ns[i] = 3600 * NS_PER_S;
    for (uint64_t i = 0; i <= WINDOW_FETCHES; i++)
        begin(FETCH_DIRECT, 0, i < WINDOW_FETCHES ? FETCH_CHUNKS_MAX : 1);
    cr_expect_eq(advance(0), WINDOW_FETCHES);
}
