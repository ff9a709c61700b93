/* tests/support/simulator/cluster_internal.h: what the files of cluster_sim share. */
#ifndef SUPPORT_CLUSTER_INTERNAL_H
#define SUPPORT_CLUSTER_INTERNAL_H

#include "tests/support/simulator/cluster_sim.h"
#include "tests/support/machine.h"

#define NODE_ID_FIRST UINT64_C(101) /* of index 0 */

/* As rpc/transport.h and node/transfer/snapshot_receive.h have them: tests/scenario/links.c
 * compares. */
#define LINK_QUEUE_BYTES_MAX (48 * MIB)
#define PIECE_BYTES          (128 * KIB)
#define PIECES_ASKED         16

/* A message on its way, with everything it points to. */
struct packet {
    uint32_t refs;
    bool has_commands;
    uint64_t command_bytes;
    struct message message;
    struct pvalue pvalues[];
};

enum sim_kind {
    SIM_DELIVER,
    SIM_TICK,
    SIM_FLUSH,
    SIM_SYNC_DUE, /* the delay of a sync has ended */
    SIM_SYNCED,
    SIM_APPLY,
    SIM_CLIENT,
    SIM_PIECE,   /* of a snapshot has come */
    SIM_INSTALL, /* all of one is on disk */
    SIM_STOP,    /* a member no more */
};

struct sim_event {
    uint64_t at_ns, order; /* in this order */
    enum sim_kind kind;
    uint32_t node, from;
    uint32_t life; /* of the node; other lives' timers are void */
    struct packet *packet;
    uint64_t leaves_ns; /* a message: when the last of it has left the sender's queue */
    bool is_void;       /* ... which ended before that; or another event that was cancelled */
};

#define VECTOR(type)                                                                               \
    struct {                                                                                       \
        type *at;                                                                                  \
        size_t count, room;                                                                        \
    }

struct carried {
    uint64_t sent_ns;            /* by the sender's clock */
    uint64_t first_ns, last_ns; /* when its first and its last byte arrive */
};

/* One direction of a pair of nodes: see cluster_link.c. */
struct link {
    uint64_t bits_per_s;    /* 0: without a bound */
    uint64_t delay_ns;      /* on the way, besides that of the options */
    uint64_t idle_ns;       /* when all that was given to it has left */
    uint64_t light_idle_ns; /* ... and when the messages without commands have */
    uint64_t bytes;         /* of all commands that it was given */
    VECTOR(struct carried) carried; /* the messages with commands that are on their way */
    uint64_t supplied_ns;           /* when the last bulk data other than new commands arrives */
    /* The receiver's view, as in rpc/tcp/delivery.h. */
    uint64_t lap_bytes, lap_idle_ns, lap_ns, previous_lap_ns, ticked_ns;
    uint64_t heard_until_ns;
    bool is_arriving, is_congested;
};

enum call_state { CALL_OPEN, CALL_DONE, CALL_LOST };

struct call {
    uint32_t node, life;
    uint32_t counter;
    bool is_read;
    enum call_state state;
    struct machine_change change; /* unless it is a read */
    uint64_t number;              /* sequence of a command, number of a read */
    uint64_t floor;               /* the counter when it began: the least it may answer */
    uint64_t decided;             /* the highest slot then, anywhere */
    uint64_t value;
    uint32_t applied; /* times, as new: at most once */
};

/* An effect that waits for the disk: a message, or a fetch. */
struct held_effect {
    uint64_t after;
    uint32_t to;           /* mask of indexes of nodes, not of seats */
    struct packet *packet; /* NULL: a fetch */
    uint64_t first, last;
};

void *vector_grow(void *at, size_t *room, size_t count, size_t size);
#define vector_push(v, value)                                                                      \
    do {                                                                                           \
        (v)->at = vector_grow((v)->at, &(v)->room, (v)->count, sizeof *(v)->at);                   \
        (v)->at[(v)->count++] = (value);                                                           \
    } while (0)

/* The log holds all of @slot from record @records on. */
struct logged {
    uint64_t slot;
    size_t records;
};

/* Reads numbered <= read may be answered once `slot` is applied. */
struct read_index {
    uint64_t read, slot;
};

