/* state/wal/wal_thread.h: the log thread: owns the wal; one sync per batch, then tells the loop.
 *
 * Group commit: while one sync runs, records gather; no delay is added when idle. */
#ifndef NODE_LOGGER_H
#define NODE_LOGGER_H

#include "base/histogram.h"
#include "state/wal/wal.h"

struct wal_thread;

struct wal_thread_callbacks {
    void *context;
    /* From the log thread. Every PERSIST numbered <= @number is durable; a PERSIST_DECIDED, which
     * is a hint, counts at once when nothing before it waits for a sync, and goes to disk with the
     * next. */
    void (*on_durable)(void *context, uint64_t number);
    /* From the log thread: the answer to wal_thread_read(). @pvalues ascending; the callee owns the
     * command references, not the array. @slot_first: the log gives no slot below; 0: it has them
     * all, from the first one on. */
    void (*on_read)(void *context, uint32_t to, uint64_t slot_first, struct pvalue *pvalues,
                    uint32_t count);
    /* From the log thread: the disk failed; no record after the last on_durable is to be trusted.
     */
    void (*on_failure)(void *context, int error);
};

/* Takes @w. 0, or -errno: @w stays the caller's. */
int wal_thread_start(struct wal *w, const struct wal_thread_callbacks *callbacks,
                     struct wal_thread **out);
/* As wal_thread_start(), with another bound than LOG_BYTES_MAX and LOG_SLOTS_MAX. */
int wal_thread_start_with(struct wal *w, const struct wal_bound *bound,
                          const struct wal_thread_callbacks *callbacks, struct wal_thread **out);
/* Changes the bound's bytes, from the next checkpoint on. Any thread. */
void wal_thread_set_bound(struct wal_thread *l, uint64_t bytes);
/* Any one thread (the loop). A reference to the command is taken. Never blocks; bounded by what the
 * core keeps in memory. */
void wal_thread_append(struct wal_thread *l, const struct persist *record);
/* Make all appended so far durable: called once per batch, after the appends. */
void wal_thread_commit(struct wal_thread *l);
/* Read decided slots for member @to; one answer, of at most ENTRIES_MAX slots and MESSAGE_BYTES. */
void wal_thread_read(struct wal_thread *l, uint32_t to, uint64_t first, uint64_t last);
/* Slots <= @slot may go: every member has them durably, or they came with a snapshot. */
void wal_thread_collect(struct wal_thread *l, uint64_t slot);
/* The own durable checkpoint covers @slot: what is beyond the bound may go up to there, whoever
 * lags. */
void wal_thread_checkpointed(struct wal_thread *l, uint64_t slot);
/* @slot and all after it stay, also beyond the bound, until this is called again; 0: nothing does.
 * But where there is no room for what comes next, the oldest makes it. */
void wal_thread_keep(struct wal_thread *l, uint64_t slot);

struct wal_thread_view {
    struct wal_view wal;
    struct histogram_view syncs; /* one write and one fdatasync each */
    uint64_t sync_ns_max;
    uint64_t busy_ns; /* when the thread last made progress with its tasks; 0: it has none */
    uint64_t queued_records, queued_bytes;
};
void wal_thread_view(struct wal_thread *l, struct wal_thread_view *view);
/* Sync what is queued, stop the thread, close the wal. */
void wal_thread_stop(struct wal_thread *l);

#endif
