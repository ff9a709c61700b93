/* rpc/codec.h: bytes to message and back: msgpack-rpc notifications [2, "method", [params]].
 *
 * Pure; any thread (one decoder per thread). Bytes from outside are never trusted: a wrong type,
 * count, bound or trailing byte gives -EBADMSG, and memory use is bounded by the size of the input
 * before anything is allocated. Commands are views of the frame they came in: decoding copies none.
 */
#ifndef RPC_CODEC_H
#define RPC_CODEC_H

#include <stddef.h>

#include "consensus/state/membership.h"
#include "consensus/message.h"
#include "base/limits.h"
#include "fs/file_report.h"
#include "rpc/frame.h"
#include "rpc/tls/keyring.h"
#include "rpc/proof/proofs.h"
#include "rpc/tls/key_list.h"

enum peer_kind {
    PEER_HELLO,        /* first on every connection, both ways */
    PEER_REFUSE,       /* why the connection is about to be closed */
    PEER_PAXOS,        /* a message of the core */
    PEER_STATUS,       /* what a node says of itself twice a second; also the digest of one slot */
    PEER_ALIVE,        /* the transport's own keep-alive: whom the sender hears */
    PEER_RELAY,        /* a message of the core for another member, to be passed on once */
    PEER_JOIN,         /* first and only on a connection of its own: let me in, I was invited */
    PEER_JOINED,       /* its answer */
    PEER_SNAPSHOT_GET, /* the next piece of a snapshot, please */
    PEER_SNAPSHOT_DATA,
    PEER_KEYS,       /* the keys that a node has on disk, twice a second */
    PEER_RECORD_GET, /* one record of the state, please: the asker's is damaged */
    PEER_RECORD,
    PEER_EXAMINE, /* `paxfs doctor` asks: what is it like there? */
    PEER_EXAMINED,
    PEER_TRACE_GET, /* when did you do what with this slot? */
    PEER_TRACE,
    PEER_REPORT_GET, /* `paxfs debug` asks */
    PEER_REPORT,
    PEER_HOST,     /* what a node says of its host, besides its status */
    PEER_HANDOVER, /* `paxfs leader transfer` on another host: lead no longer */
    PEER_LEVEL,    /* the next level, twice a second */
    PEER_DIFF_GET, /* a question about the sender's state; the reply is PEER_SNAPSHOT_DATA */
    PEER_MEMBERS,  /* the membership record, for an arbiter, twice a second */
    PEER_PROGRESS, /* the sender's incarnation and last synced log batch, twice a second */
    PEER_PROBE,    /* a test of large packets, on a separate connection */
    PEER_PROOFS,   /* the sender's test results, whenever they change */
    PEER_CHUNK_GET, /* a light member's request for file data */
    PEER_CHUNK,     /* one chunk of the reply, or a refusal */
    PEER_STUBS_GET, /* as PEER_SNAPSHOT_GET, for a light member; uses `snapshot_get` */
    PEER_HOST_KEYS, /* the sender's public keys and those that it trusts, twice a second */
    PEER_FILES,     /* the files that the sender changes and uses; it is relayed like PEER_PAXOS */
};

static inline bool peer_kind_is_relayed(enum peer_kind kind)
{
    return kind == PEER_PAXOS || kind == PEER_FILES;
}

#define VERSION_TEXT_MAX   31
#define HOST_NAME_TEXT_MAX 64

/* The latest state of the receiver that the sender knows (node/members/copies.h). A zero means
 * that it knows none. */
struct peer_seen {
    uint64_t node_id;
    uint64_t life, batch;  /* from the receiver's last PEER_PROGRESS */
    uint64_t session_life; /* the incarnation of its session in the sender's store */
};

/* A member's position in the log (node/members/gossip.h). */
struct peer_position {
    uint64_t node_id, life;
    uint64_t slot;    /* its last decided slot; 0: it has no files */
    uint64_t time_ns; /* of its last applied slot; 0: unknown */
    uint64_t base;    /* the arbiter's base, as far as the member knew it then */
};

struct peer_progress {
    uint64_t life, batch;
    struct peer_seen seen;
    uint32_t position_count;
    struct peer_position positions[MEMBERS_MAX];
};

