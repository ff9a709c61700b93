/* node/transfer/snapshot_send.h: gives this host's state to members that ask for it piece by piece.
 *
 * Each transfer has two threads: one exports the store into a pipe, the other cuts what comes out
 * into pieces, hashes them, and waits while a few are ready; the loop sends them as they are asked
 * for. The last ones sent are kept, for who asks again. An export pins pages of the store: so there
 * are few at a time, and none that stands still. The log keeps what comes after the state that is
 * given, for as long as node/transfer/snapshot_pins.h says.
 *
 * An incremental transfer has one thread, which answers questions (fs/store/catch_up/diff.h). Each
 * answer is a run of pieces, whose last piece has `is_last` and the hash of the answer.
 *
 * Loop thread; nothing here blocks, but snapshot_send_free(). */
#ifndef NODE_SNAPSHOT_SEND_H
#define NODE_SNAPSHOT_SEND_H

#include "fs/store/store.h"
#include "node/transfer/snapshot_pins.h"
#include "rpc/codec.h"

#define SNAPSHOT_SENDS_MAX     2 /* at a time */
#define SNAPSHOT_SEND_IDLE_NS  (30 * NS_PER_S)
#define SNAPSHOT_SEND_BYTES    (19 * MIB)       /* of pieces and answers, all transfers together */
#define SNAPSHOT_SEND_STILL_NS (300 * NS_PER_S) /* asked for nothing but what it had */

struct snapshot_send;

struct snapshot_send_edges {
    void *context;
    /* Write the whole state to @fd: store_export(). From a thread of the transfer. */
    int (*export)(void *context, int fd);
    /* The slot that is applied here: no export that begins later is of an earlier one. */
    uint64_t (*applied)(void *context);
    /* The log is to keep this slot and all after it; 0: no more than it would by itself. */
    void (*keep_log)(void *context, uint64_t slot);
    /* To the member with this node id; may be lost. */
    void (*send)(void *context, uint64_t node, const struct peer_message *m);
    /* snapshot_send_drain() is worth a call. From any thread. */
    void (*wake)(void *context);
    /* NULL, or returns why @node must not get this store; NULL if it may. */
    const char *(*refusal)(void *context, uint64_t node);
    /* For transfers of stubs, and for incremental ones; see struct diff_edges. */
    struct store *store;
    void (*wake_store)(void *context);
};

/* NULL: no memory. */
struct snapshot_send *snapshot_send_new(const struct snapshot_send_edges *edges);

/* @node asks for a piece. A transfer it has not named before begins, at offset 0 only, and ends its
 * former one. What cannot be served is refused, with the reason. @kind is PEER_SNAPSHOT_GET or
 * PEER_STUBS_GET. */
void snapshot_send_on_get(struct snapshot_send *s, uint64_t node, enum peer_kind kind,
                          const struct peer_snapshot_get *get, uint64_t now_ns);
/* The same for an incremental transfer. A question is new if its offset follows the last answer. */
void snapshot_send_on_diff_get(struct snapshot_send *s, uint64_t node,
                               const struct peer_diff_get *get, uint64_t now_ns);
/* The connection to @node is gone. */
void snapshot_send_on_gone(struct snapshot_send *s, uint64_t node);
/* Send what is asked for and has become ready. */
void snapshot_send_drain(struct snapshot_send *s);
/* Now and then: end what takes too long, let go of threads that are done. */
void snapshot_send_tick(struct snapshot_send *s, uint64_t now_ns);

/* @node, any other member, has reported its progress. */
void snapshot_send_on_progress(struct snapshot_send *s, uint64_t node,
                               const struct pin_progress *progress);
/* Now and then, after the progress: decide how long to keep the log. @has_room: no disk gets full
 * if it is kept for longer. */
void snapshot_send_look_at_log(struct snapshot_send *s, bool has_room, uint64_t now_ns);

/* Refuse all members that ask: there is no state here yet. */
void snapshot_send_forbid(struct snapshot_send *s, bool is_forbidden);
/* Returns true until the threads of all transfers, including ended ones, have left the store. */
bool snapshot_send_reads_store(const struct snapshot_send *s);

struct snapshot_send_view {
    uint32_t count;
    struct {
        uint64_t node, bytes, since_ns;
    } transfers[SNAPSHOT_SENDS_MAX];
};
/* End all that is being exported. */
void snapshot_send_end(struct snapshot_send *s, const char *why);
void snapshot_send_view(const struct snapshot_send *s, struct snapshot_send_view *view);

/* End all; waits for the threads, which end with their next piece. */
void snapshot_send_free(struct snapshot_send *s);

#endif
