#include "node/engine/driver.h"

#include <errno.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/lock_order.h"
#include "base/log.h"
#include "fs/writebehind/send_delay.h"
#include "fs/writebehind/sync_delay.h"
#include "node/engine/held.h"
#include "node/engine/light_slots.h"
#include "node/engine/lock_pairs.h"

struct driver {
    struct paxos *paxos;
    struct driver_edges edges;
    uint64_t node;
    uint32_t self;                    /* own seat; MEMBERS_MAX: none */
    uint64_t now_ns;                  /* of the step, or sync, that is being performed */
    uint64_t durable;                 /* highest PERSIST number known durable */
    uint64_t persisted;               /* highest PERSIST number given to the log */
    uint64_t decided, logged;         /* highest slot decided; highest with its records durable */
    uint64_t records[SLOTS_HELD_MAX]; /* of slots logged+1..decided: the last PERSIST they need */
    uint64_t installed;               /* slot of the last snapshot; the log gives none up to it */
    struct held_list held;            /* wait for a PERSIST */
    struct held_list to_self;         /* wait for their turn */
    struct paxos_config config;
    struct sync_delay delay;          /* records since the last commit */
    struct sync_delay unsent;         /* votes since the delayed messages last left */
    struct send_delay fan_out;
    struct gathering gathering;
    uint64_t awaited_read; /* the last unanswered read that is not a probe; 0: none */
    struct lock_pairs pairs;
    struct {         /* the latest lease_ack, while it exceeds edges.ack_limit() */
        uint32_t to; /* 0: there is none */
        uint64_t limit;
        struct message message;
    } ack;
    uint64_t batch_first; /* slot of the first vote in `unsent` */
    uint64_t synchronous; /* highest slot with a vote that is not for a write-behind change */
    uint64_t announced;   /* the slot of the last `decided` message */
    bool has_ticked;      /* since the last flush */
    struct paxos_view view;
    struct peer_message outgoing;
    uint32_t later;         /* the members for which `outgoing` may wait */
    struct effects effects; /* large: last */
};

int driver_new(const struct paxos_config *config, const struct paxos_recovered *recovered,
               bool fresh, const struct driver_edges *edges, struct driver **out)
{
    struct driver *d = calloc(1, sizeof *d);
    void *memory = calloc(1, paxos_size());
    if (!d || !memory) {
        free(d);
        free(memory);
        return -ENOMEM;
    }
    d->edges = *edges;
    d->config = *config;
    d->node = d->gathering.node = config->node;
    d->gathering.host = edges->gathering;
    d->self = configuration_seat(&config->configuration, config->node);
    d->decided = d->logged = recovered->applied;
    held_list_init(&d->held);
    held_list_init(&d->to_self);
    effects_init(&d->effects);
    for (uint32_t i = 0; edges->pending && i < recovered->count; i++) /* the leader may count on them */
        pending_put(edges->pending, recovered->accepted[i].slot, recovered->accepted[i].command);
    d->paxos = paxos_init(memory, config, recovered, fresh, clock_now_ns());
    paxos_view(d->paxos, &d->view);
    *out = d;
    return 0;
}

void driver_free(struct driver *d)
{
    held_list_deinit(&d->held);
    held_list_deinit(&d->to_self);
    effects_clear(&d->effects);
    paxos_deinit(d->paxos);
    free(d->paxos);
    free(d);
}

/* ---- performing effects ---- */

/* A write-behind change, whose author ends a delay when it has to. */
static bool is_reported(const struct driver *d, const struct command *command)
{
    return d->config.is_reported && d->config.is_reported(d->config.context, command);
}

/* The members for which @m may wait until the current batch of votes ends. */
static uint32_t may_wait(const struct driver *d, const struct message *m)
{
    bool is_batch_open = d->unsent.votes > 0 && !d->unsent.is_urgent;
    if (m->kind == MESSAGE_LEASE_ACK) /* only the decision needs it */
        return is_batch_open ? UINT32_MAX : 0;
    if (m->kind == MESSAGE_P2B) /* after an early sync; travels with that lease_ack */
        return is_batch_open && m->p2b.count && m->p2b.slots[0] >= d->batch_first ? UINT32_MAX : 0;
    if (m->kind == MESSAGE_DECIDED) /* it would take the delayed proposals with it */
        return is_batch_open && d->synchronous <= d->announced ? UINT32_MAX : 0;
    if (m->kind != MESSAGE_P2A || !is_reported(d, m->p2a.pvalues[0].command))
        return 0;
    return ~send_delay_needed(&d->fan_out, &d->view.configuration, d->self, m);
}

