#include "cli/inspect/rates.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/histogram.h"
#include "base/limits.h"
#include "cli/common/print.h"
#include "rpc/admin.h"

/* ---- reading ---- */

static uint64_t number_at(const msgpack_object_array *array, uint32_t index)
{
    const msgpack_object *value = &array->ptr[index];
    return value->type == MSGPACK_OBJECT_POSITIVE_INTEGER ? value->via.u64 : 0;
}

/* Whether buckets mean to the daemon what they mean here. */
static bool has_our_buckets(const msgpack_object *stats)
{
    const msgpack_object_array *bounds = admin_get_array(stats, "bucket_us");
    if (bounds->size != HISTOGRAM_BUCKETS - 1)
        return false;
    for (uint32_t i = 0; i < bounds->size; i++)
        if (number_at(bounds, i) != histogram_bound_us(i))
            return false;
    return true;
}

static void read_histogram(const msgpack_object *entry, struct histogram_view *v)
{
    const msgpack_object_array *buckets = admin_get_array(entry, "buckets");
    *v = (struct histogram_view){0};
    for (uint32_t i = 0; i < buckets->size && i < HISTOGRAM_BUCKETS; i++) {
        v->buckets[i] = number_at(buckets, i);
        v->count += v->buckets[i];
    }
}

/* The entry of that name, or NULL. */
static const msgpack_object *find(const msgpack_object_array *list, const char *name)
{
    char other[RATES_NAME_SIZE];
    for (uint32_t i = 0; i < list->size; i++)
        if (strcmp(admin_get_text(&list->ptr[i], "name", other, sizeof other, ""), name) == 0)
            return &list->ptr[i];
    return NULL;
}

static uint64_t failures_of(const msgpack_object *operation)
{
    return admin_get_u64(operation, "failures", 0);
}

/* @before: NULL: there was none. */
static void read_rate(const msgpack_object *before, const msgpack_object *after, double seconds,
                      struct rate *rate)
{
    struct histogram_view took, earlier;
    uint64_t errors = failures_of(after);
    read_histogram(after, &took);
    if (before) {
        read_histogram(before, &earlier);
        histogram_view_subtract(&took, &earlier);
        errors -= failures_of(before);
    }
    admin_get_text(after, "name", rate->name, sizeof rate->name, "-");
    rate->count_per_s = (double)took.count / seconds;
    rate->errors_per_s = (double)errors / seconds;
    rate->p50_us = histogram_percentile_us(&took, 50);
    rate->p99_us = histogram_percentile_us(&took, 99);
    rate->max_us = histogram_percentile_us(&took, 100);
}

/* @before: NULL: nothing was counted then. */
static uint32_t read_list(const msgpack_object *before, const msgpack_object *after,
                          const char *key, double seconds, struct rate rates[RATES_MAX])
{
    const msgpack_object_array *list = admin_get_array(after, key);
    uint32_t count = list->size < RATES_MAX ? list->size : RATES_MAX;
    for (uint32_t i = 0; i < count; i++) {
        char name[RATES_NAME_SIZE];
        admin_get_text(&list->ptr[i], "name", name, sizeof name, "");
        read_rate(before ? find(admin_get_array(before, key), name) : NULL, &list->ptr[i], seconds,
                  &rates[i]);
    }
    return count;
}

static int by_count(const void *a, const void *b)
{
    const struct rate *one = a, *other = b;
    if (one->count_per_s != other->count_per_s)
        return one->count_per_s < other->count_per_s ? 1 : -1;
    return strcmp(one->name, other->name);
}

static void read_operations(const msgpack_object *before, const msgpack_object *after,
                            struct rates *r)
{
    r->operation_count = read_list(before, after, "operations", r->seconds, r->operations);
    qsort(r->operations, r->operation_count, sizeof *r->operations, by_count);
    while (r->operation_count > 0 && r->operations[r->operation_count - 1].count_per_s == 0)
        r->operation_count--;
}

