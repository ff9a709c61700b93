/* state/wal/wal_mirror.h: a copy of the log's unsynced records, in memory that outlives the daemon.
 *
 * A voter reports a vote before it has synced it (consensus/witness.h), and a call may return
 * because of that report. Each vote is therefore first copied into a ring in the holder's memory
 * (node/host/takeover_state.h), where it stays until it is durable. After a crash, the next daemon
 * appends the ring to the log. The ring is not a file, because a frozen or full disk must not block
 * the loop.
 *
 * If the ring is full, or if no process would preserve it, a vote may be reported only after its
 * sync: see wal_mirror_uncovered().
 *
 * The daemon can be killed between any two writes. A record is copied before `end` includes it, and
 * is overwritten only after `first` excludes it. Loop thread. */
#ifndef STATE_WAL_WAL_MIRROR_H
#define STATE_WAL_WAL_MIRROR_H

#include <stdatomic.h>

#include "state/wal/wal.h"

#define WAL_MIRROR_BYTES (16 * MIB)

/* All zeros is the initial state. */
struct wal_mirror_memory {
    _Atomic uint64_t layout; /* the other fields are valid only if this matches the program */
    _Atomic uint64_t node, life;
    _Atomic uint64_t first, end; /* byte positions, which only grow; first >= end: empty */
    uint8_t ring[WAL_MIRROR_BYTES];
};

struct wal_mirror {
    struct wal_mirror_memory *memory; /* NULL: there is no holder */
    bool is_preserved;                /* the memory would survive a crash of this daemon */
    uint64_t decided;                 /* slot of the last PERSIST_DECIDED */
    uint64_t last, omitted, durable;  /* PERSIST numbers: last record, last not copied, synced */
};

/* Empties @memory for incarnation @life of @node. `is_preserved` begins as false. */
void wal_mirror_init(struct wal_mirror *m, struct wal_mirror_memory *memory, uint64_t node,
                     uint64_t life);
/* Call after each step of the core, before its view or its @effects are used. */
void wal_mirror_on_step(struct wal_mirror *m, const struct effects *effects);
/* The log is durable through PERSIST @number. */
void wal_mirror_on_durable(struct wal_mirror *m, uint64_t number);
/* Returns the number of the last PERSIST that a crash of the daemon would lose, or 0. No vote may
 * be reported until that PERSIST is durable. */
uint64_t wal_mirror_uncovered(const struct wal_mirror *m);

struct wal_mirror_restore {
    const struct wal_mirror_memory *memory;
    uint64_t node, life; /* the last incarnation that has used the log */
    /* Called while the disk has no space for the records; the write is then repeated. */
    void (*wait_for_space)(void);
};

/* Appends the records that the incarnation left in memory to @wal, which was just opened, syncs it,
 * and updates @recovered. Can be repeated after a crash. The memory of any other incarnation is
 * ignored, because the log has changed since. Returns the number of records, or -errno. */
int wal_mirror_restore(const struct wal_mirror_restore *from, struct wal *wal,
                       struct wal_recovered *recovered);

#endif