static void transmit(void *driver, uint32_t to, const struct message *m)
{
    struct driver *d = driver;
    d->outgoing.kind = PEER_PAXOS;
    d->outgoing.paxos = *m;
    transport_send_some_later(d->edges.transport, to, d->later, &d->outgoing, d->now_ns);
}

static void send_now(struct driver *d, uint32_t to, const struct message *m)
{
    d->later = may_wait(d, m);
    light_slots_send(&d->view.configuration, to, m, transmit, d);
    if (m->kind == MESSAGE_DECIDED)
        d->announced = m->decided.through;
}

/* Sends as much of d->ack as its limit permits. To the core, the rest is on a slow link. */
static void send_lease_ack(struct driver *d, bool is_new)
{
    struct message m = d->ack.message;
    uint64_t limit = d->edges.ack_limit ? d->edges.ack_limit(d->edges.context) : UINT64_MAX;
    bool is_whole = m.lease_ack.through <= limit;
    if (!is_whole)
        m.lease_ack.through = limit;
    if (is_new || limit != d->ack.limit)
        send_now(d, d->ack.to, &m);
    d->ack.limit = limit;
    if (is_whole)
        d->ack.to = 0;
}

static void send_to_others(struct driver *d, uint32_t to, const struct message *m)
{
    if (m->kind != MESSAGE_LEASE_ACK) {
        send_now(d, to, m);
        return;
    }
    d->ack.to |= to;
    d->ack.message = *m;
    send_lease_ack(d, true);
}

static void perform_send(struct driver *d, const struct send *send)
{
    if (send->after > d->durable) {
        if (held_list_add(&d->held, send) < 0)
            log_event(LOG_WARN, "event=message_lost why=no_memory");
        return;
    }
    history_on_send(d->edges.history, &send->message, d->now_ns);
    uint32_t self_bit = d->self < MEMBERS_MAX ? UINT32_C(1) << d->self : 0;
    if (send->to & self_bit && held_list_add(&d->to_self, send) < 0)
        log_event(LOG_WARN, "event=message_lost why=no_memory");
    if (send->to & ~self_bit)
        send_to_others(d, send->to & ~self_bit, &send->message);
}

static const char *note_name(enum note_kind kind)
{
    switch (kind) {
    case NOTE_SUSPECT:
        return "suspect_leader";
    case NOTE_CANDIDATE:
        return "candidate";
    case NOTE_LEADER:
        return "leader";
    case NOTE_SERVING:
        return "serving";
    case NOTE_PREEMPTED:
        return "preempted";
    case NOTE_LEASE_LOST:
        return "lease_lost";
    case NOTE_FOLLOWING:
        return "following";
    case NOTE_HANDOVER:
        return "handover";
    case NOTE_SLOW_LINKS:
        return "slow_links";
    case NOTE_BEHIND:
        return "behind";
    case NOTE_CAUGHT_UP:
        return "caught_up";
    case NOTE_CONFIGURED:
        return "configured";
    case NOTE_LEFT:
        return "left";
    case NOTE_READ_LEASE:
        return "read_lease";
    case NOTE_READ_LEASE_LOST:
        return "read_lease_lost";
    case NOTE_HOLDER_WAITED_OUT:
        return "holder_waited_out";
    }
    return "?";
}

static void log_note(struct driver *d, const struct note *note)
{
    bool is_warning = note->kind == NOTE_LEASE_LOST || note->kind == NOTE_SUSPECT ||
                      note->kind == NOTE_SLOW_LINKS;
    log_event(is_warning ? LOG_WARN : LOG_INFO, "event=%s ballot=%llu.%s slot=%llu",
              note_name(note->kind), (unsigned long long)note->ballot.round,
              d->edges.node_name(d->edges.context, note->ballot.leader),
              (unsigned long long)note->slot);
}

