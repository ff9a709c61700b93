#include "node/integrity/chunk_repair.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "fs/store/records/record.h"
#include "node/host/roster.h"

#define ANSWER_NS (500 * NS_PER_MS) /* then the next member is asked */
#define ABSENT_NS (10 * NS_PER_S)   /* then a member is not awaited any more */
#define LIMIT_NS  (30 * NS_PER_S)   /* for one chunk, if members are up but do not reply */

enum { STEPS_MAX = 256 }; /* in one tick, of repairs that fail without a request */

void chunk_repair_init(struct chunk_repair *r, struct host *h)
{
    *r = (struct chunk_repair){.host = h, .number = CHUNK_REPAIR_NUMBER};
    for (uint32_t seat = 0; seat < MEMBERS_MAX; seat++)
        r->available_ns[seat] = clock_now_ns();
}

/* ---- the other members ---- */

static void note_available(struct chunk_repair *r, uint64_t now_ns)
{
    const struct host *h = r->host;
    uint32_t before = r->available;
    r->available = 0;
    EACH_DATA_SEAT (h, seat) {
        if (seat == h->self || !roster_has_copy(h, seat) || !roster_is_up(h, seat))
            continue;
        r->available |= UINT32_C(1) << seat;
        r->available_ns[seat] = now_ns;
    }
    if (r->available & ~before)
        lost_set_retry(damage_lost_chunks(h->store));
}

static uint32_t expected_members(const struct chunk_repair *r, uint64_t now_ns)
{
    uint32_t members = 0;
    EACH_DATA_SEAT (r->host, seat)
        if (seat != r->host->self && now_ns < r->available_ns[seat] + ABSENT_NS)
            members |= UINT32_C(1) << seat;
    return members;
}

bool chunk_repair_has_source(const struct chunk_repair *r)
{
    return expected_members(r, clock_now_ns()) != 0;
}

/* ---- one chunk ---- */

static const char *describe(const struct chunk_repair *r, char text[DAMAGE_TEXT_SIZE])
{
    const struct damaged record = damage_of_chunk(r->chunk);
    damage_describe(DB_CHUNKS, record_val(record.key, record.key_size), text);
    return text;
}

static void ask(struct chunk_repair *r, uint32_t seat, uint64_t now_ns)
{
    const struct damaged record = damage_of_chunk(r->chunk);
    const struct peer_record_get get = {r->number, DB_CHUNKS, record.key_size, record.key};
    r->seat = seat;
    r->asked_ns = r->awaited_ns = now_ns;
    transport_send(r->host->transport, UINT32_C(1) << seat,
                   &(struct peer_message){.kind = PEER_RECORD_GET, .record_get = get});
}

static void give_up(struct chunk_repair *r, uint64_t now_ns)
{
    char text[DAMAGE_TEXT_SIZE];
    if (lost_set_give_up(damage_lost_chunks(r->host->store), r->chunk, now_ns))
        log_event(LOG_WARN, "event=not_repaired what=\"%s\" why=\"no other host returned a copy\"",
                  describe(r, text));
    r->phase = CHUNK_IDLE;
}

/* Asks the next member that may have the chunk, or waits for one, or gives up. */
static void ask_next(struct chunk_repair *r, uint64_t now_ns)
{
    r->asked_ns = 0;
    if ((expected_members(r, now_ns) & ~r->lacking) == 0 || now_ns - r->began_ns >= LIMIT_NS) {
        give_up(r, now_ns);
        return;
    }
    for (uint32_t i = 1; i <= MEMBERS_MAX && r->asked_ns == 0; i++) {
        uint32_t seat = (r->seat + i) % MEMBERS_MAX;
        if ((r->available & ~r->lacking) >> seat & 1)
            ask(r, seat, now_ns);
    }
}

void chunk_repair_on_record(struct chunk_repair *r, uint32_t seat, const struct peer_record *m)
{
    if (r->phase != CHUNK_ASKING || m->number != r->number)
        return;
    if (!m->is_found || m->size == 0) {
        store_thread_hold(r->host->store_thread, 0);
        r->lacking |= UINT32_C(1) << seat;
        if (seat == r->seat)
            ask_next(r, clock_now_ns());
        return;
    }
    uint8_t *value = malloc(m->size);
    if (!value)
        return;
    memcpy(value, m->value, m->size);
    const struct damaged record = damage_of_chunk(r->chunk);
    r->phase = CHUNK_WRITING;
    r->seat = seat;
    store_thread_repair(r->host->store_thread, &record, value, m->size);
}

void chunk_repair_on_written(struct chunk_repair *r, int rc)
{
    struct host *h = r->host;
    uint64_t now_ns = clock_now_ns();
    char text[DAMAGE_TEXT_SIZE];
    if (rc == 0) {
        log_event(LOG_WARN,
                  "event=repaired what=\"%s\" from=%s ms=%llu what_to_do=\"check the disk if this "
                  "happens again\"",
                  describe(r, text), h->membership.members[r->seat].name,
                  (unsigned long long)((now_ns - r->began_ns) / NS_PER_MS));
        incidents_add(&h->incidents, INCIDENT_REPAIR);
        r->phase = CHUNK_IDLE;
    } else if (rc == -ESTALE && now_ns - r->began_ns < LIMIT_NS) {
        r->phase = CHUNK_ASKING;
        r->number++;
        store_thread_hold(h->store_thread, now_ns + ANSWER_NS);
        ask(r, r->seat, now_ns);
    } else {
        give_up(r, now_ns);
    }
}

/* A chunk that a read waits for displaces one that the scrub has found. */
static void choose_chunk(struct chunk_repair *r, uint64_t now_ns)
{
    struct chunk_position next;
    bool has_next = lost_set_next(damage_lost_chunks(r->host->store), now_ns, &next);
    if (r->phase == CHUNK_ASKING && has_next && memcmp(&next, &r->chunk, sizeof next) == 0)
        return;
    store_thread_hold(r->host->store_thread, 0);
    r->phase = has_next ? CHUNK_ASKING : CHUNK_IDLE;
    if (!has_next)
        return;
    r->chunk = next;
    r->number++;
    r->began_ns = now_ns;
    r->asked_ns = 0;
    r->lacking = 0;
}

static bool awaits_reply(struct chunk_repair *r, uint64_t now_ns)
{
    if (r->asked_ns == 0)
        return false;
    if (transit_is_arriving(transport_direct_arrivals(r->host->transport, now_ns), r->seat,
                            r->asked_ns))
        r->awaited_ns = now_ns;
    return now_ns - r->awaited_ns < ANSWER_NS;
}

void chunk_repair_advance(struct chunk_repair *r)
{
    uint64_t now_ns = clock_now_ns();
    note_available(r, now_ns);
    for (int step = 0; step < STEPS_MAX && r->phase != CHUNK_WRITING; step++) {
        choose_chunk(r, now_ns);
        if (r->phase == CHUNK_IDLE || awaits_reply(r, now_ns))
            return;
        ask_next(r, now_ns);
        if (r->phase != CHUNK_IDLE)
            return;
    }
}
