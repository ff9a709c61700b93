#include "node/report/reports.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/log.h"
#include "node/host/roster.h"
#include "node/report/trace/inquiry.h"
#include "node/report/stats.h"
#include "node/report/status.h"
#include "node/report/waits.h"
#include "rpc/msgpack_check.h"

enum { REPORT_ELEMENTS_MAX = 20000 };

/* A request of `paxfs debug`. There are no more of them than clients of the admin socket. */
struct report {
    struct report *prev, *next;
    struct admin_request *request;
    struct inquiry inquiry;
    struct buffer answers[MEMBERS_MAX]; /* packed, whole */
};

static void pack_report(struct buffer *b, const struct sources *s)
{
    char *events = malloc(LOG_RECENT_SIZE);
    pack_map(b, 4);
    pack_text(b, "status");
    status_pack(s, b);
    pack_text(b, "stats");
    stats_pack(s, b);
    pack_text(b, "waits");
    waits_pack(s->host, b);
    if (events)
        log_recent(events);
    pack_key_text(b, "events", events);
    free(events);
}

static void on_get(const struct sources *s, uint32_t seat, const struct peer_report_get *get)
{
    struct buffer b = {0};
    pack_report(&b, s);
    struct peer_message m = {
        .kind = PEER_REPORT,
        .report = {.number = get->number, .size = (uint32_t)b.size, .bytes = b.bytes}};
    if (b.size <= REPORT_SIZE_MAX)
        transport_send(s->host->transport, UINT32_C(1) << seat, &m);
    buffer_deinit(&b);
}

static void answer(struct reports *all, struct report *r)
{
    const struct host *h = all->sources->host;
    struct buffer b = {0};
    pack_map(&b, 1);
    pack_text(&b, "hosts");
    pack_array(&b, (uint32_t)__builtin_popcount(roster_everyone(h)));
    EACH_SEAT (h, seat) {
        const struct buffer *a = &r->answers[seat];
        pack_map(&b, 3);
        pack_key_text(&b, "name", h->membership.members[seat].name);
        pack_key_text(&b, "state", inquiry_missing(&r->inquiry, seat));
        pack_text(&b, "report");
        if (a->size == 0)
            pack_nil(&b);
        else
            (void)buffer_append(&b, a->bytes, a->size); /* without memory admin_reply() refuses */
    }
    admin_reply(r->request, &b);
    buffer_deinit(&b);
    DL_DELETE(all->list, r);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        buffer_deinit(&r->answers[i]);
    free(r);
}

void reports_on_request(void *reports, struct admin_request *request, const msgpack_object *params)
{
    (void)params;
    struct reports *all = reports;
    struct host *h = all->sources->host;
    struct report *r = calloc(1, sizeof *r);
    if (!r) {
        admin_reply_error(request, "debug: out of memory; try again");
        return;
    }
    r->request = request;
    DL_APPEND(all->list, r);
    pack_report(&r->answers[h->self], all->sources);
    inquiry_begin(&r->inquiry);
    struct peer_message m = {.kind = PEER_REPORT_GET, .report_get = {.number = r->inquiry.number}};
    inquiry_send(&r->inquiry, h, &m);
    if (inquiry_is_over(&r->inquiry))
        answer(all, r);
}

void reports_on_message(void *reports, uint32_t seat, const struct peer_message *m)
{
    struct reports *all = reports;
    if (m->kind == PEER_REPORT_GET)
        on_get(all->sources, seat, &m->report_get);
    if (m->kind != PEER_REPORT)
        return;
    struct report *r, *after;
    DL_FOREACH_SAFE(all->list, r, after)
    {
        if (!inquiry_take(&r->inquiry, seat, m->report.number))
            continue;
        if (msgpack_check(m->report.bytes, m->report.size, REPORT_ELEMENTS_MAX) == 0)
            (void)buffer_append(&r->answers[seat], m->report.bytes, m->report.size);
        if (inquiry_is_over(&r->inquiry))
            answer(all, r);
    }
}

void reports_tick(void *reports)
{
    struct reports *all = reports;
    struct report *r, *after;
    DL_FOREACH_SAFE(all->list, r, after)
    {
        if (inquiry_is_over(&r->inquiry))
            answer(all, r);
    }
}

void reports_stop(struct reports *all)
{
    while (all->list)
        answer(all, all->list);
}