static void advance_logged(struct driver *d)
{
    while (d->logged < d->decided && d->records[(d->logged + 1) % SLOTS_HELD_MAX] <= d->durable)
        d->logged++;
}

static void perform_decide(struct driver *d, const struct pvalue *decided)
{
    d->decided = decided->slot;
    history_on_decided(d->edges.history, decided, d->now_ns);
    ASSERT(d->decided - d->logged <= SLOTS_HELD_MAX); /* the core holds no more than that */
    d->records[d->decided % SLOTS_HELD_MAX] = d->persisted;
    advance_logged(d);
    if (!d->edges.store_thread)
        return;
    store_thread_apply(d->edges.store_thread, decided, d->persisted);
    d->gathering.applied = d->view.applied;
    gathering_add(&d->gathering, decided, d->now_ns);
}

static void pass_to_store(struct driver *d)
{
    uint64_t through = gathering_take(&d->gathering, d->now_ns);
    if (through)
        store_thread_commit(d->edges.store_thread, through);
}

/* The store has applied all slots that were passed to it. */
static bool is_store_idle(const struct driver *d)
{
    return d->gathering.count > 0 && d->view.applied >= d->gathering.last - d->gathering.count;
}

static void perform_persist(struct driver *d, const struct persist *persist)
{
    /* The pvalue is pending before any SEND that follows, which may acknowledge it. */
    if (d->edges.pending && (persist->kind == PERSIST_ACCEPT || persist->kind == PERSIST_DECISION)) {
        d->edges.on_time(d->edges.context, persist->pvalue.time_ns);
        pending_put(d->edges.pending, persist->pvalue.slot, persist->pvalue.command);
    }
    wal_thread_append(d->edges.wal_thread, persist);
    if (persist->kind == PERSIST_ACCEPT && is_reported(d, persist->pvalue.command)) {
        sync_delay_add(&d->delay, persist->pvalue.command, d->now_ns);
        if (d->unsent.votes == 0)
            d->batch_first = persist->pvalue.slot;
        sync_delay_add(&d->unsent, persist->pvalue.command, d->now_ns);
        d->delay.is_urgent |= sync_delay_is_ended_by(persist->pvalue.command);
    } else if (persist->kind != PERSIST_DECIDED || persist->must_last) {
        d->delay.is_urgent = d->unsent.is_urgent = true;
        if (persist->kind == PERSIST_ACCEPT && persist->pvalue.slot > d->synchronous)
            d->synchronous = persist->pvalue.slot;
    }
    d->persisted = persist->number;
}

/* The last PERSIST that a crash of the daemon would lose; 0: none. */
static uint64_t uncovered(const struct driver *d)
{
    return d->edges.mirror ? wal_mirror_uncovered(d->edges.mirror) : 0;
}

/* A `held` message must not report a vote that a crash of the daemon would lose. */
static void send_when_covered(struct driver *d, const struct send *send)
{
    if (send->message.kind != MESSAGE_HELD || uncovered(d) <= send->after) {
        perform_send(d, send);
        return;
    }
    struct send later = *send;
    later.after = uncovered(d);
    d->delay.is_urgent = true;
    perform_send(d, &later);
}

/* Nor may this host count such a vote for its own changes. */
static void limit_passed(struct driver *d)
{
    if (d->view.passed <= d->view.chosen || uncovered(d) == 0)
        return;
    d->view.passed = d->view.chosen;
    d->delay.is_urgent = true;
}