/* How much @key grew; 0 where it fell. @before: NULL: from 0. */
static double growth(const msgpack_object *before, const msgpack_object *after, const char *key)
{
    uint64_t now = admin_get_u64(after, key, 0);
    uint64_t then = before ? admin_get_u64(before, key, 0) : 0;
    return now > then ? (double)(now - then) : 0;
}

static void read_status(const msgpack_object *status, struct rates *r)
{
    const msgpack_object *node = admin_get(status, "node"), *mount = admin_get(status, "mount");
    admin_get_text(node, "name", r->node, sizeof r->node, "-");
    admin_get_text(status, "health", r->health, sizeof r->health, "-");
    admin_get_text(status, "leader", r->leader, sizeof r->leader, "none");
    r->resident_bytes = admin_get_u64(admin_get(status, "memory"), "resident_bytes", 0);
    r->private_bytes = admin_get_u64(admin_get(status, "memory"), "private_bytes", 0);
    r->waiting = admin_get_u64(mount, "waiting", 0);
    r->oldest_wait_ms = admin_get_u64(mount, "oldest_wait_ms", 0);
}

int rates_read(const msgpack_object *before, const msgpack_object *after,
               const msgpack_object *status, struct rates *r)
{
    uint64_t from_ms = admin_get_u64(before, "uptime_ms", 0);
    uint64_t to_ms = admin_get_u64(after, "uptime_ms", 0);
    *r = (struct rates){0};
    if (!has_our_buckets(before) || !has_our_buckets(after))
        return -EPROTO;
    if (to_ms < from_ms) { /* it was started anew */
        before = NULL;
        from_ms = 0;
    }
    r->seconds = to_ms > from_ms ? (double)(to_ms - from_ms) / 1000 : 0.001;
    const msgpack_object *log = admin_get(after, "log");
    const msgpack_object *log_before = before ? admin_get(before, "log") : NULL;
    double syncs = growth(log_before, log, "batches");
    read_status(status, r);
    r->bytes_read_per_s = growth(before, after, "bytes_read") / r->seconds;
    r->bytes_written_per_s = growth(before, after, "bytes_written") / r->seconds;
    r->cpu_percent = growth(before, after, "cpu_us") / 10000 / r->seconds;
    r->bytes_sent_per_s = growth(before, after, "bytes_sent") / r->seconds;
    r->bytes_received_per_s = growth(before, after, "bytes_received") / r->seconds;
    r->slots_per_s = before ? growth(before, after, "slot_decided") / r->seconds : 0;
    r->records_a_sync = syncs > 0 ? growth(log_before, log, "records") / syncs : 0;
    r->stage_count = read_list(before, after, "stages", r->seconds, r->stages);
    read_operations(before, after, r);
    return 0;
}

/* ---- text ---- */

static const char *took_text(uint64_t us, char out[32])
{
    if (us < 1000)
        snprintf(out, 32, "%" PRIu64 " us", us);
    else if (us < 1000000)
        snprintf(out, 32, us < 10000 ? "%.1f ms" : "%.0f ms", (double)us / 1000);
    else
        snprintf(out, 32, us < 10000000 ? "%.1f s" : "%.0f s", (double)us / 1000000);
    return out;
}

static void render_table(FILE *out, const char *title, const struct rate *rates, uint32_t count)
{
    char p50[32], p99[32], max[32];
    fprintf(out, "\n%-16s %9s %9s %9s %9s %9s\n", title, "PER s", "ERRORS", "P50", "P99", "MAX");
    for (uint32_t i = 0; i < count; i++) {
        const struct rate *r = &rates[i];
        fprintf(out, "%-16s %9.0f ", r->name, r->count_per_s);
        if (r->errors_per_s > 0)
            fprintf(out, "%9.0f", r->errors_per_s);
        else
            fprintf(out, "%9s", "");
        if (r->count_per_s > 0)
            fprintf(out, " %9s %9s %9s", took_text(r->p50_us, p50), took_text(r->p99_us, p99),
                    took_text(r->max_us, max));
        fputc('\n', out);
    }
}

