#include "node/integrity/repair.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/store/records/record.h"
#include "fs/store/maintenance/repair.h"
#include "node/host/roster.h"

enum { NO_RESULT = 1 };

void repair_init(struct repair *r, struct host *h)
{
    *r = (struct repair){.host = h, .phase = REPAIR_NONE};
    atomic_init(&r->result, NO_RESULT);
    chunk_repair_init(&r->chunks, h);
    queue_init(&r->served, SIZE_MAX, SIZE_MAX); /* holds at most REPAIR_SERVED_MAX */
}

/* ---- for others ---- */

struct wanted {
    struct request request; /* its item is in `served` once the record was looked up */
    struct repair *repair;
    uint32_t seat;
    uint64_t number;
    struct damaged record;
    bool was_read;
    int64_t size;
    uint8_t value[RECORD_VALUE_MAX];
};

/* Runs in a reader thread, or where the reads are stopped. */
static void look_up(struct request *request, int error, struct store_reader *reader)
{
    struct wanted *w = container_of(request, struct wanted, request);
    struct repair *r = w->repair; /* once @w is in the queue, the loop may free it */
    w->was_read = error == 0;
    w->size = error ? error : store_record(reader, &w->record, w->value, sizeof w->value);
    if (queue_push(&r->served, &request->item, 0) < 0)
        free(w);
    else
        host_wake(r->host);
}

static void on_get(struct repair *r, uint32_t seat, const struct peer_record_get *get)
{
    struct host *h = r->host;
    if (get->db >= DB_COUNT || get->key_size == 0 || h->is_quarantined ||
        atomic_load(&r->serving) >= REPAIR_SERVED_MAX)
        return; /* that member asks another one */
    struct wanted *w = calloc(1, sizeof *w);
    if (!w)
        return;
    *w = (struct wanted){.request = {.run = look_up}, .repair = r, .seat = seat};
    w->number = get->number;
    w->record.db = (enum db)get->db;
    w->record.key_size = (uint16_t)get->key_size;
    memcpy(w->record.key, get->key, get->key_size);
    atomic_fetch_add(&r->serving, 1);
    reads_submit(&h->reads, &w->request);
}

static void answer_others(struct repair *r)
{
    const struct host *h = r->host;
    struct queue_item *item = queue_take_all(&r->served);
    while (item) {
        struct wanted *w = container_of(item, struct wanted, request.item);
        item = item->next;
        struct peer_message m = {.kind = PEER_RECORD,
                                 .record = {.number = w->number,
                                            .is_found = w->size >= 0,
                                            .size = w->size > 0 ? (uint32_t)w->size : 0,
                                            .value = w->value}};
        if (w->was_read) /* otherwise that member would conclude that this one lacks the record */
            transport_send(h->transport, UINT32_C(1) << w->seat, &m);
        atomic_fetch_sub(&r->serving, 1);
        free(w);
    }
}

/* ---- for this host ---- */

/* The next member behind the last one asked that is up and has a state. */
static bool next_seat(const struct repair *r, uint32_t *seat)
{
    const struct host *h = r->host;
    for (uint32_t i = 1; i <= MEMBERS_MAX; i++) {
        uint32_t s = (r->seat + i) % MEMBERS_MAX;
        if (s != h->self && roster_has_copy(h, s) && roster_is_up(h, s)) {
            *seat = s;
            return true;
        }
    }
    return false;
}

static void give_up(struct repair *r, const char *why)
{
    char text[DAMAGE_TEXT_SIZE];
    damage_describe(r->record.db, record_val(r->record.key, r->record.key_size), text);
    log_event(LOG_WARN, "event=not_repaired what=\"%s\" why=\"%s\"", text, why);
    r->phase = REPAIR_NONE;
    r->failed_ns = clock_now_ns();
}

static void ask(struct repair *r)
{
    const struct host *h = r->host;
    if (r->tries++ == REPAIR_TRIES_MAX || !next_seat(r, &r->seat)) {
        give_up(r, "no other host returned a matching copy");
        return;
    }
    r->phase = REPAIR_ASKED;
    r->asked_ns = r->awaited_ns = clock_now_ns();
    struct peer_message m = {.kind = PEER_RECORD_GET,
                             .record_get = {.number = ++r->number,
                                            .db = r->record.db,
                                            .key_size = r->record.key_size,
                                            .key = r->record.key}};
    transport_send(h->transport, UINT32_C(1) << r->seat, &m);
}

/* Asks another member after a useless answer: each one at once, then one at a time after a pause. A
 * member may lack the record only for now, because it came back and cannot be asked yet, or has its
 * own damage to repair first. */