static void perform(struct driver *d, const struct effect *e)
{
    switch (e->kind) {
    case EFFECT_PERSIST:
        perform_persist(d, &e->persist);
        break;
    case EFFECT_SEND:
        send_when_covered(d, &e->send);
        break;
    case EFFECT_DECIDE:
        perform_decide(d, &e->decide);
        break;
    case EFFECT_READ_READY:
        if (d->awaited_read)
            gathering_on_read(&d->gathering, false, d->now_ns);
        if (d->awaited_read <= e->read_ready.read)
            d->awaited_read = 0;
        d->edges.on_read_ready(d->edges.context, e->read_ready.read, e->read_ready.slot);
        break;
    case EFFECT_FETCH: /* the log thread reads behind all appended so far: `after` is kept */
        wal_thread_read(d->edges.wal_thread, e->fetch.to, e->fetch.first, e->fetch.last);
        break;
    case EFFECT_COLLECT:
        if (e->collect.slot > d->decided) /* an arbiter skips slots */
            d->decided = d->logged = e->collect.slot;
        wal_thread_collect(d->edges.wal_thread, e->collect.slot);
        break;
    case EFFECT_SNAPSHOT:
        d->edges.on_snapshot(d->edges.context, e->snapshot.from);
        break;
    case EFFECT_NOTE:
        log_note(d, &e->note);
        break;
    }
}

/* Every slot <= @slot came with a snapshot, and with no record of the log. */
static void begin_after(struct driver *d, uint64_t slot)
{
    ASSERT(slot >= d->decided); /* equal: the state of that slot was lost */
    d->installed = d->decided = d->logged = slot;
    wal_thread_collect(d->edges.wal_thread, slot);
}

static void update_delays(struct driver *d, struct event *event)
{
    lock_pairs_on_event(&d->pairs, event);
    if (event->kind == EVENT_TICK) {
        d->has_ticked = true;
        gathering_on_tick(&d->gathering);
        event->is_store_idle = is_store_idle(d);
    } else if (event->kind == EVENT_READ && !event->is_probe) {
        bool has_lease = d->view.role == ROLE_LEADER || d->now_ns < d->view.lease.until_ns;
        gathering_on_read(&d->gathering, has_lease, d->now_ns);
        d->awaited_read = event->read;
    } else if (event->kind == EVENT_SUBMIT) {
        gathering_on_submit(&d->gathering, event->submit);
    } else if (event->kind == EVENT_INSTALLED) {
        gathering_end(&d->gathering);
    } else if (event->kind == EVENT_MESSAGE) {
        const struct message *m = event->message.message;
        if (m->kind == MESSAGE_HELD)
            send_delay_on_report(&d->fan_out, &d->view.configuration, d->self, event->message.from,
                                 m->held.through, m->held.is_synced);
    }
}

static void step(struct driver *d, struct event *event)
{
    event->now_ns = d->now_ns = clock_now_ns();
    event->wall_ns = clock_wall_ns();
    event->durable = d->durable;
    event->transit = transport_transit(d->edges.transport, event->kind == EVENT_TICK, d->now_ns);
    if (event->kind == EVENT_MESSAGE)
        history_on_message(d->edges.history, event->message.from, event->message.message,
                           d->now_ns);
    update_delays(d, event);
    paxos_step(d->paxos, event, &d->effects);
    if (d->edges.mirror)
        wal_mirror_on_step(d->edges.mirror, &d->effects);
    if (d->edges.votes)
        synced_votes_on_step(d->edges.votes, event->kind, &d->effects);
    paxos_view(d->paxos, &d->view);
    limit_passed(d);
    d->self = configuration_seat(&d->view.configuration, d->node);
    if (event->kind == EVENT_INSTALLED)
        begin_after(d, event->installed.slot);
    if (d->edges.on_view)
        d->edges.on_view(d->edges.context, &d->view); /* first: see reads_is_current() */
    for (uint32_t i = 0; i < d->effects.count; i++)
        perform(d, &d->effects.list[i]);
    pass_to_store(d);
    effects_clear(&d->effects);
}

/* Messages of a node to itself come in like any other. Bounded: an answer to oneself is answered no
 * more than the few times the protocol has phases. */
static bool deliver_to_self(struct driver *d)
{
    struct held *h;
    bool delivered = false;
    while ((h = held_list_take(&d->to_self, UINT64_MAX))) {
        struct event event = {.kind = EVENT_MESSAGE,
                              .message = {.from = d->self, .message = &h->message}};
        step(d, &event);
        held_free(h);
        delivered = true;
    }
    return delivered;
}

void driver_step(struct driver *d, struct event *event)
{
    lock_order_assert_held(LOCK_TURN);
    if (event->kind == EVENT_MESSAGE && !d->edges.is_light &&
        light_slots_are_stripped(event->message.message)) {
        log_event(LOG_WARN, "event=message_lost why=no_file_data");
        return; /* it was meant for a previous member with this index */
    }
    step(d, event);
    deliver_to_self(d);
}

