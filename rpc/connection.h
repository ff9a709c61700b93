/* rpc/connection.h: one TCP connection as the transport sees it: frames in, frames out. Internal to
 * the transport; loop thread only.
 *
 * Urgent frames pass the others. What has been staged for the socket, or is in the kernel and has
 * not left, can no longer be passed: both are kept short where the socket takes less than there is
 * to send. A long frame is cut into parts where the other side takes them; else what comes behind
 * its first byte waits for its last.
 *
 * What goes through the socket is encrypted by `channel`, if there is one, as it is staged: many
 * small frames in one record. Frames queued before the other side has proved itself wait for that.
 *
 * Knows nothing of members and messages. Errors are kept in `error` until the transport looks, at
 * the next turn of the loop: nothing is called back from inside connection_send(). */
#ifndef RPC_CONNECTION_H
#define RPC_CONNECTION_H

#include <stdbool.h>
#include <uv.h>

#include "base/limits.h"
#include "rpc/frame.h"
#include "rpc/security.h"
#include "rpc/tcp/delivery.h"

enum connection_state {
    CONNECTION_DIALLING, /* TCP handshake under way */
    CONNECTION_GREETING, /* TLS handshake under way, or hello not yet received */
    CONNECTION_UP,       /* hello judged and accepted */
    CONNECTION_JOINING,  /* asked to join; the answer is yet to come */
    CONNECTION_PROBING,  /* carries only a test of large packets */
    CONNECTION_REFUSED, /* refusal, or answer to a join, on its way: nothing that comes counts; ends
                           with EOF or in time */
    CONNECTION_CLOSED,  /* libuv has it until the close callback */
};

/* One frame to send, shared by the queues of all members it goes to. */
struct outgoing {
    uint32_t refs;
    bool may_wait;  /* for the next flush of its connection, whatever causes that */
    bool is_urgent;                     /* it passes those that are not */
    uint64_t sent_ns;                   /* when its sender began to send it */
    struct buffer buffer;               /* with its length prefix */
    struct outgoing *next[MEMBERS_MAX]; /* in the queue of a connection, by its lane */
};

struct outgoing *outgoing_new(void); /* one reference; its buffer has room for the prefix */
/* The frame without its prefix. */
const uint8_t *outgoing_frame(const struct outgoing *o, uint32_t *size);
void outgoing_unref(struct outgoing *o);

struct connection;

struct connection_owner {
    void *context;
    uint8_t *scratch; /* for the bytes of small frames; shared by all: a read is handled at once */
    size_t scratch_size;
    uint8_t *opened, *unsealed; /* RECORD_SIZE bytes each: decrypted, and to be encrypted */
    void (*on_frame)(struct connection *c, struct frame *f);  /* borrowed */
    void (*on_end)(struct connection *c, const char *reason); /* not after connection_close() */
    void (*on_closed)(struct connection *c);                  /* may be freed */
};

struct outgoing_queue {
    struct outgoing *head, *tail;
};

struct connection {
    uv_tcp_t tcp;
    uv_connect_t connect;
    uv_write_t write;
    uv_shutdown_t shutdown;
    const struct connection_owner *owner;
    struct connection *prev, *next; /* the owner's list */

    enum connection_state state;
    bool dialled;
    bool may_be_plain; /* if its first bytes are not TLS, it loses its channel */
    bool established;  /* counted as a member's connection */
    uint32_t from;     /* who was dialled: the seat of a member with that IP, else MEMBERS_MAX */
    uint32_t index;    /* member: when dialled or UP; else MEMBERS_MAX */
    uint64_t probed;   /* the node ID at the other end of a probe; otherwise 0 */
    uint64_t since_ns; /* of this state */
    uint64_t last_received_ns;
    char remote[80]; /* "1.2.3.4:5678" */

    struct channel *channel; /* NULL: plain text */
    struct buffer staged;    /* for the socket; libuv may have it, while is_writing */
    size_t staged_sent;      /* bytes of `staged` that left */
    size_t stage_size;       /* so much is staged next */
    uint32_t unsent_size;    /* so much more the kernel takes than it can send */
    bool is_writing;
    uint64_t staged_total;    /* bytes, including those in `staged` */
    struct delivery delivery; /* of the frames that are not urgent */

    struct frame_reader reader;
    uint64_t received_frames, sent_frames;

    uint32_t lane; /* which link of an outgoing this queue uses */
    struct outgoing_queue urgent, others;
    size_t others_sent; /* bytes of the first of `others` that were staged */
    bool is_in_parts;   /* the first of `others` goes in parts, which urgent frames may pass */
    uint64_t queued_bytes, queued_frames, unflushed_bytes;
    bool is_flush_due; /* before the loop waits; not set for frames that may wait longer */
    bool shutting_down; /* once the queue is empty */
    int error;          /* of a write; the owner ends the connection when it sees it */
};

struct connection *connection_new(uv_loop_t *loop, const struct connection_owner *owner);
/* After accept or connect, and once `channel` is set. 0 or -errno. */
int connection_start(struct connection *c);
/* Add @o to the connection's queue; takes a reference. False: the queue is full. Large amounts
 * leave at once, others with connection_flush(). */
bool connection_send(struct connection *c, struct outgoing *o);
void connection_flush(struct connection *c);
/* Flushes the connections of @list whose flush is due, those with short queues first. The reply to
 * the author of a large write would otherwise wait while the copy for another member is encrypted,
 * and then follow it through the network card. On a follower at 1 Gbit/s and a round trip of 1 ms,
 * sequential writes in calls of 128 KiB gain a fifth. */
void connection_flush_due(struct connection *list);
/* The values of consensus/links/transit.h. The first takes a system call. */
uint64_t connection_sending_ns(struct connection *c);
uint64_t connection_arriving_ns(const struct connection *c);
bool connection_is_congested(const struct connection *c);
/* When data last arrived, even if it cannot be read yet, plus the silence that congestion explains.
 * connection_listen() polls the socket for both, while any connection of this host is loaded. */
uint64_t connection_heard_ns(const struct connection *c);
void connection_listen(struct connection *c, bool is_host_loaded, uint64_t now_ns);
/* Bulk data is being sent or received. */
bool connection_is_loaded(const struct connection *c);
/* End of file for the other side, after all that is queued. */
void connection_shutdown(struct connection *c);
/* Idempotent. Drops the queue. */
void connection_close(struct connection *c);

/* The bytes that all connections of this process have sent and received, including TLS. */
uint64_t connection_bytes_sent(void);
uint64_t connection_bytes_received(void);

#endif
