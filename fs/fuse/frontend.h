/* fs/fuse/frontend.h: FUSE, low level: kernel requests in, answers out. Thin: check, copy, hand
 * over.
 *
 * Worker threads read /dev/fuse; reads are answered there when the node says that what they found
 * is current, else after a read index; changes are handed to the node and answered when applied. A
 * cache invalidation that may block is never sent by a worker. What the kernel may use
 * without asking is said in fs/fuse/cache/kcache.h. */
#ifndef FS_FRONTEND_H
#define FS_FRONTEND_H

#include "fs/fuse/system/name_probe.h"
#include "fs/fuse/system/uring_probe.h"
#include "fs/fuse/system/service.h"
#include "fs/file_report.h"
#include "fs/lock_policy.h"
#include "fs/fuse/tables/takeover_mount.h"
#include "fs/fuse/tables/operations.h"
#include "fs/store/read/pending.h"
#include "fs/pin_set.h"
#include "fs/request.h"
#include "fs/store/store.h"
#include "fs/writebehind/refusals.h"

struct frontend;

/* The files of MNT/.paxfs (fs/fuse/frontend_pseudo.h). */
enum pseudo_file {
    PSEUDO_README,
    PSEUDO_STATUS,
    PSEUDO_STATUS_JSON,
    PSEUDO_METRICS,
    PSEUDO_MEMBERS,
    PSEUDO_SLOT,
    PSEUDO_DIGEST,
    PSEUDO_LOCKS,
    PSEUDO_FILES
};

/* A file of MNT/.paxfs that is being opened. */
struct pseudo_text {
    struct queue_item item; /* the node's */
    enum pseudo_file file;
    /* Once, from any thread. Takes @bytes, from malloc(); NULL: no memory, or the node stops. */
    void (*complete)(struct pseudo_text *t, char *bytes, size_t size);
};

/* The functions of the node that the frontend calls. Any thread. None may be NULL. */
struct frontend_backend {
    void *context;
    /* Take @r (bytes set): order it, then complete() it once. Blocks for two seconds at most, and
     * only while the node holds so much already that it has no room: a worker that waits reads no
     * INTERRUPT. */
    void (*submit)(void *context, struct request *r);
    /* Take @r, which has no bytes: complete() it once all changes that were answered are durable;
     * -EIO: the mount is stopped. */
    void (*sync)(void *context, struct request *r);
    /* A worker begins or has finished serving a request, and holds no lock. */
    void (*serving)(void *context, bool is_serving);
    /* Takes the read @r, and runs it when @reason is over; see reads_enqueue(). Only after
     * WAIT_READ_INDEX and WAIT_REPAIR does the store hold all changes completed before the call. */
    void (*wait)(void *context, struct request *r, enum wait_reason reason);
    /* Only on a light member, and otherwise unused: as wait(), until r->fetch has its result. */
    void (*fetch)(void *context, struct request *r);
    /* Likewise: @span will probably be read soon. */
    void (*read_ahead)(void *context, const struct chunk_span *span);
    /* Nobody waits for @r any more, which was, or is about to be, given to submit() or wait(): end
     * it with -ECANCELED at once, if it is not ordered yet; else it ends as it would have. */
    void (*cancel)(void *context, struct request *r);
    /* True: a read may be tried now, from a snapshot taken after this call: this host leads and
     * serves, or holds a read lease. */
    bool (*read_may_begin)(void *context);
    /* Counts a program's read that needs a lease or a read index. May be NULL. */
    void (*count_read)(void *context);
    /* True if this host's session has ended in the snapshot of @r, or may end for a past absence.
     * May be NULL. */
    bool (*doubts_session)(void *context, struct store_reader *r);
    /* After reading from the snapshot of @r, before answering: CLEAR, what was read is as new as
     * this moment; TOUCHED, hand it to wait(); RENEW, take another snapshot and read again. */
    enum pending_verdict (*read_verdict)(void *context, struct store_reader *r,
                                         const struct read_set *set);
    /* True: what was read through @r, a snapshot with what this host has changed ahead of the log
     * over it, is claimed (fs/store/claims.h), and not to be told as yet: hand the read to
     * wait(), with @by in it; term 0: it cannot be told, for that is damaged (-EBADMSG). To
     * be asked before read_verdict(). The children of a listing do not count: they are asked for
     * one by one. */
    bool (*read_is_claimed)(void *context, struct store_reader *r, const struct read_set *set,
                            struct claimed *by);
    /* Grows before each change that this host makes ahead of the log, and after it: odd meanwhile.
     * What is read then, or was read before, is not lent. */
    uint64_t (*changes_ahead)(void *context);
    /* Changes were lost after their calls had returned, so every call is to fail. */
    bool (*is_stopped)(void *context);
    /* A read found damage. True: it may be mended soon, so the read is to wait for that. */
    bool (*may_mend)(void *context);
    /* For how long the kernel may believe what is read now, in nanoseconds; 0: not at all. */
    uint64_t (*lend_ns)(void *context);
    /* Ends every WAIT_DIRECTORY. May be called by the notify thread, which has few files open. */
    void (*let_go)(void *context);
    /* Take @t, and complete() it with what the file says now: soon, whatever the other hosts do.
     */
    void (*describe)(void *context, struct pseudo_text *t);
    /* The mount is gone (umount, or a broken descriptor). From a worker thread; once. */
    void (*unmounted)(void *context);
    /* All that a former daemon had under way for callers that still wait was submitted again.
     * From a worker thread; once. */
    void (*resumed)(void *context);
    /* The mount must end, because a write may be unanswered; see `has_new_node_id`. The daemon
     * exits, and the next one mounts again. Otherwise unused. */
    void (*abandon)(void *context);
    /* Of what the former daemon had under way something may yet happen. */
    bool (*has_heirs)(void *context);
    /* The previous daemon had accepted a change for the call with this number. */
    bool (*has_heir)(void *context, uint64_t call);
};