static void ask_another(struct repair *r)
{
    const struct host *h = r->host;
    r->number++; /* a late answer to this question does not count */
    r->phase = REPAIR_ASKED;
    if ((int)r->tries < __builtin_popcount(roster_data(h) & ~(UINT32_C(1) << h->self)))
        ask(r);
}

static void on_record(struct repair *r, uint32_t seat, const struct peer_record *m)
{
    const struct host *h = r->host;
    if (r->phase != REPAIR_ASKED || m->number != r->number || seat != r->seat)
        return; /* a late answer */
    uint8_t *value = m->is_found && m->size > 0 ? malloc(m->size) : NULL;
    if (!value) {
        ask_another(r);
        return;
    }
    memcpy(value, m->value, m->size);
    r->phase = REPAIR_WRITING;
    store_thread_repair(h->store_thread, &r->record, value, m->size);
}

void repair_on_message(void *repair, uint32_t seat, const struct peer_message *m)
{
    struct repair *r = repair;
    const struct host *h = r->host;
    if (!h->driver || h->stop_phase != STOP_NOT)
        return;
    if (m->kind == PEER_RECORD_GET)
        on_get(r, seat, &m->record_get);
    if (m->kind == PEER_RECORD && (m->record.number & CHUNK_REPAIR_NUMBER))
        chunk_repair_on_record(&r->chunks, seat, &m->record);
    else if (m->kind == PEER_RECORD)
        on_record(r, seat, &m->record);
}

void repair_on_written(struct repair *r, int rc)
{
    atomic_store(&r->result, rc);
    host_wake(r->host);
}

static void take_result(struct repair *r)
{
    const struct host *h = r->host;
    int rc = atomic_exchange(&r->result, NO_RESULT);
    if (rc != NO_RESULT && r->chunks.phase == CHUNK_WRITING)
        chunk_repair_on_written(&r->chunks, rc);
    if (rc == NO_RESULT || r->phase != REPAIR_WRITING)
        return;
    if (rc) {
        ask_another(r);
        return;
    }
    char text[DAMAGE_TEXT_SIZE];
    damage_describe(r->record.db, record_val(r->record.key, r->record.key_size), text);
    log_event(LOG_WARN,
              "event=repaired what=\"%s\" from=%s ms=%llu what_to_do=\"check the disk if this "
              "happens again\"",
              text, h->membership.members[r->seat].name,
              (unsigned long long)((clock_now_ns() - r->began_ns) / NS_PER_MS));
    r->phase = REPAIR_NONE;
    incidents_add(&r->host->incidents, INCIDENT_REPAIR);
}

static void begin(struct repair *r)
{
    const struct host *h = r->host;
    if (r->chunks.phase == CHUNK_WRITING || !store_damaged(h->store, &r->record))
        return;
    r->chunks.phase = CHUNK_IDLE; /* the store thread takes one value at a time */
    r->tries = 0;
    r->began_ns = clock_now_ns();
    ask(r);
}

bool repair_is_hopeful(const struct repair *r)
{
    const struct host *h = r->host;
    struct damaged record;
    bool has_failed = r->failed_ns && clock_now_ns() - r->failed_ns < REPAIR_REST_NS;
    return !has_failed && (r->phase != REPAIR_NONE || store_damaged(h->store, &record));
}

void repair_tick(void *repair)
{
    struct repair *r = repair;
    struct host *h = r->host;
    answer_others(r);
    if (h->is_quarantined || h->stop_phase != STOP_NOT)
        return;
    take_result(r);
    uint64_t now_ns = clock_now_ns();
    uint32_t seat;
    bool may_mend =
        next_seat(r, &seat) && (r->failed_ns == 0 || now_ns - r->failed_ns >= REPAIR_REST_NS);
    if (r->phase == REPAIR_ASKED &&
        transit_is_arriving(transport_direct_arrivals(h->transport, now_ns), r->seat, r->asked_ns))
        r->awaited_ns = now_ns;
    if (r->phase == REPAIR_ASKED && now_ns - r->awaited_ns >= REPAIR_ANSWER_NS)
        ask(r);
    if (r->phase == REPAIR_NONE && may_mend)
        begin(r);
    if (r->phase == REPAIR_NONE)
        chunk_repair_advance(&r->chunks);
    if (!h->config.is_arbiter)
        lost_search_tick(&r->search, h->store);
    bool has_source = !store_is_unsound(h->store) && chunk_repair_has_source(&r->chunks);
    atomic_store(&r->may_mend, may_mend || has_source);
    if (r->phase == REPAIR_NONE && lost_set_totals(damage_lost_chunks(h->store)).wanted == 0)
        reads_on_mended(&h->reads);
}
