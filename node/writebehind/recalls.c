#include "node/writebehind/recalls.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/store/read/claim_query.h"
#include "node/host/roster.h"
#include "node/writebehind/writebehind.h"

/* ---- one claim generation ---- */

/* Records in @t when a message from @node last arrived, directly or through another host. */
static void note_silence(const struct host *h, uint64_t node, struct recalled *t)
{
    uint32_t seat = roster_seat_of(h, node);
    t->silent_ns = t->away_ns = UINT64_MAX;
    if (seat == MEMBERS_MAX)
        return;
    struct transport_peer_view peer;
    transport_view(h->transport, seat, &peer);
    uint64_t now_ns = clock_now_ns();
    uint64_t heard_ns =
        peer.last_received_ns > h->started_ns ? peer.last_received_ns : h->started_ns;
    t->silent_ns = peer.relayed_by || heard_ns > now_ns ? 0 : now_ns - heard_ns;
    t->away_ns = peer.connected ? 0 : now_ns - peer.missed_ns;
}

/* Whether @generation is known to have begun under the current leader, so that none of its
 * confirmed changes can have been forgotten. */
static bool is_after_election(const struct recalls *r, uint64_t generation)
{
    const struct host *h = r->host;
    bool has_leader = h->driver && driver_view(h->driver)->leader != 0;
    return has_leader && r->election.count == h->elections && generation > r->election.last;
}

/* A command in flight. */
struct asked {
    struct recalls *recalls;
    uint64_t term, node;
    bool is_end;
};

static void on_answer(void *context, int error, const struct fs_outcome *outcome)
{
    struct asked *asked = context;
    struct recalls *r = asked->recalls;
    recall_on_answer(&r->recall, asked->term, clock_now_ns());
    if (asked->is_end && error == 0 && outcome->error == 0) {
        const char *name = roster_name(r->host, asked->node);
        r->ended++;
        log_event(LOG_WARN,
                  "event=term_ended host=%s why=\"the host did not yield its claims in time\"",
                  name ? name : "-");
    }
    free(asked);
}

static void ask(struct recalls *r, const struct host_term *t, const struct fs_command *c)
{
    struct asked *asked = malloc(sizeof *asked);
    ASSERT(asked);
    *asked =
        (struct asked){.recalls = r, .term = t->number, .node = t->node, .is_end = c->op == FS_END};
    host_submit(r->host, c, on_answer, asked);
}

static void recall(struct recalls *r, const struct host_term *t, uint64_t dir)
{
    const struct host *h = r->host;
    bool is_own = t->node == h->config.node_id;
    struct recalled recalled = {.term = t->number, .ahead = t->ahead, .is_wanted = t->wanted != 0};
    recalled.is_after_election = is_after_election(r, t->number);
    if (!is_own)
        note_silence(h, t->node, &recalled);
    const struct fs_command want = {
        .op = FS_WANT, .term = t->number, .parent = dir ? dir : FS_ROOT_INO};
    const struct fs_command end = {.op = FS_END, .term = t->number, .number = t->ahead};
    enum recall_step step = recall_next(&r->recall, &recalled, clock_now_ns());
    if (step == RECALL_END && !is_own &&
        buffer_inquiry_must_wait(&r->inquiry, t, recall_due_ns(&r->recall, t->number)))
        step = recall_postpone(&r->recall, t->number, clock_now_ns());
    switch (step) {
    case RECALL_WAIT:
        return;
    case RECALL_WANT:
        ask(r, t, &want);
        return;
    case RECALL_END: /* this host itself knows when it can yield */
        ask(r, t, is_own ? &want : &end);
        return;
    }
}

/* ---- all claim generations ---- */

static bool wants_all(const struct recalls *r)
{
    return r->wanted_level > r->host->membership.level;
}

int recalls_read_claims(struct host *h, struct claims *terms)
{
    struct store_reader *reader;
    int rc = store_look(h->store, &reader);
    if (rc)
        return rc;
    rc = store_claims(reader, terms);
    store_look_end(reader);
    return rc;
}

/* Removes the generations that have ended, or that no call waits for, from the list. */
static void settle(struct recalls *r, struct claims *terms)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < r->count; i++) {
        const struct recalls_term *t = &r->terms[i];
        if (!claims_find(terms, t->number))
            histogram_add(&r->took, clock_now_ns() - t->since_ns);
        else if (t->calls > 0)
            r->terms[kept++] = *t;
    }
    r->count = kept;
}

static struct recalls_term *find(struct recalls *r, const struct host_term *t)
{
    for (uint32_t i = 0; i < r->count; i++)
        if (r->terms[i].number == t->number)
            return &r->terms[i];
    r->total++;
    r->terms[r->count] =
        (struct recalls_term){.number = t->number, .node = t->node, .since_ns = clock_now_ns()};
    return &r->terms[r->count++];
}

static void look_at(struct recalls *r, const struct host_term *t)
{
    struct host *h = r->host;
    uint64_t dir = 0;
    uint32_t calls = reads_wait_for(&h->reads, t->number, &dir);
    calls += clients_wait_for(&h->clients, t->number);
    if (calls > 0) {
        struct recalls_term *in_the_way = find(r, t);
        in_the_way->calls = calls;
        in_the_way->dir = dir ? dir : t->wanted;
    }
    if (calls > 0 || wants_all(r))
        recall(r, t, dir);
}

void recalls_drain(struct recalls *r)
{
    struct host *h = r->host;
    struct claims terms;
    bool waits = reads_wait_for_terms(&h->reads) || clients_wait_for_terms(&h->clients);
    /* Set before looking: the store thread commits, then reads the flag, so no end is missed. */
    atomic_store(&r->waits, waits);
    if ((!waits && r->count == 0 && !wants_all(r)) || recalls_read_claims(h, &terms))
        return;
    reads_on_terms(&h->reads, &terms);
    clients_on_terms(&h->clients, &terms);
    settle(r, &terms);
    for (uint32_t i = 0; i < r->count; i++)
        r->terms[i].calls = 0;
    for (uint32_t i = 0; i < terms.count; i++)
        if (!terms.terms[i].is_over)
            look_at(r, &terms.terms[i]);
    settle(r, &terms);
}

void recalls_want_level(struct recalls *r, uint32_t level)
{
    r->wanted_level = level;
}

/* Recalls the generations up to *@last that belong to @node; 0: to any node. */
static bool end_through(struct recalls *r, uint64_t node, uint64_t *last)
{
    struct claims terms;
    bool are_over = true;
    if (recalls_read_claims(r->host, &terms))
        return false;
    if (*last == 0)
        *last = terms.last;
    for (uint32_t i = 0; i < terms.count; i++) {
        const struct host_term *t = &terms.terms[i];
        if (t->is_over || t->number > *last || (node && t->node != node))
            continue;
        are_over = false;
        recall(r, t, 0);
    }
    return are_over;
}

bool recalls_end(void *recalls, uint64_t *last)
{
    return end_through(recalls, 0, last);
}

bool recalls_end_host(void *recalls, uint64_t node, uint64_t *last)
{
    ASSERT(node != 0);
    return end_through(recalls, node, last);
}

void recalls_tick(void *recalls)
{
    struct recalls *r = recalls;
    struct host *h = r->host;
    struct claims terms;
    if (h->stop_phase != STOP_NOT || !host_is_serving(h) || recalls_read_claims(h, &terms))
        return;
    for (uint32_t i = 0; i < terms.count; i++)
        if (!terms.terms[i].is_over && membership_has_retired(&h->membership, terms.terms[i].node))
            recall(r, &terms.terms[i], 0);
}
