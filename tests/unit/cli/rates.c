/* What `paxfs top` makes of two answers to `stats`. */
#include "cli/inspect/rates.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/histogram.h"
#include "rpc/admin.h"

struct answer {
    struct buffer packed;
    msgpack_unpacked unpacked;
};

static const msgpack_object *answer_open(struct answer *a)
{
    msgpack_unpacked_init(&a->unpacked);
    cr_assert_eq(
        msgpack_unpack_next(&a->unpacked, (const char *)a->packed.bytes, a->packed.size, NULL),
        MSGPACK_UNPACK_SUCCESS);
    return &a->unpacked.data;
}

static void answer_close(struct answer *a)
{
    msgpack_unpacked_destroy(&a->unpacked);
    buffer_deinit(&a->packed);
}

/* @fast calls of 2 us, @slow of 3 us. */
static void pack_entry(struct buffer *b, const char *name, uint64_t fast, uint64_t slow,
                       uint64_t errors)
{
    pack_map(b, 3);
    pack_key_text(b, "name", name);
    pack_key_u64(b, "failures", errors);
    pack_text(b, "buckets");
    pack_array(b, 4);
    pack_u64(b, 0);
    pack_u64(b, 0);
    pack_u64(b, fast);
    pack_u64(b, slow);
}

/* A daemon that is up for @uptime_ms, and has done something @times over. */
static void pack_stats(struct buffer *b, uint64_t uptime_ms, uint64_t times, uint64_t bound_more)
{
    pack_map(b, 11);
    pack_key_u64(b, "cpu_us", 7000 + 500000 * times);
    pack_key_u64(b, "bytes_sent", 100 + (times << 22));
    pack_key_u64(b, "bytes_received", 200 + (times << 23));
    pack_key_u64(b, "uptime_ms", uptime_ms);
    pack_key_u64(b, "slot_decided", 1000 * times);
    pack_key_u64(b, "bytes_read", times << 20);
    pack_key_u64(b, "bytes_written", times << 21);
    pack_text(b, "bucket_us");
    pack_array(b, HISTOGRAM_BUCKETS - 1);
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS - 1; i++)
        pack_u64(b, histogram_bound_us(i) + bound_more);
    pack_text(b, "operations");
    pack_array(b, times > 0 ? 3 : 1);
    pack_entry(b, "open", 7, 0, 0); /* none since */
    if (times > 0) {
        pack_entry(b, "write", 10 * times, 0, 0);
        pack_entry(b, "lookup", 60 * times, 40 * times, 4 * times);
    }
    pack_text(b, "stages");
    pack_array(b, 1);
    pack_entry(b, "sync", 6 * times, 0, 0);
    pack_text(b, "log");
    pack_map(b, 2);
    pack_key_u64(b, "batches", 10 * times);
    pack_key_u64(b, "records", 25 * times);
}

static void pack_status(struct buffer *b)
{
    pack_map(b, 3);
    pack_key_text(b, "health", "degraded");
    pack_key_text(b, "leader", "n2");
    pack_text(b, "mount");
    pack_map(b, 2);
    pack_key_u64(b, "waiting", 3);
    pack_key_u64(b, "oldest_wait_ms", 1500);
}

/* From 10 s after its start, with nothing done, until @uptime_ms. */
static int read_between(uint64_t uptime_ms, uint64_t times, uint64_t bound_more, struct rates *r)
{
    struct answer before = {0}, after = {0}, status = {0};
    pack_stats(&before.packed, 10000, 0, 0);
    pack_stats(&after.packed, uptime_ms, times, bound_more);
    pack_status(&status.packed);
    int rc = rates_read(answer_open(&before), answer_open(&after), answer_open(&status), r);
    answer_close(&before);
    answer_close(&after);
    answer_close(&status);
    return rc;
}

Test(rates, are_what_was_done_between_two_answers_by_the_time_between_them)
{
    struct rates r;
    cr_assert_eq(read_between(12000, 1, 0, &r), 0);
    cr_expect_eq(r.seconds, 2);
    cr_expect_eq(r.slots_per_s, 500);
    cr_expect_eq(r.bytes_read_per_s, 1 << 19);
    cr_expect_eq(r.bytes_written_per_s, 1 << 20);
    cr_expect_eq(r.records_a_sync, 2.5);
    cr_expect_eq(r.cpu_percent, 25);
    cr_expect_eq(r.bytes_sent_per_s, 1 << 21);
    cr_expect_eq(r.bytes_received_per_s, 1 << 22);
    cr_expect_eq(r.operation_count, 2, "what did not come is left out");
    cr_expect_str_eq(r.operations[0].name, "lookup", "the most frequent is the first");
    cr_expect_eq(r.operations[0].count_per_s, 50);
    cr_expect_eq(r.operations[0].errors_per_s, 2);
    cr_expect_eq(r.operations[0].p50_us, 2);
    cr_expect_eq(r.operations[0].max_us, 4);
    cr_expect_eq(r.stages[0].count_per_s, 3);
}

Test(rates, of_a_daemon_started_anew_are_those_since_its_start)
{
    struct rates r;
    cr_assert_eq(read_between(5000, 1, 0, &r), 0);
    cr_expect_eq(r.seconds, 5);
    cr_expect_eq(r.operations[0].count_per_s, 20);
    cr_expect_eq(r.slots_per_s, 0, "those before its start were not decided in this time");
}

Test(rates, of_a_daemon_that_counts_in_other_buckets_are_refused)
{
    struct rates r;
    cr_expect_eq(read_between(12000, 1, 1, &r), -EPROTO);
}

Test(rates, are_shown_in_lines_of_80_columns_and_as_one_line_of_json)
{
    struct rates r;
    char *text = NULL, *json = NULL;
    size_t size;
    cr_assert_eq(read_between(12000, 1, 0, &r), 0);
    FILE *out = open_memstream(&text, &size);
    rates_render(out, &r);
    fclose(out);
    cr_expect(strstr(text, "degraded, leader n2"), "%s", text);
    cr_expect(strstr(text, "55/s, 2 errors/s; 3 waiting, the oldest for 1.5 s"), "%s", text);
    cr_expect(
        strstr(text, "\nlookup                  50         2      2 us      3 us      4 us\n"),
        "%s", text);
    for (const char *line = text; *line; line += strcspn(line, "\n") + 1)
        cr_expect_leq(strcspn(line, "\n"), 80, "%s", line);
    out = open_memstream(&json, &size);
    rates_print_json(out, &r);
    fclose(out);
    cr_expect_eq(strchr(json, '\n'), json + size - 1, "%s", json);
    cr_expect(strstr(json, "\"leader\": \"n2\""), "%s", json);
    free(text);
    free(json);
}