/* A snapshot on its way: see cluster_snapshot.c. */
struct transfer {
    bool is_on, is_whole;
    uint32_t donor;             /* index */
    struct machine_image image; /* the donor's state when it began */
    uint64_t bytes_left;        /* not yet asked for */
    uint32_t asked;             /* pieces under way */
    uint64_t again_ns;          /* one failed: when the next begins; 0: none did */
};

/* A node keeps its log for one that got a snapshot from it. */
struct receiver {
    bool is_on;
    uint64_t after;    /* it may ask for all slots above */
    uint64_t heard_ns; /* of it, last */
};

enum { BEATS_KEPT = 32 }; /* an answer may wait for the disk while others come */

/* "Every slot through this one is decided", at a leader's own ballot. */
struct announcement {
    struct ballot ballot;
    uint64_t through;
};

enum { ANNOUNCEMENTS_KEPT = 16 };

struct vote_mark {
    struct ballot ballot;
    uint64_t slot;
};

/* What cluster_witness.c records about a node. */
enum { DELEGATIONS_KEPT = 3 };

struct sim_witness {
    struct vote_mark delegated[DELEGATIONS_KEPT]; /* to this node, by descending ballot */
    VECTOR(struct ballot) votes;      /* by slot: the votes in memory */
    VECTOR(struct vote_mark) reports; /* per ballot: the highest slot that it ever reported */
    VECTOR(struct vote_mark) dropped; /* reported votes that it lost in a crash */
    struct vote_mark checked;         /* the slots that have passed on it are checked up to here */
    uint64_t synced_decided;          /* the highest PERSIST_DECIDED on disk */
    uint64_t booted_ns;               /* by its own clock */
    bool has_synced_promise;
    bool has_recovered; /* it got EVENT_RECOVERED in this life */
};

struct sim_node {
    uint32_t index, life;
    uint64_t id;
    bool up;
    bool is_joiner;              /* not of those the cluster began with */
    bool is_arbiter;             /* its machine has only the membership */
    bool is_light;               /* see cluster_light.c */
    bool is_leaving;             /* the core said so, or a peer: it stops */
    bool is_gone;                /* stopped for ever, or its host is lost */
    struct configuration seats;  /* as the core knows it: masks are of these */
    struct configuration joined; /* what a joiner was told: until it has a snapshot */
    uint64_t paused_until_ns;
    bool is_suspended; /* its clock too, for that pause */
    struct standby_state saved_standby; /* in the file `positions` */
    struct paxos *paxos;
    bool flush_pending, apply_pending;

    int64_t rate_ppm;
    uint64_t clock_offset_ns;
    int64_t wall_offset_ns;

    /* disk */
    VECTOR(struct persist) log;
    VECTOR(size_t)
    last_of_slot;            /* 1 + index of the last durable pvalue record of the slot; 0 none */
    size_t durable, syncing; /* records; of the sync under way */
    bool is_syncing;
    bool is_sync_delayed; /* SIM_SYNC_DUE is scheduled */
    size_t life_base; /* records before this life's PERSIST 1 */
    uint64_t slow_sync_ns;
    uint64_t collected;
    uint64_t collected_syncing, collected_durable; /* an arbiter forgets the rest in a crash */
    VECTOR(struct held_effect) held;

    /* store */
    struct machine machine;
    VECTOR(struct command *) pending;       /* by slot: held and not yet applied; NULL: none */
    struct transfer transfer;               /* to this node */
    struct receiver receivers[MEMBERS_MAX]; /* by index */
    uint64_t news_ns;                       /* when it looks how far they are */
    uint64_t hung_until_ns;                 /* applies nothing */
    struct machine_image checkpoint;        /* durable */
    struct machine_image next_checkpoint;   /* once the log is durable through next_records */
    size_t next_records;                    /* 0: none under way */
    VECTOR(struct pvalue) decided;          /* not yet applied: from decided_first on */
    size_t decided_first;
    VECTOR(struct logged)
    untold;        /* decided; the core hears that it is applied once the log has it */
    uint64_t told; /* applied, as the core knows */

    /* client */
    uint64_t epoch, sequence, reads;
    uint32_t user_reads; /* since the previous tick */
    enum distant_reads distant_reads;
    uint64_t ended; /* epoch that has expired, as this client knows */
    bool is_opening;
    uint64_t keeper_call; /* the leader's care for the members: one at a time */
    uint64_t keeper_ns, leads_since_ns;
    VECTOR(uint64_t) open; /* calls under way */
    uint64_t read_ready;
    VECTOR(struct read_index) indexes; /* not yet reached */

