/* node/transfer/compactor.h: writes the own store anew, without what is free in it, while it is in
 * use.
 *
 *   1. A thread copies the state into a directory of its own. What is applied from then on is kept
 *      in a file (node/transfer/backlog.h), and applied to the copy too. Once the copy has caught
 *      up, further commands wait in a queue in memory.
 *   2. The copy is synced: it is what a restart would find after the exchange. Until that is done
 *      the store makes no checkpoint.
 *   3. The owner makes the store quiet; the last slots are applied; the copy takes the store's
 *      place, for which the rename of `checkpoint` is the switch.
 *   4. The store goes on; what was replaced is deleted.
 *
 * A crash at any point leaves the one state or the other, and a directory that the next start
 * removes. Loop thread, unless said otherwise. */
#ifndef NODE_COMPACTOR_H
#define NODE_COMPACTOR_H

#include "consensus/command.h"
#include "fs/store/store.h"

/* The compaction fails if the commands in the queue exceed this size. */
#define COMPACTOR_BYTES (128 * MIB)

enum compactor_phase {
    COMPACTOR_COPYING,
    COMPACTOR_SETTLED,   /* make the store quiet, once the log holds compactor_slot() durably */
    COMPACTOR_EXCHANGED, /* the store may go on */
    COMPACTOR_DONE,
    COMPACTOR_FAILED, /* nothing has happened, unless `is_final` */
};

struct compactor_result {
    int error;         /* 0 or -errno; -ECANCELED */
    const char *doing; /* what failed */
    bool is_final;     /* the store can be used no more: stop the node */
    uint64_t bytes_before, bytes_after;
};

struct compactor;

/* @wake: the phase has changed. From another thread. NULL: no memory. */
struct compactor *compactor_new(struct store *s, const char *state_dir, void (*wake)(void *context),
                                void *context);
/* Call this once the store thread tells what it applies. 0 or -errno. */
int compactor_start(struct compactor *c);
/* From the store thread: applied and committed. In slot order, each one from the start on. */
void compactor_on_applied(struct compactor *c, uint64_t slot, uint64_t time_ns,
                          struct command *command);
enum compactor_phase compactor_phase(const struct compactor *c);
uint64_t compactor_slot(const struct compactor *c);
/* Returns the bytes copied so far. */
uint64_t compactor_copied(const struct compactor *c);
/* After COMPACTOR_SETTLED: the store is quiet, and stays so until the phase changes. */
void compactor_on_quiet(struct compactor *c);
/* Makes the compaction fail soon, unless the exchange has begun. */
void compactor_cancel(struct compactor *c);
/* Waits for the thread, if it was started. @result may be NULL. */
void compactor_free(struct compactor *c, struct compactor_result *result);

#endif
