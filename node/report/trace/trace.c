#include "node/report/trace/trace.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/clock.h"
#include "node/host/roster.h"
#include "node/report/trace/inquiry.h"
#include "node/report/trace/space_time.h"

/* A request of `paxfs trace`. There are no more of them than clients of the admin socket. */
struct trace {
    struct trace *prev, *next;
    struct admin_request *request;
    uint64_t slot;
    struct inquiry inquiry;
    bool reads_log;             /* the log has yet to answer */
    struct peer_trace from_log; /* the command, by the log; slot 0: not there */
    struct account accounts[MEMBERS_MAX];
};

/* ---- the records ---- */

static void get_own(struct host *h, uint64_t slot, struct peer_trace *out)
{
    uint64_t node_of[MEMBERS_MAX] = {0};
    EACH_SEAT (h, seat)
        node_of[seat] = h->membership.members[seat].node;
    (void)history_get(h->history, slot, node_of, out);
}

static void on_get(struct host *h, uint32_t seat, const struct peer_trace_get *get)
{
    struct peer_message m = {.kind = PEER_TRACE,
                             .trace = {.number = get->number, .now_ns = clock_now_ns()}};
    get_own(h, get->slot, &m.trace);
    transport_send(h->transport, UINT32_C(1) << seat, &m);
}

/* ---- the answer ---- */

static const char *const points[TRACE_POINTS] = {
    [TRACE_ASKED] = "asked",       [TRACE_SUBMITTED] = "submitted", [TRACE_PROPOSED] = "proposed",
    [TRACE_RECEIVED] = "received", [TRACE_ACCEPTED] = "accepted",   [TRACE_DECIDED] = "decided",
    [TRACE_APPLIED] = "applied",   [TRACE_ANSWERED] = "answered"};

static const char *state_name(const struct trace *t, uint32_t seat)
{
    if (!t->accounts[seat].is_there)
        return inquiry_missing(&t->inquiry, seat);
    return t->accounts[seat].trace.is_known ? "known" : "not known";
}

static void pack_command(struct buffer *b, const struct host *h, const struct trace *t)
{
    const struct peer_trace *c = NULL;
    for (uint32_t i = 0; i < MEMBERS_MAX && !c; i++)
        if (t->accounts[i].is_there && t->accounts[i].trace.is_applied)
            c = &t->accounts[i].trace;
    if (!c && t->from_log.slot)
        c = &t->from_log;
    pack_text(b, "command");
    if (!c) {
        pack_nil(b);
        return;
    }
    pack_map(b, 5);
    pack_key_text(b, "operation", c->author ? fs_op_name((enum fs_op)c->op) : "none");
    pack_key_u64(b, "inode", c->ino);
    pack_key_text(b, "host", roster_name(h, c->author));
    pack_key_u64(b, "bytes", c->size);
    pack_key_u64(b, "time_unix_ns", c->time_ns);
}

static void pack_host(struct buffer *b, const struct host *h, const struct trace *t,
                      const struct space_time *s, uint32_t seat)
{
    pack_map(b, 3 + TRACE_POINTS);
    pack_key_text(b, "name", h->membership.members[seat].name);
    pack_key_text(b, "state", state_name(t, seat));
    pack_text(b, "exact_ns"); /* how far its times may be off; nil: nobody knows */
    if (s->clocks[seat].is_known && s->clocks[seat].exact_ns != UINT64_MAX)
        pack_u64(b, s->clocks[seat].exact_ns);
    else
        pack_nil(b);
    for (uint32_t p = 0; p < TRACE_POINTS; p++) {
        char key[32];
        int64_t at;
        snprintf(key, sizeof key, "%s_ns", points[p]);
        pack_text(b, key);
        if (space_time_at(s, t->accounts, seat, (enum trace_point)p, &at))
            pack_u64(b, (uint64_t)(at - s->begin_ns));
        else
            pack_nil(b);
    }
}

static void pack_messages(struct buffer *b, const struct host *h, const struct space_time *s)
{
    pack_text(b, "messages");
    pack_array(b, s->passage_count);
    for (uint32_t i = 0; i < s->passage_count; i++) {
        const struct passage *p = &s->passages[i];
        pack_map(b, 5);
        pack_key_text(b, "what", p->what);
        pack_key_text(b, "from", h->membership.members[p->from].name);
        pack_key_text(b, "to", h->membership.members[p->to].name);
        pack_key_u64(b, "sent_ns", (uint64_t)(p->sent_ns - s->begin_ns));
        pack_key_u64(b, "received_ns", (uint64_t)(p->received_ns - s->begin_ns));
    }
}

/* Packs the highest ballot in the answers. */
static void pack_proposal(struct buffer *b, const struct host *h, const struct trace *t)
{
    struct ballot ballot = {0};
    char text[64];
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (t->accounts[i].is_there && ballot_cmp(t->accounts[i].trace.ballot, ballot) > 0)
            ballot = t->accounts[i].trace.ballot;
    const char *proposer = roster_name(h, ballot.leader);
    snprintf(text, sizeof text, "%llu.%s", (unsigned long long)ballot.round,
             proposer ? proposer : "-");
    pack_key_text(b, "ballot", ballot_is_bottom(ballot) ? NULL : text);
    pack_key_text(b, "proposer", proposer);
}

