/* fs/wait_reason.h: the reasons for which a request waits.
 *
 * Each list of waiting requests has its own owner and lock. The owner stores the reason when it
 * adds a request, and WAIT_NONE when it removes it. `paxfs ps` reads the reason without any of
 * those locks, so the fields are atomic. They serve only for reports: no decision depends on them.
 */
#ifndef FS_WAIT_REASON_H
#define FS_WAIT_REASON_H

#include <stdatomic.h>
#include <stdint.h>

enum wait_reason {
    WAIT_NONE, /* a thread works on the request, or is blocked until the queue has room for it */

    /* Reads (node/engine/reads.h). The frontend chooses among the first five. */
    WAIT_READ_INDEX,   /* for the loop to request a read index */
    WAIT_REPAIR,       /* for the repair of a corrupt record, and then for a read index */
    WAIT_DIRECTORY,    /* until a directory is unblocked (fs/fuse/cache/kcache.h) */
    WAIT_CLAIM,        /* for the end of a claim generation; changes also wait for this */
    WAIT_CONFIRMATION, /* for a majority to accept write-behind changes; likewise */
    WAIT_LEADER,       /* for the read index that the loop has requested */
    WAIT_APPLY,        /* until the slot of that read index is applied */

    /* Reads and changes on a light member (node/light/fetches.h). */
    WAIT_FETCH, /* for file data from a full member */

    /* Write-behind (node/writebehind/writebehind.h). */
    WAIT_BUFFER,  /* until the write buffer can take the change */
    WAIT_BARRIER, /* until earlier write-behind changes are applied, or chosen */

    /* Synchronous changes (node/engine/clients.h). */
    WAIT_SEQUENCE, /* for a sequence number */
    WAIT_RESULT,   /* until the command is decided and applied */
    WAIT_SPACE,    /* until deleted files have freed space */

    /* The frontend; the node does not have the request. */
    WAIT_PAGES,       /* until the kernel's copy of the file is corrected (fs/fuse/settle.h) */
    WAIT_HOSTS,       /* for other hosts that may use the file (fs/exchange/exchange.h) */
    WAIT_FENCE,       /* for the end of a fence (fs/fuse/locks/fencing.h) */
    WAIT_ABANDONED,   /* an unlock, for the end of the changes whose callers have gone */
    WAIT_LOCK_WRITER, /* behind an exclusive request (fs/fuse/locks/lock_yield.h) */
    WAIT_LOCK_TURN,   /* behind other lock commands for the file (fs/fuse/lock_queue.h) */
    WAIT_DATABASE,    /* until another host closes a database (fs/fuse/sqlite/turns.h) */
    WAIT_LOCK,        /* until another owner releases a lock */
};

#define WAIT_READ_REASONS (WAIT_APPLY + 1)

static inline bool wait_is_in_node(enum wait_reason reason)
{
    return reason != WAIT_NONE && reason < WAIT_PAGES;
}

/* The details are stored before the reason, and must be loaded after it. */
struct wait_state {
    _Atomic enum wait_reason reason;
    _Atomic uint64_t generation;      /* of WAIT_CLAIM */
    _Atomic uint64_t slot;            /* of WAIT_APPLY */
    _Atomic uint64_t epoch, sequence; /* of WAIT_RESULT */
};

#endif