struct peer_hello {
    uint64_t cluster_id;
    uint64_t node_id;
    char name[MEMBER_NAME_MAX + 1];
    uint32_t protocol_min, protocol_max;
    uint64_t version; /* of the membership the sender knows; 0: the cluster is not formed there */
    /* Until the cluster is formed: how many members the sender expects. Then: the ids that it began
     * with, by name in ascending order, for members that missed the forming. */
    uint32_t member_count;
    uint64_t pinned[MEMBERS_MAX];
    /* How often a daemon has started on the sender's directory, and a number of this process alone:
     * two processes of one life run on two copies of it. */
    uint64_t life, process;
    uint32_t level; /* the highest that the sender's program knows (base/level.h) */
    char program[VERSION_TEXT_MAX + 1]; /* its version */
    struct peer_seen seen;
};

struct peer_refuse {
    char reason[160];
    bool retired;  /* the refused node has left the cluster for good */
    bool copied;   /* the refused node runs on a copy of another one's directory */
    bool outdated; /* its program does not know the cluster's level */
    struct peer_seen seen;
};

struct peer_status {
    uint64_t applied, checkpointed;
    uint64_t digest_slot; /* the last slot a digest was taken at; 0 none */
    uint64_t digest[2];
    uint64_t verify_nonce; /* of the verify command in that slot; 0: taken unasked */
    bool mounted;
    uint64_t met;      /* hash of all members' ids as this node knows them; 0: it has not met all */
    uint64_t capacity; /* bytes of files that its disk can hold; 0: not known */
    bool disk_short;   /* so short of them that it takes no part */
    bool is_damaged;   /* its store has a corrupt record */
    bool mount_fails;  /* calls on its mount fail or wait */
    uint64_t light_digest[2]; /* at digest_slot; zero: not known */
    bool is_relaxed; /* its mount has the option `relaxed` */
};

/* node/members/levels.h */
struct peer_level {
    uint32_t promised; /* by the sender, in this life of it; 0: nothing */
    uint32_t wanted;   /* that all members promise; 0: nothing */
    uint64_t life;
};

/* node/members/keys/host_keys.h */
struct peer_host_keys {
    uint64_t number; /* of the sender's newest key; 0: it has none */
    uint64_t wanted; /* every member is to have a key with this number; 0: no rotation */
    bool is_stored;  /* `own` and `trusted` are on the sender's disk */
    struct public_keys own;
    struct key_list trusted;
};

/* The use of a host's mount since its daemon started. */
struct peer_traffic {
    uint64_t uptime_ms; /* of that daemon; 0: not reported */
    uint64_t calls, bytes_read, bytes_written;
};

enum incident_kind {
    INCIDENT_REPAIR,
    INCIDENT_QUARANTINE,
    INCIDENT_LOST_LOG,
    INCIDENT_EXIT,
    INCIDENT_KINDS
};

/* The failures that a host has survived (node/host/incidents.h). */
struct incident_record {
    uint64_t total;                  /* including the acknowledged ones */
    uint64_t last_time_s;            /* Unix time at which the latest was counted */
    uint64_t counts[INCIDENT_KINDS]; /* not yet acknowledged */
};

struct peer_host {
    uint64_t disk_total, disk_free;     /* bytes, where its state is */
    char version[VERSION_TEXT_MAX + 1]; /* of the program */
    uint64_t snapshot_size; /* estimated bytes of a snapshot of its store */
    char name[HOST_NAME_TEXT_MAX + 1];
    struct peer_traffic traffic;
    struct incident_record incidents;
};

/* Node ids, none 0: what is a seat here may be another one there. */
struct peer_alive {
    uint32_t count;
    uint64_t hears[MEMBERS_MAX];
};

/* Node ids, which differ, none 0; whether they are members' is for the transport. */
struct peer_relay {
    uint64_t origin, target;
    uint32_t size;        /* 1..RELAY_SIZE_MAX */
    const uint8_t *bytes; /* one encoded message; in the frame: keep that for as long */
};

struct peer_join {
    uint32_t protocol_min, protocol_max;
    uint64_t cluster_id, node_id;
    uint8_t secret[SECRET_SIZE]; /* of its invitation; any, where it comes back */
    char name[MEMBER_NAME_MAX + 1];
    char address[ADDRESS_MAX + 1]; /* where others reach it */
    uint64_t
        former; /* the node id of a member that this host was, and can be no more; 0: it is new */
    uint32_t level; /* as in a hello */
    uint64_t capacity; /* bytes of files that its disk can hold; 0: unknown */
    struct key_id key; /* of a new host, if its token names the members' keys */
};

