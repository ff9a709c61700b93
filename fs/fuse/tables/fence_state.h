/* fs/fuse/tables/fence_state.h: the state of fs/fuse/locks/fencing.h within a mount. */
#ifndef FS_FUSE_TABLES_FENCE_STATE_H
#define FS_FUSE_TABLES_FENCE_STATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "consensus/state/fences.h"
#include "fs/fuse/tables/locked.h"
#include "fs/request.h"

/* Primes, so that inode numbers with any stride spread. */
enum { FENCE_CLOSE_BUCKETS = 251, FENCE_LOSS_BUCKETS = 4093, FENCE_BAR_BUCKETS = 61 };

struct revoked_lock {
    struct locked_key key;
    uint16_t service;
    uint64_t released_by; /* the number of the call that released it; UINT64_MAX: none has */
    bool is_ended;        /* its mount has ended, and it is not released */
};

/* fs/fuse/locks/refused_handles.h */
struct refused_handles {
    pthread_mutex_t lock; /* never held across a call out */
    _Atomic size_t count; /* mostly 0, and then nobody takes the lock */
    struct refused_handle {
        uint64_t handle;
        uint16_t service;
    } *list;
};

/* The end of the fences whose locks are released. Only the loop thread changes it. */
struct fence_ending {
    struct fences services; /* none: no end is in progress */
    uint64_t epoch;
};

/* fs/fuse/locks/fencing_ended.c */
struct ended_locks {
    uint64_t last_handle; /* of the earlier mounts; 0 after a takeover */
    /* Counts the events after which the store can have more of these locks. */
    _Atomic uint64_t news;
    /* Its value before the last round, and before the last one that found no lock. */
    _Atomic uint64_t searched_news, settled_news;
    _Atomic uint32_t steps;        /* unfinished steps of the round; 0: none is running */
    _Atomic uint64_t began_ns;     /* of the last round */
    _Atomic uint64_t searched_ns;  /* the beginning of the last round that has ended */
    _Atomic uint64_t wanted_ns;    /* a call waits for a round that begins after this time */
    _Atomic bool has_no_old_locks; /* no lock up to `last_handle` is left */
    /* Under the lock of struct fence_state: a process that has such a file open, or 0. */
    pid_t holder;
    uint64_t held_ino;
};

enum { DRAINS_MAX = 256 };

/* fs/fuse/locks/drain.h. Only the loop thread changes it, except for `steps`. */
struct drain {
    enum { DRAIN_ENDED, DRAIN_REQUESTED, DRAIN_WRITEBACK, DRAIN_CALLS } phase;
    _Atomic uint32_t steps; /* unfinished steps of DRAIN_WRITEBACK */
    uint64_t dir;           /* of the quota; 0 for the end of fences */
    uint64_t began_ns;
    uint64_t written_ns;    /* the calls that began before this time must end first */
    uint64_t last_returned; /* and these early changes */
};

struct fence_state {
    /* Copies from the membership of `version`, for the path of every change. */
    _Atomic uint64_t version, freed_epoch;
    _Atomic bool is_any;

    /* The mount has not been usable yet, so every `paxfs fence` so far was meant for earlier ones.
     */
    _Atomic bool is_new_mount;
    _Atomic bool is_current; /* the store has caught up since a new mount began */
    _Atomic bool is_stopped; /* by `paxfs fence` */
    _Atomic bool is_command_pending;
    _Atomic bool has_unlocked; /* since `revoked` was read */
    _Atomic uint64_t refused_count;
    /* The number of the latest call that may have closed a lock, by inode number. */
    _Atomic uint64_t closes[FENCE_CLOSE_BUCKETS];
    /* The last handle before the latest loss of a lock, by inode number. */
    _Atomic uint64_t losses[FENCE_LOSS_BUCKETS];
    /* The latest file whose bar has refused a call, by inode number; or 0. */
    _Atomic uint64_t barred[FENCE_BAR_BUCKETS];
    struct request first_read, command;
    struct ended_locks ended;
    struct fence_ending ending;
    struct drain drains[DRAINS_MAX];
    struct refused_handles refused_handles;

    pthread_mutex_t lock; /* of the following fields */
    struct fences own;
    struct call *held; /* linked by `later` */
    /* This host's revoked locks, as of the membership `revoked_version` and the session `epoch`. */
    struct revoked_lock *revoked;
    size_t revoked_count;
    uint64_t revoked_version; /* 0: they could not be read */
    uint64_t epoch;           /* 0: the session has expired */
};

#endif
