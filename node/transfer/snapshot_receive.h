/* node/transfer/snapshot_receive.h: installs another member's state in the place of the own one.
 *
 * Pieces are pulled in order, a few asked ahead, from one member. A thread writes them beside the
 * own state, checks the whole, and once the store is quiet replaces it. What stalls or fails is
 * begun anew, with another member if there is one. One at a time.
 *
 * If possible the transfer is incremental (fs/store/catch_up/diff.h): the thread produces one question
 * at a time, and the loop repeats it until the pieces of its answer have arrived. If that does not
 * lead to the donor's state, the next transfer is a full one.
 *
 * Loop thread; nothing here blocks, but snapshot_receive_free(). */
#ifndef NODE_SNAPSHOT_RECEIVE_H
#define NODE_SNAPSHOT_RECEIVE_H

#include "fs/store/catch_up/diff.h"
#include "fs/store/store.h"
#include "rpc/codec.h"

/* Bytes asked for and not yet written: as many as a donor keeps, to give them again. With a round
 * trip of 20 ms that is 100 MiB a second. */
#define SNAPSHOT_WINDOW    (2 * MIB)
#define SNAPSHOT_REPEAT_NS (1 * NS_PER_S) /* then what has not come is asked for again */
/* After this, another member is asked. The connection to one that is gone ends sooner; one that is
 * slow is worth waiting for, since another begins with the first byte. */
#define SNAPSHOT_STALL_NS     (20 * NS_PER_S)
#define SNAPSHOT_WANTED_NS    (10 * NS_PER_S) /* so long a wish is good for */
#define SNAPSHOT_PAUSE_NS     (1 * NS_PER_S)  /* after a transfer that failed */
#define SNAPSHOT_PAUSE_NS_OWN (10 * NS_PER_S) /* after one that failed because of the own disk */
/* The window; for an incremental transfer also an answer, pending items, and the spool's buffer and
 * index. */
#define SNAPSHOT_RECEIVE_BYTES (SNAPSHOT_WINDOW + 10 * MIB + DIFF_INDEX_BYTES)

struct snapshot_receive;

struct snapshot_receive_edges {
    void *context;
    struct store *store;
    uint64_t node; /* own id: a member in every state that may be installed */
    bool may_diff; /* false: every transfer is a full one */
    bool is_light; /* the store is a light one (fs/store/stub_transfer/stub_stream.h) */
    void (*wake_store)(void *context); /* see struct diff_edges */
    /* To the member with this node id; may be lost. */
    void (*send)(void *context, uint64_t node, const struct peer_message *m);
    /* Its reply to a request of @sent_ns can be on its way (consensus/links/transit.h). May be
     * NULL. */
    bool (*is_arriving)(void *context, uint64_t node, uint64_t sent_ns);
    /* snapshot_receive_drain() is worth a call. From any thread. */
    void (*wake)(void *context);
    /* A connected member that is not @node; 0: none. */
    uint64_t (*other)(void *context, uint64_t node);
    /* A whole one is here, of this level: make the store quiet, then call
     * snapshot_receive_install(), or snapshot_receive_abort(). */
    void (*on_whole)(void *context, uint32_t level);
    /* The state is about to be replaced by that of @slot. From the thread. 0 or -errno. */
    int (*before_install)(void *context, uint64_t slot);
    /* The state was replaced; the store is still quiet. @former can be read. From the thread. */
    void (*after_install)(void *context, struct store *former);
    /* Installing has ended: the store is of a later slot, durably; or it is as before, since it has
     * come as far by itself, or something failed and is tried again later. Either way it need not
     * be quiet any more. */
    void (*on_installed)(void *context, bool is_installed);
    /* The store can be used no more, or the state is of a level that this program does not know
     * (-EPROTONOSUPPORT): stop the node. */
    void (*on_failure)(void *context, const char *doing, int error);
};

/* NULL: no memory. */
struct snapshot_receive *snapshot_receive_new(const struct snapshot_receive_edges *edges,
                                              uint64_t now_ns);
/* A snapshot is needed, and the member @from has one: asked for again while it is so. */
void snapshot_receive_want(struct snapshot_receive *r, uint64_t from, uint64_t now_ns);
void snapshot_receive_on_data(struct snapshot_receive *r, uint64_t from,
                              const struct peer_snapshot_data *data, uint64_t now_ns);
/* The connection to @node is gone. */
void snapshot_receive_on_gone(struct snapshot_receive *r, uint64_t node, uint64_t now_ns);
/* Take what the thread has done. */
void snapshot_receive_drain(struct snapshot_receive *r, uint64_t now_ns);
/* Now and then. */
void snapshot_receive_tick(struct snapshot_receive *r, uint64_t now_ns);

/* After on_whole(): the store is quiet, and stays so until on_installed(). */
void snapshot_receive_install(struct snapshot_receive *r);
/* End what is under way, unless it is being installed. @why for the log. */
void snapshot_receive_abort(struct snapshot_receive *r, const char *why);
/* Deletes what interrupted incremental transfers have fetched, unless a transfer is in progress. */
void snapshot_receive_discard(struct snapshot_receive *r);

enum snapshot_phase {
    SNAPSHOT_NONE,
    SNAPSHOT_RECEIVING,
    SNAPSHOT_CHECKING, /* all of it is here */
    SNAPSHOT_WHOLE,    /* waits for the store to be quiet */
    SNAPSHOT_INSTALLING,
    SNAPSHOT_ENDING, /* the thread of one that failed is waited for */
};

struct snapshot_receive_view {
    enum snapshot_phase phase;
    uint64_t from, bytes, since_ns;
    bool is_diff;         /* the transfer is incremental */
    uint64_t installed;   /* how many were, since the start */
    char last_error[160]; /* why the last one failed; "" */
    bool has_no_room;     /* the own disk was too full; true until one is installed */
};
void snapshot_receive_view(const struct snapshot_receive *r, struct snapshot_receive_view *view);

/* End what is under way; waits for the thread. What is being installed is first: on_installed() is
 * not called for it. */
void snapshot_receive_free(struct snapshot_receive *r);

#endif
