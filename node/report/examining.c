#include "node/report/examining.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "node/report/accounts.h"
#include "node/host/roster.h"
#include "rpc/blocking.h"

#define ANSWER_NS (2500 * NS_PER_MS)
#define REACH_NS  NS_PER_S

enum { LOOKS_MAX = 2 /* each may take a second of a thread that others need */ };

/* One member, as the host that asks has it. */
struct examined {
    bool is_asked, has_clock, is_whole;
    uint64_t round_trip_ns;
    int64_t ahead_ns; /* of its clock; within half the round trip */
    int unreached;
    struct accounts_difference accounts;
};

struct examination {
    struct admin_request *request;
    uint64_t number, asked_ns; /* 0: not yet */
    uv_work_t work;
    struct examinations *all;
    struct accounts accounts;
    struct examined members[MEMBERS_MAX];
};

/* ---- at the host that is asked ---- */

/* The slow part of an answer: files to read, and a connection to make. */
struct look {
    uv_work_t work;
    struct examinations *all;
    uint64_t node_id, number; /* of the host that asks */
    char address[ADDRESS_MAX + 1], own[ADDRESS_MAX + 1];
    int unreached;
    uint32_t size;
    uint8_t packed[ACCOUNTS_MAX * ACCOUNT_SIZE];
    struct accounts accounts;
};

static void look(uv_work_t *work)
{
    struct look *l = work->data;
    uint64_t round_trip_ns;
    accounts_read(&l->accounts, "/etc/passwd", "/etc/group");
    l->size = (uint32_t)accounts_pack(&l->accounts, l->packed);
    l->unreached = -blocking_reach(l->address, l->own, REACH_NS, &round_trip_ns);
}

static void on_looked(uv_work_t *work, int status)
{
    struct look *l = work->data;
    const struct host *h = l->all->host;
    uint32_t seat = membership_seat(&h->membership, l->node_id);
    l->all->looks--;
    if (status == 0 && seat != MEMBERS_MAX && h->stop_phase != STOP_CLOSING) {
        struct peer_message m = {.kind = PEER_EXAMINED,
                                 .examined = {.number = l->number,
                                              .wall_ns = clock_wall_ns(),
                                              .is_whole = true,
                                              .unreached = (uint32_t)l->unreached,
                                              .size = l->size,
                                              .accounts = l->packed}};
        transport_send(h->transport, UINT32_C(1) << seat, &m);
    }
    free(l);
}

static void on_examine(struct examinations *all, uint32_t seat, uint64_t number)
{
    struct host *h = all->host;
    struct peer_message m = {.kind = PEER_EXAMINED,
                             .examined = {.number = number, .wall_ns = clock_wall_ns()}};
    transport_send(h->transport, UINT32_C(1) << seat, &m);
    struct look *l = all->looks < LOOKS_MAX ? calloc(1, sizeof *l) : NULL;
    if (!l)
        return; /* the asker says that this host did not tell all */
    l->work.data = l;
    l->all = all;
    l->node_id = h->membership.members[seat].node;
    l->number = number;
    memcpy(l->address, h->membership.members[seat].address, sizeof l->address);
    memcpy(l->own, config_local(&h->config), sizeof l->own);
    int rc = uv_queue_work(&h->loop, &l->work, look, on_looked);
    ASSERT(rc == 0);
    all->looks++;
}

/* ---- at the host that asks ---- */

static void on_examined(struct examinations *all, uint32_t seat, const struct peer_examined *e)
{
    struct examination *x = all->current;
    if (!x || e->number != x->number || x->asked_ns == 0)
        return; /* a late answer */
    struct examined *m = &x->members[seat];
    if (!m->has_clock) {
        m->has_clock = true;
        m->round_trip_ns = clock_now_ns() - x->asked_ns;
        m->ahead_ns = (int64_t)(e->wall_ns + m->round_trip_ns / 2 - clock_wall_ns());
    }
    if (!e->is_whole || accounts_compare(&x->accounts, e->accounts, e->size, &m->accounts) < 0)
        return;
    m->is_whole = true;
    m->unreached = (int)e->unreached;
}

