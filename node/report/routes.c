#include "node/report/routes.h"

#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/escape.h"
#include "node/report/events.h"
#include "node/report/health.h"
#include "node/report/metrics.h"
#include "node/report/page.h"
#include "node/report/recent.h"
#include "node/report/stats.h"
#include "node/report/status.h"

enum { OK = 200, UNAVAILABLE = 503 };

/* The answer that a request of the admin socket would get. */
struct answer {
    struct buffer bytes; /* `value` points into them */
    msgpack_unpacked unpacked;
    const msgpack_object *value;
};

static void answer_init(struct answer *a, const struct sources *s,
                        void (*pack)(const struct sources *s, struct buffer *b))
{
    a->bytes = (struct buffer){0};
    host_apply_decided(s->host);
    pack(s, &a->bytes);
    msgpack_unpacked_init(&a->unpacked);
    msgpack_unpack_return rc =
        msgpack_unpack_next(&a->unpacked, (const char *)a->bytes.bytes, a->bytes.size, NULL);
    ASSERT(rc == MSGPACK_UNPACK_SUCCESS);
    a->value = &a->unpacked.data;
}

static void answer_deinit(struct answer *a)
{
    msgpack_unpacked_destroy(&a->unpacked);
    buffer_deinit(&a->bytes);
}

static unsigned answer_json(const struct sources *s, FILE *out,
                            void (*pack)(const struct sources *s, struct buffer *b))
{
    struct answer a;
    answer_init(&a, s, pack);
    admin_print_json(out, a.value);
    fputc('\n', out);
    answer_deinit(&a);
    return OK;
}

static unsigned answer_page(void *sources, FILE *out)
{
    (void)sources;
    fwrite(page_html, 1, page_html_size, out);
    return OK;
}

static unsigned answer_metrics(void *sources, FILE *out)
{
    struct answer status, stats;
    answer_init(&status, sources, status_pack);
    answer_init(&stats, sources, stats_pack);
    metrics_print(out, status.value, stats.value);
    answer_deinit(&stats);
    answer_deinit(&status);
    return OK;
}

static unsigned answer_health(void *sources, FILE *out)
{
    (void)sources;
    fputs("ok\n", out);
    return OK;
}

static unsigned answer_ready(void *sources, FILE *out)
{
    const struct sources *s = sources;
    struct health h;
    health_judge(s, &h);
    if (health_works(&h)) {
        fputs("ready\n", out);
        return OK;
    }
    fprintf(out, "not ready: %s\n",
            s->host->config.is_arbiter ? "this arbiter cannot vote"
                                       : "calls on this host's mount fail or wait");
    for (uint32_t i = 0; i < h.reason_count; i++)
        fprintf(out, "%s: %s: %s\n", h.reasons[i].code, ESCAPED(h.reasons[i].text),
                ESCAPED(h.reasons[i].what_to_do));
    return UNAVAILABLE;
}

static unsigned answer_status(void *sources, FILE *out)
{
    return answer_json(sources, out, status_pack);
}

static unsigned answer_stats(void *sources, FILE *out)
{
    return answer_json(sources, out, stats_pack);
}

static unsigned answer_events(void *sources, FILE *out)
{
    return answer_json(sources, out, events_pack);
}

static void print_packed(FILE *out, const struct buffer *b)
{
    msgpack_unpacked unpacked;
    msgpack_unpacked_init(&unpacked);
    if (msgpack_unpack_next(&unpacked, (const char *)b->bytes, b->size, NULL) ==
        MSGPACK_UNPACK_SUCCESS)
        admin_print_json(out, &unpacked.data);
    msgpack_unpacked_destroy(&unpacked);
}

/* An array, the oldest first, and those of now, unless the newest are. */
static unsigned answer_recent(void *sources, FILE *out)
{
    const struct sources *s = sources;
    uint32_t count = recent_count(s->recent);
    fputc('[', out);
    for (uint32_t i = 0; i < count; i++) {
        fputs(i ? "," : "", out);
        print_packed(out, recent_at(s->recent, i));
    }
    if (count && clock_now_ns() - s->recent->kept_ns >= NS_PER_S) {
        fputc(',', out);
        (void)answer_json(s, out, stats_pack);
    }
    fputs("]\n", out);
    return OK;
}

#define TEXT "text/plain; charset=utf-8"
#define JSON "application/json"

const struct route *route_find(const char *path)
{
    static const struct route routes[] = {
        {"/", "text/html; charset=utf-8", answer_page},
        {"/metrics", "text/plain; version=0.0.4; charset=utf-8", answer_metrics},
        {"/healthz", TEXT, answer_health},
        {"/readyz", TEXT, answer_ready},
        {"/status.json", JSON, answer_status},
        {"/stats.json", JSON, answer_stats},
        {"/recent.json", JSON, answer_recent},
        {"/events.json", JSON, answer_events},
    };
    for (size_t i = 0; i < ARRAY_COUNT(routes); i++)
        if (strcmp(path, routes[i].path) == 0)
            return &routes[i];
    return NULL;
}