    /* what others were told: never to be forgotten */
    struct ballot promised_sent;
    struct ballot promised_seen;
    VECTOR(struct ballot) voted; /* by slot */
    uint64_t decided_seen;

    uint64_t leaderless_ns; /* since when its core knows no leader; 0: it does */

    /* see cluster_observer.c */
    uint64_t decided_told; /* to a leader */
    struct ballot scouted;
    uint32_t reported;      /* mask of indexes: whose last page for `scouted` has come */
    struct ballot led_by;   /* of the p2as that have come: the highest */
    struct ballot released; /* the highest whose RELEASE came */
    uint32_t steps_to_rise; /* until then, its heartbeats omit the length of the lease */
    struct ballot bound_to; /* the leader lease it gave last, by its own clock */
    uint64_t bound_until_ns;
    struct {
        uint64_t sent_ns, ns, lease_ns;
    } beats[BEATS_KEPT]; /* heartbeats that came: the leader's clock, the own one; newest last */
    struct announcement announced;                 /* by this node, last */
    struct announcement heard[ANNOUNCEMENTS_KEPT]; /* in this life, one for each ballot */
    uint64_t recalled; /* slots through this one the log says are decided as this life found them */

    struct sim_witness witness;
};

enum { TALLIES = 8 };

/* Who accepted a slot at a ballot, as its leader has heard. */
struct tally {
    struct ballot ballot;
    uint32_t nodes; /* mask of indexes */
};

/* What was proposed for a slot at a ballot. */
struct proposal {
    struct ballot ballot;
    struct command *command; /* NULL: not known */
    uint32_t voted;          /* mask of indexes */
};

struct slot_record {
    struct tally tallies[TALLIES];
    struct proposal proposals[TALLIES];
    struct proposal chosen; /* by a majority's votes, at the lowest ballot */
    struct pvalue decided;  /* command NULL: not yet */
    bool is_applied;
    uint64_t hash;

    /* see cluster_witness.c */
    struct command *passed; /* before the decision; NULL: none */
    uint32_t dropped_by;    /* mask of indexes: nodes that lost a reported vote for it */
    struct command *synced; /* a node has found it chosen before the decision; NULL: none */
    bool is_residual, is_lost;
};

/* These voters govern the slots from `from` on. */
struct governing {
    uint64_t from;
    uint32_t voters; /* mask of indexes of nodes */
};

enum join_stage { JOIN_NONE, JOIN_INVITE, JOIN_COME, JOIN_GIVEN_UP, JOIN_DONE };

/* A node on its way in: a member puts its invitation, then its coming into the log. */
struct joining {
    enum join_stage stage;
    uint32_t via;  /* index of that member */
    uint64_t call; /* 0: none */
    uint64_t replaces;
    uint64_t former; /* the previous ID of a host that rejoins; otherwise 0 */
};

struct cluster {
    struct cluster_options options;
    uint32_t count; /* of nodes that ever were; those who join come behind */
    struct prng prng;
    uint64_t now_ns, order, steps;
    char failure[512];
    VECTOR(struct sim_event) heap;
    struct sim_node nodes[MEMBERS_MAX];
    bool cut[MEMBERS_MAX][MEMBERS_MAX];
    struct link links[MEMBERS_MAX][MEMBERS_MAX]; /* [from][to] */
    bool has_slow_link;
    struct transit transit; /* of the current step */
    struct effects *effects;
    bool (*drop)(void *context, uint32_t from, uint32_t to, const struct message *m);
    void *drop_context;
    uint64_t (*late)(void *context, uint32_t from, uint32_t to, const struct message *m);
    void *late_context;
    uint64_t sent[MESSAGE_KIND_COUNT];
    bool clients_stopped;
    bool holds_promotions;
    struct joining joining[MEMBERS_MAX]; /* by index of the node to come */
    VECTOR(struct governing) governing;
    uint64_t expired[MEMBERS_MAX]; /* the last epoch of each node that was ended from outside */
    struct cluster_counts counts;

    VECTOR(struct call) calls; /* id = 1 + index */
    uint64_t calls_done;
    VECTOR(struct slot_record) slots;
    uint64_t decided_max;
    uint64_t passed_max; /* the highest slot that passed before its decision */
    uint64_t base_max;   /* the highest base that was ever sent to an arbiter */
    bool was_nearly_full; /* an arbiter has reported that of its log */
    uint64_t floor[MACHINE_COUNTERS];

