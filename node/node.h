/* node/node.h: one running daemon: the parts it is made of, and how they are wired.
 *
 *   main.c       arguments, the state directory's lock, privileges, exit codes
 *   recovery.c   log and store as the last life left them
 *   start.c      the parts in their places; then the core
 *   threads.c    what the log's and the store's thread tell, and what the loop takes from them
 *   dispatch.c   ticks, messages of members and requests of people: which part gets which
 *   mounts.c     the FUSE frontend's coming and going
 *   takeover.c   the mount of the daemon before
 *   restart.c    an end after which the next daemon goes on
 *   stop.c       the orderly end
 *   journal.c    log lines with fields, for systemd */
#ifndef NODE_NODE_H
#define NODE_NODE_H

#include "fs/fuse/tables/inode_reports.h"
#include "node/full_disk.h"
#include "node/host/host.h"
#include "node/light/chunk_server.h"
#include "node/light/light.h"
#include "node/members/admission.h"
#include "node/members/catch_up.h"
#include "node/members/changes.h"
#include "node/members/comeback.h"
#include "node/members/copies.h"
#include "node/locks/absence.h"
#include "node/locks/expiry.h"
#include "node/members/handover.h"
#include "node/members/keys.h"
#include "node/members/levels.h"
#include "node/members/lookups.h"
#include "node/members/migration.h"
#include "node/members/promotion.h"
#include "node/members/root_owner.h"
#include "node/inotify/notifier.h"
#include "node/quota/owner_service.h"
#include "node/quota/quota_service.h"
#include "node/report/events.h"
#include "node/report/examining.h"
#include "node/report/pseudo.h"
#include "node/report/recent.h"
#include "node/report/reports.h"
#include "node/report/sources.h"
#include "node/restart.h"
#include "node/settling/settling.h"
#include "node/report/trace/trace.h"
#include "node/snapshots/job_service.h"
#include "node/snapshots/tree_snapshot_requests.h"
#include "node/snapshots/tree_snapshot_schedule.h"
#include "node/backup/backups.h"
#include "node/transfer/compactions.h"
#include "node/transfer/snapshots.h"
#include "node/backup/tree_streams.h"
#include "node/space/capacity.h"
#include "node/report/clocks.h"
#include "node/integrity/digests.h"
#include "node/integrity/cover_guard.h"
#include "node/integrity/disk_test.h"
#include "node/writebehind/losses.h"
#include "node/writebehind/permit.h"
#include "node/integrity/quarantine.h"
#include "node/integrity/page_check.h"
#include "node/space/reaper.h"
#include "node/writebehind/recalls.h"
#include "node/writebehind/returned.h"
#include "node/space/orphan_review.h"
#include "node/space/pending_space.h"
#include "node/integrity/repair.h"
#include "node/waiting_room.h"
#include "node/watch/watchers.h"

#define TICK_MS   10
#define STATUS_MS 500

/* Votes that the log holds above what the store has applied, for the core. */
struct accepted {
    uint32_t count;
    struct pvalue pvalues[SLOTS_HELD_MAX];
};

/* How much of the log is on disk; the log thread sets it. */
struct durability {
    pthread_mutex_t lock; /* the checkpoint thread waits for the log */
    pthread_cond_t moved;
    bool has_failed;
    _Atomic uint64_t through; /* PERSISTs with numbers up to this are on disk */
    uint64_t told;            /* the core has been told of PERSISTs up to this */
};

struct missed;

/* What a former daemon left, until it is taken over (node/takeover.h). */
struct heritage {
    int device;       /* of its mount; -1: none */
    int ahead;        /* the memory of what was changed ahead of the log; -1: none */
    bool is_settled;  /* the holder knows that this daemon is well */
    uint64_t applied; /* slots that the store had before the log was replayed */
    struct missed *missed, **missed_tail;
};

struct node {
    struct host host; /* first: a pointer to the node is one to its host too */
    struct heritage heritage;

    struct admissions admissions;
    struct catch_ups catch_ups;
    struct changes changes;
    struct comeback comeback;
    struct copies copies;
    struct absence absence;
    struct expiry expiry;
    struct migration migration;
    struct waiting_room waiting_room;
    struct handover handover;
    struct keys keys;
    struct levels levels;
    struct lookups lookups;
    struct promotion promotion;
    struct restart restart;
    struct root_owner root_owner;

    struct capacity capacity;
    struct clocks clocks;
    struct digests digests;
    struct disk_test disk_test;
    struct cover_guard *cover_guard;
    struct full_disk full_disk;
    struct losses losses;
    struct permit permit;
    int mounts; /* /proc/self/mounts, which tells when it has changed; 0: not open */
    struct unmounting *unmounting; /* NULL unless a mount is ending */
    struct quarantine quarantine;
    struct repair repair;
    struct reaper reaper;
    struct quota_service quotas;
    struct owner_service quota_owners;
    struct page_check page_check;
    struct recalls recalls;
    struct returned returned;
    struct pending_space pending_space;
    struct orphan_review orphan_review;

