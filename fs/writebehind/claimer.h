/* fs/writebehind/claimer.h: the decisions of a host that uses write-behind.
 *
 * A host claims the directories and files that it alone uses; they form its claim generation
 * (struct host_term in fs/store/claims.h). It executes a change there in its write buffer, gives
 * the change the next number of the generation, and sends it to the log. The change then has three
 * stages, which the queue passes in order:
 *
 *   unconfirmed  no call may return because of it. If the generation ends, the change is discarded
 *                and its call runs again.
 *   confirmed    a majority has it (confirmation.h), and its call may return. If the generation
 *                nevertheless ends without it, which takes simultaneous faults, it is lost.
 *   applied      the store has it, and it leaves the queue.
 *
 * An unconfirmed change can also be *returned*: its call has returned early. If the generation
 * ends, such changes stay in the queue until they are written late
 * (docs/internals/write-behind.md).
 *
 * This module decides which changes may use write-behind, which calls wait for them, and when to
 * claim and to yield. It knows changes by number only; write_buffer.h has their contents. The names
 * in brackets are the rules of tests/model/claims.py.
 *
 * Pure: events in, effects out; no I/O, clock, allocation or randomness. */
#ifndef FS_CLAIMER_H
#define FS_CLAIMER_H

#include <stdint.h>

#include "base/limits.h"
#include "fs/barrier.h"
#include "fs/synchronous_change.h"

enum {
    /* Changes in the log at a time. Each takes a sequence number of the session. */
    CLAIMER_WINDOW = SESSION_OPEN_MAX / 2,
    /* The longest queue. Only a saved queue (saved.h) can exceed the window. */
    CLAIMER_QUEUE_MAX = TERM_UNAPPLIED_MAX,
    CLAIMER_EFFECTS_MAX = 6,
    CLAIMER_DIRECTORIES = 64,     /* directories whose recent use is tracked */
    CLAIMER_FILES = 64,           /* files whose recent writes are tracked */
    CLAIMER_SPECULATIVE_MAX = 32, /* speculative claims in flight */
    /* A generation with more speculative claims than this has gained more than its recall costs. */
    CLAIMER_SPECULATIVE_KEPT = 256,
};
/* No change is added to a queue of this size: another host that recalls a claim waits for it. */
#define CLAIMER_QUEUE_BYTES_MAX (4 * MIB)
/* Early changes are sent together once there are this many, or this many bytes. */
constexpr uint64_t CLAIMER_HELD_MAX = CLAIMER_WINDOW / 4;
constexpr uint64_t CLAIMER_HELD_BYTES_MAX = 256 * KIB;
/* A generation without a change for this long is given up. */
#define CLAIMER_IDLE_NS (5 * NS_PER_S)

/* This host's latest generation, as its store has it. */
struct claimer_generation {
    uint64_t number;  /* 0: the host never had one */
    uint64_t applied; /* changes */
    uint64_t wanted;  /* a directory or file that another host waits for; 0: none */
    bool is_over;
};

enum claimer_effect_kind {
    CLAIMER_SEND,      /* submit the changes `number` to `last`, as one or more FS_AHEAD */
    CLAIMER_HURRY,     /* submit a no-op, which makes all hosts sync their logs without delay */
    CLAIMER_YIELD,     /* submit FS_YIELD as change `number` */
    CLAIMER_CLAIM,     /* submit FS_CLAIM of the inode `number`, from the cookie `last` */
    CLAIMER_SPECULATE, /* as CLAIMER_CLAIM, but the result goes to claimer_on_speculated() */
    CLAIMER_DROP,      /* the changes up to `number` are applied: remove them from the buffer */
    CLAIMER_LOST,      /* the changes `number` to `last` have returned, and will never be applied */
    CLAIMER_DISCARD,   /* no change from `number` on will be applied: remove them from the buffer */
};

struct claimer_effects {
    uint32_t count;
    struct claimer_effect {
        enum claimer_effect_kind kind;
        uint64_t generation, number, last;
    } all[CLAIMER_EFFECTS_MAX];
};