struct frontend_config {
    struct store *store;
    struct write_buffer
        *layer;                /* what this host has changed ahead of the log; NULL: nothing ever */
    struct inode_refs *inodes; /* the node's, which adds the orphans; outlives the frontend */
    struct inode_reports *atimes; /* the node's too; NULL: reads leave the atime (noatime, ro) */
    struct operations *operations; /* the node's too: the requests are counted there */
    uint64_t node_id;              /* this host's: its own changes need no notice to its kernel */
    int fuse_fd;                   /* /dev/fuse, mounted already; the frontend closes it, always */
    struct takeover_mount
        *kept; /* what the next daemon is to know of the mount; NULL: there will be none */
    struct takeover_held *held; /* KEPT_HELD_MAX of them; NULL without `kept` */
    struct takeover_held *more_held; /* KEPT_MORE_HELD_MAX of them, if `held` is set */
    struct sqlite_memory *sqlite;          /* NULL without `kept` */
    struct open_files_memory *open_files;  /* NULL without `kept` */
    struct current_pages *current_pages;   /* one for each held outcome; NULL without `kept` */
    struct lost_pages_memory *lost_pages;  /* NULL without `kept` */
    _Atomic uint64_t *cores;               /* KEPT_CORES_MAX handles; NULL without `kept` */
    struct refusals *refusals;               /* the node's */
    struct exchange *exchange;             /* the node's */
    bool is_buffered, is_parallel;         /* the mount options */
    bool is_relaxed;                       /* the mount option */
    bool is_direct;         /* the mount option cache=none */
    bool caches_pages;      /* the mount option cache=pages */
    bool resumes;           /* a former daemon has served this mount, and filled `kept` */
    bool has_new_node_id;   /* that daemon had another one, because the log was lost */
    uint64_t vacated_ns;    /* that daemon had ended by this time; 0: not known */
    const char *mountpoint; /* copied */
    uint64_t timeo_ns;      /* calls that waited this long fail with EIO; 0: wait for ever */
    uint64_t fallback_ns;   /* reads are stale after this long without a quorum; 0: never */
    struct takeover_fallback *kept_fallback; /* NULL without `kept` */
    struct lock_policy *lock_policy; /* for new locks; NULL: each fences its service */
    enum name_probe name_probe;
    enum uring_probe uring_probe;
    uint32_t workers;
    struct frontend_backend backend;
};

