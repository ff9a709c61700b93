/* fs/exchange/exchange_internal.h: the state behind exchange.h. The functions here need the mutex.
 *
 * A serial is the time at which this host made a report, and no two are equal. An echo that is at
 * least `x->serial + 1` therefore answers a report that is made from now on. */
#ifndef FS_EXCHANGE_EXCHANGE_INTERNAL_H
#define FS_EXCHANGE_EXCHANGE_INTERNAL_H

#include <stdatomic.h>

#include "base/scoped_lock.h"
#include "fs/exchange/exchange.h"

/* A file in this host's list of changed files. */
struct listed_file {
    struct changed_file file; /* ino 0: the entry is free */
    uint64_t since;           /* all reports from this serial on have it */
    uint64_t changed_ns;      /* when a promise about it was last of use; 0: never */
    uint32_t waits, pins;
};

struct exchange_peer {
    uint64_t node; /* 0: there is none */

    /* Its last report. Only the loop changes it. */
    struct file_report last;
    struct changed_file changed[REPORT_CHANGED_MAX];
    struct used_file used[REPORT_USED_MAX];
    uint64_t received_ns;

    /* This host's reports to it. */
    uint64_t sent, asked; /* the last serial, and the last with `wants_reply` */
    uint64_t complete;    /* the last serial with `is_complete` */
    uint64_t echoed;      /* the last echo */
    uint64_t greeting;    /* the first serial since the return that makes it wait; 0: none yet */
    bool was_excused;
    bool is_due, wants_reply;                     /* the next one */
    struct changed_file owed[REPORT_CHANGED_MAX]; /* what the last one has left unsettled */
    uint32_t owed_count;

    uint64_t silence_ns; /* excludes the time in which this host did not run */
    bool is_silent, is_heard_by_others;
};

struct exchange {
    pthread_mutex_t lock;
    void (*wake)(void *context);
    void *context;
    uint64_t life, self, started_ns, ticked_ns, serial;
    uint64_t returning_until_ns;
    _Atomic uint32_t peer_mask;
    atomic_bool is_due, is_owing;
    struct exchange_peer peers[MEMBERS_MAX];
    struct listed_file listed[REPORT_CHANGED_MAX];
    struct exchange_wait *waits;
    struct {
        uint64_t generation, first, last;
    } made;
};

/* Returns nullptr if @ino is not listed. */
struct listed_file *exchange_find(struct exchange *x, uint64_t ino);
/* Removes and returns the waits that have ended. Pass them to exchange_finish(). */
[[nodiscard]] struct exchange_wait *exchange_advance(struct exchange *x, uint64_t now_ns);
/* Without the mutex. */
void exchange_finish(struct exchange_wait *ended);

#endif
