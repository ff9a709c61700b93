/* node/host/host.h: the state that all parts of the daemon share: this host's identity, store, log,
 * connections and consensus core, and its view of the members. Loop thread, unless noted.
 *
 *   host.c               waking the loop, internal commands, failing and stopping
 *   incidents.h          the failures that this host has survived
 *   operator.h           the commands of an administrator
 *   roster.h             the members, their roles and their liveness
 *   room.h               free space on the local disk
 *   takeover_state.h     the state that the next daemon takes over
 *   takeover_progress.h  the slot through which the kernel has been notified */
#ifndef NODE_HOST_HOST_H
#define NODE_HOST_HOST_H

#include <stdatomic.h>
#include <uv.h>

#include "fs/fuse/frontend.h"
#include "node/engine/clients.h"
#include "node/engine/driver.h"
#include "node/engine/reads.h"
#include "node/host/incidents.h"
#include "node/host/takeover_state.h"
#include "node/host/waker.h"
#include "rpc/admin.h"
#include "state/config.h"
#include "state/positions.h"
#include "state/seen.h"
#include "state/shares.h"

struct scrubber;

/* A member's promise to support a feature level (node/members/levels.h). */
struct promise {
    uint32_t level;
    uint64_t life; /* the member's incarnation when it made the promise */
};

/* This host's view of one member. */
struct peer {
    struct peer_status status;       /* as last reported */
    struct peer_host host;           /* as last reported */
    struct keyring keys;             /* the shared ones on its disk, as last reported */
    struct peer_host_keys host_keys; /* as last reported on its present connection */
    struct promise promise;          /* as last reported */
    uint32_t level;   /* highest feature level that it supports, from its last hello; 0: unknown */
    uint64_t told_ns; /* when it last reported its status; 0: never */
    uint64_t lag_slots;              /* its lag when it last reported its status */
    uint64_t stalled_at, stalled_ns; /* its applied slot, and for how long it has lagged there */
    uint64_t lease_asked_ns;         /* when it asked this host for a read lease; 0: never */
    uint64_t refused_ns;             /* when it refused this host's last prevote; 0: it did not */
    struct ballot refused_for;       /* its promise at that time */
    uint64_t node_id, life, process; /* of the last daemon that connected under its name */
    uint64_t rival_process;          /* the last daemon that was refused as a second one */
    char moves_to[ADDRESS_MAX + 1];  /* its new address, until the change is committed */
    bool diverged;                   /* its digest differed from this host's at the same slot */
    bool is_stranger;                /* a different node ID is using its name */
};

/* A node that is not in this host's member list but may have a newer list (members/guest.h). */
struct guest {
    struct transport_member member; /* node_id 0: none */
    uint32_t seat;          /* member index, in the transport only; MEMBERS_MAX: none was free */
    bool is_new;            /* not yet registered with the transport */
    uint64_t met_ns;        /* when it first connected, or was last seen connected */
    uint64_t leaderless_ns; /* since when no leader is known; 0: a leader is known */
};

/* What this host knows of the other cluster after `paxfs recover` (node/members/recovery.h). */
struct recovery_view {
    /* On the recovered host: */
    uint64_t old_cluster_id; /* 0: none */
    char refusal[128];
    struct old_host {
        char name[MEMBER_NAME_MAX + 1];
        uint64_t process, first_ns, last_ns; /* its daemon, and when that has said hello */
    } old_hosts[MEMBERS_MAX];
    /* On the others: */
    uint64_t began_ns;                     /* when it began to dial */
    uint64_t start_change_ms;              /* the time of the last known slot at that moment */
    uint64_t refused_since_ns, refused_ns; /* the present series of refusals */
    bool is_listening;                     /* it was refused at its start, and does not vote yet */
    bool is_rival;                         /* its cluster has worked since the recovery */
};