/* Serve. 0 or -errno. Of a mount that resumes also: -EPROTO, -EOPNOTSUPP: it cannot go on, and has
 * to be made anew. */
int frontend_start(const struct frontend_config *config, struct frontend **out);

/* From the loop: a command is known here that will change this, and nobody outside has heard so. */
void frontend_on_pending(struct frontend *f, uint64_t slot, uint64_t author,
                         const struct touched *touched);
/* Any thread: a change that @thread wants is about to be made ahead of the log, and answered. No
 * lock may be held that a read needs. */
void frontend_on_ahead(struct frontend *f, pid_t thread, const struct touched *touched);
/* From the loop: what was made ahead may be lost, and with it what the kernel was told. */
void frontend_on_ending(struct frontend *f);
/* From the loop: leave to lend ends, perhaps before its time. The kernel asks for all again. */
void frontend_recall(struct frontend *f);
/* From the loop: once another host's @change is applied, the kernel may have to be notified, or a
 * lock request may continue. */
bool frontend_is_affected(struct frontend *f, const struct fs_command *change);
/* From the loop, for fs/exchange/exchange.h. */
struct used_file frontend_describe_file(struct frontend *f, uint64_t ino);
size_t frontend_list_open(struct frontend *f, uint64_t *inos, size_t room);
/* The last slot of frontend_on_applied(). */
uint64_t frontend_announced(const struct frontend *f);
/* Has the kernel drop the pages of @ino if it is open, or of all open files. Neither waits. */
void frontend_drop_pages(struct frontend *f, uint64_t ino);
void frontend_drop_all_pages(struct frontend *f);
/* Programs have recently read below .paxfs/stale. */
bool frontend_has_stale_readers(const struct frontend *f);
/* From the store thread: all is told of every slot up to @slot. */
void frontend_on_applied(struct frontend *f, uint64_t slot);

/* From the store thread, before it commits another host's change of data or permissions, or its move
 * of a directory to another parent. */
void frontend_before_foreign_change(struct frontend *f, const struct fs_change *change);
/* From the store thread, in slot order, after the commit; a slot's own completion comes first. */
void frontend_on_change(struct frontend *f, const struct fs_change *change);
/* A transferred state is about to replace the store, whose thread is paused. */
void frontend_before_install(struct frontend *f);
/* Another state is in the place of the store, and nobody tells which files are different: the
 * kernel drops the pages of all it holds. Any thread. */
void frontend_on_installed(struct frontend *f);
/* From the loop: backend.is_stopped() has become true. Fails the calls that wait, and invalidates
 * the kernel's caches, so that every later call reaches the daemon. */
void frontend_on_stopped(struct frontend *f);
/* Any thread. The callbacks `on_refused` and `is_database` of node/writebehind/writebehind.h. */
struct refused_descriptors frontend_on_refused(struct frontend *f, uint64_t ino);
bool frontend_has_database(struct frontend *f, uint64_t ino);

/* From the loop, about ten times a second: end what waited longer than timeo, and what a signal
 * interrupted some time ago. */
void frontend_tick(struct frontend *f, uint64_t now_ns);
/* From the loop, after each tick until it returns true: all changes that programs made in the quota
 * of @dir before @since_ns, including those in mappings, have taken effect or have been refused. */
bool frontend_drain(struct frontend *f, uint64_t dir, uint64_t since_ns);

