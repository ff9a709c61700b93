/* node/transfer/snapshots.h: installs snapshots from other members, and sends snapshots of the
 * local store. An installation has these steps:
 *
 * 1. The snapshot, or its difference from the store, is complete and lies next to the store. The
 *    store thread is asked to pause.
 * 2. The snapshot's slot is recorded durably. The log may contain losing votes for the slots that
 *    the snapshot covers, and must never be read for them again, even after a crash before step 4.
 * 3. The store is replaced or patched; from now on, a restart finds the new store.
 * 4. The core is notified, and the log is truncated through the slot.
 *
 * Loop thread, unless noted. */
#ifndef NODE_TRANSFER_SNAPSHOTS_H
#define NODE_TRANSFER_SNAPSHOTS_H

#include "node/host/host.h"
#include "node/transfer/compactions.h"
#include "node/transfer/snapshot_receive.h"
#include "node/transfer/snapshot_send.h"
#include "node/transfer/stub_pin.h"

struct snapshots {
    struct host *host;
    struct compactions *compactions;
    struct snapshot_send *send;       /* NULL: there is no core */
    struct snapshot_receive *receive; /* NULL: there is no core */
    bool is_blank;                    /* this host has no state to send */
    bool awaits_donor;                /* it is blank, and knows no member that has a store */
    uint32_t wanted_seat;             /* the member that the core has named last */
    bool is_whole; /* a snapshot is complete, and the store thread must be asked to pause */
    struct room_mark room_before_sends;
    struct stub_pin stub_pin;
    uint64_t sends_slot, kept_slot; /* the log is kept from there for sends, and in all; 0: not */
    uint64_t discard_ns;            /* when the data of an interrupted transfer is deleted */
    void *context;
    /* In the receiver's thread: a name or inode that the kernel holds has changed. */
    void (*on_change)(void *context, const struct fs_change *change);
    /* In the receiver's thread, while the store thread is paused and @previous is still open. */
    void (*on_replaced)(struct host *h, struct store *previous);
    /* Called before an installation, when the snapshot is complete, and after the installation. */
    void (*on_whole)(void *context);
    void (*on_installed)(void *context);
};

/* Collects the unlinked inodes that this host's session may hold (fs/fuse/tables/inode_refs.h).
 * Returns 0 or -errno. */
int snapshots_find_orphans(struct host *h);
/* Call before the core starts. @is_blank: this host has no state to send. Returns 0 or -errno. */
int snapshots_open(struct snapshots *s, bool is_blank);
/* Fetches a snapshot for the core from the member @from, or from another if it has none. */
void snapshots_on_wanted(struct snapshots *s, uint32_t from);
void snapshots_on_message(void *snapshots, uint32_t seat, const struct peer_message *m);
/* Handles the loss of the connection to member @seat. */
void snapshots_on_gone(struct snapshots *s, uint32_t seat);
/* Handles the threads' results, and ends transfers that time out. Call at least every tick. */
void snapshots_drain(struct snapshots *s);
/* Asks a guest (members/guest.h) for its state. Twice a second; @snapshots: a struct snapshots. */
void snapshots_ask_guest(void *snapshots);
/* Returns true while a snapshot is being sent, which can make the store's file grow fast. */
bool snapshots_is_sending(const struct snapshots *s);
/* Ends transfers that use too much disk space. Call after room_measure(). Returns true if a
 * snapshot is about to replace the local store, which frees space. */
bool snapshots_check_space(struct snapshots *s);
/* Before the store's thread stops. */
void snapshots_stop(struct snapshots *s);

#endif
