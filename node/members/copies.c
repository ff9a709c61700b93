#include "node/members/copies.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"
#include "node/host/roster.h"
#include "node/members/gossip.h"

#define WRITE_NS (5 * NS_PER_S) /* delay for a new batch number; a new incarnation has none */
/* A running member dials this host at least once a second (rpc/dialling.c). */
#define CHECK_NS (1500 * NS_PER_MS)

static struct progress own_progress(const struct host *h)
{
    struct wal_thread_view log;
    wal_thread_view(h->wal_thread, &log);
    /* The view is empty until the log thread has run. */
    uint64_t batch = log.wal.batch_last > h->start_batch ? log.wal.batch_last : h->start_batch;
    return (struct progress){h->life, batch};
}

/* ---- checking ---- */

static uint64_t session_life(const struct host *h, uint64_t node_id)
{
    struct store_reader *reader = NULL;
    uint64_t life = 0;
    if (h->config.is_arbiter || store_look(h->store, &reader) < 0)
        return 0;
    int rc = store_session_life(reader, node_id, &life);
    store_look_end(reader);
    return rc < 0 ? 0 : life;
}

struct peer_seen copies_seen(void *host, uint32_t seat)
{
    const struct host *h = host;
    uint64_t node_id = roster_node_at(h, seat);
    if (node_id == 0 || h->stop_phase == STOP_CLOSING)
        return (struct peer_seen){0};
    struct progress seen = seen_find(&h->seen, node_id);
    return (struct peer_seen){node_id, seen.life, seen.batch, session_life(h, node_id)};
}

static bool is_contained(const struct host *h, const struct peer_seen *seen)
{
    struct progress own = own_progress(h);
    return incarnations_contain(&h->incarnations, own,
                                (struct progress){seen->life, seen->batch}) &&
           incarnations_contain(&h->incarnations, own, (struct progress){seen->session_life, 0});
}

bool copies_check(struct host *h, uint32_t seat, const struct peer_seen *seen)
{
    /* The other host may still know a previous node under this host's name. */
    if (seen->node_id == h->config.node_id && h->stop_phase != STOP_CLOSING &&
        !is_contained(h, seen))
        copies_stop(h, h->membership.members[seat].name);
    return !h->is_copy;
}

/* The previous incarnation has passed the check, and the directory has all that it reported. */
static bool continues_checked_state(const struct host *h)
{
    if (!h->takeover)
        return false;
    const struct takeover_checked *checked = &h->takeover->checked;
    struct progress previous = h->incarnations.ended[h->incarnations.count - 1];
    return checked->life == previous.life && checked->batch <= previous.batch;
}

void copies_begin(struct host *h)
{
    bool may_be_copy = h->incarnations.count > 0 && !continues_checked_state(h);
    h->unchecked_until_ns = may_be_copy ? clock_now_ns() + CHECK_NS : 0;
    transport_await_dial_back(h->transport, may_be_copy && h->config.local[0]);
    if (may_be_copy)
        log_event(LOG_INFO, "event=checking_for_copy");
}

bool copies_is_checked(struct host *h)
{
    if (h->address_error)
        return false;
    if (h->unchecked_until_ns == 0)
        return true;
    if (transport_dial_back(h->transport)->is_awaited)
        h->unchecked_until_ns = clock_now_ns() + CHECK_NS;
    uint32_t voters = roster_voters(h);
    if (roster_connected_of(h, voters) == voters || clock_now_ns() >= h->unchecked_until_ns)
        h->unchecked_until_ns = 0;
    return h->unchecked_until_ns == 0;
}

static void stop(struct host *h, const char *witness, bool is_superseded)
{
    char advice[CONFIG_ADVICE_SIZE];
    if (h->is_copy)
        return;
    h->is_copy = true;
    if (h->takeover)
        h->takeover->checked.life = 0;
    int rc = is_superseded ? config_mark_superseded(h->state_dir, witness)
                           : config_mark_copy(h->state_dir);
    log_event(LOG_ERROR, "event=copied told_by=%s noted=%d what_to_do=\"%s\"", witness, rc == 0,
              config_advise_copy(h->state_dir, &h->config, advice));
    h->exit_code = 1;
    host_stop(h, "copied");
}

