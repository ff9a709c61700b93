/* rpc/transport_internal.h: what the files of the transport share. */
#ifndef RPC_TRANSPORT_INTERNAL_H
#define RPC_TRANSPORT_INTERNAL_H

#include "base/level.h"
#include "base/prng.h"
#include "rpc/connection.h"
#include "rpc/submitted.h"
#include "rpc/transport.h"

#define BACKOFF_NS_MIN (50 * NS_PER_MS)
#define BACKOFF_NS_MAX (1000 * NS_PER_MS)
#define EXPECTED_NS    (2000 * NS_PER_MS) /* the back-off grows only then, after a good connection */

enum { NOBODY = MEMBERS_MAX }; /* no seat */

/* The proofs of a member's live connection. */
struct link_proof {
    bool has_large;    /* a large message has arrived recently */
    uint64_t age_ns;   /* of that message, or of the connection */
    uint64_t retry_ns; /* no probe begins before this time */
    struct peer_proofs report, sent;
};

/* The member in a seat. */
struct peer {
    uint64_t node_id; /* as the members say, or while they do not as its hello did; 0: not known */
    struct sockaddr_storage address;
    bool has_address;           /* it could be read */
    struct connection *live;    /* UP */
    struct connection *dialing; /* DIALLING or GREETING */
    uint64_t backoff_ns, dial_at_ns;
    uint64_t expected_until_ns; /* its daemon has just gone, and the next one may be starting */
    uint64_t sent_frames, received_frames; /* of former connections */
    uint64_t dropped_frames;
    uint64_t last_received_ns;
    uint64_t missed_ns;      /* when there was a live connection last, or none was missed yet */
    struct peer_alive alive; /* whom it hears, as it said last on this connection */
    int relay;               /* who passes on what goes to it; -1: none */
    /* The oldest message that had not reached the relay, when that was last noted and before. */
    struct {
        uint64_t older_ns, newer_ns, noted_ns;
    } relayed;
    uint32_t keys_refused;   /* of ours, the newest first, since the last connection */
    bool wants_dial;         /* it has asked to be dialled */
    bool has_refused_probe;  /* it does not know this node as a member */
    struct submitted submitted; /* by it, on the live connection, and not named since */
    struct link_proof proof;
    uint64_t unproved_ns[MEMBERS_MAX]; /* how long its link to each member has lacked a proof */
    bool announced;          /* that it is connected was logged */
    char last_error[sizeof((struct transport_peer_view){0}.last_error)];
    enum peer_failure failure;
    char outdated_program[VERSION_TEXT_MAX + 1];
};

struct port_test {
    bool has_passed;         /* since transport_test_port(), and since the host last had no link */
    uint64_t valid_ns;       /* the time until the next test */
    uint64_t waited_ns;      /* the duration of the running test */
    uint64_t uncongested_ns; /* the part of it in which a probe could not have starved */
};

struct transport {
    uv_loop_t *loop;
    struct transport_config config; /* its members and `listen` are the current ones */
    uint64_t node_id;               /* own, as is the name: neither ever changes */
    char name[MEMBER_NAME_MAX + 1];
    uint32_t self; /* own seat; NOBODY: none */
    uint32_t cluster_level;
    struct sockaddr_storage listen_address;
    struct decoder *decoder;
    struct connection_owner owner;
    uint8_t *scratch;
    struct peer_message received; /* large, so not on the stack */
    struct submitted submitted;   /* by this node */

    struct listener *listener;
    struct dial_back dial_back;
    uv_timer_t timer;
    uv_prepare_t prepare;
    uint32_t handles; /* libuv still has: timer, prepare, listeners and every connection */
    struct connection *connections;
    struct security *security;           /* NULL: plain text */
    uint32_t strangers[MEMBERS_MAX + 1]; /* by where they come from, see struct connection */
    struct join_request *joins;          /* not answered yet */
    uint32_t join_count;
    struct peer peers[MEMBERS_MAX];
    struct transit transit, direct;
    uint64_t supplied_ns;     /* when it last sent bulk data other than new commands */
    uint64_t loaded_until_ns; /* a connection has recently carried bulk data */
    struct member_proof own_proof;
    bool is_translated;
    struct port_test port_test;
    struct {
        char last[256];
        uint64_t since_ns;
        uint32_t lines, unsaid; /* since then */
    } refusals;                 /* in the log */
    struct {
        char ip[ADDRESS_MAX + 1];
        uint64_t first_ns, last_ns;
    } foreigner; /* the connection attempts of another cluster */
    struct prng prng;
    uint64_t opened_ns, ticked_ns, alive_at_ns;

    bool closing;
    void (*closed)(void *context);
    void *closed_context;
};

/* The feature level of the messages, which every connected program supports. */
static inline uint32_t transport_level(const struct transport *t)
{
    return t->cluster_level > LEVEL_FLOOR ? t->cluster_level : LEVEL_FLOOR;
}

const char *transport_name_of(const struct transport *t, uint32_t index);
/* Why member @index is not connected; logged once per reason. */
void transport_set_error(struct transport *t, uint32_t index, const char *reason);
/* End connection @c; idempotent. */
void transport_end(struct transport *t, struct connection *c, const char *reason);
/* @level: that the other side is known to understand (base/level.h). */
void transport_send_on(struct connection *c, const struct peer_message *m, uint32_t level);
/* End @c after its last message: wait a little for the other side to read it and hang up. */
void transport_part(struct connection *c);
/* End @c because of what it sent: @what. */
void transport_end_bad(struct transport *t, struct connection *c, const char *what);
/* One reference; NULL: it cannot be sent, and the log says so. */
struct outgoing *transport_encode(const struct peer_message *m, uint32_t level);
/* libuv has let go of one of the handles; with the last one a closed transport is freed. */
void transport_let_go(struct transport *t);