struct joined_member {
    uint64_t node_id; /* 0: the seat is free */
    char name[MEMBER_NAME_MAX + 1];
    char address[ADDRESS_MAX + 1];
    bool votes;
};

struct peer_joined {
    char refused[256];                         /* why not; "": it is a member */
    struct joined_member members[MEMBERS_MAX]; /* by seat */
    struct keyring keys;                       /* the shared ones, below LEVEL_HOST_KEYS */
    struct key_list member_keys;               /* from that level on */
    uint64_t key_number;                       /* of the members' present keys */
    bool is_arbiter;                           /* of the new member */
    bool is_light;                             /* of the new member */
};

struct peer_members {
    uint32_t size;
    const uint8_t *bytes; /* from membership_encode(), unchecked; points into the frame */
};

struct peer_snapshot_get {
    uint64_t transfer; /* the receiver's number for it; a new one ends the former at the sender */
    uint64_t offset;   /* the first byte wanted; pieces are asked for in order, a few ahead */
};

struct peer_snapshot_data {
    uint64_t transfer, offset;
    bool is_last;
    uint64_t hash;        /* with the last piece: XXH3-64 of all bytes */
    char refused[160];    /* why there is no snapshot here; "" */
    uint32_t size;        /* 0..SNAPSHOT_PIECE_MAX */
    const uint8_t *bytes; /* in the frame: keep that for as long */
};

/* As the offset of a diff_get: the receiver has no question yet, and is still comparing. */
#define DIFF_STILL_COMPARING UINT64_MAX

struct peer_diff_get {
    uint64_t transfer;    /* as in peer_snapshot_get */
    uint64_t offset;      /* of the first piece that the receiver lacks */
    uint32_t size;        /* 0: the receiver has all it needs */
    const uint8_t *bytes; /* the question (fs/store/catch_up/diff.h); points into the frame */
};

struct peer_record_get {
    uint64_t number; /* the asker's, for the answer */
    uint32_t db;     /* enum db of fs/store/records/state.h; whether there is one, is for whoever uses it */
    uint32_t key_size;
    const uint8_t *key; /* in the frame: keep that for as long */
};

struct peer_record {
    uint64_t number;
    bool is_found;
    uint32_t size;
    const uint8_t *value; /* in the frame */
};

struct peer_examine {
    uint64_t number; /* the asker's, for the answers */
};

/* Two answers: the clock at once, then, with is_whole, all. */
struct peer_examined {
    uint64_t number, wall_ns;
    bool is_whole;
    uint32_t unreached; /* errno of a connection to the asker's address; 0: it can be reached */
    uint32_t size;
    const uint8_t *accounts; /* node/report/accounts.h; in the frame: keep that for as long */
};

struct peer_trace_get {
    uint64_t number; /* the asker's, for the answer */
    uint64_t slot;
};

/* Steps of a slot on one host, in this order. */
enum trace_point {
    TRACE_ASKED,     /* the author's host: a process waits for it */
    TRACE_SUBMITTED, /* the author's host: it has a number, and goes to the leader */
    TRACE_PROPOSED,  /* the leader: the p2a leaves */
    TRACE_RECEIVED,  /* the p2a came */
    TRACE_ACCEPTED,  /* it is on disk: the p2b leaves */
    TRACE_DECIDED,   /* known here to be decided */
    TRACE_APPLIED,   /* in the store */
    TRACE_ANSWERED,  /* the author's host: the process goes on */
    TRACE_POINTS
};

struct trace_vote {
    uint64_t node, at_ns;
};

/* Times by the clock of who answers (clock_now_ns()); 0: it did not happen there, or is not known.
 */
struct peer_trace {
    uint64_t number, slot;
    uint64_t now_ns; /* of the answer */
    bool is_known;   /* else all that follows is 0 */
    struct ballot ballot;
    uint64_t at_ns[TRACE_POINTS];
    bool is_applied;       /* there: else what the command was is not known */
    uint64_t author;       /* node id whose command it is; 0: the no-op */
    uint64_t ino, time_ns; /* of the command: the inode, or the directory; the time it was given */
    uint32_t op, size;     /* enum fs_op, for who knows it; of its bytes */
    uint32_t vote_count;   /* the leader: when the p2b of whom came */
    struct trace_vote votes[MEMBERS_MAX];
    bool is_decider; /* it decided the slot without an announcement from the leader */
};

struct peer_report_get {
    uint64_t number; /* the asker's, for the answer */
};