/* Changes that are not applied yet. first - 1 <= confirmed <= last and first - 1 <= sent <= last.
 */
struct claimer_queue {
    uint64_t generation;
    uint64_t first, last; /* first > last: the queue is empty */
    uint64_t confirmed, sent;
    uint64_t returned; /* the unconfirmed changes up to this one have returned early */
    uint64_t hurried;  /* no host delays the sync of the changes up to this one */
    uint64_t yield;    /* the number of the FS_YIELD; 0: none was sent */
    uint64_t bytes;
    uint64_t held_bytes; /* of the unsent changes, which wait for more; 0: none waits */
};

/* [pause] After a recall, claims are suspended for a time that doubles. */
struct claimer_pause {
    uint64_t length_ns, until_ns;
};

struct claimer {
    struct claimer_generation generation;
    struct claimer_queue queue;
    uint32_t sizes[CLAIMER_QUEUE_MAX]; /* of change n, at n % CLAIMER_QUEUE_MAX; 0: inherited */
    uint64_t applied;                  /* slot */
    uint64_t ending;                   /* a proposed slot that may end the generation */
    bool is_open;                      /* see claimer_on_applied() */
    bool was_open;                     /* at any time since the daemon started */
    uint64_t active_ns;                /* when the generation began, or last made a change */
    uint64_t claiming;                 /* the inode of the FS_CLAIM in flight; 0: none */

    /* [busy] This host's synchronous changes in flight. */
    struct synchronous_change *synchronous;

    struct claimer_directory {
        uint64_t dir;
        uint64_t cookie;  /* where the next claim continues its search for unparented files */
        uint32_t changes; /* synchronous changes since the last claim that a claim could help */
        uint32_t covered; /* the other synchronous changes since the last claim */
        struct claimer_pause pause;
    } directories[CLAIMER_DIRECTORIES + 1]; /* the last entry is the root's */

    struct claimer_file {
        uint64_t ino, used_ns;
        uint64_t claimed_ns; /* when its last claim was requested; 0: never */
        uint32_t writes;     /* synchronous writes since the last claim */
        bool is_claimed;     /* a claim was requested since the last yield */
        struct claimer_pause pause;
    } files[CLAIMER_FILES];
    struct claimer_pause files_pause; /* during it, a first claim needs more writes */

    struct {
        uint32_t in_flight;                      /* CLAIMER_SPECULATE effects without a result */
        uint64_t count;                          /* speculative claims since the last yield */
        uint64_t dirs[CLAIMER_SPECULATIVE_KEPT]; /* the latest of them, in a ring */
        struct claimer_pause pause;
    } speculation;
};

/* The daemon starts with the changes @first to @last of @generation in its buffer. */
void claimer_init(struct claimer *c, uint64_t generation, uint64_t first, uint64_t confirmed,
                  uint64_t last);

/* ---- events ---- */

/* The store has committed the slots up to @applied. Also called periodically. @is_open: the session
 * is open, and no command of a previous daemon can still be applied. [anew] A generation that the
 * buffer does not know is then given up, because its queue may have been lost with the memory. */
void claimer_on_applied(struct claimer *c, uint64_t applied, const struct claimer_generation *g,
                        bool is_open, uint64_t now_ns, struct claimer_effects *out);
/* A majority has the changes up to @number. */
void claimer_on_confirmed(struct claimer *c, uint64_t number);
/* The call of change @number may have returned early, and so have those of all earlier changes. */
void claimer_on_returned(struct claimer *c, uint64_t number);
/* The changes that are to be written late are given up, and count as lost. */
void claimer_lose_late(struct claimer *c, struct claimer_effects *out);
/* [freeze] A command that may end this host's generation is proposed for @slot. To be called before
 * this host acknowledges the proposal. */
void claimer_on_ending(struct claimer *c, uint64_t slot);
/* An FS_WANT of @generation for the directory @dir is proposed. The claimer buffers no more
 * changes, and yields in the next claimer_on_applied(). It does not wait until the FS_WANT is
 * applied, because its store may be stalled while it continues to confirm changes. */