static double sum_of(const struct rates *r, bool errors)
{
    double sum = 0;
    for (uint32_t i = 0; i < r->operation_count; i++)
        sum += errors ? r->operations[i].errors_per_s : r->operations[i].count_per_s;
    return sum;
}

void rates_render(FILE *out, const struct rates *r)
{
    char oldest[32];
    fprintf(out, "%s: %s, leader %s; interval %.1f s\n", r->node, r->health, r->leader, r->seconds);
    fprintf(out, "calls    %.0f/s, %.0f errors/s; %" PRIu64 " waiting", sum_of(r, false),
            sum_of(r, true), r->waiting);
    if (r->waiting > 0)
        fprintf(out, ", the oldest for %s", took_text(r->oldest_wait_ms * 1000, oldest));
    fprintf(out, "\ndata     %.1f MiB/s read, %.1f MiB/s written\n", r->bytes_read_per_s / MIB,
            r->bytes_written_per_s / MIB);
    fprintf(out, "slots    %.0f/s cluster-wide; %.1f log records per sync\n", r->slots_per_s,
            r->records_a_sync);
    fprintf(out, "network  %.2f MiB/s sent, %.2f MiB/s received\n", r->bytes_sent_per_s / MIB,
            r->bytes_received_per_s / MIB);
    fprintf(out, "daemon   %.0f%% CPU; %.1f MiB resident, of which %.1f MiB private\n",
            r->cpu_percent, (double)r->resident_bytes / MIB, (double)r->private_bytes / MIB);
    loads_render_summary(out, &r->loads);
    render_table(out, "STAGE", r->stages, r->stage_count);
    render_table(out, "OPERATION", r->operations, r->operation_count);
    loads_render(out, &r->loads);
}

static void pack_double_of(struct buffer *b, const char *key, double value)
{
    pack_text(b, key);
    pack_double(b, value);
}

static void pack_rates(struct buffer *b, const char *key, const struct rate *rates, uint32_t count)
{
    pack_text(b, key);
    pack_array(b, count);
    for (uint32_t i = 0; i < count; i++) {
        pack_map(b, 6);
        pack_key_text(b, "name", rates[i].name);
        pack_double_of(b, "count_per_s", rates[i].count_per_s);
        pack_double_of(b, "errors_per_s", rates[i].errors_per_s);
        pack_key_u64(b, "p50_us", rates[i].p50_us);
        pack_key_u64(b, "p99_us", rates[i].p99_us);
        pack_key_u64(b, "max_us", rates[i].max_us);
    }
}

void rates_print_json(FILE *out, const struct rates *r)
{
    struct buffer b = {0};
    pack_map(&b, 17 + LOADS_KEYS);
    pack_key_text(&b, "node", r->node);
    pack_key_text(&b, "health", r->health);
    pack_key_text(&b, "leader", r->leader);
    pack_double_of(&b, "seconds", r->seconds);
    pack_double_of(&b, "bytes_read_per_s", r->bytes_read_per_s);
    pack_double_of(&b, "bytes_written_per_s", r->bytes_written_per_s);
    pack_double_of(&b, "slots_per_s", r->slots_per_s);
    pack_double_of(&b, "records_a_sync", r->records_a_sync);
    pack_key_u64(&b, "waiting", r->waiting);
    pack_key_u64(&b, "oldest_wait_ms", r->oldest_wait_ms);
    pack_key_u64(&b, "resident_bytes", r->resident_bytes);
    pack_key_u64(&b, "private_bytes", r->private_bytes);
    pack_double_of(&b, "cpu_percent", r->cpu_percent);
    pack_double_of(&b, "bytes_sent_per_s", r->bytes_sent_per_s);
    pack_double_of(&b, "bytes_received_per_s", r->bytes_received_per_s);
    pack_rates(&b, "stages", r->stages, r->stage_count);
    pack_rates(&b, "operations", r->operations, r->operation_count);
    loads_pack(&b, &r->loads);
    print_packed(out, &b, print_json);
}
