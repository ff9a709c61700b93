/* rpc/transport.h: frames between members over TCP and libuv. Loop thread only.
 *
 * Keeps one connection to each member: of the two ends the one whose name comes first dials; with
 * back-off (50 ms doubling to 1 s, jittered). A member that has been missed for LONELY_NS is
 * dialled from both ends: one of them may lag, and not know the other, or its address. Both sides
 * say hello first; the hello is judged by the callback before anything else passes. Frames may be
 * lost (a connection that breaks, a queue that is full), repeated or reordered as far as the user
 * may assume: what is urgent passes what carries data (rpc/urgent.h). Send queues are bounded per
 * peer (SEND_QUEUE_BYTES_MAX): a slow peer loses frames and slows nobody. A peer silent for
 * PEER_IDLE_NS is dropped and dialled anew. Connections that have not said hello are bounded in
 * number and time.
 *
 * All of it is encrypted, and a node is heard only if it has proved its key (rpc/security.h), unless
 * the cluster was made to speak plain text. A host that still has shared keys dials with the newest
 * one; refused, with the one before, and at last with its own key.
 *
 * A connection belongs to a member: a name and a node id. Where callbacks and masks name a seat, it
 * is the member's at that moment. On the wire there are node ids alone.
 *
 * Where only the way to one member is cut, messages of the core to it go through another member
 * that hears it (rpc/relay.h), besides the own connection if there is one. */
#ifndef RPC_TRANSPORT_H
#define RPC_TRANSPORT_H

#include <uv.h>

#include "consensus/links/transit.h"
#include "rpc/address.h"
#include "rpc/codec.h"
#include "rpc/security.h"

#define SEND_QUEUE_BYTES_MAX (48 * MIB)
#define LONELY_NS            (3 * NS_PER_S)
#define FIRST_LONELY_NS      (300 * NS_PER_MS) /* never connected: a refusal must come in time */
#define STRANGERS_MAX        32 /* connections without a hello; each ends after 2 s */
#define STRANGERS_FROM_MAX   8  /* the same from the IP of each member, besides */
#define JOINS_MAX            (STRANGERS_MAX / 2) /* not answered yet; there is room for hellos */
#define JOIN_NS              (10 * NS_PER_S)     /* when a connection that asked to join ends */

/* A host's PEER_JOIN: to be answered once, from the loop thread; then it is gone. */
struct join_request;

/* Why a node is refused that has left the cluster for good. on_hello and on_unknown return this
 * very text for one, and on_refused is given it on the other side: compare the pointers. */
extern const char transport_retired[];
/* The same for a node that runs on a copy of a member's directory. */
extern const char transport_copied[];
/* ... and for one whose program does not know the cluster's level. */
extern const char transport_outdated[];

struct transport_callbacks {
    void *context;
    /* A peer said hello; @index is the seat of the member whose name it gave. Return NULL to
     * accept, or the reason to refuse (sent and logged). A program below LEVEL_FLOOR is refused
     * without a call of this or of on_unknown. */
    const char *(*on_hello)(void *context, uint32_t index, const struct peer_hello *hello);
    /* A peer of this cluster said hello whose name is no member's here. Returns why it is refused:
     * whether it has retired, or is not known yet. NULL: the usual reason. */
    const char *(*on_unknown)(void *context, const struct peer_hello *hello);
    /* A peer said hello without the key of the member that it names, so anyone may have sent @hello.
     * Returns true if that node has left for good. May be NULL. */
    bool (*on_unlisted)(void *context, const struct peer_hello *hello);
    /* A host wants to join; @r is answered with transport_answer_join(), perhaps later. NULL: joins
     * are refused. */
    void (*on_join)(void *context, struct join_request *r, const struct peer_join *join);
    /* Connection to member @index up or down. */
    void (*on_state)(void *context, uint32_t index, bool connected, const char *reason);
    /* A message from member @index, connected or, of the core, relayed; borrowed for the call. */
    void (*on_message)(void *context, uint32_t index, const struct peer_message *m);
    /* Member @index, which dialled or was dialled, does not want this node: @reason, which is
     * transport_retired if this node has left for good, transport_copied if it is a copy,
     * transport_outdated if its program is too old. NULL: nobody cares. */
    void (*on_refused)(void *context, uint32_t index, const char *reason,
                       const struct peer_seen *seen);
    /* Finds the invitation whose secret a host proves to know. NULL: nobody is invited. */
    security_find *find_invitation;
    /* Returns the `seen` of a hello or a refusal for member @index. May be NULL. */
    struct peer_seen (*get_seen)(void *context, uint32_t index);
    /* Returns true if a peer with a different cluster ID belongs to this cluster. May be NULL. */
    bool (*is_same_cluster)(void *context, const struct peer_hello *hello);
    /* A peer with one of `outsider_keys` said hello. It is never let in. Returns the reason to send,
     * or NULL to hang up. If this is NULL, there are no outsiders. */
    const char *(*on_outsider)(void *context, const struct peer_hello *hello);
};

