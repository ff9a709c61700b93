/* fs/request.h: a file operation that waits: for its slot (a change), or for the local store to be
 * as new as the moment it began (a read). Answered to the kernel exactly once.
 *
 * The frontend makes a request. The node calls it back exactly once, also after the frontend has
 * answered the kernel early (interrupt, timeo); the callback frees it. An early answer cancels a
 * request that is not ordered yet, so no more of them wait than there are callers. */
#ifndef FS_REQUEST_H
#define FS_REQUEST_H

#include "base/queue.h"
#include "consensus/command.h"
#include "fs/barrier.h"
#include "fs/command.h"
#include "fs/fetch.h"
#include "fs/synchronous_change.h"
#include "fs/wait_reason.h"

struct doubted_sizes;
struct request;
struct store_reader;
struct touched;

/* An inode that a host has claimed, in its term: who wants to see it waits until that is over.
 */
struct claimed {
    uint64_t term, dir;
};

/* The low bits of a descriptor's handle increase with each open. */
enum { HANDLE_NUMBER_BITS = 48 };
#define HANDLE_NUMBER(handle) ((handle) & ((UINT64_C(1) << HANDLE_NUMBER_BITS) - 1))

/* The part of a request in early changes (docs/internals/write-behind.md). */
struct request_early {
    enum early_role {
        EARLY_NEVER,
        EARLY_ALLOWED, /* it may return before it is confirmed */
        EARLY_CLOSE, /* it has no bytes, and waits until all earlier changes are confirmed */
    } role;
    bool is_buffered; /* the close of its descriptor will wait for it */
    uint64_t handle;  /* the request fails if data of this descriptor was refused; 0: none */
    uint64_t ino;     /* of an early change, or of a descriptor that is open for writing */
    uint16_t service; /* of the caller of a change that may be early */
};

/* A write that may have RWF_APPEND (fs/fuse/ops/append.h). All zeros for any other request. */
struct request_append {
    /* Called when the write becomes synchronous, without a lock. May replace its bytes. */
    void (*examine)(struct request *r);
    const struct doubted_sizes *doubted;
};

/* The state of a request in node/writebehind, which alone changes it. */
struct passing {
    struct writebehind *writebehind;
    struct synchronous_change synchronous;
    uint64_t dir; /* in which it changes something */
    uint64_t file; /* that it writes, if a claim of that file could help; otherwise 0 */
    struct barrier_position barrier;     /* the changes that it waits for */
    struct request **list, *prev, *next; /* the list in which it waits; NULL: none */
    bool has_waited;
    uint32_t fetches;          /* the chunks for which it has waited, on a light member */
    bool expects_fsync;        /* a write that an fsync will probably follow */
    bool is_inherited;         /* the previous daemon had submitted it as a synchronous change */
    bool is_buffered;          /* its own change is the last one that `barrier` covers */
    struct fs_outcome outcome; /* computed in the write buffer */
    /* If set, the session calls this instead of the request's `complete`. */
    void (*intercept)(struct request *r, int error, const struct fs_outcome *outcome);
};

struct request {
    struct queue_item item; /* the node's, from hand-over to callback */
    struct wait_state wait; /* written by the owner of the list in which it waits */
    /* The list it waits in, until it is taken; NULL: none. The node's, as is what follows. */
    struct request **list, *prev, *next;
    bool cancelled; /* before the hand-over, which is then its end */
    bool
        patient; /* a change whose submit may wait for room (node/engine/clients.h); the caller's */
    uint64_t epoch; /* the session in which it may be applied, and no later one: -EIO once that has
                       ended. 0: any; the caller's */
    bool awaits_terms; /* a change that is not patient, and yet is kept where another host has
                          claimed what it looks at; the caller's */
    bool skips_room_wait; /* a patient change from a thread that must not wait; the caller's */
    bool is_durable; /* a majority is to have it on disk when it ends; the caller's */
    uint64_t synced_ino; /* of an fsync; 0: a barrier that waits for apply; the caller's */
    bool was_ahead;  /* it was made ahead of the log, and ends before its slot; the node's */
    bool holds_changes; /* a read that keeps write-behind waiting until it has run; the node's */
    struct request_early early;
    struct request_append append;
    struct passing passing;
    struct fetch_wait fetch;
    uint64_t call; /* the kernel's number of the call, which a repeat has too; 0: none */
    /* A change: encoded fs_command (bytes owned by the request until the node takes them into a
     * struct command; see request_bytes_take). NULL: a read. */
    uint8_t *bytes;
    uint32_t size;
    /* The former command of a change whose session ended before it was applied: the change gets a
     * new number. Set by the node. */
    struct command *fenced;
    uint64_t full_ns; /* since when a change waits for space; 0: it does not; set by the node */
    bool is_over_quota, is_last_try; /* of a change that waits for space; set by the node */
    /* Likewise: the usage at which it fits, if space can be reclaimed for it, and how much more is
     * to be reclaimed because other changes have taken that space before. */
    uint64_t space_target, space_margin;
    struct claimed claimed; /* what it waits for; the caller's, but of a change the node's */
    uint64_t read;                      /* number of the read; set by the node */
    uint64_t result_slot; /* of a synchronous change, or 0 if unknown; set by the node */
    uint64_t submitted_ns, numbered_ns; /* when; set by the node */
    /* A change's end: @outcome, or NULL with @error (a negative errno: shutdown, -ENOMEM,
     * -ECANCELED). Store thread, or loop, or who cancels or submits. With the outcome
     * FS_NEEDS_SERVICE, the request has its `bytes` again and can be submitted once more. */
    void (*complete)(struct request *r, int error, const struct fs_outcome *outcome);
    /* A change is about to end before its slot: the kernel is to forget what it touches. Any
     * thread, under a lock: hand nothing to the node. */
    void (*precede)(struct request *r, const struct touched *touched);
    /* A read's turn: the store is new enough: @reader is open. Reader thread; or with @error set
     * and @reader NULL: the loop at shutdown, or who cancels. */
    void (*run)(struct request *r, int error, struct store_reader *reader);
};

/* The bytes of a change. 0 or -ENOMEM. */
int request_encode(struct request *r, const struct fs_command *command);
/* The bytes of a change, which are from now on the caller's to free(). Before its callback. */
uint8_t *request_bytes_take(struct request *r);

/* Records that @r waits for @reason. With WAIT_CLAIM, `claimed` must be set. */
void request_set_wait(struct request *r, enum wait_reason reason);

#endif
