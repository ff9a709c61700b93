/* node/engine/reads.h: reads that wait until the local store holds every change completed before
 * they began, and the threads that then run them.
 *
 * A worker first asks reads_may_begin(): on a leader under its lease, and under a read lease
 * (consensus/read_lease.h), it reads from its own snapshot, and reads_verdict() tells whether that
 * may be the answer. Neither needs another thread. Else the read goes to the loop, takes part in
 * the next read index, waits for that slot, and runs on a reader thread. Those that wait are as
 * many as callers of the kernel wait for them: one leaves when its caller no longer does.
 *
 * Why a leader or holder may answer. Be t a moment after the read began at which this host leads
 * and serves, or holds a lease whose bound its snapshot covers. Every change completed before the
 * read began was decided before t. A leader decided it itself, or had decided it when it began to
 * serve, or delegated it and voted for it;
 * a holder acknowledged its slot, or had not to, as it held no lease then: the bound covers
 * it. So its slot is pending here or applied (both are marked before anybody is told), and
 * pending_check() knows of it. */
#ifndef NODE_READS_H
#define NODE_READS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "consensus/paxos.h"
#include "fs/store/read/pending.h"
#include "fs/request.h"
#include "fs/store/store.h"

struct claims;

enum { READER_THREADS = 2 };

/* Leave to read from the own store, as the loop publishes it for all threads. */
struct read_leave {
    /* 0 while there is none; differs between two stretches, and when one changes so that its old
     * parts and its new ones do not go together. */
    _Atomic uint64_t stint;
    _Atomic uint64_t slot; /* a leader's: decided or delegated; a holder's: the lease's bound */
    _Atomic uint64_t until_ns;
    uint64_t stints; /* loop thread */
};

struct reads {
    struct store *store;
    struct pending *pending;
    void (*wake)(void *context);
    void *wake_context;
    struct queue ready; /* for the reader threads */
    pthread_t threads[READER_THREADS];

    pthread_mutex_t lock; /* of the lists, which any thread may shorten */
    /* One list per reason. WAIT_LEADER is ordered by number, and WAIT_APPLY by slot. */
    struct request *waiting[WAIT_READ_REASONS];
    _Atomic uint32_t holding_changes; /* reads that are in WAIT_CONFIRMATION, or leave it to run */
    bool closed;

    uint64_t number; /* of the newest read; loop thread */

    struct read_leave leading, holding;
    atomic_bool is_withheld;
    _Atomic uint64_t lent_until_ns; /* the kernel may believe what it was told, but no longer */

    _Atomic uint32_t user_reads;      /* on the mount, since the core's previous tick */
    enum distant_reads distant_reads; /* loop thread */

    uint64_t node; /* this host's id; 0: it claims nothing */
    bool (*may_read_own)(void *context);
    void *own_context;
};

int reads_init(struct reads *r, struct store *store, struct pending *pending,
               void (*wake)(void *context), void *context);

/* Before the first read: this host is @node; @may_read_own: what it has claimed itself may be read
 * now. Any thread. */
void reads_claim_as(struct reads *r, uint64_t node, bool (*may_read_own)(void *context),
                    void *context);

/* Any thread. True: a read may be tried from a snapshot taken from now on. */
bool reads_may_begin(struct reads *r);
/* Any thread. For how long the kernel may believe what is read from now on; 0: not at all. */
uint64_t reads_lend_ns(struct reads *r);
/* Loop thread, after reads_publish() and every few milliseconds: leave to read ends, or soon will,
 * and the kernel may believe something yet. True once: it is to forget that now. */
bool reads_must_recall(struct reads *r);
/* Any thread. Whether what was read from @reader's snapshot, of which @set tells, is current. */
enum pending_verdict reads_verdict(struct reads *r, struct store_reader *reader,
                                   const struct read_set *set);
/* Any thread. After reading from @reader's snapshot, with what this host has changed ahead over it,
 * before answering: something of @set is claimed there, @by a term that goes on. What its host has
 * answered since may not be here yet, so the read waits. Term 0: the store is damaged there, and
 * cannot tell. */
bool reads_is_claimed(struct reads *r, struct store_reader *reader, const struct read_set *set,
                      struct claimed *by);
/* Any thread. Runs @request on a reader thread when @reason is over:
 *
 *   WAIT_READ_INDEX    the store holds every change that completed before this call.
 *   WAIT_REPAIR        after reads_on_mended(), the read continues as with WAIT_READ_INDEX.
 *   WAIT_DIRECTORY     after reads_let_go().
 *   WAIT_CLAIM         the generation in `request->claimed` has ended in this host's store.
 *   WAIT_CONFIRMATION  after reads_on_confirmed(). Until the read has run, reads_hold_changes() is
 *                      true, so that a stream of changes cannot starve it. The wake function is
 *                      called whenever that value changes.
 *
 * After the last three, the store may be outdated, and another generation may have begun. */
void reads_enqueue(struct reads *r, struct request *request, enum wait_reason reason);
/* reads_enqueue() with WAIT_READ_INDEX. */
void reads_submit(struct reads *r, struct request *request);
/* Any thread. Runs @request on a reader thread, with the store as it is. */
void reads_run_soon(struct reads *r, struct request *request);
void reads_let_go(struct reads *r);
bool reads_hold_changes(struct reads *r);
/* No change is unconfirmed. Any thread; runs no request in the caller. */
void reads_on_confirmed(struct reads *r);
/* End @request with -ECANCELED if its turn has not come. May come before reads_submit(), not after
 * the callback. */
void reads_cancel(struct reads *r, struct request *request);

/* Loop thread. Publish what the core says, before any effect of the same step is performed: a
 * hand-over must not overtake it. */
void reads_publish(struct reads *r, const struct paxos_view *view);
/* Loop thread. While @is_withheld, reads use no lease, and ask for a read index again. */
void reads_withhold(struct reads *r, bool is_withheld);
/* Loop thread: take what came in. Returns the number to give the core's EVENT_READ, or 0 if none.
 */
uint64_t reads_gather(struct reads *r);
/* Reads up to @number may run once @slot is applied; @applied: as of reads_on_applied(). */
void reads_on_index(struct reads *r, uint64_t number, uint64_t slot, uint64_t applied);
/* True when reads wait for the store: reads_on_applied() is worth a call. */
bool reads_wait_for_store(struct reads *r);
/* True when a read waits for something that applying a slot may bring about. */
bool reads_need_store(struct reads *r);
/* The store can be read, and applied through @applied. */
void reads_on_applied(struct reads *r, uint64_t applied);
/* Reads wait for the end of a term: reads_on_terms() is worth a call after each commit. */
bool reads_wait_for_terms(struct reads *r);
/* Loop thread. The store has @terms now. */
void reads_on_terms(struct reads *r, struct claims *terms);
/* How many wait for @term, and for which directory the first does. */
uint32_t reads_wait_for(struct reads *r, uint64_t term, uint64_t *dir);
/* Loop thread: what was damaged is whole, or will not be. */
void reads_on_mended(struct reads *r);
/* End every read that waits, and every later one, with @error; stop the threads. */
void reads_stop(struct reads *r, int error);

#endif
