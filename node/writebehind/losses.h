/* node/writebehind/losses.h: records write-behind losses and keeps them visible until an
 * administrator acknowledges them.
 *
 * A loss is first written to the file STATE/losses, which needs no majority. The host then copies
 * it to the replicated list (fs/store/read/loss_list.h) and closes the local entry. Each host
 * reports the open entries of both lists.
 *
 * Closed entries stay in the file, so a generation that is reported again after a restart of the
 * daemon is counted once. Loop thread, except where noted. */
#ifndef NODE_WRITEBEHIND_LOSSES_H
#define NODE_WRITEBEHIND_LOSSES_H

#include "fs/store/read/loss_list.h"
#include "node/host/host.h"

struct losses_view {
    uint64_t own_changes_total; /* lost by this host, acknowledged or not */
    uint64_t changes;           /* the sum over `losses` */
    uint32_t count;
    struct loss losses[2 * LOSSES_MAX]; /* unacknowledged, of all hosts, the newest first */
};

struct losses {
    struct host *host;

    pthread_mutex_t lock; /* guards the next three fields and the file */
    struct loss_list own;
    uint64_t own_changes_total;
    bool is_unsaved; /* writing the file failed, and is retried */

    bool is_submitted;     /* a command is in flight */
    struct loss submitted; /* the argument of FS_RECORD_LOSS */
    uint64_t next_try_ns;

    /* `paxfs ahead acknowledge` */
    struct admin_request *request;
    struct losses_view acknowledged; /* the losses that the request covers */
};

/* Reads STATE/losses. The file exists only after a loss, so an unreadable file is reported as a
 * loss of an unknown number of changes. */
void losses_open(struct losses *l, struct host *host);
/* Records durably that this host has lost @changes of the claim generation @generation. Does
 * nothing if that generation is already recorded. Any thread. */
void losses_record(struct losses *l, uint64_t generation, uint64_t changes);
/* Replicates local entries and continues an acknowledgement. Every tick, even while the core is
 * absent or paused. @losses: a struct losses. */
void losses_tick(void *losses);
/* `paxfs ahead acknowledge`: replies with the key `losses`, the losses that it has acknowledged. */
void losses_on_acknowledge(void *losses, struct admin_request *r, const msgpack_object *params);

void losses_view(struct losses *l, struct losses_view *view);
/* Packs the key `losses`. */
void losses_pack(struct buffer *b, const struct losses_view *view);

#endif