static void answer(struct traces *all, struct trace *t)
{
    const struct host *h = all->host;
    struct space_time s;
    struct buffer b = {0};
    uint64_t now_ns = clock_now_ns();
    space_time_of(t->accounts, h->self, now_ns, &s);
    pack_map(&b, 8);
    pack_key_u64(&b, "slot", t->slot);
    pack_key_bool(&b, "known", s.has_times);
    pack_proposal(&b, h, t); /* 2 */
    pack_key_u64(&b, "began_unix_ns",
                 s.has_times ? clock_wall_ns() - (now_ns - (uint64_t)s.begin_ns) : 0);
    pack_command(&b, h, t);
    pack_text(&b, "hosts");
    pack_array(&b, (uint32_t)__builtin_popcount(roster_everyone(h)));
    EACH_SEAT (h, seat)
        pack_host(&b, h, t, &s, seat);
    pack_messages(&b, h, &s);
    admin_reply(t->request, &b);
    buffer_deinit(&b);
    DL_DELETE(all->list, t);
    free(t);
}

/* ---- the question ---- */

static bool is_over(const struct trace *t)
{
    bool has_waited = clock_now_ns() - t->inquiry.sent_ns >= INQUIRY_WAIT_NS;
    return inquiry_is_over(&t->inquiry) && (!t->reads_log || has_waited);
}

void trace_on_log(struct traces *all, const struct pvalue *pvalues, uint32_t count)
{
    struct trace *t;
    DL_SEARCH_SCALAR(all->list, t, reads_log, true); /* the log answers in the order asked */
    if (t) {
        t->reads_log = false;
        if (count && pvalues[0].slot == t->slot) {
            t->from_log.slot = t->slot;
            t->from_log.time_ns = pvalues[0].time_ns;
            history_describe(pvalues[0].command, &t->from_log);
        }
        if (is_over(t))
            answer(all, t);
    }
    for (uint32_t i = 0; i < count; i++)
        command_unref(pvalues[i].command);
}

static void begin(struct traces *all, struct admin_request *r, uint64_t slot)
{
    struct host *h = all->host;
    struct trace *t = calloc(1, sizeof *t);
    if (!t) {
        admin_reply_error(r, "trace: out of memory; try again");
        return;
    }
    *t = (struct trace){.request = r, .slot = slot};
    DL_APPEND(all->list, t);
    EACH_SEAT (h, seat)
        t->accounts[seat].node = h->membership.members[seat].node;
    t->accounts[h->self].is_there = true;
    get_own(h, slot, &t->accounts[h->self].trace);
    t->reads_log =
        !t->accounts[h->self].trace.is_applied && h->driver && driver_has_decided(h->driver, slot);
    if (t->reads_log)
        wal_thread_read(h->wal_thread, TRACE_READER, slot, slot);
    inquiry_begin(&t->inquiry);
    struct peer_message m = {.kind = PEER_TRACE_GET,
                             .trace_get = {.number = t->inquiry.number, .slot = slot}};
    inquiry_send(&t->inquiry, h, &m);
    if (is_over(t))
        answer(all, t);
}

static void on_trace(struct traces *all, uint32_t seat, const struct peer_trace *trace)
{
    struct trace *t, *after;
    DL_FOREACH_SAFE(all->list, t, after)
    {
        if (trace->slot != t->slot || !inquiry_take(&t->inquiry, seat, trace->number))
            continue;
        t->accounts[seat].is_there = true;
        t->accounts[seat].sent_ns = t->inquiry.sent_ns;
        t->accounts[seat].received_ns = clock_now_ns();
        t->accounts[seat].trace = *trace;
        if (is_over(t))
            answer(all, t);
    }
}

void trace_on_message(void *traces, uint32_t seat, const struct peer_message *m)
{
    if (m->kind == PEER_TRACE_GET)
        on_get(((struct traces *)traces)->host, seat, &m->trace_get);
    if (m->kind == PEER_TRACE)
        on_trace(traces, seat, &m->trace);
}

void trace_tick(void *traces)
{
    struct traces *all = traces;
    struct trace *t, *after;
    DL_FOREACH_SAFE(all->list, t, after)
    {
        if (is_over(t))
            answer(all, t);
    }
}

void trace_stop(struct traces *all)
{
    while (all->list)
        answer(all, all->list);
}

/* The slot of the last change of @ino. 0 or -errno. */
static int find_slot(const struct host *h, uint64_t ino, uint64_t *slot)
{
    uint64_t author;
    struct store_reader *reader;
    int rc = store_look(h->store, &reader);
    if (rc < 0)
        return rc;
    rc = store_last_change(reader, ino, slot, &author);
    store_look_end(reader);
    return rc;
}

void trace_on_request(void *traces, struct admin_request *r, const msgpack_object *params)
{
    const struct host *h = ((struct traces *)traces)->host;
    char error[160];
    uint64_t ino = admin_get_u64(params, "inode", 0);
    uint64_t slot = admin_get_u64(params, "slot", 0);
    uint64_t applied = store_applied(h->store);
    int rc = ino ? find_slot(h, ino, &slot) : 0;
    if (rc < 0) {
        snprintf(error, sizeof error, "trace: cannot read inode %llu on this host: %s",
                 (unsigned long long)ino, rc == -ESTALE ? "no such inode" : strerror(-rc));
        admin_reply_error(r, error);
        return;
    }
    if (slot == 0 && !ino)
        slot = applied;
    if (slot == 0)
        admin_reply_error(
            r,
            ino ? "trace: the file has not changed since the cluster was created, so it has no slot"
                : "trace: the log of this cluster is still empty");
    else
        begin(traces, r, slot);
}
