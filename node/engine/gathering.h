/* node/engine/gathering.h: decides how long decided slots wait, so that one transaction applies
 * many.
 *
 * A store transaction writes about a dozen pages, whether it has one small change or fifty, and all
 * of them reach the disk. The log already has the slots, so the wait does not affect durability. It
 * causes no stale reads either: a slot stays pending until it is applied (fs/store/read/pending.h),
 * and no host reads another's write-behind changes before their claim generation has ended.
 *
 *   No wait   This host's synchronous commands and removals; claims, membership and the like.
 *   A tick    Other hosts' removals, and their changes that a program here could notice without
 *             making a call, as through a mapping. The first few after a pause do not wait.
 *   Seconds   All other changes, including this host's confirmed write-behind changes. So do a long
 *             series of write-behind removals of small files, and the FS_FORGET that follows them.
 *
 * A host also applies whatever another host reports as applied, so that none appears to lag.
 *
 * Measured gain (bench/network --wear): 20 log lines per second write a ninth of the bytes, and
 * 10 replacements by rename per second a seventh.
 *
 * Pure; owned by the loop thread. */
#ifndef NODE_GATHERING_H
#define NODE_GATHERING_H

#include <stdint.h>

#include "base/limits.h"
#include "consensus/pvalue.h"
#include "fs/command.h"

#define GATHERING_WAIT_NS (9500 * NS_PER_MS)
/* A batch also ends after this long without a slot, in time for the checkpoint that follows a pause
 * (CHECKPOINT_PAUSE_NS). */
#define GATHERING_PAUSE_NS (1400 * NS_PER_MS)
/* After a read that the wait has slowed down, slots wait at most a tick for this long. */
#define GATHERING_READER_NS (10 * NS_PER_S)
/* A series of write-behind removals ends after this long without one. */
#define GATHERING_SERIES_NS (10 * NS_PER_S)

enum {
    /* So many slots with write-behind removals, of any host, precede the long wait of a series. */
    GATHERING_REMOVALS = 8,
    /* The wait for a tick starts after this many remote slots without a pause or a read. */
    GATHERING_STREAM = 8,
    /* A batch of this size is worth a transaction; a larger batch would delay reads. */
    GATHERING_CHANGES_MAX = 64,
    GATHERING_BYTES_MAX = 256 * KIB,
    /* Lock commands do not wait for this long after a request of this host, so a tick adds at most
     * 1 % to the wait for a lock. */
    GATHERING_LOCK_TICKS = 100,
};

/* What the gathering asks about the rest of the daemon. */
struct gathering_host {
    void *context;
    /* A program follows all changes, as `paxfs watch` does. */
    bool (*is_watched)(void *context);
    /* The kernel has something that another host's @change makes outdated. */
    bool (*is_cached)(void *context, const struct fs_command *change);
    /* No call waits for @own, this host's write-behind change or request for a sync in @slot. */
    bool (*is_answered)(void *context, uint64_t slot, const struct fs_command *own);
    /* @removal, a write-behind change or an FS_FORGET, frees little space and concerns no program
     * here. Reads the store. */
    bool (*may_defer)(void *context, const struct fs_command *removal, bool is_own);
};

struct gathering {
    uint64_t node; /* this host's node ID */
    struct gathering_host host;
    uint64_t applied; /* readers of the store see this slot; set by the caller */

    uint64_t last;           /* the newest decided slot */
    uint64_t count;          /* the batch: so many slots up to `last` */
    uint64_t changes, bytes; /* of the batch */
    struct gathered {
        uint64_t decided_ns;
        uint32_t changes, bytes;
    } slots[GATHERING_CHANGES_MAX]; /* by slot; a longer batch is passed on as a whole */
    bool is_awaited;                /* the batch is due now */
    bool ends_with_tick;            /* it is due at the next tick */
    uint64_t applied_elsewhere;     /* the highest slot that another host has reported */

    uint32_t stream;     /* remote slots since the last pause or read */
    bool has_news;       /* a slot was decided since the last tick */
    uint32_t lock_ticks; /* until lock commands may wait again */
    uint64_t read_until_ns;

    uint64_t removals;        /* write-behind slots of the current series that may free space */
    uint64_t series_until_ns; /* when that series ends */
    uint64_t removal_slot;    /* the latest of them that may wait long */
    uint64_t unchecked_slot;  /* the store must have this slot before may_defer() is reliable */
    uint64_t forget_slot;     /* the latest in which this host has released orphans */
};

/* Adds the next decided slot to the batch. */
void gathering_add(struct gathering *g, const struct pvalue *decided, uint64_t now_ns);
/* Call every few milliseconds. */
void gathering_on_tick(struct gathering *g);
/* A read waits for the store. @has_lease: it would not wait if every slot were applied. */
void gathering_on_read(struct gathering *g, bool has_lease, uint64_t now_ns);
/* This host submits @command. A plain no-op means that a call waits for the earlier slots. */
void gathering_on_submit(struct gathering *g, const struct command *command);
/* Another host has applied @slot. */
void gathering_on_report(struct gathering *g, uint64_t slot);
/* Makes the batch due. */
void gathering_end(struct gathering *g);
/* Returns the slot up to which the batch must be passed to the store now, or 0. These slots leave
 * the batch. */
uint64_t gathering_take(struct gathering *g, uint64_t now_ns);

#endif