void examining_on_message(void *examinations, uint32_t seat, const struct peer_message *m)
{
    if (m->kind == PEER_EXAMINE)
        on_examine(examinations, seat, m->examine.number);
    else if (m->kind == PEER_EXAMINED)
        on_examined(examinations, seat, &m->examined);
}

static bool is_link_proved(const struct host *h, uint32_t seat)
{
    struct proofs proofs;
    transport_proofs(h->transport, &proofs);
    return proofs.proved[h->self] >> seat & 1;
}

static void pack_examined(struct buffer *b, const struct examinations *all, uint32_t seat)
{
    const struct host *h = all->host;
    const struct examined *m = &all->current->members[seat];
    pack_map(b, 12);
    pack_key_text(b, "name", h->membership.members[seat].name);
    pack_key_text(b, "address", h->membership.members[seat].address);
    pack_key_bool(b, "connected", m->is_asked);
    pack_key_bool(b, "has_clock", m->has_clock);
    pack_key_bool(b, "is_whole", m->is_whole);
    pack_key_bool(b, "link_proved", is_link_proved(h, seat));
    pack_key_u64(b, "round_trip_us", m->round_trip_ns / 1000);
    pack_text(b, "clock_ahead_ms");
    pack_double(b, (double)m->ahead_ns / NS_PER_MS);
    pack_key_text(b, "unreached", m->unreached ? strerror(m->unreached) : NULL);
    pack_key_text(b, "people", m->accounts.people ? m->accounts.people_text : NULL);
    pack_key_text(b, "services", m->accounts.services ? m->accounts.services_text : NULL);
    pack_key_u64(b, "people_count", m->accounts.people);
}

static void finish(struct examinations *all)
{
    const struct host *h = all->host;
    struct examination *x = all->current;
    struct buffer b = {0};
    pack_map(&b, 1);
    pack_text(&b, "members");
    pack_array(&b, (uint32_t)__builtin_popcount(roster_everyone(h) & ~(UINT32_C(1) << h->self)));
    EACH_SEAT (h, i)
        if (i != h->self)
            pack_examined(&b, all, i);
    admin_reply(x->request, &b);
    buffer_deinit(&b);
    all->current = NULL;
    free(x);
}

static void read_accounts(uv_work_t *work)
{
    struct examination *x = work->data;
    accounts_read(&x->accounts, "/etc/passwd", "/etc/group");
}

static void on_accounts(uv_work_t *work, int status)
{
    struct examination *x = work->data;
    const struct host *h = x->all->host;
    (void)status;
    uint32_t asked = 0;
    EACH_SEAT (h, i) {
        x->members[i].is_asked = h->stop_phase == STOP_NOT && roster_may_ask(h, i);
        asked |= (uint32_t)x->members[i].is_asked << i;
    }
    x->asked_ns = clock_now_ns();
    struct peer_message m = {.kind = PEER_EXAMINE, .examine = {.number = x->number}};
    if (asked)
        transport_send(h->transport, asked, &m);
}

void examining_on_request(void *examinations, struct admin_request *r, const msgpack_object *params)
{
    (void)params;
    struct examinations *all = examinations;
    if (all->current) {
        admin_reply_error(r, "doctor: another paxfs doctor is running on this host; try again");
        return;
    }
    struct examination *x = calloc(1, sizeof *x);
    ASSERT(x);
    x->request = r;
    x->all = all;
    x->number = clock_now_ns();
    x->work.data = x;
    all->current = x;
    int rc = uv_queue_work(&all->host->loop, &x->work, read_accounts, on_accounts);
    ASSERT(rc == 0);
}

void examining_tick(void *examinations)
{
    struct examinations *all = examinations;
    const struct examination *x = all->current;
    if (!x || x->asked_ns == 0)
        return;
    bool waits = clock_now_ns() - x->asked_ns < ANSWER_NS && all->host->stop_phase == STOP_NOT;
    bool is_missing = false;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        is_missing |=
            x->members[i].is_asked && (!x->members[i].is_whole || !is_link_proved(all->host, i));
    if (!waits || !is_missing)
        finish(all);
}