void claimer_on_recall(struct claimer *c, uint64_t generation, uint64_t dir);
/* The FS_AHEAD or FS_YIELD with the changes @number to @last was applied with @error. To be called
 * after claimer_on_applied() for its slot. */
void claimer_on_result(struct claimer *c, uint64_t generation, uint64_t number, uint64_t last,
                       int error, struct claimer_effects *out);
/* The FS_CLAIM was applied, and returned @cookie. */
void claimer_on_claimed(struct claimer *c, uint64_t cookie, uint64_t now_ns);

/* ---- changes ---- */

enum claimer_path {
    CLAIMER_WRITE_BEHIND, /* execute it in the buffer; if that returns ERESTART, synchronously */
    CLAIMER_WAIT,         /* ask again after the next event */
    CLAIMER_SYNCHRONOUS,
};
/* @may_read: [lease, bound] this host may serve reads from its own store now. */
enum claimer_path claimer_choose(const struct claimer *c, bool may_read,
                                 const struct claimer_inodes *inodes);
/* The call of the unconfirmed change at @position may return early now. */
bool claimer_may_return(const struct claimer *c, bool may_read, struct barrier_position position);
/* A change of @size bytes was added to the buffer. @may_hold: its call may return early, so it need
 * not be sent before claimer_send_held(). */
void claimer_on_buffered(struct claimer *c, uint32_t size, bool may_hold, uint64_t now_ns,
                         struct claimer_effects *out);
/* To be called periodically, and before anybody waits for a change of the queue. */
void claimer_send_held(struct claimer *c, struct claimer_effects *out);
/* Registers @change, which may be submitted once the returned barrier is clear. It stays registered
 * until claimer_end(), even if its caller has gone. */
struct barrier_position claimer_begin(struct claimer *c, struct synchronous_change *change,
                                      const struct claimer_inodes *inodes);
/* @change was applied, or never will be. @dir: a candidate for a claim; 0: none. */
void claimer_end(struct claimer *c, struct synchronous_change *change, uint64_t dir,
                 uint64_t now_ns, struct claimer_effects *out);
/* A synchronous write to @file in @dir has ended. The file is a candidate for a claim if its
 * directory is the root, or was recalled recently. */
void claimer_on_written(struct claimer *c, uint64_t file, uint64_t dir, uint64_t now_ns,
                        struct claimer_effects *out);

/* ---- speculative claims, of directories that a program is expected to change ---- */

/* How many times claimer_speculate() may be called now. */
uint32_t claimer_speculation_room(const struct claimer *c, uint64_t now_ns);
/* Claims @dir, unless it was recalled recently. */
void claimer_speculate(struct claimer *c, uint64_t dir, uint64_t now_ns,
                       struct claimer_effects *out);
/* The command of a CLAIMER_SPECULATE was applied, successfully or not. */
void claimer_on_speculated(struct claimer *c);

/* ---- the queue ---- */

/* Covers every change that is in the queue now. */
struct barrier_position claimer_barrier(const struct claimer *c);
/* A change that @barrier covers is still in the queue. */
bool claimer_is_queued(const struct claimer *c, struct barrier_position barrier);
/* A change that @barrier covers is still in the queue, and is not confirmed. */
bool claimer_is_unconfirmed(const struct claimer *c, struct barrier_position barrier);
/* The number of unconfirmed changes that have returned early. */
uint32_t claimer_count_returned(const struct claimer *c);
/* The generation has ended, and the first change of the queue is to be written late. */
bool claimer_has_late(const struct claimer *c);
/* A call waits until the changes that @barrier covers are applied. */
void claimer_hurry(struct claimer *c, struct barrier_position barrier, struct claimer_effects *out);

bool claimer_has_generation(const struct claimer *c);
/* [foreign, freeze] This host may read the directories that it has claimed. */
bool claimer_may_read_own(const struct claimer *c);

#endif