/* Of two members the one whose name comes first dials. */
struct transport_member {
    uint64_t node_id;               /* 0: not known yet (forming) */
    char name[MEMBER_NAME_MAX + 1]; /* "": the seat is free */
    char address[ADDRESS_MAX + 1];  /* "IP:PORT"; "": it is not dialled */
    bool is_light;
    uint64_t former_id; /* the node ID under which the host's keys are listed, if it is another */
};

struct transport_config {
    uint32_t self; /* own seat: its name, id (known) and address are the own ones */
    struct transport_member members[MEMBERS_MAX]; /* by seat: every index here is one */
    char listen[ADDRESS_MAX + 1]; /* where to listen, and what to dial from; "": the own address */
    uint64_t cluster_id;
    struct credentials keys; /* none: plain text; that does not change later */
    struct credentials outsider_keys; /* for on_outsider; none: those peers speak plain text */
    bool is_silent;      /* neither listens nor dials until transport_listen() succeeds */
    bool runs_proofs;    /* tests the links, and exchanges the results (rpc/proof/) */
    struct transport_callbacks callbacks;
    /* Called for each hello sent, to fill version and pins. */
    void (*fill_hello)(void *context, struct peer_hello *hello);
};

struct transport;

/* Listen and start to dial (outgoing connections are bound to the IP listened on, so that a packet
 * filter between two addresses cuts exactly one pair). 0, -EADDRINUSE,
 * -EADDRNOTAVAIL, -EACCES, -EINVAL (address), -ENOMEM. */
int transport_open(uv_loop_t *loop, const struct transport_config *config, struct transport **out);

/* The members have changed: connections to who is gone, is another now, or has moved to another
 * seat end (on_state is told, from inside, with the seat it had); an address that changed is
 * dialled anew. The own seat may move; while the own name and id are in none, nobody is dialled or
 * let in. Not from on_state. */
void transport_set_members(struct transport *t, const struct transport_member members[MEMBERS_MAX]);
/* Listen on another address; the old one is let go once that works. 0 or -errno as of
 * transport_open(), and nothing has changed. */
int transport_listen(struct transport *t, const char *address);
/* While it @awaits, this host says hello to no member. The first connection that a member opens to
 * it ends the wait (rpc/dial_back.c). */
void transport_await_dial_back(struct transport *t, bool awaits);
struct dial_back {
    bool is_awaited;
    uint64_t asked_ns; /* when a member first received the request; 0: none has */
};
const struct dial_back *transport_dial_back(const struct transport *t);
/* Replace the keys; not if there were none. The connections of members whose own keys are no longer
 * listed end, and on_state is told from inside. */
void transport_set_keys(struct transport *t, const struct credentials *keys);
/* Returns true unless the sender of @r has proved to be the member that it names. Without
 * encryption, a sender has nothing to prove. */
bool transport_join_is_by_token(const struct join_request *r);
/* The key that the sender of @r has proved; not set if it has proved a shared secret. */
const struct key_id *transport_join_key(const struct join_request *r);
/* Answer and forget @r; harmless when the asking host has hung up. Once transport_close() is called
 * all requests are gone. */
void transport_answer_join(struct transport *t, struct join_request *r,
                           const struct peer_joined *answer);

/* The cluster is of this level (base/level.h), 0 as long as it is not known. The messages that are
 * sent, and the programs that are let in, are of this level, and at least of LEVEL_FLOOR. What
 * comes may be of any level that this program knows. */
void transport_set_level(struct transport *t, uint32_t level);

/* Replaces the cluster ID, for the following connections. */
void transport_set_cluster(struct transport *t, uint64_t cluster_id);