struct frontend_view {
    uint32_t waiting;      /* requests not yet answered */
    uint32_t interrupted;  /* those of them that a signal interrupted without ending the caller */
    uint64_t oldest_ns;    /* how long the oldest of them has waited */
    uint64_t timed_out_ns; /* when the option timeo last failed a call; 0: never */
    uint64_t inodes_known; /* held by the kernel */
    uint64_t requests;     /* since the start */
    uint64_t notify_queued;
    uint64_t fence_refusals; /* calls that failed because of a fence */
    pid_t old_holder;        /* a process that is fenced for a lock of an ended mount; 0: none */
    uint64_t old_ino;        /* the file of that lock */
    bool is_fenced;          /* `paxfs fence` has stopped the mount */
    bool has_fallen_back;    /* the mount is read-only and may be outdated */
    bool is_taken_over;      /* from a previous daemon */
    struct {                 /* see struct kernel_features */
        bool is_known, caches_names, has_probed_names, can_repeat, maps_direct;
    } kernel;
};
void frontend_view(struct frontend *f, struct frontend_view *view);
/* Counts the files whose bars have refused a call and still exist. Sets @first_ino if any do. */
uint32_t frontend_find_barred(struct frontend *f, uint64_t *first_ino);
/* Whether the store has an unreleased lock that this host took through an earlier mount. */
bool frontend_has_old_locks(struct frontend *f);
/* Adds the snapshots that programs on this mount are reading to @set. */
void frontend_used_snapshots(struct frontend *f, struct pin_set *set);

/* A call that waits. */
struct frontend_wait {
    pid_t thread; /* the caller's; 0: unknown */
    uint64_t since_ns;
    const char *what; /* the operation; NULL: a change that the node has not queued */
    uint64_t ino;     /* the directory of `name`, if there is one */
    char name[FILE_NAME_MAX + 1];
    struct fs_lock lock;
    enum wait_reason reason;
    uint64_t generation, slot, epoch, sequence; /* as in struct wait_state */
};
/* List the calls that wait, at most @room of them, the oldest first, queued locks last. Returns how
 * many there are in all. */
uint32_t frontend_waits(struct frontend *f, struct frontend_wait *list, uint32_t room);

typedef void frontend_lock_fn(void *context, uint64_t ino, const struct lock *l, bool is_held);
/* Lists the locks that only this host knows, and that depend on the held lock @stored. They get its
 * slot and time. */
void frontend_list_local_locks(struct frontend *f, uint64_t ino, const struct lock *stored,
                               frontend_lock_fn *each, void *context);
/* Lists the requests that wait for such locks. */
void frontend_list_local_waits(struct frontend *f, frontend_lock_fn *each, void *context);

/* The kernel is yet to be told of changes that came by frontend_on_change(). */
bool frontend_has_news(const struct frontend *f);
/* @f's mount is gone, and the node was told so (see unmounted()). */
bool frontend_has_ended(const struct frontend *f);
/* True: the kernel serves this mount at its directory. False: it was unmounted, lazily perhaps, or
 * another one is there. Does not block. */
bool frontend_is_mounted(const struct frontend *f);

enum frontend_pause {
    FRONTEND_ANSWERS, /* calls are under way */
    FRONTEND_WAITS,   /* the open calls wait for another process's lock or a blocked directory */
    FRONTEND_QUIET,   /* every call that was read is answered */
};
/* Leave the kernel's requests to the next daemon, from now on; or, with @on false, serve them
 * again. To be called until it says what is wanted. */
enum frontend_pause frontend_pause(struct frontend *f, bool on);
/* What is not answered when this daemon ends, the kernel sends again to the next one. */
bool frontend_can_repeat(const struct frontend *f);

/* Answer what still waits with EIO, from now on answer everything new that would wait with EIO,
 * detach the mount, stop the threads, free. Requests the node still has may complete later: their
 * callbacks stay harmless. Bounded: about a second. False: a thread hangs in the kernel, and may
 * still use the store and the backend. */
bool frontend_stop(struct frontend *f);

#endif