    struct settling settling;
    struct light light;
    struct chunk_server chunk_server;

    struct backups backups;
    struct tree_streams tree_streams;
    struct compactions compactions;
    struct snapshots snapshots;

    struct job_service jobs;
    struct tree_snapshot_requests tree_snapshot_requests;
    struct tree_snapshot_schedule tree_snapshot_schedule;

    struct sources sources; /* of the reports */
    struct examinations examinations;
    struct pseudo pseudo;
    struct recent recent;
    struct events events;
    struct reports reports;
    struct traces traces;
    struct watchers watchers;

    struct inode_reports inode_reports;
    struct notifier notifier;
    struct admin_server *admin;
    struct wal_recovered recovered;
    struct accepted *accepted; /* until the core has it */
    struct durability durable;
    struct queue from_log;       /* answers of wal_thread_read() */
    uint64_t slot_announced;     /* slot whose results the store thread tells just now */
    uint64_t checkpointed_known; /* slot up to which the log knows the store's checkpoint */
    struct ballot followed;      /* ballot of the leader followed last */
    bool threads_left;           /* workers of a former mount hang, and may still use the store */

    /* shared by the loop and other threads */
    _Atomic bool unmounted;
    _Atomic bool wants_progress; /* each commit of the store wakes the loop */

    uv_check_t burst_end;
    uv_prepare_t before_poll;
    uv_timer_t tick, status_tick;
    uv_signal_t sigterm, sigint, sigusr2;
    uint64_t ticks;
    uint32_t closing; /* handles and modules not yet closed */
};
static_assert(offsetof(struct node, host) == 0, "callbacks of the host are given the node");

/* recovery.c */
/* Opens store and log as the last daemon left them, applies to the store what the log knows
 * decided, and fills `recovered`, quarantine, membership and life. Before other threads start;
 * `accepted` is there, and empty. 0 or -errno; -EBADMSG: the log is damaged. */
int recovery_run(struct node *n, struct wal **out, char *error, size_t error_size);
/* Runs recovery_run(), for another node if the log is damaged; then starts the log thread. */
int recovery_open(struct node *n, char *error, size_t error_size);
/* The store awaits a snapshot, the first or one for damaged files: no slot can be applied to it. */
bool recovery_is_blank(const struct node *n);
void recovery_forget_accepted(struct node *n);

/* start.c */
/* Gives each part what it needs. */
void node_init(struct node *n);
/* Opens all parts, and starts the core if the members are known. 0 or -errno. */
int node_open(struct node *n, char *error, size_t error_size);

/* threads.c */
/* Any thread; @node: a struct node. */
void threads_submit(void *node, struct request *r);
/* Passes on a change to something that the kernel may hold. Store thread, or a snapshot's. */
void threads_on_change(void *node, const struct fs_change *change);
/* For struct writebehind_edges. */
void threads_record_loss(void *node, uint64_t generation, uint64_t changes);
void threads_on_stopped(void *node);
struct refused_descriptors threads_on_refused(void *node, uint64_t ino);
bool threads_is_database(void *node, uint64_t ino);
void threads_fetch(void *node, struct request *r);
const struct command *threads_passed_command(void *node, uint64_t slot);
struct frontend_backend threads_backend(struct node *n);
struct store_thread_callbacks threads_store_callbacks(struct node *n);
struct wal_thread_callbacks threads_wal_callbacks(struct node *n);
void threads_on_view(void *node, const struct paxos_view *view);
void threads_on_time(void *node, uint64_t time_ns);
uint64_t threads_ack_limit(void *node);
void threads_on_pending(void *node, uint64_t slot, uint64_t author, const struct touched *touched);
/* The kernel forgets what it was lent, if leave to lend ends. */
void threads_recall(struct node *n);
void threads_on_read_ready(void *node, uint64_t read, uint64_t slot);
/* The callback of clients_init(). Any thread. */
void threads_wake_for_submit(void *host);
/* Takes what other threads left for the loop, and submits the session's next commands. */
void threads_drain(struct node *n);

/* dispatch.c */
void dispatch_message(void *node, uint32_t seat, const struct peer_message *m);
void dispatch_request(void *node, struct admin_request *r, const char *method,
                      const msgpack_object *params, int fd);
/* Begins the loop, with the handle that wakes it. */
void dispatch_init(struct node *n);
/* Starts the loop's timers and signal handlers. */
void dispatch_open(struct node *n);

/* mounts.c */
void mounts_on_request(struct node *n, struct admin_request *r, const msgpack_object *params,
                       int fd);
/* Serves the mount of the last daemon, whose /dev/fuse is @fd. 0 or -errno. */
int mounts_resume(struct node *n, int fd);
/* Follows the options of the mount, which a remount may change. Twice a second. */
void mounts_tick(void *node);
/* Takes a frontend's message that its mount is gone. */
void mounts_on_unmounted(struct node *n);
/* Unmounts, if there is a mount; @done (may be NULL) runs once it is gone. */
void mounts_release(struct node *n, void (*done)(struct node *n));

/* stop.c */
void stop_tick(void *node);

#endif