/* Queue @m for every member in the mask @to (own bit ignored); encoded once. Drops, never fails.
 * Bytes leave when the loop turns, or at once where the socket has room. Keeps references to the
 * large commands of a submit (rpc/submitted.h). */
void transport_send(struct transport *t, uint32_t to, const struct peer_message *m);
/* As transport_send(). For the members in @later, the bytes may wait for the next message to that
 * member, or for transport_send_delayed(). @sent_ns: the time for transport_transit(). */
void transport_send_some_later(struct transport *t, uint32_t to, uint32_t later,
                               const struct peer_message *m, uint64_t sent_ns);
void transport_send_delayed(struct transport *t);
/* Writes the bytes that would leave when the loop turns. False: a connection has failed, and the
 * loop has to turn to end it. */
bool transport_flush(struct transport *t);

/* What is in transit; valid until the next call. Only if it @polls the sockets, it updates what is
 * being sent. */
const struct transit *transport_transit(struct transport *t, bool polls, uint64_t now_ns);
/* What is arriving on the direct connections, for the messages that are never relayed: all but
 * PEER_PAXOS. Valid until the next call. */
const struct transit *transport_direct_arrivals(struct transport *t, uint64_t now_ns);
/* For how long TCP can pause on the connection to @member because of congestion, even if this host
 * moves no bulk data itself. 0: the path is free, or there is no connection. */
uint64_t transport_stall_ns(const struct transport *t, uint32_t member);
/* Returns true if another member reports that it hears @member. This can precede a relay. */
bool transport_is_heard_by_others(const struct transport *t, uint32_t member, uint64_t now_ns);
/* Returns the mask of the members that this host hears, and that hear it. Sets @heard_by_others to
 * the mask of those for which the previous function is true. */
uint32_t transport_mutual(const struct transport *t, uint64_t now_ns, uint32_t *heard_by_others);

/* These refusals have no flag in PEER_REFUSE, so their beginnings are part of the wire format. */
#define HELLO_LOST_LOG   "this host lost its log and is waiting to rejoin under a new node ID"
#define RECOVERY_REFUSAL "this member was recovered as cluster "

enum peer_failure {
    PEER_FAILED_OTHERWISE,
    PEER_REJECTED_KEY,
    PEER_HAS_LOST_LOG,
    PEER_WAS_RECOVERED,
    PEER_REFUSED, /* by either side, for another reason */
};

struct transport_peer_view {
    bool connected;
    uint64_t queued_bytes, sent_frames, received_frames, dropped_frames;
    uint64_t last_received_ns;
    uint64_t connected_ns;  /* when the direct connection was established; 0: there is none */
    uint64_t missed_ns;     /* since when there is no connection */
    uint64_t round_trip_us; /* the least of the last 5 minutes; 0: not known */
    const char *relayed_by; /* the member that passes on what goes to it; NULL: none */
    char last_error[160];   /* why it is not connected, as a person reads it */
    enum peer_failure failure;
    /* The version in the member's last hello, if that was refused as too old; otherwise "". It
     * remains after that daemon has stopped. */
    char outdated_program[VERSION_TEXT_MAX + 1];
};
void transport_view(const struct transport *t, uint32_t index, struct transport_peer_view *view);
/* While members of another cluster keep connecting, returns the IP address of one, and otherwise
 * NULL. They are not authenticated, so this must affect nothing but reports. */
const char *transport_foreigner(const struct transport *t);

/* Sets the result of this host's own tests, which the members then receive. */
void transport_set_proof(struct transport *t, enum disk_proof disk, bool has_store);
void transport_proofs(const struct transport *t, struct proofs *all);
/* Only a host behind address translation tests its port (rpc/port_test.c). */
void transport_set_translated(struct transport *t, bool is_translated);
/* Begins that test immediately, unless it is running. */
void transport_test_port(struct transport *t);
/* Returns true until that test has passed, and if a repetition has failed for 5 s. */
bool transport_port_is_unproved(const struct transport *t);

/* Returns true if member @index is connected from the IP address of @address. */
bool transport_is_at(const struct transport *t, uint32_t index, const char *address);

/* Close everything; @closed runs once libuv let go of all handles, and frees @t. */
void transport_close(struct transport *t, void (*closed)(void *context), void *context);

#endif