struct peer_report {
    uint64_t number;
    uint32_t size;
    const uint8_t *bytes; /* packed msgpack (node/report/reports.h), unchecked; in the frame */
};

struct peer_handover {
    uint64_t leader; /* node id of who is to hand over */
};

enum { PROBE_PADDING_MAX = 16384 }; /* more than a jumbo frame */

struct peer_probe {
    uint64_t origin, target; /* node IDs */
    uint32_t step, size;
    const uint8_t *padding; /* points into the frame */
};

struct member_proof {
    uint64_t node;
    uint32_t disk;  /* enum disk_proof, as that member reports it */
    bool has_store; /* as that member reports it */
    bool has_large; /* the sender has recently received a large message from that member */
};

/* The sender and the members that are connected to it. */
struct peer_proofs {
    uint32_t count;
    struct member_proof members[MEMBERS_MAX];
    uint32_t port; /* the sender's enum port_proof */
};

/* The fields after `number` are those of struct chunk_span in fs/fetch.h. */
struct peer_chunk_get {
    uint64_t number; /* identifies the request in its reply */
    uint64_t slot, snapshot, ino, first;
    uint32_t count; /* 1..FETCH_CHUNKS_MAX */
};

/* Any status other than CHUNK_FOUND ends the request, and the fields after it are 0. */
enum chunk_status {
    CHUNK_FOUND = 0,
    CHUNK_GONE = 1,        /* the file or the snapshot no longer exists */
    CHUNK_DAMAGED = 2,     /* the sender's copy is corrupt */
    CHUNK_UNAVAILABLE = 3, /* the sender lags, is busy or has no files at present */
    CHUNK_STATUS_COUNT
};

struct peer_chunk {
    uint64_t number;
    uint32_t status;                   /* enum chunk_status */
    uint64_t applied, data, file_size; /* as in struct chunk_reply */
    uint64_t index, slot;
    uint8_t hash[CHUNK_HASH_SIZE];
    uint32_t size;        /* 0: a hole */
    const uint8_t *bytes; /* points into the frame */
};

struct peer_message {
    enum peer_kind kind;
    union {
        struct peer_hello hello;
        struct peer_refuse refuse;
        struct message paxos;
        struct peer_status status;
        struct peer_host host;
        struct peer_handover handover;
        struct peer_level level;
        struct peer_alive alive;
        struct peer_relay relay;
        struct peer_join join;
        struct peer_joined joined;
        struct peer_members members;
        struct peer_progress progress;
        struct peer_probe probe;
        struct peer_proofs proofs;
        struct peer_chunk_get chunk_get;
        struct peer_chunk chunk;
        struct peer_snapshot_get snapshot_get;
        struct peer_snapshot_data snapshot_data;
        struct peer_diff_get diff_get;
        struct keyring keys;
        struct peer_host_keys host_keys;
        struct file_report files;
        struct peer_record_get record_get;
        struct peer_record record;
        struct peer_examine examine;
        struct peer_examined examined;
        struct peer_trace_get trace_get;
        struct peer_trace trace;
        struct peer_report_get report_get;
        struct peer_report report;
    };
};

/* Append @m to @out, as members of a cluster of @level (base/level.h) take it. Returns 0 or
 * -ENOMEM. A p2a's commands are copied into the frame. */
int codec_encode(const struct peer_message *m, uint32_t level, struct buffer *out);

/* Room for one decoded message; reused. Large: allocate it once. */
struct decoder;
struct decoder *decoder_new(void);
void decoder_free(struct decoder *d);
/* From now on a p2a may name a command in @own (rpc/submitted.h), which is borrowed. Decoding one
 * that names any other command fails with -ENOENT. */
struct submitted;
void decoder_set_submitted(struct decoder *d, const struct submitted *own);

/* Decode one frame. @frame gains a reference for every command that points into it. On success
 * @m is set and lives until the next codec_decode() or decoder_clear() with @d, as do its
 * references to commands (take your own to keep one). 0; -EBADMSG; -ENOMEM. */
int codec_decode(struct decoder *d, struct frame *frame, struct peer_message *m);
/* Replace @m, a PEER_RELAY decoded with @d, by the message in it, which points to a frame of its
 * own. 0; -EBADMSG, also when its kind is not relayed, as a relay is not; -ENOMEM. */
int codec_unwrap(struct decoder *d, struct peer_message *m);
void decoder_clear(struct decoder *d);

#endif
