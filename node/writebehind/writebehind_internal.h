/* node/writebehind/writebehind_internal.h: the state that the files behind writebehind.h share.
 * Functions are called under the lock unless stated. */
#ifndef NODE_WRITEBEHIND_INTERNAL_H
#define NODE_WRITEBEHIND_INTERNAL_H

#include "base/scoped_lock.h"
#include "fs/writebehind/batch.h"
#include "fs/writebehind/claimer.h"
#include "fs/writebehind/confirmation.h"
#include "fs/writebehind/early_sync.h"
#include "fs/writebehind/synced_files.h"
#include "fs/writebehind/tree_walk.h"
#include "node/writebehind/writebehind.h"

/* The cluster's time, as estimated by this host (writebehind_time.c). */
struct writebehind_time {
    _Atomic uint64_t offset_ns; /* from this host's clock to the timestamps of proposed slots */
    /* Loop thread: the largest offset in the current second and in the previous one. */
    uint64_t second_ns, largest_ns, largest_before_ns;
    uint64_t last_ns;                /* of the last change */
    uint64_t slot_ns, slot_clock_ns; /* the timestamp of a slot, and when it was applied */
    bool is_known;                   /* that slot was a recent one */
};

/* writebehind_early.c */
struct writebehind_early {
    /* A no-op in `barrier_slot` waits until the changes up to `barrier` are confirmed. */
    struct barrier_position barrier;
    uint64_t barrier_slot;
    struct barrier_position unmounted; /* the changes up to it were made through an ended mount */
    uint64_t logged_generation, logged_ino; /* of the last refusal; refusals never overlap */
    bool is_late_in_flight;                 /* a late change, or a step of its refusal */
};

struct writebehind {
    struct writebehind_edges edges;
    uint64_t node;
    struct write_buffer *buffer;
    int own_memory;     /* a memfd that ends with this daemon; -1: paxfs-holder has the buffer's */
    uint64_t from_slot; /* the previous daemon's store had applied it */

    _Atomic uint64_t changes;
    _Atomic bool may_read_own, is_allowed, is_stopped;
    _Atomic bool has_unconfirmed;
    _Atomic bool awaits_chosen;   /* the changes of the last sync request are not chosen yet */
    _Atomic bool may_rescan;      /* `applied` has changed since the last scan */
    _Atomic bool waits_for_reads; /* a change waits because of reads_hold_changes() */

    /* Loop thread. */
    uint64_t passed;      /* the slot up to which the last scan could go */
    uint64_t chosen_slot; /* likewise for the scan of chosen slots */
    struct ballot ballot; /* at which `scanned` is valid */
    bool is_stop_announced;

    pthread_mutex_t lock; /* of the following fields */
    bool is_closed;
    struct claimer claimer;
    struct confirmation applied, scanned, chosen;
    struct barrier_position decided; /* the last change that may be waiting for its batch */
    struct early_sync early_sync;
    struct synced_files synced_files;
    struct tree_walk walk;
    struct batch batch; /* used only while changes are submitted */
    struct refusals *refusals;
    struct writebehind_early early;
    /* The last removal from the buffer, if that failed. No directory is claimed until it has
     * succeeded: in a later generation, the next daemon would count those changes as lost. */
    struct claimer_effect removal;
    bool is_removal_due;
    struct writebehind_time time;
    uint64_t asked_ns; /* when this host last asked for the end of its own generation */

    struct request *waiting;     /* may use write-behind after the next event */
    struct request *unconfirmed; /* have an outcome that rests on unconfirmed changes; in order */
    struct request *behind;      /* wait until the changes before them are applied, or chosen */

    struct writebehind_view totals;
    uint64_t made_ns[CLAIMER_QUEUE_MAX]; /* when change n was made, at n % CLAIMER_QUEUE_MAX */
};

/* ---- writebehind_time.c ---- */

/* The store has applied a slot. @is_own: it had a command that this daemon submitted. */
void writebehind_note_time(struct writebehind *w, bool is_own);
/* The timestamp for the next change. */
uint64_t writebehind_next_time(struct writebehind *w);

/* ---- writebehind_effects.c ---- */

/* The lock keeps the commands in the order of their changes. */
void writebehind_perform(struct writebehind *w, const struct claimer_effects *out);
/* Repeats a removal that failed because the buffer was full. */
void writebehind_retry_removal(struct writebehind *w);
/* Submits the early changes that wait for further ones. */
void writebehind_send_held(struct writebehind *w);
/* Submits @c and ignores its result. */
void writebehind_send(struct writebehind *w, const struct fs_command *c);
/* Decodes change @number of the queue. It is valid until the buffer next changes. 0 or -errno. */
int writebehind_read_change(struct writebehind *w, uint64_t number, uint64_t *time_ns,
                            struct fs_command *c);
/* Records a loss and stops the mount. */
void writebehind_lose(struct writebehind *w, uint64_t generation, uint64_t first, uint64_t last);

/* ---- writebehind_fsync.c ---- */

/* True: fsync may return once the changes are chosen, before they are applied. */
bool writebehind_syncs_early(struct writebehind *w);
/* True: @r is such an fsync. */
bool writebehind_awaits_chosen(struct writebehind *w, const struct request *r);
/* Records a sync request for the changes that @barrier covers. False: there is one already. */
bool writebehind_request_sync(struct writebehind *w, struct barrier_position barrier);
/* Loop thread. Lets a later fsync of the changes up to @slot return before they are applied. */
void writebehind_note_decided(struct writebehind *w, uint64_t slot);
/* Loop thread, without the lock. True: more changes are chosen. */
bool writebehind_scan_chosen(struct writebehind *w, const struct paxos_view *view);

/* ---- writebehind_early.c ---- */

/* Returns true if @r, which waits for its confirmation, may return now. */
bool writebehind_return_early(struct writebehind *w, const struct request *r);
/* Any thread, without the lock. An unconfirmed change has returned early. */
bool writebehind_has_early(const struct writebehind *w);
/* A no-op is proposed for @slot. */
void writebehind_delay_barrier(struct writebehind *w, uint64_t slot);
/* Their part of writebehind_view(). */
void writebehind_view_early(const struct writebehind *w, struct writebehind_view *view);

/* ---- writebehind_late.c ---- */

/* Without the lock. Submits the next late change, unless one is in flight. */
void writebehind_write_late(struct writebehind *w);
/* Without the lock. Tells the table of errors of the fences that have ended. */
void writebehind_check_fences(struct writebehind *w);
/* No program that has made a change of the queue, or a refused one, has a mount any more. */
void writebehind_on_mount_ended(struct writebehind *w);
/* The same for the previous daemon's mount, whose locks end with the next session. */
void writebehind_on_mount_lost(struct writebehind *w);

/* ---- writebehind_walk.c ---- */

/* A change that is typical of a tree walk is made in @dir; 0: the change is of another kind. */
void writebehind_follow_walk(struct writebehind *w, uint64_t dir, bool is_synchronous);

/* ---- writebehind_refusals.c ---- */

/* Returns true if refused data makes @r fail, which then has its outcome. */
bool writebehind_fails(struct writebehind *w, struct request *r);
/* Without the lock. A file that has lost its name is not reported as refused. */
void writebehind_acknowledge_deleted(struct writebehind *w, uint64_t ino);

/* ---- writebehind_requests.c ---- */

/* The changes from @number on are discarded: the requests that rest on them start again. */
void writebehind_run_again(struct writebehind *w, uint64_t generation, uint64_t number);
/* Without the lock, after an event: continues every request that need not wait any longer. */
void writebehind_continue(struct writebehind *w);

#endif
