/* node/locks/absence.h: protects the files of a returning host from a late expiry of its session.
 *
 * An expiry (node/locks/expiry.h) can be decided long after a leader has submitted it, unless a
 * later command of the session precedes it. A host that may have been taken for silent or stalled
 * therefore has a barrier applied before it serves reads. Leases and read indexes prove that the
 * leader hears this host, so it needs no barrier in normal operation.
 *
 * Loop thread, except where noted. */
#ifndef NODE_LOCKS_ABSENCE_H
#define NODE_LOCKS_ABSENCE_H

#include "node/host/host.h"

struct absence {
    struct host *host;
    _Atomic uint64_t heard_ns;     /* no leader counts this host's silence from an earlier time */
    _Atomic uint64_t silence_ns;   /* the longest possible one that no barrier has followed */
    _Atomic uint64_t stalled_slot; /* the store had a long stall after this slot; 0: none */
    struct {
        uint64_t read; /* the number of its read index; 0: none is outstanding */
        uint64_t sent_ns;
    } probe;
    struct {
        bool is_pending;
        bool is_outdated; /* a stall or a pause of the clock has followed its submission */
        uint64_t sent_ns;
        uint64_t silence_ns; /* the longest possible one that has ended since then */
    } barrier;
};

/* Every few milliseconds; @absence: a struct absence. */
void absence_tick(void *absence);
/* Requests the read index with the number @read from the core. */
void absence_request_index(struct absence *a, uint64_t read);
/* The leader has answered all reads up to the number @read. */
void absence_on_read_index(struct absence *a, uint64_t read);
/* Returns true if a store at @slot may be followed by an expiry for a past absence. Any thread. */
bool absence_risks_expiry(struct absence *a, uint64_t slot);
/* Returns true if reads must wait for that reason. The end of the wait sets `has_progressed`. */
bool absence_await_barrier(struct absence *a, uint64_t slot);

#endif