void driver_flush(struct driver *d)
{
    struct event flush = {.kind = EVENT_FLUSH};
    if (!d->edges.store_thread && d->logged > d->view.applied)
        step(d, &(struct event){.kind = EVENT_APPLIED, .applied = {.applied = d->logged}});
    do { /* what a node says to itself may be all that the next flush waits for */
        step(d, &flush);
    } while (deliver_to_self(d));
    if (d->ack.to)
        send_lease_ack(d, false);
    bool may_be_due = d->unsent.votes > 0 || d->has_ticked;
    if (sync_delay_take(&d->unsent, d->now_ns) && may_be_due)
        transport_send_delayed(d->edges.transport);
    d->has_ticked = false;
    if (sync_delay_take(&d->delay, d->now_ns))
        wal_thread_commit(d->edges.wal_thread);
}

uint64_t driver_flush_wait_ns(const struct driver *d)
{
    return lock_pairs_wait_ns(&d->pairs, clock_now_ns());
}

bool driver_is_gathering(const struct driver *d)
{
    return d->gathering.count > 0;
}

void driver_end_batch(struct driver *d)
{
    gathering_end(&d->gathering);
    pass_to_store(d);
}

void driver_apply_batch(struct driver *d)
{
    bool is_quick = is_store_idle(d);
    driver_end_batch(d);
    if (!is_quick)
        return;
    wal_thread_commit(d->edges.wal_thread); /* the wait must not lengthen the delay of a sync */
    store_thread_await(d->edges.store_thread, d->decided);
}

void driver_on_report(struct driver *d, uint64_t slot)
{
    gathering_on_report(&d->gathering, slot);
    pass_to_store(d);
}

void driver_on_durable(struct driver *d, uint64_t number)
{
    d->durable = number;
    if (d->edges.mirror)
        wal_mirror_on_durable(d->edges.mirror, number);
    if (d->edges.votes)
        synced_votes_on_durable(d->edges.votes, number);
    d->now_ns = clock_now_ns();
    advance_logged(d);
    struct held *h;
    while ((h = held_list_take(&d->held, number))) {
        struct send send = {.to = h->to, .after = 0, .message = h->message};
        perform_send(d, &send);
        held_free(h);
    }
    deliver_to_self(d);
}

/* An answer read before a snapshot was installed may hold votes that lost, in slots that have only
 * since become decided here. */
bool driver_has_decided(const struct driver *d, uint64_t slot)
{
    return slot > d->installed && slot <= d->view.decided;
}

void driver_on_decisions(struct driver *d, uint32_t to, uint64_t slot_first, struct pvalue *pvalues,
                         uint32_t count)
{
    struct pvalue given[ENTRIES_MAX];
    ASSERT(count <= ENTRIES_MAX);
    struct message m = {.kind = MESSAGE_DECISIONS,
                        .decisions = {.slot_first = slot_first, .pvalues = given}};
    if (d->installed >= slot_first && d->installed > 0)
        m.decisions.slot_first = d->installed + 1;
    for (uint32_t i = 0; i < count; i++) { /* the log gives what it last held, decided or not */
        if (!driver_has_decided(d, pvalues[i].slot))
            continue;
        given[m.decisions.count] = pvalues[i];
        given[m.decisions.count++].ballot = (struct ballot){0};
    }
    send_now(d, UINT32_C(1) << to, &m);
    for (uint32_t i = 0; i < count; i++)
        command_unref(pvalues[i].command);
}

uint64_t driver_logged(const struct driver *d)
{
    return d->logged;
}

const struct paxos_view *driver_view(const struct driver *d)
{
    return &d->view;
}

const struct command *driver_command(const struct driver *d, uint64_t slot)
{
    return paxos_command(d->paxos, slot);
}

uint64_t driver_wall_ns(const struct driver *d)
{
    return paxos_wall_ns(d->paxos);
}

uint64_t driver_lag_ns(const struct driver *d)
{
    return paxos_lag_ns(d->paxos);
}
