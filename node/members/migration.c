#include "node/members/migration.h"

#include "base/clock.h"
#include "base/cursor.h"
#include "base/level.h"
#include "node/host/roster.h"

/* The raise must wait until all claim generations have ended. A host yields its own once it has
 * sent its saved changes, whereas a recall discards the changes that have not arrived. Hosts seldom
 * start in the same second, so they get this time before the recall. */
constexpr uint64_t CLAIMER_WAIT_NS = 10 * NS_PER_S;
constexpr uint64_t RESUBMIT_NS = 200 * NS_PER_MS;

/* Writes each member with the incarnation of its session. Returns the members that have none. */
static uint32_t list_incarnations(const struct host *h, struct store_reader *reader,
                                  struct writer *w)
{
    uint32_t unlisted = 0;
    EACH_APPLYING_SEAT (h, i) {
        uint64_t node = h->membership.members[i].node, life = 0;
        if (store_session_life(reader, node, &life) < 0 || life == 0)
            unlisted |= UINT32_C(1) << i;
        write_u64(w, node);
        write_u64(w, life);
    }
    return unlisted;
}

uint32_t migration_unlisted(const struct host *h)
{
    uint8_t ready[MEMBERS_MAX * READY_SIZE];
    struct writer w = writer_of(ready, sizeof ready);
    struct store_reader *reader = nullptr;
    if (h->config.is_arbiter || h->is_quarantined || store_look(h->store, &reader) < 0)
        return 0;
    uint32_t unlisted = list_incarnations(h, reader, &w);
    store_look_end(reader);
    return unlisted;
}

static void on_decided(void *migration, int, const struct fs_outcome *)
{
    ((struct migration *)migration)->is_in_flight = false; /* the membership shows the result */
}

bool migration_tick(struct migration *m)
{
    struct host *h = m->host;
    if (!host_is_migrating(h) || !host_is_serving(h) || h->stop_phase != STOP_NOT) {
        m->leading_ns = 0;
        return false;
    }
    uint64_t now_ns = clock_now_ns();
    if (m->leading_ns == 0)
        m->leading_ns = now_ns;

    uint8_t ready[MEMBERS_MAX * READY_SIZE];
    struct writer w = writer_of(ready, sizeof ready);
    struct store_reader *reader = nullptr;
    if (store_look(h->store, &reader) < 0)
        return false;
    bool is_ready = list_incarnations(h, reader, &w) == 0;
    store_look_end(reader);
    if (!is_ready)
        return false;

    if (!m->is_in_flight && now_ns - m->submitted_ns >= RESUBMIT_NS) {
        const struct fs_command raise = {.op = FS_RAISE_LEVEL,
                                         .level = LEVEL_FLOOR,
                                         .data = ready,
                                         .data_size = (uint32_t)w.size};
        m->is_in_flight = true;
        m->submitted_ns = now_ns;
        host_submit(h, &raise, on_decided, m);
    }
    return now_ns - m->leading_ns >= CLAIMER_WAIT_NS;
}