/* The local disk at the last measurement. */
struct room {
    struct shares shares;
    uint64_t total, available; /* for ordinary users */
    uint64_t divided;          /* the total from which the shares were computed */
    bool is_short;             /* fell below the floor, and has not recovered to twice the floor */
    bool is_paused;            /* the core receives no events because the disk is short */
    bool has_quota_group;      /* as in struct disk_space */
    bool is_delayed;           /* Btrfs counts new data only when it commits, up to 30 s later */
    /* If is_delayed: the range of the own files' size in this period and the previous one, and
     * the last estimate of that size plus the free space. See room_observe(). */
    struct {
        uint64_t least, most;
    } own[2];
    uint64_t period_ns, usable;
};

/* The disk when a long read transaction began; see room_is_needed(). */
struct room_mark {
    uint64_t available, own;
};

/* The FUSE frontend, and the state that persists from one mount to the next. */
struct mount {
    pthread_mutex_t lock; /* guards `frontend`: the store thread uses it, the loop replaces it */
    struct frontend *frontend; /* NULL: not mounted */
    char dir[MOUNT_DIR_SIZE];
    bool read_only, is_buffered, is_relaxed, is_parallel;
    bool is_sync;    /* each change must be durable before its call returns */
    bool is_failing; /* calls fail or wait; reported to the members */
    bool awaits_first_quorum;
    struct lock_policy lock_policy;
    struct inode_refs *inodes; /* inodes that the kernel holds */
    struct operations operations;
    uint64_t earlier_fence_refusals; /* on the previous mounts of this daemon */
};

enum stop_phase { STOP_NOT, STOP_DRAINING, STOP_UNMOUNTING, STOP_SENDING, STOP_CLOSING };

struct host {
    const char *state_dir;
    struct config config;                     /* with the keys in use */
    uint64_t key_changes, stored_key_changes; /* node/members/keys/host_keys.h */
    uint64_t wanted_key; /* the number that `paxfs keys rotate` on this host asks for; 0: none */
    uint64_t started_ns;
    uint64_t process;     /* a random number that identifies this process */
    uint64_t life;        /* incarnation: a number that grows with each start of a daemon */
    uint64_t start_batch; /* the last log batch when this incarnation began */
    struct incarnations incarnations;
    struct seen seen;
    struct positions positions;
    uint64_t unchecked_until_ns; /* see copies_is_checked(); 0: checked */
    bool is_copy; /* the state directory is outdated: the host stops, and ignores all messages */
    struct takeover_state *takeover; /* in shared memory; NULL: there is no holder */
    bool has_session;                /* the previous daemon's session continues */

    uv_loop_t loop;
    struct waker waker; /* wakes the loop when another thread has queued work */

    struct store *store;
    struct wal_thread *wal_thread;
    struct store_thread *store_thread;
    struct transport *transport;
    struct driver *driver; /* the core; NULL until the cluster is formed */
    struct pending *pending;
    struct history *history;
    struct watch_log *watch_log;
    struct clients clients;
    struct reads reads;
    struct writebehind *writebehind;
    struct operator_request *operator_requests; /* the open admin requests that can time out */
    struct operator_command *operator_commands; /* those without a result */
    struct queue submitted;                     /* completed commands of host_submit() */
    struct synced_votes votes;
    struct wal_mirror mirror;
    struct scrubber *scrubber; /* NULL: it could not be started */
    uint64_t elections;        /* number of leader changes observed */

    struct membership membership; /* the loop's copy; version 0: the members listed in config */
    uint32_t self;                /* this host's member index */
    struct peer peers[MEMBERS_MAX];
    struct guest guest;
    uint64_t unlisted_ns; /* when an unknown key last claimed a newer membership; only for advice */
    struct recovery_view recovery;
    bool has_left;     /* this host was removed from the cluster */
    int listen_error;  /* error from listening on this host's new address, or 0 */
    int address_error; /* why it does not listen at all (node/members/own_address.h), or 0 */

    uint64_t applied_told, checkpointed_told; /* slots last reported to the core */
    struct room room;
    struct mount mount;
    struct incidents incidents;
    uint64_t digest_slot, digest[2], digest_nonce; /* the latest local digest, sent to the peers */
    uint64_t light_digest[2];                      /* of the same slot; zero: not known */