    VECTOR(char *) trace;
    size_t trace_next;
};

/* cluster_sim.c */
void cluster_schedule(struct cluster *c, uint64_t in_ns, enum sim_kind kind, struct sim_node *n);
/* What was scheduled of this kind for @n does not happen. */
void cluster_cancel(struct cluster *c, enum sim_kind kind, const struct sim_node *n);
uint32_t cluster_new_node(struct cluster *c); /* not up yet; MEMBERS_MAX: no more */
void cluster_transmit(struct cluster *c, struct sim_node *from, uint32_t to, struct packet *packet);
struct packet *packet_new(const struct message *m);
void packet_unref(struct packet *p);
void cluster_trace(struct cluster *c, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
uint64_t cluster_between(struct cluster *c, uint64_t low, uint64_t high);

/* cluster_link.c */
enum cargo { CARGO_LIGHT, CARGO_NEW_COMMANDS, CARGO_OLDER_DATA };
/* @bytes are given to the link now; the last leaves the sender at @leaves_ns. False: no room. */
bool link_take(struct cluster *c, uint32_t from, uint32_t to, uint64_t bytes, enum cargo cargo,
               uint64_t *leaves_ns);
bool link_take_packet(struct cluster *c, uint32_t from, uint32_t to, const struct packet *p,
                      uint64_t *leaves_ns);
/* What the transport of @n would report; NULL if no link is slow. */
const struct transit *link_transit(struct cluster *c, const struct sim_node *n);
uint64_t link_delay_ns(const struct cluster *c, uint32_t from, uint32_t to);
uint64_t link_waiting_bytes(const struct cluster *c, uint32_t from, uint32_t to);
/* The connection ends: what has not left is lost, and the next begins with an empty queue. */
void link_break(struct cluster *c, uint32_t from, uint32_t to);
void link_break_all(struct cluster *c, uint32_t node);

/* cluster_node.c */
void node_boot(struct cluster *c, struct sim_node *n);
void node_crash(struct cluster *c, struct sim_node *n);
void node_deinit(struct sim_node *n);
void node_step(struct cluster *c, struct sim_node *n, struct event *event);
/* A command that @n first submitted in this life is applied there. */
void node_on_recovered(struct cluster *c, struct sim_node *n);
void node_on_flush(struct cluster *c, struct sim_node *n);
void node_on_sync_due(struct cluster *c, struct sim_node *n);
void node_on_synced(struct cluster *c, struct sim_node *n);
void node_on_arbiter_tick(struct cluster *c, struct sim_node *n);
void node_on_apply(struct cluster *c, struct sim_node *n);
void node_install(struct cluster *c, struct sim_node *n,
                  struct machine_image *image); /* takes it */
/* What it holds for @slot and has not applied; NULL: nothing. */
const struct command *node_pending(const struct sim_node *n, uint64_t slot);
bool node_is_blank(const struct sim_node *n);
uint64_t node_clock_ns(const struct cluster *c, const struct sim_node *n);

/* cluster_arbiter.c */
uint32_t arbiter_log_percent(const struct cluster *c, const struct sim_node *n);
void arbiter_save(struct sim_node *n); /* at a crash of any member */
void arbiter_collect(struct cluster *c, struct sim_node *n, uint64_t base);
/* Returns true if the arbiter has received a newer membership. */
bool arbiter_receive_members(struct cluster *c, struct sim_node *n);
void arbiter_check_sent(struct cluster *c, const struct sim_node *n, uint32_t to,
                        const struct message *m);

/* cluster_light.c */
/* Returns the light nodes that also receive @m, as if its sender did not know their kind. */
uint32_t light_stray_receivers(struct cluster *c, const struct message *m);
void light_check_sent(struct cluster *c, const struct sim_node *n, uint32_t to,
                      const struct message *m);
void light_check_step(struct cluster *c, const struct sim_node *n);
void light_check_members(struct cluster *c, const struct configuration *members);

/* cluster_snapshot.c */
void snapshot_fetch(struct cluster *c, struct sim_node *n, uint32_t donor);
void snapshot_on_piece(struct cluster *c, struct sim_node *n);
void snapshot_on_installed(struct cluster *c, struct sim_node *n);
void snapshot_on_tick(struct cluster *c, struct sim_node *n);
void snapshot_on_crash(struct cluster *c, struct sim_node *n);
void snapshot_on_cut(struct cluster *c, uint32_t from, uint32_t to);
/* The log must still give the slots above to one that got a snapshot; UINT64_MAX: to nobody. */
uint64_t snapshot_needed_after(const struct cluster *c, const struct sim_node *n);

/* cluster_client.c */
void client_open(struct cluster *c, struct sim_node *n);
void client_on_timer(struct cluster *c, struct sim_node *n);
void client_on_crash(struct cluster *c, struct sim_node *n);
void client_on_applied(struct cluster *c, struct sim_node *n, const struct pvalue *p,
                       struct machine_result r);
void client_on_read_ready(struct cluster *c, struct sim_node *n, uint64_t read, uint64_t slot);
void client_on_slot(struct cluster *c, struct sim_node *n);
uint64_t client_increment(struct cluster *c, struct sim_node *n, uint32_t counter);
uint64_t client_read(struct cluster *c, struct sim_node *n, uint32_t counter);
uint64_t client_change(struct cluster *c, struct sim_node *n, struct machine_change change);
void client_on_installed(struct cluster *c, struct sim_node *n);

/* cluster_member.c: what nodes do about members: let them join, promote them, expire sessions. */
void member_on_tick(struct cluster *c, struct sim_node *n);

/* cluster_check.c: one function per invariant */
struct slot_record *check_record(struct cluster *c, uint64_t slot); /* until another is new */
bool check_is_same(const struct command *a, const struct command *b);
uint32_t check_governing(const struct cluster *c, uint64_t slot); /* mask of indexes */
void check_decision(struct cluster *c, struct sim_node *n, const struct pvalue *p);
void check_applied(struct cluster *c, struct sim_node *n, const struct pvalue *p,
                   struct machine_result r);
void check_read_index(struct cluster *c, const struct sim_node *n, uint64_t read, uint64_t slot);
void check_step(struct cluster *c, struct sim_node *n);
void check_delivered(struct cluster *c, struct sim_node *n, uint32_t from, const struct message *m);
void check_message(struct cluster *c, struct sim_node *n, const struct message *m);
void check_recovered(struct cluster *c, struct sim_node *n, const struct paxos_recovered *r);

/* cluster_observer.c */
void observe_sent(struct cluster *c, struct sim_node *n, const struct message *m);
void observe_delivered(struct cluster *c, struct sim_node *n, uint32_t from,
                       const struct message *m);
void observe_persist(struct cluster *c, const struct sim_node *n, const struct persist *p);
void observe_serving(struct cluster *c, const struct sim_node *n, const struct paxos_view *v);
void observe_decision(struct cluster *c, const struct sim_node *n, uint64_t slot);
void observe_decided_as_held(struct cluster *c, const struct sim_node *n, const struct pvalue *p);
void observe_recovered(struct sim_node *n, const struct paxos_recovered *r);
void observer_forget(struct slot_record *r);

/* cluster_witness.c */
void witnessed_vote(struct sim_node *n, const struct pvalue *vote);
void witnessed_sync(struct sim_node *n, const struct persist *record);
/* When the core creates @m, which may be before it leaves. */
void witnessed_send(struct cluster *c, struct sim_node *n, const struct message *m);
void witnessed_step(struct cluster *c, struct sim_node *n, const struct paxos_view *v);
void witnessed_delivery(struct sim_node *n, const struct message *m);
/* A leader has allowed @n to decide @p (consensus/delegation.h). */
bool witnessed_is_delegated(const struct sim_node *n, const struct pvalue *p);
void witnessed_delegated_decision(struct cluster *c, const struct sim_node *n,
                                  const struct pvalue *p);
void witnessed_decision(struct cluster *c, uint64_t slot); /* the first one, anywhere */
/* Before the records that are not durable are dropped. */
void witnessed_crash(struct cluster *c, struct sim_node *n);
void witnessed_boot(struct cluster *c, struct sim_node *n, const struct paxos_recovered *r);

/* cluster_lease_length.c */
void lengths_on_tick(const struct cluster *c, struct sim_node *n);
void lengths_on_step(struct sim_node *n, struct effects *out); /* before they are performed */

#endif
