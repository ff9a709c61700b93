/* state/shares.h: how much of a host's disk is for what. Pure; any thread. */
#ifndef NODE_SHARES_H
#define NODE_SHARES_H

#include <stdint.h>

#include "base/limits.h"

/* With a HELD_BACK_BYTES of 64 MiB, small synced writes cause one checkpoint per second, and take
 * 1.3 ms instead of 0.74 ms (bench/growth). */
#define CHECKPOINT_BYTES (64 * MIB)
#define HELD_BACK_BYTES  (256 * MIB)

struct shares {
    uint64_t segment;    /* of the log: the size of its files */
    uint64_t log;        /* the log is dropped beyond that, whoever lags; and no more is applied
                            while a checkpoint is written */
    uint64_t log_whole;  /* bytes of all its files: with what no checkpoint covers, and the next */
    uint64_t held;       /* commands that are not applied yet, which the log has already */
    uint64_t ahead;      /* slots; what is missing before a vote may take a part of the reserve */
    uint64_t checkpoint; /* bytes of commands after which a checkpoint is due */
    uint64_t held_back;  /* bytes of freed pages after which it is due, too */
    uint64_t slack;      /* of the store's file: freed pages that a checkpoint keeps from reuse */
    uint64_t watch;      /* the history of change events (node/watch/watch_log.h) */
    uint64_t reserve;    /* for others, and for what a full filesystem still does */
    uint64_t
        floor; /* with less than that free the host takes no part; see node/space/capacity.c */
};

/* What hosts change ahead of the log is answered before anybody looks for room: so much is set
 * aside for each member. Where there is less than ten times as much for all, nothing is set aside,
 * and nobody works ahead. */
#define SHARES_AHEAD (32 * MIB)

/* The shares of a disk of @total bytes, however small. */
struct shares shares_of(uint64_t total);
/* The same for an arbiter, which has little memory and frees its log in small steps. */
struct shares shares_of_arbiter(uint64_t total);
/* The log is there already, in files of @size bytes. */
void shares_take_segment(struct shares *s, uint64_t size);
/* Bytes for files on a disk where @available is free or taken by the own log, store and
 * history of change events. */
uint64_t shares_for_files(const struct shares *s, uint64_t available);
/* What remains of these @bytes once there is room for the work ahead of @members. */
uint64_t shares_beside_ahead(uint64_t bytes, uint32_t members);
/* They may work ahead while as much is free. */
uint64_t shares_least_for_ahead(uint32_t members);

#endif
