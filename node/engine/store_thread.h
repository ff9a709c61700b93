/* node/engine/store_thread.h: the store thread: applies decided slots in order, in batches, and
 * answers the requests it applied. A second thread writes checkpoints, so that no batch waits for a
 * sync.
 */
#ifndef NODE_STORER_H
#define NODE_STORER_H

#include "consensus/pvalue.h"
#include "fs/store/records/damage.h"
#include "fs/store/read/pending.h"
#include "fs/store/store.h"

#define CHECKPOINT_INTERVAL_NS (5 * NS_PER_S)
/* A checkpoint writes about 100 KiB by itself. While slots keep arriving, it is put off until a
 * restart would have to replay this much, which takes some 30 ms. */
#define CHECKPOINT_PAUSE_NS        (2 * NS_PER_S) /* without a slot; ends that */
#define CHECKPOINT_PUT_OFF_NS      (60 * NS_PER_S)
#define CHECKPOINT_PUT_OFF_CHANGES 1000
#define CHECKPOINT_PUT_OFF_BYTES   (4 * MIB)
#define CHECKPOINT_NEVER       UINT64_MAX /* what they cost can be measured so; log and store grow */

/* Bytes. The more often there is a checkpoint, the more it is in the way of the log's syncs; the
 * less often, the more room log and store take. */
struct store_thread_bounds {
    uint64_t commands;  /* until a checkpoint is due; CHECKPOINT_BYTES on a large disk */
    uint64_t held_back; /* of the store's file waiting for reuse, until one is due as well */
    /* Commands since one has begun, or 2 * held_back: nothing is applied until it has ended. */
    uint64_t commands_meanwhile;
};

/* On a full disk what is decided waits, and is tried again. */
#define STORE_AGAIN_MS 100
#define STORE_AWAIT_NS (20 * NS_PER_MS)

struct store_thread;

struct store_thread_callbacks {
    void *context;
    struct pending *pending; /* hears what is committed, before anybody else does */
    /* After each commit, before all that follows; may be NULL. Store thread. */
    void (*on_committed)(void *context);
    /* All from the store thread, after the commit, in slot order; for each slot first the result,
     * if the command is of this node, then its changes. */
    /* Each slot, before its result; may be NULL. */
    void (*on_applied)(void *context, uint64_t slot, uint64_t time_ns, struct command *command,
                       const struct store_applied *result);
    void (*on_result)(void *context, const struct command *command, uint64_t decided_ns,
                      const struct store_applied *result);
    void (*on_change)(void *context, const struct fs_change *change);
    /* Each FS_DATA and FS_RIGHTS_SET, and each move of a directory to another parent, before each
     * attempt to commit it. The change has no valid name yet. May be NULL. */
    void (*before_commit)(void *context, const struct fs_change *change);
    /* All is told of every slot up to @slot. From the store thread; may be NULL. */
    void (*on_told)(void *context, uint64_t slot);
    /* store_applied() or store_checkpointed() moved. From either thread. */
    void (*on_progress)(void *context);
    /* Wait until PERSIST @number is durable. From the checkpoint thread, or store_thread_stop()'s
     * caller. False: the log failed, and never will be. */
    bool (*wait_durable)(void *context, uint64_t number);
    /* The store is quiet, as store_thread_pause() asked. From the store thread. */
    void (*on_paused)(void *context);
    /* The result of store_thread_repair(): as store_repair(), but for a disk that failed. NULL:
     * never asked for. From the store thread. */
    void (*on_repaired)(void *context, int rc);
    /* The local disk failed: what is not committed is lost here. From either thread. */
    void (*on_failure)(void *context, const char *doing, int error);
};

/* @s stays the caller's. @node_id tells own commands. 0 or -errno. */
int store_thread_start(struct store *s, uint64_t node_id, const struct store_thread_bounds *bounds,
                       const struct store_thread_callbacks *callbacks, struct store_thread **out);
/* Any thread. */
void store_thread_set_bounds(struct store_thread *s, struct store_thread_bounds bounds);
/* Loop thread, in slot order. A reference to the command is taken. Never blocks: the core bounds
 * what is decided and not applied. @persisted: the PERSISTs of this slot are numbered no higher; a
 * checkpoint that covers it waits for them. */
void store_thread_apply(struct store_thread *s, const struct pvalue *decided, uint64_t persisted);
/* Hand over what was given up to slot @through: all at once, so that one transaction
 * has it. With 64 changes in flight, this saves 40 % of the CPU time (bench/stream). */
void store_thread_commit(struct store_thread *s, uint64_t through);
/* Blocks until @slot is applied and announced, but at most for STORE_AWAIT_NS. */
void store_thread_await(struct store_thread *s, uint64_t slot);
/* Look whether a checkpoint is due though nothing is decided. Loop thread, now and then. */
void store_thread_tick(struct store_thread *s);
/* Applies no slot before @until_ns, or before the next store_thread_repair(). 0 ends the wait. */
void store_thread_hold(struct store_thread *s, uint64_t until_ns);
/* Readers get to see the state after @slot, if that is not applied yet. */
void store_thread_end_batch_at(struct store_thread *s, uint64_t slot);
/* Loop thread: be quiet after the batch at hand and the checkpoint under way, then say so
 * (on_paused); nothing of the store is then changed here until store_thread_resume(). What is
 * decided meanwhile waits. */
void store_thread_pause(struct store_thread *s);
/* Loop thread: go on. Of what waits, the slots that the store holds by now are dropped, without a
 * result or a change. */
void store_thread_resume(struct store_thread *s);
/* Loop thread: write @value, whose memory is taken, in the place of the damaged @record
 * (fs/store/maintenance/repair.h) between two batches. One at a time, until on_repaired().
 * A chunk of a later slot than the store's waits until exactly that slot is applied. */
void store_thread_repair(struct store_thread *s, const struct damaged *record, uint8_t *value,
                         size_t size);
struct store_thread_view {
    uint64_t queued;       /* decided slots that wait to be applied */
    uint64_t transactions; /* since the start */
    uint64_t slots;        /* applied in them */
};
/* Any thread. */
void store_thread_view(struct store_thread *s, struct store_thread_view *view);
/* Orphans that nobody holds wait to be reaped. Any thread. */
bool store_thread_has_garbage(const struct store_thread *s);
/* Apply what is queued, write a last checkpoint, stop both threads. */
void store_thread_stop(struct store_thread *s);

#endif
