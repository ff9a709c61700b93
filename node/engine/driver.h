/* node/engine/driver.h: performs what the core wants: the log, the wire, the store; and tells the
 * core what happened. Loop thread only.
 *
 * A burst of events is stepped one by one and ends with driver_flush(), so that what belongs
 * together shares one message and one sync. Messages that depend on a PERSIST are held until it is
 * durable.
 *
 * Changes are proposed immediately. Waiting for earlier decisions costs four callers a third of
 * their throughput, and waiting only for the local log gains nothing (bench/stream). */
#ifndef NODE_DRIVER_H
#define NODE_DRIVER_H

#include <stdbool.h>

#include "consensus/paxos.h"
#include "fs/store/read/pending.h"
#include "node/engine/gathering.h"
#include "node/engine/history.h"
#include "state/wal/wal_mirror.h"
#include "state/wal/wal_thread.h"
#include "node/engine/store_thread.h"
#include "node/engine/synced_votes.h"
#include "rpc/transport.h"

struct driver;

/* The parts of the node that perform the driver's effects. All borrowed. An arbiter has only
 * wal_thread, transport, history and node_name. */
struct driver_edges {
    struct wal_thread *wal_thread;
    struct store_thread *store_thread;
    struct transport *transport;
    struct pending *pending; /* hears of a pvalue before anybody else hears that it is held */
    struct history *history;
    struct synced_votes *votes; /* or NULL */
    struct wal_mirror *mirror;  /* or NULL: votes are reported without a copy */
    struct gathering_host gathering;
    bool is_light;              /* the log and the store accept stripped commands */
    void *context;
    /* Reads up to @read may run once @slot is applied. */
    void (*on_read_ready)(void *context, uint64_t read, uint64_t slot);
    /* The core's view changed; before the effects of the step that changed it. */
    void (*on_view)(void *context, const struct paxos_view *view);
    /* A command with this time is held, which nobody else has heard yet. */
    void (*on_time)(void *context, uint64_t time_ns);
    /* The highest slot that a lease_ack may cover now. May be NULL. */
    uint64_t (*ack_limit)(void *context);
    /* A snapshot is to be installed, from the member in seat @from; asked for again and again. */
    void (*on_snapshot)(void *context, uint32_t from);
    /* Name of a node id, for the log lines. */
    const char *(*node_name)(void *context, uint64_t node_id);
};

int driver_new(const struct paxos_config *config, const struct paxos_recovered *recovered,
               bool fresh, const struct driver_edges *edges, struct driver **out);
void driver_free(struct driver *d);

/* Tell the core; perform what does not need the end of the burst. @event's clocks are filled in.
 *
 * EVENT_INSTALLED only where nothing at or above its slot is decided here yet: what was applied is
 * else told as ever. The log lets go of all slots up to it: what it holds of them may be votes that
 * lost. */
void driver_step(struct driver *d, struct event *event);
/* End of a burst. The sync of votes for write-behind changes may be left to a later one
 * (fs/writebehind/sync_delay.h). */
void driver_flush(struct driver *d);
/* The time for which driver_flush() is better postponed (lock_pairs.h); usually 0. */
uint64_t driver_flush_wait_ns(const struct driver *d);
/* True: decided slots have not been passed to the store yet (node/engine/gathering.h). */
bool driver_is_gathering(const struct driver *d);
/* Passes them on. */
void driver_end_batch(struct driver *d);
/* Passes them on, and blocks for the few milliseconds that an idle store needs to apply them. */
void driver_apply_batch(struct driver *d);
/* Another host has applied @slot. */
void driver_on_report(struct driver *d, uint64_t slot);
/* The log is durable through PERSIST @number: held messages leave. */
void driver_on_durable(struct driver *d, uint64_t number);
/* The log thread read decided slots for member @to; takes the command references. @slot_first: the
 * log gives none below; 0: it has them all. That is told also where there is nothing to give. */
void driver_on_decisions(struct driver *d, uint32_t to, uint64_t slot_first, struct pvalue *pvalues,
                         uint32_t count);

/* @slot is decided, and what the log holds of it is what was. */
bool driver_has_decided(const struct driver *d, uint64_t slot);

/* Every slot <= it has its records durably in this node's log. What the core hears as applied, and
 * what a checkpoint covers, must not be above: else this node would call slots decided that its log
 * cannot serve, or holds a lost vote for; and memory would grow while the log's disk is slow. */
uint64_t driver_logged(const struct driver *d);
/* See paxos_command(). */
const struct command *driver_command(const struct driver *d, uint64_t slot);
/* See paxos_wall_ns(). */
uint64_t driver_wall_ns(const struct driver *d);
/* See paxos_lag_ns(). */
uint64_t driver_lag_ns(const struct driver *d);
const struct paxos_view *driver_view(const struct driver *d);

#endif