void copies_stop(struct host *h, const char *witness)
{
    stop(h, witness, false);
}

void copies_stop_as_superseded(struct host *h, const char *recovered)
{
    stop(h, recovered, true);
}

/* ---- reporting and recording ---- */

void copies_send(struct host *h)
{
    if (h->membership.version == 0 || h->is_copy || h->stop_phase == STOP_CLOSING ||
        !copies_is_checked(h) || transport_dial_back(h->transport)->is_awaited)
        return;
    struct progress own = own_progress(h);
    if (h->takeover) { /* before any member knows of this progress */
        h->takeover->checked.batch = own.batch;
        h->takeover->checked.life = own.life;
    }
    struct peer_message m = {.kind = PEER_PROGRESS,
                             .progress = {.life = own.life, .batch = own.batch}};
    gossip_fill(h, &m.progress);
    EACH_SEAT (h, i) {
        if (!roster_may_ask(h, i))
            continue;
        m.progress.seen = copies_seen(h, i);
        transport_send(h->transport, UINT32_C(1) << i, &m);
    }
}

/* The two files share one sync of the directory, which costs more than both together. */
static void write_file(uv_work_t *work)
{
    struct copies *c = container_of(work, struct copies, work);
    c->error = seen_write(c->host->state_dir, &c->written);
    if (c->error < 0)
        return;
    if (c->has_positions)
        c->error = positions_write(c->host->state_dir, &c->positions);
    if (c->error < 0 || !c->has_positions) {
        int rc = disk_sync_dir(c->host->state_dir);
        c->error = c->error < 0 ? c->error : rc;
    }
}

static void copy_tables(struct copies *c)
{
    c->written = c->host->seen;
    c->has_positions = gossip_is_stored(c->host);
    if (c->has_positions)
        gossip_view(c->host, &c->positions);
}

static void schedule(struct copies *c, enum gossip_write when)
{
    if (when == GOSSIP_NOW)
        c->due_ns = clock_now_ns();
    else if (when == GOSSIP_SOON && c->due_ns == 0)
        c->due_ns = clock_now_ns() + WRITE_NS;
}

static void on_written(uv_work_t *work, int status)
{
    struct copies *c = container_of(work, struct copies, work);
    c->is_writing = false;
    if ((status < 0 || c->error < 0) && c->due_ns == 0)
        c->due_ns = clock_now_ns() + WRITE_NS;
}

static void write_if_due(struct copies *c)
{
    if (c->due_ns == 0 || c->is_writing || clock_now_ns() < c->due_ns)
        return;
    copy_tables(c);
    c->is_writing = uv_queue_work(&c->host->loop, &c->work, write_file, on_written) == 0;
    if (c->is_writing)
        c->due_ns = 0;
}

void copies_on_message(void *copies, uint32_t seat, const struct peer_message *m)
{
    struct copies *c = copies;
    struct host *h = c->host;
    uint64_t node_id = roster_node_at(h, seat);
    bool has_restarted = seen_find(&h->seen, node_id).life != m->progress.life;
    if (h->stop_phase == STOP_CLOSING || !copies_check(h, seat, &m->progress.seen))
        return;
    if (seen_update(&h->seen, &h->membership, node_id,
                    (struct progress){m->progress.life, m->progress.batch}))
        schedule(c, has_restarted ? GOSSIP_NOW : GOSSIP_SOON);
    schedule(c, gossip_on_progress(h, seat, &m->progress));
    write_if_due(c);
}

void copies_tick(void *copies)
{
    struct copies *c = copies;
    schedule(c, gossip_refresh(c->host));
    copies_send(c->host);
    write_if_due(c);
}

void copies_save(struct copies *c)
{
    /* After a failure, the file only lacks the last seconds, as after a crash. */
    if (c->is_writing || atomic_load(&c->host->failure))
        return;
    schedule(c, gossip_refresh(c->host));
    copy_tables(c);
    /* This host's own progress makes no write due. */
    if (c->due_ns || c->has_positions)
        write_file(&c->work);
}