    bool is_asking_back; /* the log is lost, and no member has accepted the rejoin yet */
    bool is_quarantined; /* an empty placeholder has replaced a damaged store */
    /* The damaged store and its log are kept, because no other host is known to have the files. */
    bool keeps_damaged;
    bool is_installing; /* a snapshot is being installed; the core is notified afterwards */
    bool is_patching;   /* an incremental snapshot is complete; no export of the store may begin */
    bool is_compacting; /* a compacted copy of the store is being written */
    bool is_backed_up;  /* a backup is being read from the store */
    _Atomic bool store_is_quiet; /* the store thread has paused for a compaction or install */
    _Atomic bool has_progressed; /* the store applied or checkpointed something */

    enum stop_phase stop_phase;
    uint64_t stop_ns;
    bool defers_departure; /* it is stopping, but must still lead (succession.h) */
    int exit_code;
    bool restarts;       /* the process restarts after it has stopped */
    _Atomic int failure; /* negative errno of a broken disk */
    _Atomic(const char *) failure_doing;

    /* Creates the core once the members are known. Returns 0 or -errno. */
    int (*start_core)(struct host *h);
};

/* Makes the loop drain its queues. Any thread. @host: a struct host. */
void host_wake(void *host);
/* Stops the daemon because the disk operation @doing failed. Any thread. @host: a struct host. */
void host_fail(void *host, const char *doing, int error);
/* Gives up the read lease and the leadership before the process exits. It cannot be undone. The
 * mount must not have been released yet, because its kernel caches are invalidated first. */
void host_depart(struct host *h);
/* Begins a clean shutdown of the daemon. */
void host_stop(struct host *h, const char *why);
/* Returns true if this host is the leader and may serve reads. */
bool host_is_serving(const struct host *h);
/* Returns true if this host is serving, or follows a leader. */
bool host_has_leader(const struct host *h);
/* Clears mount.awaits_first_quorum if the host has a quorum, and saves it for the next daemon. */
void host_note_quorum(struct host *h);

/* A no-op. Once it is applied, this host has had a quorum, and has every earlier slot. */
#define FS_BARRIER ((struct fs_command){.op = FS_FORGET})

/* Receives the outcome of an internal command, on the loop. @error is 0, or a negative errno, in
 * which case @outcome is NULL. */
typedef void (*host_done)(void *context, int error, const struct fs_outcome *outcome);
/* Submits the internal command @c to the log. @done, which may be NULL, runs once. */
void host_submit(struct host *h, const struct fs_command *c, host_done done, void *context);

enum { OWN_COMMAND_SIZE_MAX = 512 };

struct host_command {
    uint32_t size;
    uint8_t bytes[OWN_COMMAND_SIZE_MAX];
};

struct host_command host_encode(const struct fs_command *c);
/* Like host_submit(), but @done gets -EIO if the session epoch @epoch ends first. Returns the
 * request for clients_cancel(), which is valid until @done runs. */
struct request *host_submit_in(struct host *h, const struct host_command *c, uint64_t epoch,
                               host_done done, void *context);
/* Runs @done for the commands of host_submit() that are done. */
void host_drain_submitted(struct host *h);

/* Applies the slots that wait for a larger batch (node/engine/gathering.h), before a report. */
void host_apply_decided(struct host *h);
/* The mount has the option `relaxed` or `buffered`. */
bool host_permits_early(const struct host *h);
/* Sends this host's status to the members. */
void host_send_status(struct host *h);
struct peer_traffic host_traffic(const struct host *h);
/* Returns a hash of the node IDs of the members in config, or 0 if some IDs are unknown. */
uint64_t host_met(const struct host *h);
/* Returns the slot through which this host no longer needs its log. */
uint64_t host_checkpointed(const struct host *h);

/* Returns the system's host name, in printable ASCII. */
const char *host_own_name(char out[HOST_NAME_TEXT_MAX + 1]);

#endif