/* ---- dialling.c: connections begin ---- */

/* Listen at @address instead of where it did. 0, or -errno with nothing changed. */
int dialling_listen(struct transport *t, const char *address);
void dialling_unlisten(struct transport *t);
/* Dial the members that this side dials and that are not connected. */
void dialling_tend(struct transport *t, uint64_t now);
/* Put off the next try to dial @p, longer each time. */
void dialling_put_off(struct transport *t, struct peer *p, uint64_t now);
/* Opens a connection for a probe to member @index. */
void dialling_probe(struct transport *t, uint32_t index);

/* ---- dial_back.c: the wait for a member's connection ---- */

/* Returns false if the newly opened connection @c may begin with a hello. */
bool dial_back_ask(struct transport *t, struct connection *c);
/* @m begins a connection that a member has opened. */
void dial_back_on_first_message(struct transport *t, const struct peer_message *m);
/* Returns the reason to report for the end of @c, which this host has opened. */
const char *dial_back_on_end(struct transport *t, const struct connection *c, const char *reason);
/* @probe is the first message of a node that is not connected. */
void dial_back_on_request(struct transport *t, struct connection *c, const struct peer_probe *probe);
void dial_back_on_refuse(struct transport *t, struct connection *c);

/* ---- probing.c: tests of large packets ---- */

/* The connection of dialling_probe() is open. */
void probing_begin(const struct transport *t, struct connection *c);
void probing_on_message(struct transport *t, struct connection *c, const struct peer_message *m);
/* A large message has arrived from @p. */
void probing_on_large(struct peer *p);
void probing_tend(struct transport *t, uint64_t now, uint64_t elapsed_ns);

/* ---- port_test.c: the test of the advertised address ---- */

/* A member has opened a connection to this host. */
void port_test_on_reached(struct transport *t);
void port_test_tend(struct transport *t, uint64_t elapsed_ns);
enum port_proof port_test_result(const struct transport *t);

/* ---- sharing.c: the test results of all members ---- */

void sharing_tend(struct transport *t, uint64_t elapsed_ns);

/* ---- relaying.c: messages that go through a third member ---- */

/* Send @o, a message of the core, to the member that passes on messages to member @target. */
void relaying_send(struct transport *t, uint32_t target, const struct outgoing *o);
void relaying_on_relay(struct transport *t, struct connection *c, struct peer_message *m);
/* From now on @relay passes on messages to member @index; -1: nobody. */
void relaying_set(struct transport *t, uint32_t index, int relay);
/* Ends needless relaying to member @index. Until the next tick, messages would take both paths. */
void relaying_on_connected(struct transport *t, uint32_t index, uint64_t now);
/* Choose the members that pass on messages, and tell all members whom this node hears. */
void relaying_tend(struct transport *t, uint64_t now);

/* ---- seats.c: who is where ---- */

/* Fill the seats with the members given at the start. 0 or -EINVAL. */
int seats_init(struct transport *t);
/* The seat of the member with that name, or node id; NOBODY: none. */
uint32_t seats_by_name(const struct transport *t, const char *name);
uint32_t seats_by_id(const struct transport *t, uint64_t node_id);
/* Whether this side dials the member in seat @index. */
bool seats_dials(const struct transport *t, uint32_t index);
/* The mask of the members whose ids are in @alive. */
uint32_t seats_mask(const struct transport *t, const struct peer_alive *alive);

/* ---- trust.c: whose connection it is ---- */

/* Returns true if the other end of @c has proved a key of @node, or the shared key. */
bool trust_is_node(const struct transport *t, const struct connection *c, uint64_t node);
/* Likewise for the member in seat @index, whose host can have rejoined as @node. If that is NOBODY,
 * or has no listed key, @node counts. */
bool trust_is_host(const struct transport *t, const struct connection *c, uint32_t index,
                   uint64_t node);
/* Returns true if another member has reported the one in seat @index as removed. */
bool trust_is_excluded(const struct transport *t, uint32_t index);

/* ---- greeting.c: hello and refuse ---- */

void greeting_send(struct transport *t, struct connection *c);
/* Judge the hello: the connection is the member's from now on, or is refused. */
void greeting_on_hello(struct transport *t, struct connection *c, const struct peer_hello *h);
/* @m is the first message of a peer that has no key of this cluster. */
void greeting_on_outsider(struct transport *t, struct connection *c, const struct peer_message *m);
void greeting_refuse_probe(struct transport *t, struct connection *c);
void greeting_on_refuse(struct transport *t, struct connection *c, const struct peer_refuse *r);

/* ---- strangers.c: who has not shown to be a member yet ---- */

/* @c was dialled from @from (NULL: not known), and counts from now on. False: there are too many.
 */
bool strangers_admit(struct transport *t, struct connection *c,
                     const struct sockaddr_storage *from);
/* @c has ended, or is a member's now. */
void strangers_leave(struct transport *t, const struct connection *c);
/* Records that @c comes from a member of another cluster. */
void strangers_note_foreigner(struct transport *t, const struct connection *c);
/* Log that somebody who is no member yet was not let in; not a repetition, and never many lines. */
void strangers_note(struct transport *t, const struct connection *c, const char *name,
                    const char *reason);

/* ---- joining.c: who asks to become a member ---- */

void joining_on_join(struct transport *t, struct connection *c, const struct peer_join *join);
/* @c has ended: an answer goes nowhere. */
void joining_forget(struct transport *t, const struct connection *c);
/* Free what was never answered. */
void joining_deinit(struct transport *t);

#endif
