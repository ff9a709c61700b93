/* state/wal/wal.h: the write-ahead log on disk: segments of records, batches with one checksum and
 * one sync each. One thread at a time; state/wal/wal_thread gives it its own.
 *
 * A directory holds segments of WAL_SEGMENT_SIZE, preallocated and recycled rather than deleted. A
 * batch is {magic, use number of the segment, batch number, size, XXH3} and its records; it is
 * written only after the sync of the one before returned. A bad last batch is a torn tail and ends
 * the log; a bad batch before a good later one is corruption: reported, never cut off. Every
 * segment begins with the promise, the collected mark and decided-through, so a segment may go once
 * all votes in it are at or below the durable checkpoint and the collected mark. */
#ifndef NODE_WAL_H
#define NODE_WAL_H

#include <stddef.h>

#include "consensus/effects.h"
#include "state/wal/wal_summary.h"

#define WAL_SEGMENT_SIZE (64 * MIB)

struct wal;

/* The result of replaying the log. */
struct wal_recovered {
    struct ballot promised;
    uint64_t decided_through; /* highest of PERSIST_DECIDED and PERSIST_DECISION */
    uint64_t collected;       /* slots <= collected have left the log */
    uint64_t slot_max;        /* highest slot with a pvalue; 0 none */
    bool fresh;               /* the log was made by this call: this node never promised, voted, nor
                                 gave a lease; false from the second start on, records or none */
    uint64_t torn_bytes; /* bytes of a torn tail that was cut off, as far as its header arrived;
                            0 mostly */
};

/* Open @dir (created if missing), replay what is there, and make durable what replay found. 0;
 * -EBADMSG: corruption before the synced end (@error says file and offset): this node must not vote
 * with what is left; -EPROTO: it is of a level that this program does not know; -errno. */
int wal_open(const char *dir, struct wal **out, struct wal_recovered *recovered, char *error,
             size_t error_size);

struct wal_options {
    /* Of a new log: WAL_SEGMENT_SIZE, or a few times smaller on a small disk. */
    uint64_t segment_size;
    /* Kept up to date while the log is open; NULL: none. The oldest segments are not read if their
     * summaries show no slot above @checkpointed, the slot of the store's durable checkpoint.
     * wal_read() reads such a segment when it needs it, and collects it if it is corrupt. */
    struct wal_summaries *summaries;
    uint64_t checkpointed;
};
/* As wal_open(), with @options. */
int wal_open_sized(const char *dir, const struct wal_options *options, struct wal **out,
                   struct wal_recovered *recovered, char *error, size_t error_size);

/* Whether @dir holds a log, good or damaged. */
bool wal_is_born(const char *dir);

/* Note durably in @dir, a log that is there, of what level its records are (base/level.h): programs
 * that do not know it refuse the log. Any thread, also while the log is in use. 0 or -errno. */
int wal_set_level(const char *dir, uint32_t level);

/* Add a record to the batch in memory. Takes nothing; copies. 0, or -errno as wal_sync: a batch
 * that has no room left (8 MiB) is written and synced on the way. */
int wal_append(struct wal *w, const struct persist *record);
/* Bytes waiting in the batch; 0: nothing was appended since the last sync. */
uint64_t wal_batched(const struct wal *w);
/* Write the batch and fdatasync. 0; -ENOSPC: there is no room to begin another segment: nothing was
 * written, nothing is lost, and the same may be tried again later; -EDQUOT: a quota has refused
 * the segment or the batch, and the same applies; any other -errno: the disk failed: stop the node,
 * never try again. A disk that gets full while a batch is written is -EIO. */
int wal_sync(struct wal *w);

/* The last value the log holds for each slot first..last, ascending, decided or not (the caller
 * knows which are): calls @each with a pvalue whose command is new (the callee owns the reference
 * it is given). Stops after @bytes_max command bytes or when @each returns non-zero. Slots not held
 * are left out. 0 or -errno; -EBADMSG where a record no longer matches its checksum. A negative
 * result of @each is returned. */
int wal_read(struct wal *w, uint64_t first, uint64_t last, uint64_t bytes_max,
             int (*each)(void *context, const struct pvalue *pvalue), void *context);

/* Make the next segment ahead of need, if there is no free one, by about @bytes of it. An error
 * does no harm yet: the same is tried again once it is needed. 0 or -errno. */
int wal_prepare(struct wal *w, uint64_t bytes);
/* After a run of small batches, writes zeros ahead of the end of the log, which makes the next
 * syncs faster. An error does no harm. 0 or -errno. */
int wal_prewrite(struct wal *w);

/* Slots <= @slot may go: whole segments that hold nothing above it are recycled. 0; -ENOSPC as
 * wal_sync(): they stay for now; -errno. */
int wal_collect(struct wal *w, uint64_t slot);
/* Like wal_collect(), but also deletes the free segments. */
int wal_shrink(struct wal *w, uint64_t slot);
/* The part of the log that is kept, however far a member lags. */
struct wal_bound {
    uint64_t bytes, slots;
};
/* The oldest segments without which the log still holds so many bytes, or slots, are given up, if
 * they hold nothing above @slot: the next start does not read them. Those with a slot from @keep on
 * (0: none) can be read until then, or until there is no room; the others are recycled, a few at a
 * time, for removing a file takes a moment. 0; 1: there are more, for the next call; -errno. */
int wal_bound(struct wal *w, const struct wal_bound *bound, uint64_t slot, uint64_t keep);

/* There is no room for the next segment: the oldest one is recycled, if it holds nothing above
 * @slot. 0 or -errno, as wal_collect(). */
int wal_recycle(struct wal *w, uint64_t slot);

struct wal_view {
    uint32_t segments, segments_free;
    uint32_t segment_last; /* the ID of the segment that is being written; 0: none */
    uint64_t segment_size;
    uint64_t bytes;                     /* on disk */
    uint64_t batches, records, written; /* since it was opened; bytes */
    uint64_t batch_last;                /* the number of the last synced batch; 0: none */
    uint64_t slot_first;                /* lowest slot that wal_read can give; 0: none */
    uint64_t collected;                 /* wal_read gives none <= this */
};
void wal_view(const struct wal *w, struct wal_view *view);
void wal_close(struct wal *w);

#endif
